import {
  findNode, POOL_DRAIN_SECONDS, PROMOTION_LAG_BYTES_MAX, replicasOf, servingPrimaryOf, shardPrimariesOf, topologyOf, type ClusterNode, type ClusterPool,
  drillBasis, followsPrimary, type ClusterShape, type EngineTraits, type Refusal,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { NOBODY } from '../../contracts/activity-context.js';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary, type StepResult, type StepTools } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { slotWarnings, whySlotsForbid } from '../../lib/slot-warnings.js';
import { preferenceWarnings, refuseNeverPromoted } from './set-priority.js';
import { ONLY_READS, shardsOf } from '../shared/common-steps.js';
import { isHolder, MOVE_PAUSE_MS } from '../shared/endpoint-steps.js';
import { followingWarning, sendAddressAhead, settleAddress } from '../shared/following-address.js';
import { dangerIf } from '../../lib/plan-review.js';

/** Input shared by all operations that may switch the primary. */
export const PROMOTION_INPUT = {
  allowDataLoss: {
    type: 'flag',
    description: 'Continue even if replication slots or the rows of unreplicated tables (PostgreSQL: unlogged tables) would be lost.',
  },
} as const;

export const promoteNode = operation({
  name: 'promote-node',
  summary: 'Promotes a replica to primary with a switchover. No acknowledged write is lost.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/promote',
  permission: 'node.promote',
  command: 'nodes promote <node>',
  examples: ['shop-2', 'shop-2 --plan-only', 'shop-2 --confirm shop-2 --wait', 'shop-2 --allow-data-loss'],
  confirm: true,
  duringMigration: 'never',
  input: PROMOTION_INPUT,
  refuse: ({ cluster, node }) => {
    if (node.role === 'member') return conflict('all-members-write', `All members of ${cluster.name} accept writes; there is none to promote.`);
    if (node.role === 'primary') return conflict('already-primary', `${node.name} is already the primary.`);
    if (node.role === 'shard-primary') return conflict('already-primary', `${node.name} is already the primary of shard ${node.shard}.`);
    if (node.drained === true) return conflict('node-drained', `${node.name} is drained: undrain it first (nodes undrain).`);
    if (node.status !== 'active') return conflict('node-not-active', `${node.name} is ${node.status}; only an active replica can be promoted.`);
    return refuseNeverPromoted(node) ?? refuseInspected(node);
  },
  whyNotNow: whySlotsForbid,
  changes: ({ cluster, node }) =>
    cluster.nodes.filter((each) => each.role.endsWith('primary') && each.shard === node.shard).map(({ name }) => ({ name: 'primary', from: name, to: node.name })),
  runbook: (given) => {
    if (topologyOf(given.cluster).hasShardPrimaries) return takeShardOver(given);
    const old = servingPrimaryOf(given.cluster);
    const summary = switchOver(given);
    given.forwardStep('publish', { title: `Route reads to ${old.name}.`, nodes: [old], deadline: '30s', do: ({ endpoint }) => endpoint.routeEndpoint() });
    return summary;
  },
});

/** Refuses a planned promotion of a node under inspection. Failovers skip this check. */
export const refuseInspected = (candidate: ClusterNode | undefined): Refusal | undefined =>
  candidate?.inspectionPort === undefined
    ? undefined
    : conflict('inspection-runs', `${candidate.name} would become the primary while an inspection uses its disk and memory. First run ./holdfast nodes end-inspection ${candidate.name}`);

/**
 * Returns the node that the accepted plan promotes, if any, and `chosen` while the plan is being made. If a running operation chose anew,
 * an upgrade that changes the rule could make it promote one node and route clients to another.
 */
export const plannedSuccessor = ({ cluster, plan }: Pick<RunbookGiven, 'cluster' | 'plan'>, chosen: ClusterNode | undefined): ClusterNode | undefined => {
  if (plan === undefined) return chosen;
  const name = plan.steps.find((step) => step.name === 'promote' || step.name === 'take-over')?.nodes.at(-1);
  return name === undefined ? undefined : findNode(cluster, name);
};

