import { servingPrimaryOf, type ClusterShape } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { ALLOW_DIFFERENCES, compareBefore, LONG_COMPARISON, migrationOf, sourceOf, switchLive, switchWrites, unlessEqual, unlessIn } from '../shared/copies/migration-steps.js';

/**
 * A cut-over with the sides exchanged. Afterwards the cluster replicates from the source again, and can be cut over to once more. If `switch` was skipped,
 * neither side takes writes: run the roll-back again, which then only repeats that step.
 */
export const rollBackMigration = operation({
  name: 'roll-back-migration',
  summary: 'Switches writes back to the source, including everything written since the cut-over.',
  route: 'POST /v1/clusters/{cluster}/migrations/current/roll-back',
  permission: 'migration.roll-back',
  command: 'migrations roll-back <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait'],
  confirm: true,
  isWayBack: true,
  duringMigration: 'always',
  input: { allowDifferences: ALLOW_DIFFERENCES },
  refuse: ({ cluster, input }) => {
    if (isRolledBack(cluster)) return undefined;
    return unlessIn(cluster, 'cut-over') ?? (migrationOf(cluster).hasWayBack === true ? unlessEqual(cluster, input) : conflict('no-way-back', `The source has not replicated from ${cluster.name} since the cut-over, and lacks what was written since.`));
  },
  runbook: (given) => {
    const { cluster, step } = given;
    if (isRolledBack(cluster)) {
      switchWrites(given, 'source');
      return { nodesTouched: [servingPrimaryOf(cluster)], dataAtRisk: 'Nothing: the migration is already rolled back, and the source is only opened if it is still fenced.', undo: `./holdfast migrations cut-over ${cluster.name}.` };
    }
    if (given.input.allowDifferences !== true) compareBefore(given, 'roll-back', 'Compare all rows, unless that was done in the last 24 hours.');
    const address = step('resolve-source', { title: 'Look up the address of the source.', deadline: '1m', do: ({ migration }) => migration.resolveSource(), noUndo: ONLY_READS });
    switchLive(given, 'target', { reverse: true }, (position) => ({ type: 'MigrationRolledBack', position, forwardsTo: address.result }));
    return {
      nodesTouched: [servingPrimaryOf(cluster)],
      whenLate: 'undo',
      writePauseMs: 1_000,
      dataAtRisk: `No row of the replicated tables. These are not replicated back from ${cluster.name}: new databases and accounts, and changes of excluded tables, unlogged tables and large objects.`,
      warnings: [
        `The read-write address then forwards to ${sourceOf(cluster)}, which presents its own certificate and requires its own passwords. ` +
          'The pooled address stops working.',
        ...(given.input.allowDifferences ? [] : [`${LONG_COMPARISON} --allow-differences leaves it out.`]),
      ],
      undo: `./holdfast migrations cut-over ${cluster.name}.`,
    };
  },
});

const isRolledBack = ({ migration }: ClusterShape): boolean => migration?.phase === 'replicating' && migration.hasWayBack === true;
