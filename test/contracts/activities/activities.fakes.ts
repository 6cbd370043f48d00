import {
  CommandFailed,
  LeaseHeld,
  LeaseNotGranted,
  MachineUnreachable,
  sameAddresses,
  SecretNotFound,
  StaleFencingToken,
  type EndpointDriver,
  type EngineNode,
  type Firewall,
  type LocalTable,
  type Machine,
  type MachineLeases,
  type MachineListing,
  type MachineMetrics,
  type NodeHealth,
  type PoolDriver,
  type Provider,
  type ReplicatedEngine,
  type Routing,
  type Secrets,
  type ServerParameters,
} from '@holdfast/domain';

const GIB = 1024 ** 3;

export interface FakeServer {
  state: 'installed' | 'running' | 'stopped';
  role: 'primary' | 'replica';
  isAhead?: true;
  /** It has not been connected since its start, and its data cannot be compared. */
  isRestarted?: true;
  wrongTables?: string[];
  hasData: boolean;
  /** How it became a replica again; a repeated call answers the same. */
  rejoined?: 'as-is' | 'rewind';
  upstream?: string;
  reservations: Set<string>;
  sync: string;
  /** Of a group: whom it remembers. */
  remembers?: string;
  /** Of a group: the members from which it gets no messages. */
  unheard?: string[];
  /** Of a sharded cluster: how many slots it serves. */
  slots?: number;
  /** What people have set. */
  parameters?: ServerParameters;
  isCertified?: boolean;
  /** The users that a rotation has let in. */
  logins?: string;
  /** What it was told last to take from these users. */
  passwords?: Readonly<Record<string, string | undefined>>;
}

/** What machines, servers and the endpoint are, in memory; the activities' tests look at it and break it. */
export class FakeWorld {
  /** By the machine's id and the path. */
  readonly files = new Map<string, string>();
  readonly machines = new Map<string, { address: string; state: MachineListing['state']; claims?: readonly string[] }>();
  /** Those that cannot be reached, and are there. */
  readonly silent = new Set<string>();
  /** Where machines have a packet filter: who may have leases, when one was granted last, and whose server needs them. */
  leases: { grantedTo?: string; grantedMsAgo: number; readonly required: Set<string>; isShut?: true; isBroken?: true } | undefined;
  /** Fencing tokens that machines had seen before, by machine; lower ones are refused. */
  readonly tokensSeen = new Map<string, number>();
  /** Ids of machines on which a newer operation acts by now. */
  readonly overtaken = new Set<string>();
  /** Ids of machines that do not answer, and of those whose server does not come up any more. */
  readonly lost = new Map<string, 'machine' | 'server'>();
  /** By node name. */
  readonly servers = new Map<string, FakeServer>();
  endpoint: { open: boolean; routing?: Routing } = { open: false };
  /** Whom the endpoint serves; everybody where it is empty. */
  clients: readonly string[] = [];
  /** Who may connect to machines, by machine. */
  readonly guardedPorts = new Map<string, readonly number[]>();
  readonly firewalls = new Map<string, readonly string[]>();
  readonly disconnected = new Set<string>();
  /** Machines that have the endpoint's program. */
  readonly endpointPrograms = new Set<string>();
  readonly passwords = new Map<string, string>();
  readonly calls: string[] = [];
  metrics: Pick<MachineMetrics, 'diskFreeBytes' | 'diskTotalBytes'> = { diskFreeBytes: 5 * GIB, diskTotalBytes: 10 * GIB };
  lagBytes = 0;
  /** On the primary, and nowhere else. */
  localTables: readonly LocalTable[] = [];
  /** Awaited by each call before it does anything. */
  gate: ((call: string, signal?: AbortSignal) => Promise<void>) | undefined;
  /** Set to make calls of the engine fail before they do anything. */
  engineError: Error | undefined;

  /** What there is, without how it came about. */
  snapshot(): unknown {
    const plain = (value: unknown): unknown => (value instanceof Map ? Object.fromEntries(value) : value instanceof Set ? [...value].sort() : value);
    const { machines, servers, endpoint, clients, firewalls, endpointPrograms, passwords } = this;
    return JSON.parse(JSON.stringify({ machines, servers, endpoint, clients, firewalls, endpointPrograms, passwords: [...passwords.keys()].sort() }, (_, value: unknown) => plain(value)));
  }

  server(name: string): FakeServer {
    const server = this.servers.get(name);
    if (server === undefined) throw new Error(`${name} has no server.`);
    return server;
  }

