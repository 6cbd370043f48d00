import {
  allTold, confirmsCommits, drillBasis, followsPrimary, holderOf, isCloudProvider, replicasOf, servingPrimaryOf, shardPrimariesOf, topologyOf, writerOf,
  type ClusterNode, type ClusterShape,
} from '@holdfast/domain';
import { namesThat } from '@holdfast/domain/grammar';
import { traitsOf } from '@holdfast/engines/specs';
import { NOBODY } from '../../contracts/activity-context.js';
import type { FailoverAllowances, Reported } from '../../contracts/engine-activities.js';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary, type StepResult } from '../../lib/operation.js';
import { conflict, invalid, namesOf, notFound } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { settleUpgrade, standbyRescueAdvice } from '../shared/copies/upgrade-switch.js';
import { slotWarnings } from '../../lib/slot-warnings.js';
import { asDanger } from '../../lib/plan-review.js';

const INPUT = {
  primaryIsOff: { type: 'flag', description: 'Confirm that the primary’s machine is powered off or cut off from all clients. Required if it is unreachable.' },
  allowDataLoss: { type: 'flag', description: 'Fail over even if the reachable replicas may lack acknowledged writes: they had stopped replicating, none was acknowledging a synchronous cluster’s commits, or an unreachable one has the latest commits.' },
  shard: { type: 'number', description: 'Sharded cluster: the number of the shard whose primary is lost.' },
} as const;

type Input = InputOf<typeof INPUT>;
type StepGiven = Pick<RunbookGiven, 'cluster' | 'step'>;

export const failOverCluster = operation({
  name: 'fail-over-cluster',
  summary: 'Replaces a lost primary with a replica that has its latest writes. If the primary is still up, promote a node instead.',
  route: 'POST /v1/clusters/{cluster}/fail-over',
  permission: 'cluster.fail-over',
  command: 'clusters fail-over <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait', 'shop --confirm shop --primary-is-off', 'cache --shard 2 --confirm cache'],
  confirm: true,
  duringMigration: 'always',
  takesOver: true,
  input: INPUT,
  refuse: ({ cluster, input: { shard, allowDataLoss } }) => {
    const { name, mode, nodes } = cluster;
    const { allTakeWrites, hasShardPrimaries } = topologyOf(cluster);
    if (allTakeWrites) return conflict('no-primary', `All members of ${name} accept writes, so there is no primary to replace. If all are down, repair it.`);
    if (hasShardPrimaries !== (shard !== undefined)) {
      return invalid({
        field: 'shard',
        code: 'shard-of-sharded',
        detail: hasShardPrimaries ? `Cluster ${name} is sharded: specify which shard has lost its primary.` : `Cluster ${name} is ${mode}; it has no shards.`,
      });
    }
    if (shard !== undefined && !nodes.some((node) => node.shard === shard)) return notFound('unknown-shard', `Cluster ${name} has no shard ${shard}.`);
    const replicas = nodes.filter((node) => (node.status === 'active' && node.role === 'replica') || mayServeShard(node, shard));
    if (replicas.length > 0) return undefined;
    if (nodes.some(({ returning }) => returning)) {
      return allowDataLoss === true ? undefined : conflict('data-at-risk', `No replica of ${name} had finished rejoining, so acknowledged writes may be missing. Bring the primary back, or accept that loss (--allow-data-loss).`);
    }
    const rescue = standbyRescueAdvice(cluster);
    const advice = rescue === undefined ? 'Its data is only on its primary: bring that machine back.' : `Bring its primary back. ${rescue}`;
    return conflict('no-replica', `${name} has no replica that could take over. ${advice}`);
  },
  whyNotNow: ({ cluster, input: { shard } }, seen) => {
    const primary = shard === undefined ? servingPrimaryOf(cluster) : shardPrimariesOf(cluster).find((node) => node.shard === shard);
    const serves = seen.some(({ nodeId, condition }) => nodeId === primary?.id && condition === 'healthy');
    return serves ? `${primary?.name} is up. To switch over to a replica without data loss: ./holdfast nodes promote <node>` : undefined;
  },
  runbook: (given) => (given.input.shard === undefined ? replacePrimary(given) : replaceShardPrimary(given, given.input.shard)),
});