export interface Switchover extends RunbookSummary {
  /** The address goes to the new primary, which the pause and the warnings include. */
  readonly movesAddress?: boolean;
  /** For later steps: whether `verify` was skipped. A node may be lost then, so no further server should be stopped. */
  readonly isUnverified?: (tools: StepTools) => boolean;
}

type Given = Pick<RunbookGiven<InputOf<typeof PROMOTION_INPUT>>, 'cluster' | 'node' | 'input' | 'step' | 'forwardStep'>;

/**
 * Replaces a healthy primary. Clients cannot write from `fence-primary` to `switch-endpoint`. Up to `promote` every step has a short deadline,
 * and a failure or timeout undoes everything: the old primary serves again. Clients never reach two primaries. These steps do not
 * route readers to the old primary; the caller does that.
 */
export const switchOver = ({ cluster, input, node: candidate, step, forwardStep }: Given, how?: 'without-rejoin'): Switchover => {
  const { localTables } = traitsOf(cluster.engine);
  const old = servingPrimaryOf(cluster);
  const others = replicasOf(cluster).filter((replica) => replica.id !== candidate.id);
  const otherIds = others.map(({ id }) => id);
  const dataLoss = input.allowDataLoss === true;
  const [lists, movesAddress] = [{ cluster, step, forwardStep }, followsPrimary(cluster)];

  step('preflight', {
    title: `Check that ${candidate.name} streams from ${old.name}, is at most ${PROMOTION_LAG_BYTES_MAX / 1024 / 1024} MiB behind, and has free disk${dataLoss || localTables === undefined ? '' : `; and that ${localTables} are empty`}.`,
    nodes: [old, candidate],
    deadline: '30s',
    do: ({ engine }) => engine.preflightPromotion(candidate.id, old.id, { dataLoss }),
    noUndo: ONLY_READS,
  });
  step('reserve-replicas', {
    title: `Prepare ${candidate.name} as the replication source for the other nodes.`,
    nodes: [candidate],
    deadline: '30s',
    do: ({ engine }) => engine.reserveReplicas(candidate.id, [...otherIds, old.id]),
    undo: {
      // Runs after the old primary serves again, and lets a candidate that had left recovery follow it as before.
      title: `Make ${candidate.name} a replica of ${old.name} again, and remove the replication slots on it.`,
      do: ({ engine }) => engine.restoreCandidate(candidate.id, old.id, [...otherIds, old.id]),
    },
  });
  const prepared = step('prepare-switchover', {
    title: `Prepare ${old.name} and ${candidate.name}, to shorten the write pause.`,
    nodes: [old, candidate],
    deadline: '5m',
    do: ({ engine }) => engine.prepareSwitchover(candidate.id, old.id),
    noUndo: 'Clients are not affected.',
  });
  sendAddressAhead(lists, candidate);
  fencePrimary(lists, old, candidate);
  step('promote', {
    title: `Make ${candidate.name} the primary.`,
    nodes: [candidate],
    deadline: '30s',
    writes: 'paused',
    isChained: true,
    do: ({ engine }) => engine.promote(candidate.id),
    undo: {
      // Undone before the old primary is started again, so that there are never two.
      title: `Stop ${candidate.name} if it has become a primary; no client has reached it.`,
      do: ({ engine }) => engine.retreatFromPromotion(candidate.id),
    },
  });

  // Point of no return: the new primary gets writes that the old one does not have.
  forwardStep('switch-endpoint', {
    title: `Route the read-write address to ${candidate.name}.`,
    nodes: [candidate],
    deadline: '30s',
    writes: 'paused',
    isChained: true,
    do: async ({ endpoint, record }) => {
      await endpoint.routeEndpoint({ writesTo: candidate.id });
      await record({ type: 'NodePromoted', nodeId: candidate.id, demotedId: old.id, ...(prepared.result?.hasSoleCopy && { hasSoleCopy: true }) });
    },
  });
  const repointed =
    others.length === 0
      ? undefined
      : forwardStep('repoint-replicas', {
          title: `Point ${others.map(({ name }) => name).join(', ')} at ${candidate.name}.`,
          nodes: [candidate, ...others],
          deadline: '5m',
          // Synchronous commits wait for a replica.
          isChained: cluster.replication === 'sync',
          do: ({ engine }) => engine.repointReplicas(candidate.id, otherIds),
          skippable: true,
        });
  const summary: Switchover = {
    ...(movesAddress && { movesAddress }),
    nodesTouched: [candidate, old, ...others],
    whenLate: 'undo', // A switchover that hangs must not become an outage.
    writePauseMs: switchoverPauseOf(cluster, movesAddress),
    dataAtRisk: `${dataLoss && localTables !== undefined ? `All rows of ${localTables}. In other tables, no` : 'No'} acknowledged write: the new primary takes over only once it has everything that ${old.name} wrote.`,
    warnings: [
      `Connections to ${old.name} are closed; clients reconnect through the read-write address.`,
      ...(movesAddress ? [followingWarning(cluster, candidate)] : pooledWarnings(cluster.pool)),
      ...(isHolder(cluster, candidate) && !movesAddress ? [holderWarning(cluster.name, candidate.name)] : []),
      ...slotWarnings(cluster, !dataLoss).map((sentence) => dangerIf(dataLoss, sentence)),
      ...preferenceWarnings(old, candidate),
      ...drillBasis(cluster, 'switchover'),
    ],
    undo: `Promote ${old.name} again.`,
  };
  if (how === 'without-rejoin') {
    settleAddress(lists, candidate);
    return summary;
  }
  forwardStep('rejoin-old-primary', {
    title: `Make ${old.name} a replica of ${candidate.name}.`,
    nodes: [old, candidate],
    deadline: '30m',
    do: ({ engine }) => engine.rejoinAsReplica(old.id, candidate.id),
    // If skipped, the node correctly stays recorded as fenced, and a repair rejoins it later.
    skippable: true,
  });
  // Not sooner: with two synchronous nodes, commits wait for the old primary.
  settleAddress(lists, candidate);
  const verified = forwardStep('verify', {
    title: 'Check every server’s role and replication state.',
    nodes: [candidate, old, ...others],
    deadline: '5m',
    do: async ({ engine, patched }): Promise<{ isVerified: true } | undefined> => {
      // If the old primary failed to rejoin, commits must not wait for it.
      if (cluster.replication === 'sync' && patched('switchover-confirmed-by-followers')) await engine.confirmByFollowers(candidate.id);
      await engine.verifyReplication(candidate.id, [...otherIds.filter((id) => repointed?.result?.leftOutIds?.includes(id) !== true), old.id]);
      return { isVerified: true };
    },
    // It waits for a replica that is lost meanwhile, which may have the address or grant the leases.
    skippable: cluster.endpointOnNodes === undefined ? true : 'by-watcher',
  });

  return { ...summary, isUnverified: ({ patched }) => verified.result?.isVerified !== true && patched('no-restart-after-skipped-verify') };
};