  async enter(call: string, signal?: AbortSignal): Promise<void> {
    this.calls.push(call);
    await this.gate?.(call, signal);
  }

  /** Programs only. */
  installs(name: string): void {
    this.servers.set(name, { state: 'installed', role: 'replica', hasData: false, reservations: new Set(), sync: '' });
  }

  /** A member that serves. */
  joins(name: string): void {
    this.runs(name, 'primary');
  }

  /** The primary of a shard with slots, or a replica of `upstream`. */
  takesShard(name: string, upstream?: string): void {
    this.runs(name, upstream === undefined ? 'primary' : 'replica', upstream);
    this.server(name).slots = upstream === undefined ? 4000 : 0;
  }

  /** A running server, as an earlier step left it. */
  runs(name: string, role: 'primary' | 'replica', upstream?: string): void {
    this.servers.set(name, { state: 'running', role, hasData: true, ...(upstream === undefined ? {} : { upstream }), reservations: new Set(), sync: '' });
  }
}

export const fakeProvider = (world: FakeWorld): Provider => ({
  name: 'local',
  create: async ({ machineId }) => {
    await world.enter(`create ${machineId}`);
    if (!world.machines.has(machineId)) world.machines.set(machineId, { address: `127.1.0.${world.machines.size + 1}`, state: 'present' });
    return machineOf(world, machineId);
  },
  get: async (machineId, { fencingToken } = {}) => {
    const highest = world.tokensSeen.get(machineId) ?? 0;
    if (fencingToken !== undefined && fencingToken < highest) throw new StaleFencingToken(machineId, fencingToken, highest);
    return machineOf(world, machineId);
  },
  destroy: async (machineId) => {
    await world.enter(`destroy ${machineId}`);
    world.machines.delete(machineId);
  },
  reboot: async (machineId) => void (await machineOf(world, machineId).metrics()),
  list: async () => [...world.machines].map(([machineId, { address, state }]) => ({ machineId, clusterId: '', name: machineId, address, createdAt: new Date(0).toISOString(), state })),
  quarantine: async () => undefined,
  amongNetworksOf: async (_, addresses) => addresses.filter((address) => address.startsWith('127.2.')),
  softwareVersions: async () => ['18'],
});

const machineOf = (world: FakeWorld, id: string): Machine => {
  const machine = world.machines.get(id);
  if (machine === undefined) throw new MachineUnreachable(`Machine ${id} does not exist.`);
  if (world.silent.has(id)) throw new MachineUnreachable(`Machine ${id} cannot be reached.`);
  const ask = async (): Promise<void> => {
    if (world.lost.get(id) === 'machine') throw new MachineUnreachable(`Machine ${id} cannot be reached.`);
  };
  const firewall: Firewall = {
    restrict: async (ports, allowed) => {
      world.guardedPorts.set(id, ports);
      world.firewalls.set(id, allowed);
    },
    guards: async (port) => world.guardedPorts.get(id)?.includes(port) === true,
    open: async () => void world.firewalls.delete(id),
    disconnect: async (address, ports) => void world.disconnected.add(`${id} from ${address} to ${ports.join()}`),
    admitHoldfast: async () => undefined,
    sourcesTowards: async () => [machine.address.replace('127.1.', '127.2.'), ...(machine.claims ?? [])],
  };
  const known: Partial<Machine> = {
    ...{ id, firewall, address: machine.address, addresses: sameAddresses(machine.address), removePath: (path: string) => world.enter(`remove ${path}`) },
    fileExists: async (path) => world.files.has(`${id} ${path}`),
    writeFile: async (path, text) => void world.files.set(`${id} ${path}`, String(text)),
    assertFencingToken: async () => {
      await ask();
      if (world.overtaken.has(id)) throw new StaleFencingToken(id, 1, 2);
    },
    metrics: async () => (await ask(), world.metrics as MachineMetrics),
    ...(world.leases === undefined ? {} : { leases: leasesOf(id, world.leases) }),
  };
  return known as Machine;
};

const leasesOf = (id: string, leases: NonNullable<FakeWorld['leases']>): MachineLeases => ({
  grant: async (nodeId) => (leases.grantedTo = nodeId),
  grantedMsAgo: async () => leases.grantedMsAgo,
  end: async (quietMs) => {
    if (leases.grantedTo !== undefined && leases.grantedMsAgo < quietMs) throw new LeaseHeld('It still asks.');
    delete leases.grantedTo;
    return 1;
  },
  serve: async () => undefined,
  prepareKey: async () => leases.grantedTo,
  watchKey: async () => undefined,
  retireKeys: async () => undefined,
  install: async () => undefined,
  require: async (key) => {
    if (leases.isBroken === true) throw new CommandFailed(id, ['nft'], 1, 'the packet filter cannot be set');
    if (leases.isShut === true || key !== id) throw new LeaseNotGranted('No answer.');
    leases.required.add(id);
  },
  waive: async () => void leases.required.delete(id),
});