const allowancesOf = (input: Input): FailoverAllowances => ({ primaryIsOff: input.primaryIsOff === true, dataLoss: input.allowDataLoss === true });

/**
 * Fences the old primary, then promotes the most advanced replica, so that there are never two primaries. If a check fails in between,
 * the failover is undone and an operator decides. Writes were already unavailable.
 */
export const listFailover = (
  { cluster, input, step, forwardStep }: Pick<RunbookGiven<Input>, 'cluster' | 'input' | 'step' | 'forwardStep'>,
  beforePromotion?: (found: StepResult<{ readonly successorId: string }>) => void,
): StepResult<{ readonly nodeId: string }> => {
  const old = servingPrimaryOf(cluster);
  const replicas = possibleSuccessors(cluster);
  // The activities look up returning replicas themselves.
  const replicaIds = replicas.filter(({ status }) => status === 'active').map(({ id }) => id);
  const allowed = allowancesOf(input);

  const checked = step('preflight', {
    title: `Check that ${old.name} is down, and which of ${namesOf(replicas).join(', ')} can be reached.`,
    nodes: [old, ...replicas],
    deadline: '60s',
    writes: 'none',
    isChained: true,
    do: ({ engine }) => engine.preflightFailover(old.id, replicaIds, allowed),
    noUndo: ONLY_READS,
  });
  stopPrimary({ cluster, step }, old, allowed, () => checked.result.needsPowerOff === true);
  const found = step('find-successors', {
    title: 'Find the most up-to-date replica, now that writes have stopped.',
    nodes: replicas,
    deadline: '60s',
    writes: 'none',
    isChained: true,
    do: ({ engine }) => {
      // The check of an earlier version has no result.
      const { primaryAnswers, findings } = { ...checked.result };
      return primaryAnswers ? engine.findSuccessors(old.id, replicaIds, allowed, findings?.readings) : engine.findSuccessors(old.id, replicaIds, allowed);
    },
    noUndo: ONLY_READS,
  });
  beforePromotion?.(found);

  // Point of no return: from now on a replica may be writable. Only if its machine is destroyed in this step is the failover undone.
  const promoted = forwardStep('promote', {
    title: 'Promote it to primary.',
    nodes: replicas,
    deadline: '5m',
    writes: 'none',
    isChained: true,
    do: ({ engine }) => {
      const { successorId } = found.result;
      return engine.promoteSuccessor(successorId, replicaIds.filter((id) => id !== successorId));
    },
  });
  forwardStep('switch-endpoint', {
    title: 'Route the read-write address to it.',
    deadline: '30s',
    writes: 'none',
    isChained: true,
    do: async ({ endpoint, record }) => {
      const { nodeId } = promoted.result;
      await endpoint.routeEndpoint({ writesTo: nodeId });
      await record({ type: 'NodeFenced', nodeId: old.id }, { type: 'NodePromoted', nodeId, demotedId: old.id, ...(cluster.replication === 'sync' && { hasSoleCopy: true }) });
    },
  });
  if (replicas.length > 1) {
    forwardStep('repoint-replicas', {
      title: 'Point the other replicas at it.',
      nodes: replicas,
      deadline: '5m',
      do: async ({ engine }) => {
        const { nodeId } = promoted.result;
        const { leftOut } = await engine.attachFollowers(nodeId, replicaIds.filter((id) => id !== nodeId));
        return leftOut.length === 0 ? {} : { notice: `${namesThat(leftOut, 'is unreachable or has diverged, and is', 'are unreachable or have diverged, and are')} not replicating. A repair will retry.` };
      },
      skippable: true,
    });
  }
  forwardStep('publish', {
    title: cluster.replication === 'sync' ? 'Make the attached replicas synchronous, and route reads to them.' : 'Route reads to the others.',
    deadline: '2m',
    do: async ({ endpoint, engine }) => {
      const confirming = cluster.replication === 'sync' ? (await engine.confirmByFollowers(promoted.result.nodeId)).confirming : undefined;
      const told = await endpoint.routeEndpoint();
      return confirming?.length === 0 ? { notice: 'No replica is replicating: until one is, commits are only on the primary. A repair starts as soon as one is.' } : (told ?? {});
    },
    // A repair does the same. If the new primary is already lost, this step must not block the next failover.
    skippable: true,
  });
  if (holderOf(cluster) !== undefined && (holderOf(cluster)?.id === old.id || allowed.primaryIsOff || followsPrimary(cluster))) {
    const onward = followsPrimary(cluster) ? 'If the address is not on the new primary, move it there: connections then drop again. ' : '';
    const title = `${onward}Open the pool on the new holder, and close the former one.`;
    forwardStep('settle-endpoint', { title, deadline: '3m', do: ({ endpoint }) => endpoint.moveEndpoint({}), skippable: 'by-watcher' });
  }
  if (cluster.upgrade !== undefined) settleUpgrade({ forwardStep });
  if (writerOf(cluster) === 'target' && traitsOf(cluster.engine).migration.isFenceReplicated) {
    forwardStep('lift-fence', { title: 'Open the databases, if an interrupted cut-over or roll-back has left them closed.', deadline: '2m', do: ({ migration }) => migration.openSide('target'), skippable: 'by-watcher' });
  }
  return promoted;
};

