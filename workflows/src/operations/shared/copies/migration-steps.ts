import { nextStepOf, servingPrimaryOf, type ClusterEvent, type ClusterShape, type Migration, type MigrationPhase, type Refusal, type Side } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { NOBODY } from '../../../contracts/activity-context.js';
import type { ClusterFact, RunbookGiven, StepTools, StepUndo } from '../../../lib/operation.js';
import { conflict } from '../../../lib/plan-operation.js';
import { ONLY_READS } from '../common-steps.js';
import { openCopy, switchToCopy, WHILE_CLIENTS_WAIT, type Opening, type Undoable } from './switch-to-copy.js';

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;
type Ending = Parameters<StepTools['migration']['compareWithSource']>[0];

/** Refuses unless the cluster's migration is in one of these phases. */
export const unlessIn = (cluster: ClusterShape, ...phases: readonly MigrationPhase[]): Refusal | undefined => {
  const { name, migration } = cluster;
  if (migration === undefined) return conflict('no-migration', `Cluster ${name} has no migration. ${nextStepOf(cluster)}`);
  return phases.includes(migration.phase) ? undefined : conflict('wrong-migration-phase', `The migration into ${name} is in phase ${migration.phase}. ${nextStepOf(cluster)}`);
};

/** For a runbook whose operation has refused with `unlessIn`. */
export const migrationOf = ({ migration }: ClusterShape): Migration => migration as Migration;

export const sourceOf = (cluster: ClusterShape): string => `${migrationOf(cluster).source.host}:${migrationOf(cluster).source.port}`;

export const isFast = (cluster: ClusterShape): boolean => migrationOf(cluster).validation?.method === 'fast';

/** After a fast migration the nodes have new data directories, which lack the pool's account. */
export const removeCopy = async (cluster: ClusterShape, { migration, backups }: StepTools): Promise<void> => {
  await migration.eraseCopy();
  if (isFast(cluster)) await backups.adoptSettings();
};

export const reportNextStep = ({ forwardStep }: Given): void => {
  forwardStep('report', { title: 'Show what to do next.', deadline: '1m', do: ({ migration }) => migration.describeMigration(), skippable: 'by-watcher' });
};

/** The undo of a copy. While the source is away or lacks the data, it is stuck, and skipping it keeps the copy. */
export const eraseCopy = (cluster: ClusterShape): StepUndo => ({
  title: `Stop replicating, and remove the copy from ${cluster.name} if the source still has the data.`,
  do: async (tools) => {
    await tools.migration.cleanUpSide('target');
    await tools.migration.requireSourceData();
    await removeCopy(cluster, tools);
  },
  skippable: true,
});

export const ALLOW_DIFFERENCES = { type: 'flag', description: 'Continue even if the rows differ or were not compared.' } as const;

/** Refuses to move the writes while the two sides are not known to be equal. */
export const unlessEqual = (cluster: ClusterShape, { allowDifferences }: { readonly allowDifferences?: true }): Refusal | undefined => {
  const { comparison, interruption } = migrationOf(cluster);
  if (interruption !== undefined) return conflict('migration-interrupted', `The migration into ${cluster.name} was interrupted. ${nextStepOf(cluster)}`);
  if (allowDifferences === true || comparison?.differingTables === 0) return undefined;
  const found = comparison === undefined ? 'The rows were not compared, or not since replication was interrupted' : `At ${comparison.at}, ${counted(comparison.differingTables, 'table')} differed`;
  return conflict('not-compared', `${found}. Run ./holdfast migrations compare ${cluster.name}, or continue with --allow-differences.`);
};

/** Plans of earlier releases lack this step. */
export const compareBefore = ({ cluster, plan, step }: Pick<RunbookGiven, 'cluster' | 'plan' | 'step'>, ending: Ending, title: string): void => {
  if (plan?.steps.some(({ name }) => name === 'compare') === false) return;
  const nodes = [servingPrimaryOf(cluster)];
  step('compare', { title, nodes, deadline: '168h', do: ({ migration }) => migration.compareWithSource(ending), noUndo: ONLY_READS });
};

