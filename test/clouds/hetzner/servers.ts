import { IMAGES, LOCATIONS, SERVER_TYPES } from './catalogue.js';
import { applyFirewalls, route } from './networking.js';
import { byIdOrName, invalid, Refusal, type Action, type Labels, type Project } from './project.js';

interface Order {
  name: string;
  labels?: Labels;
  location?: string;
  server_type: string;
  image: string;
  ssh_keys?: (string | number)[];
  networks?: number[];
  firewalls?: { firewall: number }[];
  placement_group?: number;
  user_data?: string;
  start_after_create?: boolean;
  public_net?: { enable_ipv4?: boolean };
}

const HOST_LABEL = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/i;

export const createServer = (project: Project, order: Order): object => {
  const { faults, machines } = project.context;
  const { user_data: userData = '', ssh_keys: keys = [] } = order;
  if (order.start_after_create === false || order.public_net?.enable_ipv4 === false) throw new Error('The front has only servers that start with IPv4.');
  if (!order.name.split('.').every((part) => HOST_LABEL.test(part))) throw invalid('name');
  if (Buffer.byteLength(userData) > 32 * 1024) throw invalid('user_data');
  const location = byIdOrName(LOCATIONS, order.location ?? 'nbg1', 'location');
  const type = byIdOrName(SERVER_TYPES, order.server_type, 'server_type');
  const supply = byIdOrName(type.locations, location.name, 'location');
  if (supply.deprecation) throw invalid('server_type');
  const images = IMAGES.filter(({ architecture }) => architecture === type.architecture);
  const image = byIdOrName(images, order.image, 'image');
  if (!keys.every((key) => project.all.ssh_key.some(({ id, name }) => id === key || name === key))) throw invalid('ssh_keys');
  const firewalls = (order.firewalls ?? []).map(({ firewall }) => project.get('firewall', firewall));
  const [network] = (order.networks ?? []).map((id) => project.get('network', id));
  if (network?.subnets.every((subnet) => subnet.network_zone !== location.network_zone))
    throw new Refusal(422, 'no_subnet_available', 'no subnet in this zone');
  if (network && network.servers.length >= project.limit(100)) throw new Refusal(422, 'service_error', 'the network is full');
  const group = order.placement_group === undefined ? null : project.get('placement_group', order.placement_group);
  if (group && group.servers.length >= 10) throw new Refusal(422, 'service_error', 'the placement group is full');
  if (!supply.available || faults.withoutCapacity?.includes(type.name)) throw new Refusal(412, 'resource_unavailable', 'this server type is sold out');
  if (faults.withoutCapacity?.includes(location.name)) throw new Refusal(422, 'placement_error', 'no host was found');

  const entity = project.admit('server', order, faults.serverQuota);
  const { id } = entity;
  const machine = project.meets('failedCreates')
    ? undefined
    : machines.create({ name: order.name, userData, privateRange: network?.ip_range, networkId: network?.id });
  if (machine) project.machines.set(id, machine);
  const server = project.add('server', {
    ...entity,
    status: 'initializing',
    location,
    server_type: type,
    image,
    public_net: { ipv4: machine ? { id, ip: machine.publicAddress, blocked: false, dns_ptr: 'server.invalid' } : null, ipv6: null, floating_ips: [] },
    private_net: [] as object[],
    placement_group: group,
    primary_disk_size: type.disk,
    protection: { delete: false, rebuild: false },
    iso: null,
    rescue_enabled: false,
    locked: false,
    backup_window: null,
    outgoing_traffic: 0,
    ingoing_traffic: 0,
    included_traffic: 2 ** 40,
  });
  for (const owner of [group, network]) owner?.servers.push(id);
  for (const firewall of firewalls) firewall.applied_to.push({ type: 'server', server: { id } });

  const on: Action['resources'] = [{ id, type: 'server' }];
  const action = project.act('create_server', on, 300, async () => {
    if (machine === undefined) {
      await destroyServer(project, id);
      throw new Refusal(500, 'action_failed', 'the host failed');
    }
    await applyFirewalls(project, id);
    await machine.started;
    server.status = 'off';
  });
  const start = project.act('start_server', on, 600, () => (server.status = 'running'), action);
  const attach = (): number => server.private_net.push({ network: network!.id, ip: machine!.privateAddress, mac_address: machine!.privateMac, alias_ips: [] });
  const next = network ? [start, project.act('attach_to_network', on, 900, attach, start)] : [start];
  return { server, action, next_actions: next, root_password: keys.length > 0 ? null : 'made-up-password' };
};

export const destroyServer = async (project: Project, id: number): Promise<void> => {
  const { all } = project;
  for (const address of all.floating_ip) if (address.server === id) await route(project, address, null);
  const machine = project.machines.get(id);
  project.machines.delete(id);
  await machine?.remove();
  project.drop('server', id);
  for (const owner of [...all.placement_group, ...all.network]) owner.servers = owner.servers.filter((member) => member !== id);
  project.later(2000, () => {
    for (const firewall of all.firewall) firewall.applied_to = firewall.applied_to.filter(({ server }) => server.id !== id);
  });
};

export const deleteServer = (project: Project, id: number): Action => {
  project.unlocked('server', id).status = 'deleting';
  return project.act('delete_server', [{ id, type: 'server' }], 200, () => destroyServer(project, id));
};

export const powerServer = (project: Project, id: number, state: 'on' | 'off'): Action => {
  const server = project.unlocked('server', id);
  const [command, during, after] = state === 'on' ? ['start_server', 'starting', 'running'] : ['stop_server', 'stopping', 'off'];
  if (server.status !== after) server.status = during;
  return project.act(command, [{ id, type: 'server' }], state === 'off' ? (project.context.faults.powerOffMs ?? 200) : 200, async () => {
    if (server.status !== after) await project.machines.get(id)?.power(state);
    server.status = after;
  });
};

export const changeType = (project: Project, id: number, order: { server_type: string; upgrade_disk: boolean }): Action => {
  const server = project.unlocked('server', id);
  const type = byIdOrName(SERVER_TYPES, order.server_type, 'server_type');
  if (server.status !== 'off') throw new Refusal(422, 'server_not_stopped', 'the server is not off');
  if (type.deprecated || type.architecture !== 'x86' || type.disk < server.primary_disk_size) throw new Refusal(422, 'invalid_server_type', 'it does not fit');
  if (project.context.faults.withoutCapacity?.includes(type.name)) throw new Refusal(412, 'resource_unavailable', 'this server type is sold out');
  server.status = 'migrating';
  return project.act('change_server_type', [{ id, type: 'server' }], 600, async () => {
    await project.machines.get(id)?.power('on');
    Object.assign(server, { server_type: type, status: 'running' }, order.upgrade_disk && { primary_disk_size: type.disk });
  });
};
