import { setTimeout as delay } from 'node:timers/promises';
import {
  PROBE_TIMEOUT_MS,
  readParameter,
  type AcceptedLogins,
  type DriverParts,
  type EngineNode,
  type NodeHealth,
  type NodeProbe,
  type ServerAddress,
  type ServerDriver,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { ParameterRefused, WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import type { Host } from '../world/host.js';
import { Server } from '../world/server.js';
import type { World } from '../world/world.js';

type Unreachable = Extract<NodeHealth, { reachable: false }> & { readonly because?: 'down' };

/** What the drivers of all topologies share. */
export const commonDriver = (
  world: World,
  engine: string,
  makeServer = (host: Host, node: EngineNode): Server => new Server(host, node),
): Required<Pick<ServerDriver<unknown>, 'install' | 'certify' | 'configure' | 'stop'>> => ({
  install: async (node) => {
    const host = world.command(node.machine);
    host.server ??= makeServer(host, node);
  },
  certify: async (node, { certificate }) => {
    world.manage(node).certificate = certificate;
    return true;
  },
  configure: async (node, { parameters = {} }) => {
    const spec = specOf(engine).traits.parameters;
    world.manage(node);
    const server = world.connect(node);
    for (const [name, value] of Object.entries(parameters)) {
      const read = value === null ? { value } : readParameter(specOf(engine), { version: server.version, extensions: node.extensions ?? [] }, name, value);
      if ('refusal' in read) throw new ParameterRefused(node.name, read.refusal);
    }
    for (const [name, value] of Object.entries(parameters)) {
      if ((server.parameters[name] ?? null) !== value && spec.mayNeedRestart(name)) server.pendingRestart.add(name);
    }
    server.parameters = { ...server.parameters, ...parameters };
    return { restartNeeded: [...server.pendingRestart], changedPasswords: [] };
  },
  stop: async (node) => world.manage(node).stop(),
});

/** Asks a server. One whose machine refuses the connection is down; a silent one costs the timeout. */
export const ask = async <Health, S extends Server = Server>(
  world: World,
  { machine, name }: ServerAddress,
  look: (server: S) => Health,
  timeoutMs = PROBE_TIMEOUT_MS,
): Promise<Health | Unreachable> => {
  const host = world.hostAt(machine.address);
  if (host?.server?.answers === true) return look(host.server as S);
  if (host?.isReachable === true && host.passesReplies) return { reachable: false, problem: `${name}: connection refused.`, because: 'down' };
  await delay(timeoutMs);
  return { reachable: false, problem: `${name}: it does not answer.` };
};

export const probeOf = <Health, S extends Server = Server>(
  world: World,
  node: ServerAddress,
  look: (server: S) => Health,
): NodeProbe<Health | Unreachable> => ({
  look: async () => {
    await world.spend(2);
    return ask(world, node, look);
  },
  close: () => undefined,
});

/** The logins of an account whose credentials were rotated. */
export const loginsOn = (server: Server, account: string): AcceptedLogins | undefined => server.logins.get(account) ?? server.data?.get(`logins/${account}`);

/** @param areReplicated see `ClientPasswords` */
export const commonParts = (world: World, areReplicated: boolean): DriverParts => ({
  passwords: {
    areReplicated,
    set: async (node, account, logins) => {
      const server = world.connect(node);
      if (!areReplicated) world.manage(node).logins.set(account, logins);
      else if (server.upstream !== undefined) throw new WrongNodeState(node.name, 'it is read-only.');
      else server.commit({ id: world.nextId(), key: `logins/${account}`, value: logins });
    },
    compare: async (node, account, logins) => {
      const has = (loginsOn(world.connect(node), account) ?? logins.slice(-1)).map(({ password }) => password);
      const wanted = logins.map(({ password }) => password);
      return { hasAll: wanted.every((password) => has.includes(password)), hasOthers: has.some((password) => !wanted.includes(password)) };
    },
    endSessions: async (node) => void world.connect(node),
  },
  handOver: { apply: async (node, _, { superuser }) => void world.manage(node).logins.set(superuser.user, [superuser]) },
  tuning: {
    apply: async (node) => {
      const server = world.manage(node);
      if (server.memoryBytes !== node.memoryBytes && server.isRunning) server.pendingRestart.add('memory');
      server.memoryBytes = node.memoryBytes;
      return server.pendingRestart.has('memory') ? ['memory'] : [];
    },
  },
  monitor: {
    service: 'server',
    probe: (node) => probeOf(world, node, ({ version, data }) => ({ version, connections: 1, connectionsMax: 100, writes: data?.log.length ?? 0 })),
  },
});
