import { isReplicating, nextStepOf, servingPrimaryOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { migrationOf, reportNextStep, sourceOf, unlessIn } from '../shared/copies/migration-steps.js';

/** Reads every row on both sides. It fails if they differ; the result is recorded either way. */
export const compareMigration = operation({
  name: 'compare-migration',
  summary: 'Compares all rows of the source and the cluster without stopping writes.',
  route: 'POST /v1/clusters/{cluster}/migrations/current/compare',
  permission: 'migration.compare',
  command: 'migrations compare <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  duringMigration: 'always',
  input: {},
  refuse: ({ cluster }) =>
    unlessIn(cluster, 'replicating', 'cut-over') ?? (isReplicating(migrationOf(cluster)) ? undefined : conflict('not-replicating', `Neither side replicates from the other. ${nextStepOf(cluster)}`)),
  runbook: (given) => {
    const { cluster, step } = given;
    const nodes = [servingPrimaryOf(cluster)];
    step('compare', { title: `Compare ${sourceOf(cluster)} with ${cluster.name}, a chunk at a time.`, nodes, deadline: '168h', do: ({ migration }) => migration.compareWithSource(), noUndo: ONLY_READS });
    reportNextStep(given);
    return { nodesTouched: nodes, dataAtRisk: 'Nothing: both sides are only read.', undo: 'Nothing is changed.' };
  },
});