const possibleSuccessors = (cluster: ClusterShape): ClusterNode[] => replicasOf(cluster).filter(({ status, returning }) => status === 'active' || returning);

const replacePrimary = (given: RunbookGiven<Input>): RunbookSummary => {
  const { cluster, input } = given;
  const old = servingPrimaryOf(cluster);
  listFailover(given);
  return {
    nodesTouched: [old, ...possibleSuccessors(cluster)],
    writes: 'none',
    dataAtRisk: dataAtRiskOf(cluster, old, input.allowDataLoss === true),
    warnings: [
      `The cluster has one replica fewer. When the machine of ${old.name} is reachable again, a repair makes it a replica; ` +
        'if it is permanently lost, remove it and add a node.',
      ...(isCloudProvider(cluster.provider) ? [{ danger: replacementWarning(old) }] : []),
      ...slotWarnings(cluster, false).map(asDanger),
      ...drillBasis(cluster, 'failover'),
    ],
    undo: `Promote ${old.name} again, once it is back as a replica.`,
  };
};

const replacementWarning = ({ name }: ClusterNode): string =>
  `If ${name} stays off or unreachable, it is replaced, by default after 30 minutes, and deleted 72 hours later with the writes that only it has. ` +
  'To keep those, start it at the cloud before it is replaced, or switch auto-replace off.';

const stopPrimary = ({ cluster, step }: StepGiven, old: ClusterNode, allowed: FailoverAllowances, needsPowerOff: () => boolean): void => {
  const holder = holderOf(cluster);
  const isCloud = isCloudProvider(cluster.provider);
  const isByPower = (): boolean => isCloud && needsPowerOff();
  const ends = allowed.primaryIsOff ? `Stop ${old.name}, if its machine is reachable` : `Fence ${old.name}${isCloud ? ', if necessary by a power-off' : ''}`;
  step('stop-primary', {
    title: holder?.id === old.id ? `${ends}, and move the address to a replica.` : `${ends}.`,
    nodes: [old],
    deadline: '2m',
    writes: 'none',
    isChained: true,
    do: async ({ endpoint, engine, each }) => {
      const halt = (): Promise<Reported> => isByPower()
        ? engine.haltPrimary(old.id, { ...allowed, powerOff: true }).then((halted) => ({ ...halted, notice: replacementWarning(old) }))
        : engine.haltPrimary(old.id, allowed);
      if (holder === undefined) {
        await endpoint.routeEndpoint({ writesTo: NOBODY });
        return halt();
      }
      // Side by side, since clients wait for both. The lease, not the routing, keeps them from the old primary.
      const [halted, moved] = await each([true, false], async (isHalt): Promise<(Reported & { readonly notice?: string }) | undefined> =>
        isHalt ? halt() : endpoint.takeOverAddress({ awayFrom: [old.id], writesTo: NOBODY }));
      return moved === undefined ? halted : { ...halted, ...allTold(halted, moved) };
    },
    undo: {
      title: `Start ${old.name} again if its machine is reachable, and route clients to it.`,
      do: async ({ endpoint, engine }) => {
        const told = await (isByPower() ? engine.unhaltPrimary(old.id, 'power-on') : engine.unhaltPrimary(old.id));
        await (holder === undefined ? endpoint.routeEndpoint() : endpoint.moveEndpoint({}));
        return told;
      },
    },
  });
};