export const fakeEndpoint = (world: FakeWorld): EndpointDriver => ({
  install: async (machine) => void world.endpointPrograms.add(machine.id),
  open: async (_, __, routing) => void (world.endpoint = { open: true, routing }),
  route: async (_, routing) => void (world.endpoint = { open: true, routing }),
  setCheckPasswords: () => world.enter('set check passwords'),
  connectionsTo: async () => 0,
  admit: async (_, clients) => void (world.clients = clients),
  close: async () => void (world.endpoint = { open: false }),
  inspect: async () => ({ running: world.endpoint.open, routing: world.endpoint.routing ?? { readOnly: [] } }),
});

export const fakePool = (world: FakeWorld): PoolDriver => ({
  install: (machine) => world.enter('install pool').then(() => void world.endpointPrograms.add(`${machine.id} pool`)),
  open: () => world.enter('open pool').then(() => undefined),
  disconnect: () => world.enter('disconnect pool'),
  verify: () => world.enter('verify pool'),
  admit: async () => undefined,
  stop: async () => undefined,
  setPassword: async () => undefined,
  whilePaused: (_, work) => work().then(() => 'idle'),
  close: async () => undefined,
});

export const fakeSecrets = (world: FakeWorld): Secrets => ({
  ensure: async (reference, make = async () => `canary-${reference}`) => {
    if (!world.passwords.has(reference)) world.passwords.set(reference, await make());
    return world.passwords.get(reference) ?? '';
  },
  put: async (reference, value) => void world.passwords.set(reference, value),
  replace: async (reference, replaced, value) => world.passwords.get(reference) === replaced && Boolean(world.passwords.set(reference, value)),
  get: async (reference) => {
    const password = world.passwords.get(reference);
    if (password === undefined) throw new SecretNotFound(reference);
    return password;
  },
  prepareNext: async (reference) => `next-${reference}`,
  activateNext: async (reference) => void world.passwords.set(reference, `next-${reference}`),
  destroy: async (prefix) => {
    for (const reference of world.passwords.keys()) if (reference.startsWith(prefix)) world.passwords.delete(reference);
  },
});

/** Activities watch nobody. */
export const notWatched = (): never => {
  throw new Error('This engine is not watched.');
};

export const configuring =
  (world: FakeWorld): ReplicatedEngine['configure'] =>
  async (node, { parameters, resetPasswords = [] }, { application, administrator }) => {
    await world.enter(['configure', node.name, ...resetPasswords, ...(administrator === undefined ? ['without an administrator'] : [])].join(' '));
    if (world.engineError !== undefined) throw world.engineError;
    if (parameters !== undefined && 'closed' in parameters) throw Object.assign(new Error('closed cannot be set'), { name: 'ParameterRefused', nodeName: node.name, logTail: [] });
    Object.assign(world.server(node.name), { parameters: { ...world.server(node.name).parameters, ...parameters } });
    const told = Object.fromEntries(resetPasswords.map((login) => [login, (login === 'application' ? application : administrator)?.password]));
    Object.assign(world.server(node.name), { passwords: { ...world.server(node.name).passwords, ...told } });
    return { restartNeeded: [], changedPasswords: [] };
  };

