import { primaryOf, servingPrimaryOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { destroyPublicKey } from '../shared/public-certificate-steps.js';
import { poolOf } from './enable-pool.js';

/** Removes the pooled address. Clients of the other addresses notice nothing. */
export const disablePool = operation({
  name: 'disable-pool',
  summary: 'Closes the pooled address, and disconnects its clients.',
  route: 'POST /v1/clusters/{cluster}/disable-pool',
  permission: 'pool.disable',
  command: 'clusters disable-pool <cluster>',
  examples: ['shop', 'shop --confirm shop --wait'],
  confirm: true,
  duringMigration: 'always',
  input: {},
  refuse: ({ cluster }) => (cluster.pool === undefined || primaryOf(cluster) === undefined ? conflict('no-pool', `Cluster ${cluster.name} has no pooled address.`) : undefined),
  changes: ({ cluster }) => [{ name: 'pool', from: poolOf(cluster), to: 'off' }],
  runbook: ({ cluster, step, forwardStep }) => {
    const primary = servingPrimaryOf(cluster);
    step('close-pool', {
      title: `Lock the pool's role on ${primary.name}, and stop PgBouncer.`,
      deadline: '2m',
      do: ({ endpoint }) => endpoint.closePool(),
      undo: { title: 'Open the pooled address again.', do: ({ endpoint }) => endpoint.openPool(), skippable: true },
    });

    // Point of no return: the pool is no longer opened with the endpoint.
    forwardStep('publish', { title: 'Record that there is no pooled address.', deadline: '1m', do: ({ record }) => record({ type: 'PoolClosed' }) });
    const isPublic = cluster.pool?.publicCertificate !== undefined;
    if (isPublic) destroyPublicKey({ cluster, step, forwardStep });
    return {
      nodesTouched: [primary],
      whenLate: 'undo',
      dataAtRisk: 'Nothing that was committed.',
      warnings: [{ danger: 'Clients of the pooled address are disconnected and refused. Move them to the read-write address first.' }],
      undo: isPublic ? 'Enable the pool, and then ACME, which orders a new certificate.' : 'Enable the pool.',
    };
  },
});
