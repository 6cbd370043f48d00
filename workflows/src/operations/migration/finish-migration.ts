import { isReplicating, servingPrimaryOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { compareBefore, LEFT_ON_SOURCE, LONG_COMPARISON, migrationOf, reportNextStep, SOURCE_IS_GONE, sourceOf, unlessIn } from '../shared/copies/migration-steps.js';

const NOT_COMPARED = 'The source no longer replicates, so writes that passed its fence cannot be found. Check its jobs and superusers before you delete it.';

/** Gives up the way back. The source keeps its data and stays fenced, so that a forgotten client fails instead of writing there. */
export const finishMigration = operation({
  name: 'finish-migration',
  summary: 'Stops reverse replication after a cut-over, and cleans up both sides.',
  route: 'POST /v1/clusters/{cluster}/migrations/current/finish',
  permission: 'migration.finish',
  command: 'migrations finish <cluster>',
  examples: ['shop --confirm shop --wait', 'shop --source-is-gone --confirm shop'],
  confirm: true,
  duringMigration: 'always',
  input: { sourceIsGone: SOURCE_IS_GONE },
  refuse: ({ cluster }) => unlessIn(cluster, 'cut-over'),
  runbook: (given) => {
    const { cluster, input: { sourceIsGone }, forwardStep } = given;
    const nodes = [servingPrimaryOf(cluster)];
    const compares = sourceIsGone !== true && isReplicating(migrationOf(cluster));
    if (compares) compareBefore(given, 'finish', 'Compare all rows to find writes that passed the fence, unless that was done in the last hour.');
    // The cluster is in production, so a failover may skip each cleanup.
    forwardStep('clean-target', {
      title: `Stop replication, and remove its objects from ${cluster.name}.`,
      nodes,
      deadline: '5m',
      do: async ({ migration }) => {
        await migration.cleanUpSide('target');
        // The cut-over may have been left without this, when the primary died.
        return migration.openSide('target');
      },
      skippable: 'by-watcher',
    });
    if (sourceIsGone !== true) {
      forwardStep('clean-source', { title: `Remove everything that the migration created on ${sourceOf(cluster)}.`, nodes, deadline: '2m', do: ({ migration }) => migration.cleanUpSide('source'), skippable: 'by-watcher' });
    }
    forwardStep('record-end', { title: 'Mark the migration as finished, and destroy the stored source password.', deadline: '1m', do: ({ migration }) => migration.endMigration('finished') });
    reportNextStep(given);
    const warnings = compares ? [LONG_COMPARISON] : [{ danger: sourceIsGone ? LEFT_ON_SOURCE : NOT_COMPARED }];
    return { nodesTouched: nodes, dataAtRisk: 'Nothing, but the source gets no more changes.', warnings, undo: 'None: there is no roll-back afterwards.' };
  },
});
