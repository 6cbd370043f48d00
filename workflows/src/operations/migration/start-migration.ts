import { checksAt, nextStepOf, servingPrimaryOf, whyNotFit } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { eraseCopy, isFast, migrationOf, reportNextStep, sourceOf, unlessIn } from '../shared/copies/migration-steps.js';
import { adoptSettings } from '../backups/restore-in-place.js';

/**
 * Copies the source and leaves the cluster replicating from it, without a lock, for as long as the user likes. If it fails or is cancelled, the copy is removed,
 * and so is all that was created on the source. An offline migration copies nothing here: its cut-over does.
 */
export const startMigration = operation({
  name: 'start-migration',
  summary: 'Copies the source into the cluster while the source stays online, and keeps replicating.',
  route: 'POST /v1/clusters/{cluster}/migrations/current/start',
  permission: 'migration.start',
  command: 'migrations start <cluster>',
  examples: ['shop --wait', 'shop --accept unlogged-tables --forward'],
  confirm: false,
  duringMigration: 'always',
  input: {
    accept: { type: 'texts', option: '--accept <check>', description: 'The name of an amber check to accept.' },
    forward: { type: 'flag', description: 'Forward the read-write address to the source until the cut-over, so that clients can be pointed to it beforehand.' },
  },
  refuse: ({ cluster, input: { accept = [] } }) => {
    const refusal = unlessIn(cluster, 'configured');
    if (refusal !== undefined) return refusal;
    if (cluster.changeCapture !== undefined) {
      return conflict('cdc-on', `A migration replaces data that capture tools are reading. Run ./holdfast clusters cdc disable ${cluster.name} first.`);
    }
    const { validation } = migrationOf(cluster);
    const absent = isFast(cluster) && cluster.nodes.find(({ status }) => status !== 'active');
    if (absent) return conflict('node-not-active', `${absent.name} is out of service, and a fast migration replaces the data of every node. Repair the cluster, or remove the node.`);
    const why = validation === undefined ? 'The source was not checked.' : whyNotFit(validation.checks, accept);
    return why === undefined ? undefined : conflict('source-not-fit', `${why} ${nextStepOf(cluster)}`);
  },
  runbook: (given) => {
    const { cluster, input: { accept = [], forward }, step, forwardStep } = given;
    const { validation } = migrationOf(cluster);
    const [source, nodes] = [sourceOf(cluster), [servingPrimaryOf(cluster)]];
    const touched = isFast(cluster) ? cluster.nodes : nodes;
    step('check', { title: `Check ${source} again.`, nodes, deadline: '5m', do: ({ migration }) => migration.validateMigration(accept), noUndo: ONLY_READS });
    const address = forward && step('resolve-source', { title: 'Look up the address of the source.', deadline: '1m', do: ({ migration }) => migration.resolveSource(), noUndo: ONLY_READS });
    step('record-start', {
      title: 'Record the start, with the checks that were accepted.',
      deadline: '1m',
      do: ({ record }) => record({ type: 'MigrationStarted', accepted: accept }),
      undo: { title: 'Record that the migration has not started.', do: ({ record }) => record({ type: 'MigrationWithdrawn' }) },
    });
    if (validation?.method !== 'offline') {
      // A step of its own, so that the undo that needs the source can be skipped alone.
      step('clear-source', {
        title: 'Clean up any earlier attempt on the source.',
        nodes,
        deadline: '5m',
        do: ({ migration }) => migration.cleanUpSide('source'),
        undo: { title: `Remove everything that the migration created on ${source}.`, do: ({ migration }) => migration.cleanUpSide('source'), skippable: true },
      });
      const copy = isFast(cluster) ? `Replace the data of all nodes with a base backup of ${source}` : `Copy ${source}`;
      step('copy', { title: `${copy}, and replicate until ${cluster.name} has caught up.`, nodes: touched, deadline: '168h', do: ({ migration }) => migration.copyFromSource(), undo: eraseCopy(cluster) });
      if (isFast(cluster)) adoptSettings(given);
    }
    forwardStep('publish', {
      title: `Record that the migration is ready${address ? ', and route the read-write address to the source' : ''}.`,
      deadline: '1m',
      do: async ({ record, endpoint }) => {
        await record({ type: 'MigrationReady', ...(address && { forwardsTo: address.result }) });
        return endpoint.routeEndpoint();
      },
    });
    reportNextStep(given);
    return {
      nodesTouched: touched,
      dataAtRisk: isFast(cluster) ? `The roles and empty databases that were created in ${cluster.name}, even if the migration is cancelled. The source keeps serving.` : 'Nothing: the source keeps serving, and the cluster is empty.',
      warnings: [
        ...checksAt(validation?.checks ?? [], 'amber').map(({ id, found }) => ({ danger: `${id}: ${found}` })),
        `Until the cut-over, ${cluster.name} must not be written to by clients, is not backed up, and does not fail over automatically. Do not change the source's tables meanwhile.`,
        ...(forward ? [`Anyone who can connect to ${cluster.name} reaches the source, which presents its own certificate and requires its own passwords. The pooled address does not work meanwhile.`] : []),
        ...(forward && cluster.endpointOnNodes ? ['Any node may hold the endpoint, so the source must accept clients from all of them.'] : []),
      ],
      undo: `./holdfast migrations cancel ${cluster.name}.`,
    };
  },
});
