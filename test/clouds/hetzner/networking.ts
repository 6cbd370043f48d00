// Networks, firewalls and Floating IPs.
import { addressIn } from '../server/addresses.js';
import { filterOf } from '../server/filter.js';
import type { SourceRule } from '../server/types.js';
import { LOCATIONS } from './catalogue.js';
import { byIdOrName, invalid, Refusal, type Action, type Entities, type Entity, type Project, type Rule } from './project.js';

const boundsOf = (range: string, field: string): { first: number; size: number } => {
  const parts = /^(\d+)\.(\d+)\.(\d+)\.(\d+)\/(\d+)$/.exec(range)?.slice(1).map(Number);
  if (parts === undefined) throw invalid(field);
  const size = 2 ** (32 - parts.pop()!);
  const first = parts.reduce((sum, byte) => sum * 256 + byte);
  if (first % size !== 0) throw invalid(field);
  return { first, size };
};

const isWithin = (range: string, outerRange: string, sizeMin: number): boolean => {
  const [inner, outer] = [boundsOf(range, 'ip_range'), boundsOf(outerRange, 'ip_range')];
  return inner.size >= sizeMin && inner.first >= outer.first && inner.first + inner.size <= outer.first + outer.size;
};

type NetworkOrder = Partial<Entity> & { ip_range: string; subnets?: { ip_range: string; network_zone: string }[] };

export const createNetwork = (project: Project, { ip_range: range, subnets = [], ...order }: NetworkOrder): Entity => {
  if (!['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'].some((outer) => isWithin(range, outer, 256))) throw invalid('ip_range');
  for (const subnet of subnets) {
    if (!isWithin(subnet.ip_range, range, 4) || !LOCATIONS.some((location) => location.network_zone === subnet.network_zone)) throw invalid('subnets');
  }
  return project.add('network', {
    ...project.admit('network', order),
    ip_range: range,
    subnets: subnets.map((subnet) => ({ ...subnet, gateway: addressIn(range, 1) })),
    routes: [],
    servers: [],
    protection: { delete: false },
    expose_routes_to_vswitch: false,
  });
};

export const checkedRules = (rules: Rule[] = []): Rule[] => {
  if (rules.length > 50 || rules.flatMap((rule) => rule.source_ips ?? []).length > 500) throw invalid('rules');
  return rules.map(({ port = null, source_ips: sources = [], ...rule }) => {
    if (rule.direction === 'out') throw new Error('The front has no outbound rules.');
    if (['tcp', 'udp'].includes(rule.protocol) !== /^\d+(?:-\d+)?$/.test(port ?? '')) throw invalid('port');
    if (sources.length === 0 || sources.length > 100) throw invalid('source_ips');
    for (const source of sources) if (!source.includes(':')) boundsOf(source, 'source_ips');
    return { description: null, ...rule, port, source_ips: sources, destination_ips: [] };
  });
};

export const applyFirewalls = async (project: Project, serverId: number): Promise<void> => {
  const firewalls = project.all.firewall.filter((firewall) => firewall.applied_to.some(({ server }) => server.id === serverId));
  const rulesOf = (protocol: string): SourceRule[] =>
    firewalls
      .flatMap(({ rules }) => rules.filter((rule) => rule.protocol === protocol))
      .map(({ port, source_ips: sources = [] }) => {
        const [from = 0, to = from] = port!.split('-').map(Number);
        return { ports: Array.from({ length: to - from + 1 }, (_, index) => from + index), sources };
      });
  if (firewalls.length > 0) await project.machines.get(serverId)?.setFirewall(filterOf(rulesOf));
};

export const setRules = (project: Project, id: number, rules: Rule[]): Action[] => {
  const firewall = project.unlocked('firewall', id);
  firewall.rules = checkedRules(rules);
  const on: Action['resources'] = [{ id, type: 'firewall' }];
  const applied = firewall.applied_to.map(({ server }) => project.act('apply_firewall', on, 500, () => applyFirewalls(project, server.id)));
  return [project.act('set_firewall_rules', on, 0, () => undefined), ...applied];
};

export const route = async (project: Project, address: Entities['floating_ip'], serverId: number | null): Promise<void> => {
  await project.context.machines.route(address.ip, serverId === null ? undefined : project.machines.get(project.get('server', serverId).id));
  address.server = serverId;
  for (const { id, public_net: net } of project.all.server)
    net.floating_ips = project.all.floating_ip.filter(({ server }) => server === id).map((one) => one.id);
};

export const moveAddress = (project: Project, id: number, serverId: number | null): Action => {
  const address = project.unlocked('floating_ip', id);
  const on: Action['resources'] = [{ id, type: 'floating_ip' }];
  if (serverId === null) return project.act('unassign_floating_ip', on, 0, () => route(project, address, null));
  if (project.unlocked('server', serverId).location.network_zone !== address.home_location.network_zone) throw invalid('server');
  if (address.server !== null && project.refusesAssignedAddress) throw new Refusal(422, 'floating_ip_assigned', 'the address has a server');
  on.push({ id: serverId, type: 'server' });
  return project.act('assign_floating_ip', on, project.context.faults.addressMoveMs ?? 0, () => route(project, address, serverId));
};

export const createAddress = (project: Project, order: Partial<Entity> & { type: string; home_location?: string; server?: number | null }): Entity => {
  if (order.type !== 'ipv4' || order.server) throw new Error('The front creates only unassigned IPv4 addresses.');
  return project.add('floating_ip', {
    ...project.admit('floating_ip', order, project.context.faults.addressQuota),
    home_location: byIdOrName(LOCATIONS, order.home_location, 'home_location'),
    ip: project.context.machines.newFloatingAddress(),
    type: 'ipv4',
    server: null,
    description: null,
    dns_ptr: [],
    blocked: false,
    protection: { delete: false },
  });
};
