// What plans refuse and warn of in a cluster of peers. What depends on its data is asked of the engine in a plan's first step.
import {
  fewestPeers,
  findNode,
  hasShardOnEachNode,
  memoryFaults,
  isSingleNode,
  modeWithNodes,
  peersModeOf,
  topologyOf,
  type CloudChoice,
  type ClusterNode,
  type ClusterShape,
  type EngineAndMode,
  type PeerChange,
  type PeersMode,
  type Refusal,
  type Warning,
} from '@holdfast/domain';
import { findEngine, findTraits, specOf } from '@holdfast/engines/specs';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { dangerIf } from '../../lib/plan-review.js';

export const rulesOf = ({ engine, mode }: EngineAndMode): PeersMode | undefined => peersModeOf(findEngine(engine), mode);

const withCount = (cluster: EngineAndMode, count: number): EngineAndMode => ({ engine: cluster.engine, mode: modeWithNodes(cluster, count) });

export const othersThan = ({ nodes }: ClusterShape, { id }: ClusterNode): ClusterNode[] => nodes.filter((node) => node.id !== id && node.status === 'active');

const refuseByTrait = (cluster: EngineAndMode, change: PeerChange): Refusal | undefined => {
  const why = rulesOf(cluster)?.refusals?.[change];
  return why === undefined ? undefined : conflict('not-in-engine', why);
};

export const refuseGrowth = (cluster: EngineAndMode): Refusal | undefined =>
  refuseByTrait(cluster, 'add') ??
  (rulesOf(withCount(cluster, 2)) === undefined
    ? conflict('not-in-engine', `${specOf(cluster.engine).title} cannot grow beyond one node. Resize it, or deploy a new cluster.`)
    : undefined);

const refuseUnfinished = (nodes: readonly ClusterNode[]): Refusal | undefined => {
  const name = nodes.find(({ status }) => status !== 'active')?.name;
  return name === undefined ? undefined : conflict('node-not-active', `${name} has not finished joining or leaving. First run ./holdfast nodes remove ${name}`);
};

export const ALLOW_DATA_LOSS = {
  type: 'flag',
  description: 'Give up a lost peer although some data cannot be read or written without it. Data that has no other copy is lost.',
} as const;

export const refuseUnusedConsent = (cluster: EngineAndMode, allowDataLoss: true | undefined, isLost: boolean): Refusal | undefined =>
  allowDataLoss !== true || (topologyOf(cluster).dataPlacedBy === 'servers' && isLost)
    ? undefined
    : invalid({
        field: 'allowDataLoss',
        code: 'contradicting-options',
        detail: '--allow-data-loss applies only to a lost node of a cluster of peers. Leave it out.',
      });

interface Addition extends CloudChoice {
  readonly allowDataLoss?: true;
  readonly plan?: string;
  readonly replace?: string;
  readonly shard?: number;
  readonly newShard?: true;
}

export const refusePeerRequest = (cluster: ClusterShape, input: Addition): Refusal | undefined => {
  const unused = refuseUnusedConsent(cluster, input.allowDataLoss, input.replace !== undefined);
  if (unused !== undefined || topologyOf(cluster).dataPlacedBy !== 'servers') return unused;
  const [fault] = memoryFaults(findEngine(cluster.engine), input);
  if (fault !== undefined) return invalid(fault);
  if (input.shard === undefined && (input.newShard !== true || hasShardOnEachNode(cluster)))
    return refusePeerAddition(cluster, findNode(cluster, input.replace ?? ''));
  const field = input.shard === undefined ? 'newShard' : 'shard';
  return invalid({ field, code: 'shards-not-in-mode', detail: `Holdfast does not choose the shard of a node of ${cluster.name}. Leave that option out.` });
};

