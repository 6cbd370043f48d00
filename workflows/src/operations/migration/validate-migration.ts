import { servingPrimaryOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { reportNextStep, sourceOf, unlessIn } from '../shared/copies/migration-steps.js';

/** Runs the prechecks from the primary's machine. It fails if one is red; the checks are recorded either way. */
export const validateMigration = operation({
  name: 'validate-migration',
  summary: 'Checks whether the source can be migrated, and lists what would be left out.',
  route: 'POST /v1/clusters/{cluster}/migrations/current/validate',
  permission: 'migration.validate',
  command: 'migrations validate <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  duringMigration: 'always',
  input: {},
  refuse: ({ cluster }) => unlessIn(cluster, 'configured'),
  runbook: (given) => {
    const primary = servingPrimaryOf(given.cluster);
    given.step('check', { title: `Check ${sourceOf(given.cluster)} from ${primary.name}.`, nodes: [primary], deadline: '5m', do: ({ migration }) => migration.validateMigration('all'), noUndo: ONLY_READS });
    reportNextStep(given);
    return { nodesTouched: [primary], whenLate: 'undo', dataAtRisk: 'Nothing: the source is only read.', undo: 'Nothing is changed.' };
  },
});