/** One log for all: the position is a constant, the state is what matters here. The driver's own behaviour has its own contract. */
export const fakeEngine = (world: FakeWorld): ReplicatedEngine => {
  const call = async (text: string, signal?: AbortSignal): Promise<void> => {
    await world.enter(text, signal);
    if (world.engineError !== undefined) throw world.engineError;
  };
  const of = (node: EngineNode): FakeServer => answering(world, node);
  const stop = async (node: EngineNode): Promise<void> => {
    await call(`stop ${node.name}`);
    if (world.lost.get(node.machine.id) !== 'server') of(node).state = 'stopped';
  };
  const start = async (node: EngineNode): Promise<void> => {
    await call(`start ${node.name}`);
    if (world.lost.get(node.machine.id) === 'server') throw Object.assign(new Error(`${node.name} does not start.`), { name: 'ServerDidNotStart', nodeName: node.name, logTail: [] });
    of(node).state = 'running';
  };
  const follow = async (node: EngineNode, upstream: EngineNode): Promise<void> => {
    await call(`follow ${node.name}`);
    of(upstream);
    Object.assign(of(node), { state: 'running', role: 'replica', upstream: upstream.name });
  };
  return {
    install: async (node) => {
      await call(`install ${node.name}`);
      if (!world.servers.has(node.name)) world.servers.set(node.name, { state: 'installed', role: 'replica', hasData: false, reservations: new Set(), sync: '' });
    },
    certify: async (node) => {
      await call(`certify ${node.name}`);
      of(node).isCertified = true;
      return true;
    },
    startAsPrimary: async (node) => {
      await call(`start primary ${node.name}`);
      Object.assign(of(node), { state: 'running', role: 'primary', hasData: true });
    },
    reserveReplica: async (upstream, name) => void of(upstream).reservations.add(name),
    releaseReplica: async (upstream, name) => {
      await call(`release ${name}`);
      of(upstream).reservations.delete(name);
    },
    cloneFrom: async (node, upstream) => {
      await call(`clone ${node.name}`);
      of(upstream);
      of(node).hasData = true;
    },
    followUpstream: follow,
    waitUntilCaughtUp: async (node, _, __, signal) => call(`catch up ${node.name}`, signal),
    setSyncPolicy: async (node, policy) => {
      await call(`sync ${node.name}`);
      of(node).sync = `${policy.required} of ${policy.among.join()}`;
    },
    health: async (node) => healthOf(world, node),
    dropLog: (node, others) => call(`drop log of ${node.name} that is on ${others.map(({ name }) => name).join()}`),
    probe: notWatched,
    configure: configuring(world),
    tablesLostBySwitchover: async () => world.localTables,
    prepareSwitchover: (primary) => call('prepare').then(() => void of(primary)),
    fence: async (node) => {
      await stop(node);
      return '0/42';
    },
    unfence: start,
    stop,
    catchUpFrom: async (node) => void (of(node).isAhead = true),
    hasMore: async (node) => of(node).isAhead === true,
    findRival: async (nodes) => nodes.slice(1).find((node) => of(node).isRestarted)?.name,
    findDivergence: async (node, primary) => (of(node).upstream === primary.name ? undefined : { problem: 'it does not follow', needsCopy: false }),
    compareRows: async (node) => ({ different: of(node).wrongTables ?? [], skipped: [] }),
    setConfirming: (node, confirms) => call(`confirming ${node.name} ${confirms}`),
    requireRoomForCopy: (node) => call(`room on ${node.name}`),
    condemnData: async (node) => void (of(node).hasData = false),
    hasCompleteData: async (node) => of(node).hasData,
    halt: stop,
    startInspection: ({ node }) => call(`inspect ${node.name}`).then(() => ({})),
    endInspection: (node) => call(`end inspection of ${node.name}`),
    waitForPosition: async (node) => call(`wait ${node.name}`),
    start,
    promote: async (node) => {
      await call(`promote ${node.name}`);
      const server = of(node);
      server.role = 'primary';
      delete server.upstream;
    },
    rejoinAsReplica: async (node, upstream) => {
      of(upstream);
      // What does not start is copied anew.
      if (world.lost.get(node.machine.id) === 'server') world.lost.delete(node.machine.id);
      const way = of(node).role === 'primary' ? 'rewind' : (of(node).rejoined ?? 'as-is');
      await follow(node, upstream);
      Object.assign(of(node), { rejoined: way, hasData: true });
      return { way };
    },
  };
};

/** Throws if the node is lost. */
export const answering = (world: FakeWorld, node: EngineNode): FakeServer => {
  if (world.lost.has(node.machine.id)) throw Object.assign(new Error(`${node.name} does not answer.`), { name: 'NodeNotAnswering', nodeName: node.name, logTail: [] });
  return world.server(node.name);
};

const healthOf = (world: FakeWorld, node: EngineNode): NodeHealth => {
  const server = world.lost.has(node.machine.id) ? undefined : world.servers.get(node.name);
  if (server?.state !== 'running') return { reachable: false, problem: `${node.name}: it does not answer: connection refused.` };
  const followers = [...world.servers].filter(([, other]) => other.state === 'running' && other.upstream === node.name);
  return {
    reachable: true,
    role: server.role,
    position: '0/42',
    logBytes: 0x42,
    streaming: server.upstream !== undefined && world.servers.get(server.upstream)?.state === 'running',
    replayLagBytes: 0,
    replicas: server.role === 'primary' ? followers.map(([name]) => ({ name, streaming: true, synchronous: server.sync.includes(name), replayLagBytes: world.lagBytes })) : [],
    serverVersion: '18',
  };
};