/** Lists the step that ends the old primary's writes, and waits until the candidate has them all. */
export const fencePrimary = ({ cluster, step }: Pick<Given, 'cluster' | 'step'>, old: ClusterNode, candidate: ClusterNode): StepResult<{ logPosition: string }> =>
  step('fence-primary', {
    title: `${FENCING_TITLES[traitsOf(cluster.engine).fencing](old.name)} Check that ${candidate.name} has all of it.`,
    nodes: [old],
    deadline: '30s',
    writes: 'paused',
    isChained: true,
    do: async ({ endpoint, engine }) => {
      // New connections wait for the new primary instead of getting errors from the old one.
      const told = await (cluster.pool !== undefined ? endpoint.holdPooledWrites() : endpoint.routeEndpoint({ writesTo: NOBODY }));
      return { ...(await engine.fencePrimary(old.id, candidate.id)), ...told };
    },
    undo: {
      title: `Restore ${old.name} as the primary.`,
      do: async ({ endpoint, engine }) => {
        await engine.unfencePrimary(old.id);
        return endpoint.routeEndpoint();
      },
    },
  });

/** Includes the move of an address that follows the primary, which only a probe through the endpoint has measured. */
export const switchoverPauseOf = (cluster: ClusterShape, movesAddress: boolean): number => {
  const measured = cluster.drills?.switchover;
  if (measured !== undefined && !measured.isDirect) return measured.durationMs;
  return (measured?.durationMs ?? traitsOf(cluster.engine).switchoverPauseMs) + (movesAddress ? MOVE_PAUSE_MS : 0);
};

