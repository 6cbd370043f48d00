import { primaryOf, topologyOf, type ClusterNode, type ClusterShape } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookSummary } from '../../../lib/operation.js';
import { MOVE_PAUSE_MS, whatClientsDo } from '../endpoint-steps.js';
import { isPrimary, writingMember, type RollingScope, type Turn } from './rolling-order.js';

export interface Rolled extends Required<Pick<RunbookSummary, 'nodesTouched' | 'whenLate' | 'writePauseMs' | 'dataAtRisk' | 'warnings'>> {
  /** The primary afterwards, unless `isNeeded` spares the present one. */
  readonly primary: ClusterNode | undefined;
}

/** Rough guesses for plans; a server with much memory takes minutes. */
export const RESTART_MS: Readonly<Record<RollingScope['stops'], number>> = { server: 3_000, machine: 60_000 };

/** What clients notice of a rolling change. The pause is the sum of all that one client meets, so of shards only the worst counts. */
export const summaryOf = (cluster: ClusterShape, { stops }: RollingScope, turns: readonly Turn[], switched: RunbookSummary | undefined): Rolled => {
  const { switchoverPauseMs, groupChangePauseMs = 0 } = traitsOf(cluster.engine);
  const pauseOf = ({ node, successor, movesEndpoint, outage }: Turn): number =>
    (successor === undefined ? 0 : switchoverPauseMs) +
    (node.role === 'member' ? groupChangePauseMs : 0) +
    (movesEndpoint ? MOVE_PAUSE_MS : 0) +
    (outage === undefined ? 0 : RESTART_MS[stops]);
  const pauseBeside = ({ node: { shard } }: Turn): number => turns.filter(({ node }) => node.shard === shard).reduce((sum, turn) => sum + pauseOf(turn), 0);
  return {
    nodesTouched: [...new Set([...turns.map(({ node }) => node), ...turns.flatMap(({ successor }) => successor ?? [])])],
    whenLate: 'undo',
    writePauseMs: Math.max(0, ...turns.map(pauseBeside)),
    dataAtRisk: switched?.dataAtRisk ?? 'Nothing: servers are shut down cleanly.',
    warnings: [
      ...(turns.some(({ node }) => !isPrimary(node)) ? ['Nodes are stopped one at a time. The clients of each must reconnect.'] : []),
      ...(switched?.warnings ?? []),
      ...(topologyOf(cluster).hasShards && turns.some(({ successor }) => successor) ? [shardWarning(cluster)] : []),
      ...turns.flatMap((turn) => warningsOf(cluster, turn)),
    ],
    primary: turns.find(({ node }) => node.role === 'primary')?.successor ?? primaryOf(cluster),
  };
};

const shardWarning = ({ replication }: ClusterShape): string =>
  `Each shard is switched over to a replica once${replication === 'sync' ? ', and then briefly refuses writes (NOREPLICAS)' : ''}.`;

const warningsOf = (cluster: ClusterShape, { node, refuge, movesEndpoint, outage }: Turn): string[] => {
  const pooled = cluster.pool === undefined ? '' : ' That includes the pooled address.';
  return [
    ...(movesEndpoint ? [`The endpoint moves from ${node.name} to ${refuge?.name}. ${whatClientsDo(cluster)}${pooled}`] : []),
    ...(outage === undefined ? [] : [`While ${node.name} restarts, ${outage}.`]),
    ...(outage === undefined && node === writingMember(cluster) ? [`Writes move from ${node.name} to another member, and back.`] : []),
  ];
};
