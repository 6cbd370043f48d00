import type { LogPosition, NodeHealth, OwnHealth, Replay } from '@holdfast/domain';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';

const CHANGE_BYTES = 100;

/** The key under which each promotion logs a number that is higher than those of all earlier ones. */
export const TIMELINE = 'timeline';

export const lengthOf = ({ data }: Server): number => data?.log.length ?? 0;

export const positionOf = (server: Server): LogPosition => `${lengthOf(server)}/${server.data?.log.at(-1)?.id ?? 0}`;

export const hasReached = ({ data }: Server, position: LogPosition): boolean => {
  const [length = 0, id] = position.split('/').map(Number);
  return (data?.log[length - 1]?.id ?? 0) === id;
};

/** A replica streams while it reaches its upstream, has a reservation there, and has no log of its own. */
export const isStreaming = (server: Server): boolean => {
  const { upstream, data } = server;
  if (server.role !== 'replica' || !server.isRunning || upstream?.isRunning !== true) return false;
  if (!server.host.reaches(upstream.host) || !upstream.host.passesReplies) return false;
  return upstream.reservations.has(server.name) && upstream.data !== undefined && data?.isPrefixOf(upstream.data) === true;
};

export const followersOf = (world: World, server: Server): Server[] =>
  [...world.hosts.values()].flatMap(({ server: other }) => (other?.upstream === server && isStreaming(other) ? [other] : []));

export const receive = (replica: Server): void => {
  if (isStreaming(replica)) replica.data!.catchUpWith(replica.upstream!.data!);
};

/** It has applied the commits that it has from before this time. */
export const appliedUntil = ({ replay: { delayMs = 0, stopAt }, appliedUntil: earlier }: Server): number =>
  Math.max(earlier, stopAt === undefined ? Date.now() - delayMs : Date.parse(stopAt));

export const setReplay = (server: Server, replay: Replay = {}): void => {
  if (server.upstream !== undefined) server.appliedUntil = Math.min(appliedUntil(server), 1 + lastCommitBefore(server, Infinity));
  server.replay = replay;
};

export const lastCommitBefore = ({ data }: Server, time: number): number => data?.log.findLast(({ at = Infinity }) => at < time)?.at ?? 0;

/** Returns whether the log so far is acknowledged. No more replicas get it than the policy requires. */
export const confirm = (world: World, primary: Server): boolean => {
  const { required, among } = primary.sync;
  if (required === 0) return true;
  const able = followersOf(world, primary).filter(({ name }) => among.includes(name));
  if (able.length < required) return false;
  for (let count = 0; count < required; count += 1) able.splice(world.random.between(0, able.length - 1), 1).forEach(receive);
  return true;
};

export const ownHealthOf = (server: Server): Extract<OwnHealth, { reachable: true }> => ({
  reachable: true,
  role: server.role,
  position: positionOf(server),
  streaming: isStreaming(server),
  replayLagBytes: 0,
  logBytes: lengthOf(server) * CHANGE_BYTES,
  serverVersion: server.version,
});

export const healthOf = (world: World, server: Server): NodeHealth => ({
  ...ownHealthOf(server),
  replicas: (server.role === 'primary' ? followersOf(world, server) : []).map((replica) => ({
    name: replica.name,
    streaming: true,
    synchronous: server.sync.required > 0 && server.sync.among.includes(replica.name),
    replayLagBytes: (lengthOf(server) - lengthOf(replica)) * CHANGE_BYTES,
  })),
});
