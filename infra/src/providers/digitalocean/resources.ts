import { CLUSTER_LABEL, INSTALLATION_LABEL, type CloudLabels, type CloudRef, type CloudResource } from '@holdfast/domain';
import { RequestBudget } from '../cloud/request-budget.js';
import type { DigitalOceanApi } from './api.js';
import type { Droplets } from './droplets.js';
import { claimedIp, findAddresses, readAddress, removeAddress } from './reserved-ips.js';
import { removeVpc, type Named, type Vpc } from './site.js';
import { deleteTags, hasLabels, labelsIn, listDroplets, listTags, ownerOf } from './tags.js';

const byName = (kind: CloudRef['kind'], { id, name }: Named, region: string): CloudResource[] => {
  const [, installation, rest = ''] = /^holdfast-([0-9a-f]{16})-([a-z0-9-]+)$/.exec(name) ?? [];
  if (installation === undefined) return [];
  return [{ kind, id: String(id), name, region, labels: { [INSTALLATION_LABEL]: installation, ...(kind !== 'network' && { [CLUSTER_LABEL]: rest }) } }];
};

/** Finds and removes resources of every kind. */
export class Resources {
  private readonly keyListings: RequestBudget;
  private nextKeys: Promise<Named[]> | undefined;

  constructor(
    private readonly api: DigitalOceanApi,
    private readonly droplets: Droplets,
  ) {
    this.keyListings = new RequestBudget(api.time, [{ kind: 'window', requests: 10, periodMs: 60_000, reserve: 0 }]);
  }

  /** @param region given to firewalls, keys and tags, which have none */
  async find(region: string, labels: CloudLabels): Promise<CloudResource[]> {
    const { api } = this;
    const [servers, tags, firewalls, keys, vpcs] = await Promise.all([
      this.droplets.find(labels),
      listTags(api),
      api.list<Named>('/v2/firewalls', 'firewalls', 'id'),
      this.listKeys(),
      CLUSTER_LABEL in labels ? [] : api.list<Vpc>('/v2/vpcs', 'vpcs', 'id'),
    ]);
    return [
      ...(await findAddresses(api, tags)),
      ...servers,
      ...firewalls.flatMap((firewall) => byName('firewall', firewall, region)),
      ...keys.flatMap((key) => byName('key', key, region)),
      ...tags.map((name): CloudResource => ({ kind: 'tag', id: name, name, region, labels: ownerOf(labelsIn([name])) })),
      ...vpcs.flatMap((vpc) => byName('network', vpc, vpc.region)),
    ].filter((resource) => hasLabels(resource.labels, labels));
  }

  async remove(resource: CloudRef): Promise<void> {
    const [{ api }, { kind, id }] = [this, resource];
    if (kind === 'server') await this.droplets.remove(resource);
    if (kind === 'address') await removeAddress(api, id);
    if (kind === 'firewall') await api.delete(`/v2/firewalls/${id}`);
    if (kind === 'key') await api.delete(`/v2/account/keys/${id}`);
    if (kind === 'tag' && !(await this.isInUse(id))) await deleteTags(api, [id]);
    if (kind === 'network') await removeVpc(api, id);
  }

  /** Without its tag, a Droplet would lose its firewall, and neither it nor an address could be found again. */
  private async isInUse(tag: string): Promise<boolean> {
    const ip = claimedIp(tag);
    if (ip !== undefined) return (await readAddress(this.api, ip)) !== undefined;
    // The list may still have a deleted one.
    for (const { id } of await listDroplets(this.api, tag)) if (await this.droplets.get({ id: String(id) })) return true;
    return false;
  }

  /** This list has a rate limit of its own. All who wait for it share one answer. */
  private listKeys(): Promise<Named[]> {
    return (this.nextKeys ??= this.keyListings.spend(false, () => {
      this.nextKeys = undefined;
      return this.api.list<Named>('/v2/account/keys', 'ssh_keys', 'id');
    }));
  }
}