const holderWarning = (cluster: string, node: string): string =>
  `${node} keeps the endpoint, which would have to move if it is lost. To move it to a replica now: ./holdfast clusters move-endpoint ${cluster}`;

const pooledWarnings = (pool: ClusterPool | undefined): string[] => (pool === undefined ? [] : [pool.mode === 'session' ? SESSION_WARNING : POOLED_WARNING]);
const SESSION_WARNING = `Clients of the pooled address are disconnected, since it is in session mode. Running transactions get ${POOL_DRAIN_SECONDS} s to end.`;
const POOLED_WARNING = `Clients of the pooled address stay connected and wait during the switchover. Their running transactions get ${POOL_DRAIN_SECONDS} s to end, and are rolled back after that.`;

const FENCING_TITLES: Readonly<Record<EngineTraits['fencing'], (old: string) => string>> = {
  stop: (old) => `Stop ${old}; it sends all its log to the replicas first.`,
  'read-only': (old) => `Make ${old} read-only; it sends all its changes to the replicas.`,
};

/**
 * Makes a replica the primary of its shard. The old primary pauses its clients until the replica has all that it wrote, and follows it then.
 * If the servers have already failed over because the old primary was unresponsive, this only records the change.
 */
export const takeShardOver = ({ cluster, node: candidate, step, forwardStep }: Given): RunbookSummary => {
  const needed = [...shardPrimariesOf(cluster), candidate];
  const before = shardsOf(needed);
  const [old] = needed.filter(({ shard }) => shard === candidate.shard) as [typeof candidate];
  const after = before.map((shard) => (shard.primaryId === old.id ? { primaryId: candidate.id, replicaIds: [old.id] } : shard));
  step('preflight', {
    title: `Check that all slots are served, and that ${candidate.name} streams from ${old.name}.`,
    nodes: needed,
    deadline: '30s',
    do: ({ shards }) => shards.verifyShards(before, after),
    noUndo: ONLY_READS,
  });
  step('take-over', {
    title: `Switch shard ${candidate.shard} over to ${candidate.name}: ${old.name} pauses its clients until ${candidate.name} has caught up.`,
    nodes: [old, candidate],
    deadline: '60s',
    writes: 'paused',
    do: ({ shards }) => shards.takeShardOver(candidate.id, old.id),
    undo: { title: `Switch the shard back to ${old.name}.`, do: ({ shards }) => shards.takeShardOver(old.id, candidate.id) },
  });

  // Point of no return: clients learn the new primary from the facts, too.
  forwardStep('publish', {
    title: `Record that ${candidate.name} is the primary of its shard.`,
    nodes: [candidate],
    deadline: '1m',
    do: ({ record }) => record({ type: 'NodePromoted', nodeId: candidate.id, demotedId: old.id }),
  });
  forwardStep('verify', {
    title: `Check that all slots are served, and that ${old.name} is replicating.`,
    nodes: needed,
    deadline: '5m',
    do: ({ shards }) => shards.verifyShards(after),
    skippable: true,
  });
  return {
    nodesTouched: [candidate, old],
    whenLate: 'undo',
    writePauseMs: traitsOf(cluster.engine).switchoverPauseMs,
    dataAtRisk: `Nothing: ${candidate.name} takes over only once it has everything that ${old.name} wrote.`,
    warnings: cluster.replication === 'sync' ? [`Briefly afterwards, until a replica is attached to ${candidate.name}, writes to shard ${candidate.shard} are refused (NOREPLICAS).`] : [],
    undo: `Promote ${old.name} again.`,
  };
};