const refusePeerAddition = (cluster: ClusterShape, lost: ClusterNode | undefined): Refusal | undefined => {
  if (lost === undefined) return refuseGrowth(cluster) ?? refuseUnfinished(cluster.nodes);
  const onlyCopy = conflict('no-replacement-here', `No other node has a copy of the data of ${lost.name}. Bring its machine back, or restore a backup.`);
  return refuseByTrait(cluster, 'replace') ?? (rulesOf(cluster)?.keepsCopies === true ? refuseUnfinished([lost]) : onlyCopy);
};

const refuseLast = (cluster: ClusterShape, node: ClusterNode): Refusal | undefined =>
  othersThan(cluster, node).every(({ drained }) => drained)
    ? conflict('no-other-node', `No other node could take the data of ${node.name}. Add or undrain a node, or delete the cluster.`)
    : undefined;

export const refusePeerDrain = (cluster: ClusterShape, node: ClusterNode): Refusal | undefined => refuseByTrait(cluster, 'drain') ?? refuseLast(cluster, node);

export const refusePeerRemoval = (cluster: ClusterShape, node: ClusterNode, isLost: boolean): Refusal | undefined => {
  if (node.status !== 'active') return undefined;
  const refusal = refuseByTrait(cluster, 'remove') ?? refuseLast(cluster, node);
  if (refusal !== undefined) return refusal;
  const [left, least] = [othersThan(cluster, node).length, fewestPeers(rulesOf(cluster))];
  const after = withCount(cluster, left);
  // A single node that has got a second one can go back.
  if (isSingleNode(after) ? refuseGrowth(after) === undefined : isLost || left >= least) return undefined;
  const why = rulesOf(cluster)?.keepsCopies === true ? 'to keep its quorum and its copies when one is lost' : `in mode ${cluster.mode}`;
  return conflict(
    'too-few-members',
    `${cluster.name} needs ${least} nodes ${why}, and would have ${left}. Add a node first, or replace ${node.name} if it is lost.`,
  );
};

/** @param count of nodes after the change */
export const peersWarnings = (cluster: EngineAndMode, change: PeerChange | 'deploy' | 'rebalance' | 'restart', count?: number): Warning[] => [
  ...[count === undefined ? [] : (countWarning(cluster, count) ?? [])].flat().map((sentence) => dangerIf(change === 'remove' && Number(count) <= 2, sentence)),
  ...[rulesOf(cluster)?.warnings?.[change] ?? []].flat(),
];

const countWarning = (cluster: EngineAndMode, count: number): string | undefined => {
  const rules = rulesOf(withCount(cluster, count));
  if (count === 1) return 'One node: if it is lost, so is all data that is not in a backup.';
  if (rules?.keepsCopies !== true) return 'Each node has the only copy of its data, which is unavailable while it is down.';
  if (count === 2) return '2 nodes: the loss of one may stop the cluster. Add a third.';
  if (!rules.hasVoters || count % 2 === 1) return undefined;
  return `${count} nodes: a majority must vote, so an even number survives no more losses than ${count - 1}.`;
};

/** What clients lose while one node is down. Undefined if the others can serve its data. */
export const outageOfPeer = (cluster: ClusterShape): string | undefined => {
  if (cluster.nodes.length === 1) return `clients can neither read nor write ${cluster.name}`;
  if (rulesOf(cluster)?.keepsCopies !== true) return 'its data is unavailable, since no other node has a copy';
  return cluster.nodes.length === 2 ? 'the other node may have no quorum' : undefined;
};

/** Empty for other topologies. */
export const restoreWarnings = ({ engine }: EngineAndMode): string[] => [findTraits(engine)?.peers?.restoreGives ?? []].flat();

export const shutsClientsOut = ({ engine }: EngineAndMode): boolean => findTraits(engine)?.peers?.shutsClientsOut === true;

/** @param why completes a sentence that begins with the engine's name */
export const refusalOfEngine = ({ engine }: EngineAndMode, code: string, why: string): Refusal => conflict(code, `${specOf(engine).title} ${why}`);

/** For `byTopology` in an operation that is refused for peers. */
export const neverForPeers = (): never => {
  throw new Error('This operation has no runbook for peers, and should have been refused.');
};