const dataAtRiskOf = (cluster: ClusterShape, old: ClusterNode, allowsLoss: boolean): string => {
  const { syncCommitSurvivesFailover, localTables } = traitsOf(cluster.engine);
  const emptied = localTables === undefined ? '' : `All rows of ${localTables}. `;
  if (confirmsCommits(cluster) && !allowsLoss && syncCommitSurvivesFailover)
    return `${emptied}${emptied === '' ? 'No' : 'In other tables, no'} acknowledged write: each is on a reachable replica.`;
  const unsent =
    cluster.unconfirmed === true
      ? `Every write that ${old.name} has not sent: no replica acknowledged its commits.`
      : `Writes that ${old.name} acknowledged and had not sent when it stopped: less than a second's worth if replication was healthy.`;
  return `${emptied}${unsent} These writes are preserved on the machine of ${old.name} when it comes back.`;
};

/** Also one that a resync has fenced: the servers may have elected it. */
const mayServeShard = (node: ClusterNode, shard: number | undefined): boolean => node.role === 'shard-replica' && node.shard === shard && ['active', 'fenced'].includes(node.status);

/** The servers of a sharded cluster do this by themselves within seconds, unless most of their primaries are lost. */
const replaceShardPrimary = ({ cluster, input, step, forwardStep }: RunbookGiven<Input>, shard: number): RunbookSummary => {
  const [old] = shardPrimariesOf(cluster).filter((node) => node.shard === shard) as [ClusterNode];
  const replicas = cluster.nodes.filter((node) => mayServeShard(node, shard));
  const replicaIds = replicas.map(({ id }) => id);
  const allowed = allowancesOf(input);
  step('preflight', {
    title: `Check that ${old.name} is down, and that a replica of shard ${shard} is reachable and no longer connected to it.`,
    nodes: [old, ...replicas],
    deadline: '2m',
    writes: 'none',
    do: ({ shards }) => shards.expectShardLost(old.id, allowed.primaryIsOff, replicaIds, allowed.dataLoss),
    noUndo: ONLY_READS,
  });

  // Point of no return. Where the old primary serves again by now, nothing is changed and nothing recorded.
  const successor = forwardStep('take-over', {
    title: `Promote the most up-to-date replica of shard ${shard}, unless one has already taken over automatically.`,
    nodes: replicas,
    deadline: '5m',
    writes: 'none',
    do: ({ shards }) => shards.replaceShardPrimary(replicaIds, old.id, allowed),
  });
  forwardStep('publish', {
    title: 'Record the shard’s new primary.',
    deadline: '1m',
    do: async ({ record }) => {
      const { nodeId } = successor.result;
      if (replicas.some(({ id, status }) => id === nodeId && status === 'fenced')) await record({ type: 'NodeUnfenced', nodeId });
      if (nodeId !== old.id) await record({ type: 'NodePromoted', nodeId, demotedId: old.id });
    },
  });
  return {
    nodesTouched: [old, ...replicas],
    whenLate: 'undo',
    writes: 'none',
    dataAtRisk: allowed.dataLoss ? `Every write that the replicas lack, however old their data is. ${old.name} does not keep these writes when it comes back.` : `Writes that ${old.name} acknowledged and had not sent when it stopped.`,
    warnings: [`${old.name} becomes a replica automatically when its machine comes back. If it does not, replace it: ./holdfast nodes add ${cluster.name} --replace ${old.name}.`],
    undo: `Promote ${old.name} again, once it is back as a replica.`,
  };
};
