import { topologyOf, type ClusterShape, type Warning, type ClusterNode } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookSummary } from '../../../lib/operation.js';
import { switchoverPauseOf, type Switchover } from '../../nodes/promote-node.js';
import { MOVE_PAUSE_MS, whatClientsDo, withMove } from '../endpoint-steps.js';
import { peersWarnings } from '../peers-rules.js';
import { isPrimary, writingMember, type RollingScope, type Turn } from './rolling-order.js';
import { rulesOf } from './rolling-topologies.js';
import { vacatesLate, type Roll } from './rolling-work.js';

export interface Rolled extends Pick<RunbookSummary, 'whenLate'>, Required<Pick<RunbookSummary, 'nodesTouched' | 'writePauseMs' | 'dataAtRisk' | 'warnings'>> {
  readonly switched: Switchover | undefined;
}

/** Rough guesses for plans; a server with much memory takes minutes. */
export const RESTART_MS: Readonly<Record<RollingScope['stops'], number>> = { server: 3_000, machine: 60_000 };

/** What clients notice of a rolling change. */
export const summaryOf = (roll: Roll, switched: Switchover | undefined): Rolled => {
  const { manner = 'node-by-node', nodes = roll.cluster.nodes } = roll.change;
  const { nodesTouched = nodes, writePauseMs = 0, dataAtRisk = 'Nothing: servers are shut down cleanly.', warnings = [] } = switched ?? {};
  const summary = { nodesTouched, writePauseMs, dataAtRisk, warnings, switched };
  const planned = { 'node-by-node': ofTurns, forward: ofTurns, 'all-or-nothing': ofPrimary, cure: ofCure }[manner];
  const restarts = { planned, chosen: ofChosenTurns }[rulesOf(roll.cluster).order](roll, summary);
  return { ...summary, ...restarts, ...((manner === 'node-by-node' || switched !== undefined) && { whenLate: 'undo' }) };
};

/** What the restarts change in the summary of the switchover. */
type Restarts = (roll: Roll, summary: Rolled) => Partial<Rolled> | undefined;

/** The pause is the sum of all that one client meets, so of shards only the worst counts. */
const ofTurns: Restarts = ({ cluster, turns, change }, { warnings, switched }) => {
  const { stops } = change;
  const { groupChangePauseMs = 0 } = traitsOf(cluster.engine);
  const movesAddress = switched?.movesAddress === true;
  const pauseOf = ({ node, successor, movesEndpoint, outage }: Turn): number =>
    (successor === undefined ? 0 : switchoverPauseOf(cluster, movesAddress)) +
    (node.role === 'member' ? groupChangePauseMs : 0) +
    (movesEndpoint && (successor === undefined || !movesAddress) ? MOVE_PAUSE_MS : 0) +
    (outage === undefined ? 0 : RESTART_MS[stops]);
  const pauseBeside = ({ node: { shard } }: Turn): number => turns.filter(({ node }) => node.shard === shard).reduce((sum, turn) => sum + pauseOf(turn), 0);
  return {
    nodesTouched: [...new Set([...turns.map(({ node }) => node), ...turns.flatMap(({ successor }) => successor ?? [])])],
    writePauseMs: Math.max(0, ...turns.map(pauseBeside)),
    warnings: [
      ...(turns.some(({ node }) => !isPrimary(node)) ? [`Nodes are stopped one at a time. The ${unpooled(cluster)}clients of each must reconnect.`] : []),
      ...warnings,
      ...(topologyOf(cluster).hasShardPrimaries && turns.some(({ successor }) => successor) ? [shardWarning(cluster)] : []),
      ...turns.flatMap((turn) => warningsOf(cluster, turn, vacatesLate(change, turn))),
    ],
  };
};

const ofChosenTurns: Restarts = ({ cluster, turns }) =>
  turns[0] && {
    writePauseMs: turns[0].outage === undefined ? 0 : turns.length * RESTART_MS.machine,
    warnings: [
      turns[0].outage === undefined
        ? 'While a node restarts, its clients must use another one, and data that has only one copy may be unavailable.'
        : { danger: `While a node restarts, ${turns[0].outage}.` },
      ...peersWarnings(cluster, 'restart'),
    ],
  };

const ofPrimary: Restarts = ({ turns }) =>
  turns.some(({ node, successor }) => node.role === 'primary' && successor === undefined)
    ? { writePauseMs: RESTART_MS.server, warnings: ['The primary is restarted. Its clients must reconnect.'] }
    : undefined;

const ofCure: Restarts = ({ cluster, turns }, { switched, writePauseMs, warnings }) => {
  const { node, outage } = turns[0] as Turn;
  return withMove(cluster, node, {
    ...(switched?.movesAddress === true && { movesAddress: true }),
    dataAtRisk: switched?.dataAtRisk ?? `Nothing: ${node.name} is shut down cleanly.`,
    writePauseMs: node.role === 'member' ? (traitsOf(cluster.engine).groupChangePauseMs ?? 0) : writePauseMs,
    warnings: node.role === 'replica' && node.drained !== true ? [`Clients that read from ${node.name} must reconnect.`] : warnings,
    ...(outage !== undefined && { writePauseMs: RESTART_MS.machine, warnings: [...warnings, outageWarning(node, outage)] }),
  });
};

/** The switchover's warnings say what pooled clients see. */
const unpooled = ({ pool }: ClusterShape): string => (pool === undefined ? '' : 'unpooled ');

const outageWarning = ({ name }: ClusterNode, outage: string): Warning => ({ danger: `While ${name} restarts, ${outage}.` });

const shardWarning = ({ replication }: ClusterShape): string =>
  `Each shard is switched over to a replica once${replication === 'sync' ? ', and then briefly refuses writes (NOREPLICAS)' : ''}.`;

const warningsOf = (cluster: ClusterShape, { node, refuge, movesEndpoint, outage }: Turn, mayStay: boolean): Warning[] => {
  const condition = mayStay ? ', but only if more than the database server must restart there' : '';
  return [
    ...(movesEndpoint ? [`The endpoint moves from ${node.name} to ${refuge?.name}${condition}. ${whatClientsDo(cluster)}`] : []),
    ...(outage === undefined ? [] : [outageWarning(node, outage)]),
    ...(outage === undefined && node === writingMember(cluster) ? [`Writes move from ${node.name} to another member, and back.`] : []),
  ];
};
