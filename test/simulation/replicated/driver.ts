import type { EngineNode, LogPosition, Rejoined, ReplicatedEngine } from '@holdfast/domain';
import { NotASyncPolicy, ReplicaNotReady, ServerDidNotStart, StopTimedOut, WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import { Data } from '../world/data.js';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';
import { ask, commonDriver, probeOf } from './common.js';
import { requireAdmitted } from './internal-passwords.js';
import { followersOf, hasReached, healthOf, isStreaming, lengthOf, ownHealthOf, positionOf, receive, setReplay, TIMELINE } from './replication.js';

const STALL_MS = 60_000;
const KEPT_MS = 7 * 24 * 3_600_000;
/** Names among a host's files. */
const CONDEMNED = 'condemned';
const REJOINED = 'rejoined';
export const INSPECTION = 'inspection';

type Methods<Name extends keyof ReplicatedEngine> = Pick<ReplicatedEngine, Name>;

/** Follows the driver of PostgreSQL, also in which changes are commands, and so fenced, and which are statements. */
export const replicatedDriver = (world: World, engine: string): ReplicatedEngine => ({
  ...commonDriver(world, engine),
  ...copying(world),
  ...switching(world),
  startAsPrimary: async (node) => {
    const server = world.manage(node);
    if (server.upstream !== undefined) throw new WrongNodeState(node.name, 'it is a replica.');
    server.data ??= new Data([{ id: world.nextId(), key: TIMELINE, value: 0 }]);
    server.role = 'primary';
    await start(world, node);
  },
  start: async (node) => start(world, node),
  unfence: async (node) => start(world, node),
  stop: async (node) => void (await stopCleanly(world, node)),
  fence: async (node, _, timeoutMs, members = []) => {
    const server = world.manage(node);
    // A clean shutdown waits for replicas whose connections are open and silent.
    const replicas = members.flatMap(({ machine }) => world.hostAt(machine.address)?.server ?? []);
    const isHeldUp = (): boolean =>
      server.isRunning &&
      replicas.some(({ upstream, isRunning, host }) => upstream === server && isRunning && (host.isCutOff || host.isApart !== server.host.isApart));
    if (!(await world.until(() => !isHeldUp(), timeoutMs))) throw new StopTimedOut(node.name, 'a replica has not confirmed the last of its log.');
    return stopCleanly(world, node);
  },
  halt: async (node) => {
    const { server } = world.command(node.machine);
    if (server !== undefined) shutDown(world, server);
  },
  reserveReplica: async (upstream, name) => void world.connect(upstream).reservations.add(name),
  releaseReplica: async (upstream, name) => void world.connect(upstream).reservations.delete(name),
  releaseIdle: async (upstream, names, _, mayRelease) => {
    const server = world.connect(upstream);
    const idle = names.filter((name) => server.reservations.has(name) && followersOf(world, server).every((follower) => follower.name !== name));
    for (const name of idle) if (await mayRelease(name)) server.reservations.delete(name);
  },
  setSyncPolicy: async (node, policy) => {
    if (policy.required > policy.among.length) throw new NotASyncPolicy(policy);
    world.manage(node).sync = policy;
    world.connect(node);
  },
  health: async (node, { superuser }, patienceMs = 2_000) => ask(world, node, (server) => healthOf(world, requireAdmitted(server, superuser)), patienceMs),
  probe: (node, superuser) =>
    probeOf(world, node, (server) => ({
      ...ownHealthOf(requireAdmitted(server, superuser)),
      ...(server.pendingRestart.size > 0 && { pendingRestart: [...server.pendingRestart] }),
    })),
  admitPool: async (primary, password) => world.put(world.connect(primary).data!, 'pool', password),
  dismissPool: async (primary) => world.put(world.connect(primary).data!, 'pool', undefined),
  startInspection: async ({ node }) => {
    world.command(node.machine).files.set(INSPECTION, '');
    return {};
  },
  endInspection: async (node) => void world.command(node.machine).files.delete(INSPECTION),
  findDivergence: async (node, primary) => (follows(world.connect(node), primary) ? undefined : { problem: 'it does not follow', needsCopy: false }),
  compareRows: async (node, primary) => ({ different: world.connect(node).data!.isPrefixOf(world.connect(primary).data!) ? [] : ['rows'], skipped: [] }),
  requireRoomForCopy: async (node) => void world.command(node.machine),
  condemnData: async (node) => void world.command(node.machine).files.set(CONDEMNED, ''),
  hasCompleteData: async (node) => world.manage(node).data !== undefined && !world.command(node.machine).files.has(CONDEMNED),
});

const copying = (world: World): Methods<'cloneFrom' | 'followUpstream' | 'waitUntilCaughtUp' | 'rejoinAsReplica'> => ({
  cloneFrom: async (node, upstream, _, signal) => copy(world, node, upstream, signal),
  followUpstream: async (node, upstream) => follow(world, node, upstream),
  waitUntilCaughtUp: async (node, upstream, _, signal) => {
    world.connect(upstream);
    const server = world.hostAt(node.machine.address)?.server;
    if (server !== undefined && (await world.until(() => follows(server, upstream), STALL_MS, signal))) return receive(server);
    throw new ReplicaNotReady(node.name, `it is not catching up with ${upstream.name}.`);
  },
  rejoinAsReplica: async (node, upstream, _, signal) => {
    const source = world.connect(upstream);
    if (source.role !== 'primary') throw new WrongNodeState(upstream.name, 'it is not a primary.');
    source.reservations.add(node.name);
    const server = world.manage(node);
    const { files } = server.host;
    // A repeated call gives the same answer.
    const memory = `${REJOINED}/${source.data!.get<number>(TIMELINE)}`;
    if (files.has(CONDEMNED) || !follows(server, upstream)) {
      shutDown(world, server);
      if (files.has(CONDEMNED) || server.data?.isPrefixOf(source.data!) === false) {
        const kept = { path: '/data/kept', contents: 'data', keptUntil: new Date(Date.now() + KEPT_MS).toISOString() };
        files.set(memory, JSON.stringify({ way: files.delete(CONDEMNED) ? 'clone' : 'rewind', kept }));
        server.data = undefined;
      }
      server.reservations.clear();
      await copy(world, node, upstream, signal);
      await follow(world, node, upstream);
    }
    return JSON.parse(files.get(memory) ?? '{"way":"as-is"}') as Rejoined;
  },
});

const switching = (world: World): Methods<'prepareSwitchover' | 'waitForPosition' | 'hasMore' | 'catchUpFrom' | 'promote'> => ({
  prepareSwitchover: async (primary, candidate) => {
    if (world.connect(primary).role !== 'primary') throw new WrongNodeState(primary.name, 'it is not the primary.');
    if (!follows(world.connect(candidate), primary)) throw new ReplicaNotReady(candidate.name, `it is not streaming from ${primary.name}.`);
  },
  waitForPosition: async (node, position, _, timeoutMs) => {
    if (!(await world.until(() => hasReached(world.connect(node), position), timeoutMs))) throw new ReplicaNotReady(node.name, `it lacks ${position}.`);
  },
  hasMore: async (replica, other) => {
    const [own, theirs] = [world.connect(replica), world.connect(other)];
    const newer = (own.data!.get<number>(TIMELINE) ?? 0) - (theirs.data!.get<number>(TIMELINE) ?? 0);
    return newer === 0 ? lengthOf(own) > lengthOf(theirs) : newer > 0;
  },
  catchUpFrom: async (node, donor) => {
    await world.spend(100);
    const [own, theirs] = [world.connect(node), world.connect(donor)];
    if (own.role === 'replica' && own.data!.isPrefixOf(theirs.data!)) own.data!.catchUpWith(theirs.data!);
    if (!theirs.data!.isPrefixOf(own.data!)) throw new ReplicaNotReady(node.name, `it is not catching up with ${donor.name}.`);
  },
  promote: async (node) => {
    const server = world.connect(node);
    if (server.role === 'primary') return;
    server.role = 'primary';
    server.upstream = undefined;
    server.replay = {};
    world.put(server.data!, TIMELINE, world.nextId());
    await world.spend(50);
    // The real drivers end with a command, which a late worker cannot run.
    world.command(node.machine);
  },
});

const follows = (server: Server, upstream: EngineNode): boolean => server.upstream?.host.id === upstream.machine.id && isStreaming(server);

const start = async (world: World, node: EngineNode): Promise<void> => {
  const server = world.manage(node);
  if (server.data === undefined) throw new ServerDidNotStart(node.name, 'it has no data.');
  server.start();
  await world.spend(100);
  if (!(await world.until(() => world.manage(node).answers, 10_000))) throw new ServerDidNotStart(node.name, 'it does not answer.');
};

/** Connected replicas get all of the log first. */
const shutDown = (world: World, server: Server): void => {
  followersOf(world, server).forEach(receive);
  server.stop();
};

const stopCleanly = async (world: World, node: EngineNode): Promise<LogPosition> => {
  shutDown(world, world.manage(node));
  await world.spend(100);
  return positionOf(world.manage(node));
};

const copy = async (world: World, node: EngineNode, upstream: EngineNode, signal: AbortSignal): Promise<void> => {
  signal.throwIfAborted();
  if (world.manage(node).data !== undefined) return;
  world.connect(upstream).reservations.add(node.name);
  await world.spend(400, signal);
  const [server, source] = [world.manage(node), world.connect(upstream)];
  if (!server.host.reaches(source.host)) throw new ReplicaNotReady(node.name, `it cannot connect to ${upstream.name}.`);
  // MariaDB's upstream connects to the node.
  const isShutOut = node.standby !== undefined && server.host.firewall?.allowed.includes(source.host.address) === false;
  if (isShutOut) throw new ReplicaNotReady(node.name, `it does not admit ${upstream.name}.`);
  server.data ??= source.data!.copy();
  server.version = source.version;
};

export const follow = async (world: World, node: EngineNode, upstream: EngineNode): Promise<void> => {
  const source = world.connect(upstream);
  source.reservations.add(node.name);
  const server = world.manage(node);
  if (server.isRunning && server.role === 'primary') throw new WrongNodeState(node.name, 'it is a running primary.');
  setReplay(server, node.standby);
  server.role = 'replica';
  server.upstream = source;
  await start(world, node);
};
