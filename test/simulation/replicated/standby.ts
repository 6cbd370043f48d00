import { setTimeout as delay } from 'node:timers/promises';
import type { LagGauge, SourceLink, StandbyDriver } from '@holdfast/domain';
import { ReplicaNotReady } from '../../../engines/src/kit/node-errors.js';
import { Data } from '../world/data.js';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';
import { probeOf } from './common.js';
import { follow } from './driver.js';
import { requireAdmitted } from './internal-passwords.js';
import { appliedUntil, isStreaming, lastCommitBefore, positionOf, setReplay } from './replication.js';

const CONNECT_MS = 20_000;

/** Follows the driver of PostgreSQL. A source never drops log here, so no node lacks any. */
export const standbyDriver = (world: World): StandbyDriver => ({
  probe: (node, superuser) => probeOf(world, node, (server) => linkOf(requireAdmitted(server, superuser))),
  follow: async ({ node, source, signal }) => {
    await follow(world, node, source);
    const server = world.connect(node);
    if (isStreaming(server) || stopIndexOf(server) !== -1) return 'follows';
    if (server.upstream?.answers === true && server.host.reaches(server.upstream.host) && !server.data!.isPrefixOf(server.upstream.data!)) return 'diverged';
    if (await world.until(() => isStreaming(server), CONNECT_MS, signal)) return 'follows';
    throw new ReplicaNotReady(node.name, `it cannot connect to ${source.name}.`);
  },
  setReplay: async (node) => {
    world.manage(node).start();
    const [server, { stopAt }] = [world.connect(node), { ...node.standby }];
    if (stopAt !== undefined && lastCommitBefore(server, appliedUntil(server)) >= Date.parse(stopAt)) return 'too-late';
    setReplay(server, node.standby);
    await world.spend(100);
    return 'set';
  },
  finishReplay: async (node, _, signal) => {
    await delay(10, undefined, { signal });
    const server = world.connect(node);
    if (server.role === 'primary' || server.replay.stopAt === undefined) return;
    if (stopIndexOf(server) !== -1) server.data = new Data(server.data!.log.slice(0, stopIndexOf(server)));
    server.upstream = undefined;
  },
});

/** As with PostgreSQL's positions, only the length of the log counts. */
export const LAG_GAUGE: LagGauge = {
  hasReached: (position, goal) => parseInt(position) >= parseInt(goal),
  diagnose: () => Promise.reject(new Error('The causes of lag are not modelled.')),
};

/** Of the first commit that it must not apply, or -1. */
const stopIndexOf = ({ data, replay: { stopAt } }: Server): number =>
  stopAt === undefined ? -1 : data!.log.findIndex(({ at = 0 }) => at >= Date.parse(stopAt));

const linkOf = (server: Server): SourceLink => {
  const stop = server.role === 'replica' ? stopIndexOf(server) : -1;
  const lastAt = server.role === 'replica' ? lastCommitBefore(server, appliedUntil(server)) : 0;
  return {
    reachable: true,
    upstreamHost: server.upstream?.host.address,
    ...(stop === -1 ? { link: isStreaming(server) ? 'streaming' : 'broken', received: positionOf(server) } : { link: 'stopped', received: `${stop}/0` }),
    ...(lastAt > 0 && { hasAllUntil: new Date(lastAt).toISOString() }),
  };
};
