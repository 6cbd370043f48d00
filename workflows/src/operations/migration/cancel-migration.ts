import { allTold, servingPrimaryOf, type ClusterShape } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { compareBefore, LEFT_ON_SOURCE, LONG_COMPARISON, migrationOf, removeCopy, SOURCE_IS_GONE, sourceOf, unlessIn } from '../shared/copies/migration-steps.js';

const NOT_COMPARED = 'The copy has been stale since the cluster failed over, so its rows are not compared. Make sure that the source has lost no data.';

/** Ends a migration whose source takes the writes. The copy is removed: left open, it would take the writes of clients that still use the cluster's address. */
export const cancelMigration = operation({
  name: 'cancel-migration',
  summary: 'Ends a migration before its cut-over or after a roll-back, and removes the copy.',
  route: 'POST /v1/clusters/{cluster}/migrations/current/cancel',
  permission: 'migration.cancel',
  command: 'migrations cancel <cluster>',
  examples: ['shop --confirm shop --wait'],
  confirm: true,
  duringMigration: 'always',
  input: {
    sourceIsGone: SOURCE_IS_GONE,
    allowDataLoss: { type: 'flag', description: 'Remove the copy even if the source may no longer have its data.' },
  },
  refuse: ({ cluster, input: { sourceIsGone, allowDataLoss } }) =>
    unlessIn(cluster, 'configured', 'waiting', 'copying', 'replicating') ??
    (sourceIsGone && !allowDataLoss && hasCopy(cluster)
      ? conflict('only-copy', `Without the source, ${cluster.name} may have the only copy. To keep it: ./holdfast migrations cut-over ${cluster.name} --source-is-gone. To remove it, add --allow-data-loss.`)
      : undefined),
  runbook: ({ cluster, input: { sourceIsGone, allowDataLoss }, plan, step, forwardStep }) => {
    const { phase, forwardsTo, accepted, interruption } = migrationOf(cluster);
    const guardsRows = !allowDataLoss && phase === 'replicating';
    // After a failover of the cluster, the copy has every row that the application has deleted since.
    const compares = guardsRows && interruption === undefined;
    // A start or an offline cut-over that was undone may have left something, since its undos can be skipped.
    const wasStarted = accepted !== undefined;
    const nodes = wasStarted ? [servingPrimaryOf(cluster)] : [];
    if (phase !== 'configured' && sourceIsGone !== true) {
      step('open-source', {
        title: `Make sure that ${sourceOf(cluster)} accepts writes before its copy is removed.`,
        nodes,
        deadline: '1m',
        do: ({ migration }) => migration.openSide('source'),
        noUndo: 'The source was already supposed to accept writes.',
      });
    }
    if (wasStarted) {
      if (!allowDataLoss) step('check-source', { title: 'Check that the source has rows in every table that has rows in the copy.', nodes, deadline: '1m', do: ({ migration }) => migration.requireSourceData(), noUndo: ONLY_READS });
      if (compares) compareBefore({ cluster, plan, step }, 'cancel', 'Check that the copy has no rows that the source lacks.');
      forwardStep('stop-replicating', { title: 'Stop replication.', nodes, deadline: '5m', do: ({ migration }) => migration.cleanUpSide('target'), skippable: true });
      if (sourceIsGone !== true) forwardStep('clean-source', { title: 'Remove everything that the migration created on the source.', nodes, deadline: '2m', do: ({ migration }) => migration.cleanUpSide('source'), skippable: true });
      forwardStep('erase-copy', {
        title: `Remove the copy from ${cluster.name}.`,
        nodes,
        deadline: '1h',
        do: async (tools) => {
          // The steps before may have waited for long, or were skipped because the source is lost.
          if (!allowDataLoss) await tools.migration.requireSourceData();
          await removeCopy(cluster, tools);
        },
        skippable: true,
      });
    }
    forwardStep('record-end', {
      title: 'Record the cancellation, destroy the stored source password, and route the read-write address to the primary.',
      deadline: '1m',
      do: async ({ migration, endpoint }) => {
        const ended = await migration.endMigration('cancelled');
        return allTold(ended, await endpoint.routeEndpoint());
      },
    });
    return {
      nodesTouched: nodes,
      whenLate: 'undo',
      dataAtRisk: wasStarted ? `Whatever was copied to ${cluster.name}. ${allowDataLoss ? 'It may be the only copy' : 'It is removed only if the source is reachable and has rows in the same tables'}.` : 'Nothing was copied.',
      warnings: [
        ...(forwardsTo === undefined ? [] : [{ danger: `The read-write address stops forwarding to the source. Point its clients to ${sourceOf(cluster)} first.` }]),
        ...(wasStarted && sourceIsGone ? [{ danger: LEFT_ON_SOURCE }] : []),
        ...(guardsRows ? [compares ? `${LONG_COMPARISON} The source keeps its log meanwhile. --allow-data-loss leaves it out.` : { danger: NOT_COMPARED }] : []),
      ],
      undo: 'Configure and start a new migration.',
    };
  },
});

const hasCopy = (cluster: ClusterShape): boolean => ['copying', 'replicating'].includes(migrationOf(cluster).phase);