export const LONG_COMPARISON = 'A comparison reads all rows of both sides, which can take hours.';

export const HOLD_WRITES: Undoable = {
  ...WHILE_CLIENTS_WAIT,
  title: 'Close connections to the read-write address, and hold new ones.',
  deadline: '30s',
  do: ({ endpoint }) => endpoint.routeEndpoint({ writesTo: NOBODY, disconnect: true }),
  undo: { title: 'Resume routing clients.', do: ({ endpoint }) => endpoint.routeEndpoint() },
};

type LiveSwitch = { readonly reverse: boolean; readonly accept?: readonly string[] };

/** The steps of a live cut-over or roll-back. With `accept`, the prechecks are run again. */
export const switchLive = (given: Given, from: Side, { accept, ...options }: LiveSwitch, fact: (position: string) => ClusterFact): void => {
  const { cluster, step } = given;
  const nodes = [servingPrimaryOf(cluster)];
  const [giver, taker] = from === 'source' ? [sourceOf(cluster), cluster.name] : [cluster.name, sourceOf(cluster)];
  step('preflight', {
    title: `Check that ${accept === undefined ? '' : 'no precheck has become worse, and that '}${taker} has caught up and has the same tables${options.reverse ? `, and that ${giver} can replicate from it` : ''}.`,
    nodes,
    deadline: '5m',
    do: async ({ migration }) => {
      if (accept !== undefined) await migration.recheckMigration(accept);
      await migration.prepareHandOver(from, options);
    },
    undo: { title: 'Remove the setup for reverse replication.', do: ({ migration }) => migration.settleMigration(), skippable: true },
  });
  const to = from === 'source' ? 'target' : 'source';
  switchToCopy(given, {
    hold: HOLD_WRITES,
    handOver: {
      title: `Fence ${giver}, wait until ${taker} has its last write, and ${options.reverse ? 'reverse' : 'end'} the replication.`,
      nodes,
      deadline: '2m',
      do: ({ migration }) => migration.handOver(from, options),
      // A lost primary cannot be opened, and the failover that replaces it needs the lock.
      undo: { title: `Allow writes on ${giver} again, and resume replicating from it.`, do: ({ migration }) => migration.takeBack(from), ...(from === 'target' && { skippable: true }) },
    },
    opening: (position) => openingOf(cluster, to, () => fact(position.result)),
  });
  afterSwitch(given, to);
};

/** For a side that needs no hand-over. The fact is absent if it was recorded before. */
export const switchWrites = (given: Given, to: Side, fact?: () => ClusterFact): void => {
  openCopy(given, openingOf(given.cluster, to, fact));
  afterSwitch(given, to);
};

const openingOf = (cluster: ClusterShape, to: Side, fact?: () => ClusterFact): Opening => ({
  title: `Allow writes on ${to === 'source' ? sourceOf(cluster) : cluster.name}, and route the read-write address there.`,
  nodes: [servingPrimaryOf(cluster)],
  deadline: '2m',
  facts: ({ patched }) => (fact !== undefined && patched('switch-recorded-first') ? [fact()] : []),
  open: ({ migration, patched }) => {
    if (fact === undefined || patched('switch-recorded-first')) return migration.switchWrites(to, []);
    const { type, ...data } = fact();
    return migration.switchWrites(to, [{ type, data: { clusterId: cluster.id, ...data } } as ClusterEvent]);
  },
  // Otherwise a side that dies now would keep the lock from the failover or cut-over that replaces it.
  skippable: true,
});

const afterSwitch = (given: Given, to: Side): void => {
  const { cluster, forwardStep } = given;
  if (to === 'source') forwardStep('settle', { title: `Remove the source's access to ${cluster.name}.`, deadline: '5m', do: ({ migration }) => migration.settleMigration(), skippable: 'by-watcher' });
  reportNextStep(given);
};

export const SOURCE_IS_GONE = { type: 'flag', description: 'The source cannot be reached and will not come back; it is not contacted.' } as const;

/** Replication slots would keep the source's log until its disk is full. */
export const LEFT_ON_SOURCE = 'If the source comes back, manually remove what the migration created on it: see docs/how-to/migrate-a-database.md.';
