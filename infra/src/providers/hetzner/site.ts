import { createHash } from 'node:crypto';
import { CLUSTER_LABEL, INSTALLATION_LABEL, type CloudRef, type CloudSite, type FirewallRules, type SiteOrder } from '@holdfast/domain';
import type { Rule } from './api-types.js';
import type { HetznerApi } from './hetzner-api.js';
import { readRegion } from './offers.js';

export const NETWORK = { prefix: '10.210.', range: '10.210.0.0/16', gateway: '10.210.0.1' } as const;

const textOf = (rules: readonly Rule[]): string =>
  rules
    .map((rule) => [rule.direction, rule.protocol, rule.port, ...rule.source_ips.toSorted()].join(' '))
    .sort()
    .join();

/** A rule has at most 100 sources, and all rules together 500. */
export const sourcesMax = ({ tcpPorts, udpPorts, guarded }: FirewallRules): number =>
  Math.min(100, Math.floor((500 - tcpPorts.length - udpPorts.length) / (guarded?.tcpPorts.length ?? 1)));

/** It filters only the public interface, and without outbound rules it lets everything out. */
const rulesOf = ({ tcpPorts, udpPorts, guarded }: FirewallRules): Rule[] => {
  const open = (protocol: string, ports: readonly number[], sources: readonly string[] = ['0.0.0.0/0']): Rule[] =>
    [...new Set(ports)].map((port) => ({ direction: 'in', protocol, port: String(port), source_ips: sources }));
  return [...open('tcp', tcpPorts), ...open('udp', udpPorts), ...(guarded ? open('tcp', guarded.tcpPorts, guarded.sources) : [])];
};

export const setFirewall = async (api: HetznerApi, { id }: Pick<CloudRef, 'id'>, order: FirewallRules): Promise<void> =>
  void (await api.change({ method: 'POST', path: `/v1/firewalls/${id}/actions/set_rules`, body: { rules: rulesOf(order) } }));

const ensureFirewall = async (api: HetznerApi, order: SiteOrder): Promise<number> => {
  const [{ name, labels }, rules] = [order, rulesOf(order)];
  const found = await api.ensure('firewall', { name, labels, rules });
  if (textOf(found.rules) !== textOf(rules)) await setFirewall(api, { id: String(found.id) }, order);
  return found.id;
};

/** Returns the key's name. A project has each fingerprint only once. */
const ensureKey = async (api: HetznerApi, { name, labels, publicKey }: SiteOrder): Promise<string> => {
  const blob = Buffer.from(publicKey.split(' ')[1] ?? '', 'base64');
  const fingerprint = createHash('md5')
    .update(blob)
    .digest('hex')
    .replaceAll(/..(?!$)/g, '$&:');
  const body = { name, labels, public_key: publicKey };
  const key = (await api.list('ssh_key', { fingerprint }))[0] ?? (await api.ensure('ssh_key', body));
  if (key.fingerprint === fingerprint) return key.name;
  // It was left by an earlier cluster of this name.
  await api.change({ method: 'DELETE', path: `/v1/ssh_keys/${key.id}` }, ['not_found']);
  return (await api.ensure('ssh_key', body)).name;
};

/** One step after another, so that nothing is still being created when a refusal is reported. */
export const ensureSite = async (api: HetznerApi, order: SiteOrder): Promise<CloudSite> => {
  const { region, name, labels } = order;
  const zone = (await readRegion(api, region)).network;
  const firewall = await ensureFirewall(api, order);
  const key = await ensureKey(api, order);
  const group = await api.ensure('placement_group', { name, labels, type: 'spread' });
  // Not shared with other clusters, since no firewall filters it.
  const network = await api.ensure('network', {
    name,
    labels,
    ip_range: NETWORK.range,
    subnets: [{ type: 'cloud', ip_range: NETWORK.range, network_zone: zone }],
  });
  return {
    firewall: { kind: 'firewall', id: String(firewall), region },
    zones: [],
    ids: { network: String(network.id), placementGroup: String(group.id), key, image: `debian-${order.debianRelease}` },
  };
};

/** Hetzner would delete a network with members, and cut them off. A firewall shows that its cluster may be about to join. */
export const removeNetwork = async (api: HetznerApi, id: string): Promise<void> => {
  const { [INSTALLATION_LABEL]: installation, [CLUSTER_LABEL]: cluster = '' } = (await api.get('network', id))?.labels ?? {};
  if (installation === undefined || (await api.labelled('firewall', { [INSTALLATION_LABEL]: installation, [CLUSTER_LABEL]: cluster })).length > 0) return;
  const network = await api.get('network', id);
  if (network === undefined || network.servers.length > 0 || network.load_balancers?.length) return;
  // Urgent, so that no queue lies between the look and the deletion.
  await api.change({ method: 'DELETE', path: `/v1/networks/${id}`, isUrgent: true, isRepeatable: false }, ['not_found']);
};
