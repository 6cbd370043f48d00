import type { Cloud, CloudAddress, CloudLabels, CloudRef, CloudRegion, CloudResource, CloudServer, CloudSite } from '@holdfast/domain';
import { CloudUnavailable, type FirewallRules, type RegionOffer, type ServerOrder, type SiteName, type SiteOrder } from '@holdfast/domain';
import type { CloudAccess } from '../cloud/cloud-access.js';
import { poll } from '../cloud/reading.js';
import type { RestRequest } from '../cloud/rest-client.js';
import type { Action } from './api-types.js';
import { refusalOf } from './errors.js';
import { HetznerApi, LAG_MS } from './hetzner-api.js';
import { readOffer, readRegions } from './offers.js';
import { awaitServer, orderServer, serverOf } from './servers.js';
import { ensureSite, removeNetwork, setFirewall, sourcesMax } from './site.js';

const ENTITIES = {
  address: 'floating_ip',
  server: 'server',
  firewall: 'firewall',
  'placement-group': 'placement_group',
  key: 'ssh_key',
  network: 'network',
} as const;
const SETTLING_MS = 60_000;

export class HetznerCloud implements Cloud {
  readonly lagMs: number = LAG_MS;
  readonly isCreateIdempotent: boolean = true;
  readonly hasAnchorAddress: boolean = false;
  private readonly api: HetznerApi;
  /** By server, until it is awaited. A server that fails vanishes, and only these tell why. */
  private readonly orderActions = new Map<string, readonly Action[]>();

  constructor(access: CloudAccess) {
    this.api = new HetznerApi(access);
  }

  async verify(): Promise<void> {
    await this.regions();
    // A read-only token may only GET. This is an empty update of a key that does not exist.
    await this.api.change({ method: 'PUT', path: '/v1/ssh_keys/1', body: {} }, ['not_found', 'invalid_input']);
  }

  regions(): Promise<readonly CloudRegion[]> {
    return readRegions(this.api);
  }

  offer(region: string): Promise<RegionOffer> {
    return readOffer(this.api, region);
  }

  ensureSite(order: SiteOrder): Promise<CloudSite> {
    return ensureSite(this.api, order);
  }

  setFirewall(firewall: CloudRef, rules: FirewallRules): Promise<void> {
    return setFirewall(this.api, firewall, rules);
  }

  sourcesMax(ports: FirewallRules): number {
    return sourcesMax(ports);
  }

  async createServer(order: ServerOrder): Promise<CloudRef> {
    const { id, actions } = await orderServer(this.api, order);
    if (actions !== undefined) this.orderActions.set(String(id), actions);
    return { kind: 'server', id: String(id), region: order.region };
  }

  awaitServer({ id }: CloudRef): Promise<CloudServer> {
    const actions = this.orderActions.get(id);
    this.orderActions.delete(id);
    return awaitServer(this.api, id, actions);
  }

  async getServer({ id }: CloudRef, options?: { readonly isUrgent?: boolean }): Promise<CloudServer | undefined> {
    const server = await this.api.get('server', id, options?.isUrgent);
    return server && serverOf(server);
  }

  async findServers(_region: string, labels: CloudLabels): Promise<readonly CloudServer[]> {
    return (await this.api.labelled('server', labels)).map(serverOf);
  }

  async setLabel({ id }: CloudRef, key: string, value: string | undefined): Promise<void> {
    const server = await this.api.get('server', id);
    if (server === undefined) throw refusalOf(`cannot label server ${id}`, { code: 'not_found', message: 'it does not exist' });
    if (server.labels?.[key] !== value)
      await this.api.change({ method: 'PUT', path: `/v1/servers/${id}`, body: { labels: { ...server.labels, [key]: value } } });
  }

  /** Sent whatever the state is: a server that is off may be about to start. */
  async power({ id }: CloudRef, state: 'on' | 'off'): Promise<void> {
    const isUrgent = state === 'off';
    const status = isUrgent ? 'off' : 'running';
    await this.api.change({ method: 'POST', path: `/v1/servers/${id}/actions/power${state}`, isUrgent });
    await this.until(`server ${id} to be ${status}`, async () => (await this.api.get('server', id, isUrgent))?.status === status);
  }

  async changeSize(server: CloudRef, size: string): Promise<void> {
    const isDone = async (): Promise<boolean> => (await this.getServer(server))?.size === size;
    if (await isDone()) return;
    const request: RestRequest = { method: 'POST', path: `/v1/servers/${server.id}/actions/change_type`, body: { server_type: size, upgrade_disk: true } };
    // Hetzner starts the server afterwards, and so refuses a request that is repeated after a lost answer.
    const code = await this.api.change(request, ['server_not_stopped']);
    if (code !== undefined && !(await isDone())) throw refusalOf(`cannot resize server ${server.id}`, { code, message: 'it is running' });
  }

  async reserveAddress({ name, labels, region }: SiteName): Promise<CloudAddress> {
    const { id, ip } = await this.api.ensure('floating_ip', { name, labels, type: 'ipv4', home_location: region });
    return { kind: 'address', id: String(id), region, address: ip };
  }

  async pointAddress({ id, address }: CloudAddress, server: CloudRef): Promise<void> {
    const assign: RestRequest = { method: 'POST', path: `/v1/floating_ips/${id}/actions/assign`, body: { server: Number(server.id) }, isUrgent: true };
    const isHolder = async (): Promise<boolean> => (await this.api.get('floating_ip', id, true))?.server === Number(server.id);
    if (await this.api.change(assign, ['floating_ip_assigned'])) {
      if (await isHolder()) return;
      await this.unassign(id, true);
      await this.api.change(assign, ['floating_ip_assigned']);
    }
    if (!(await isHolder())) throw new CloudUnavailable(`Hetzner does not show server ${server.id} as the holder of ${address} after the move.`);
  }

  async findResources(region: string | undefined, labels: CloudLabels): Promise<readonly CloudResource[]> {
    const lists = (Object.keys(ENTITIES) as (keyof typeof ENTITIES)[]).map(async (kind) =>
      (await this.api.labelled(ENTITIES[kind], labels)).map((found): CloudResource => {
        const location = 'location' in found ? found.location : 'home_location' in found ? found.home_location : undefined;
        return { kind, id: String(found.id), region: location?.name ?? region ?? 'global', name: found.name, labels: found.labels ?? {} };
      }),
    );
    return (await Promise.all(lists)).flat();
  }

  async hasFirewall({ id }: CloudRef): Promise<boolean> {
    return (await this.api.get('firewall', id)) !== undefined;
  }

  async remove({ kind, id }: CloudRef): Promise<void> {
    if (kind === 'tag') return;
    if (kind === 'network') return removeNetwork(this.api, id);
    // A firewall stays in use for a while after its last server.
    await this.until(`${kind} ${id} to be out of use`, async () => {
      const refusal = await this.api.change({ method: 'DELETE', path: `/v1/${ENTITIES[kind]}s/${id}` }, ['not_found', 'resource_in_use', 'must_be_unassigned']);
      if (refusal === 'must_be_unassigned') await this.unassign(id, false);
      return refusal === undefined || refusal === 'not_found';
    });
  }

  private async unassign(id: string, isUrgent: boolean): Promise<void> {
    await this.api.change({ method: 'POST', path: `/v1/floating_ips/${id}/actions/unassign`, isUrgent }, ['not_found']);
  }

  private async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    await poll(this.api.time, { what: `Hetzner's ${what}`, patienceMs: SETTLING_MS, firstPauseMs: 500 }, async () => (await holds()) || undefined);
  }
}
