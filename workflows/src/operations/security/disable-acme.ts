import { primaryOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { destroyPublicKey, switchPoolCertificate } from '../shared/public-certificate-steps.js';

/** It does not need the CA, so it is also the way out when no certificate can be had. */
export const disableAcme = operation({
  name: 'disable-acme',
  summary: 'Gives the pooled address a certificate of the cluster’s CA again, and stops renewing the public one.',
  route: 'POST /v1/clusters/{cluster}/disable-acme',
  permission: 'acme.disable',
  command: 'clusters disable-acme <cluster>',
  examples: ['shop --confirm shop --wait'],
  confirm: true,
  duringMigration: 'always',
  input: {},
  refuse: ({ cluster }) =>
    cluster.pool?.publicCertificate === undefined || primaryOf(cluster) === undefined
      ? conflict('no-public-certificate', `Cluster ${cluster.name} has no public certificate.`)
      : undefined,
  runbook: (given) => {
    const { name } = given.cluster;
    switchPoolCertificate(given, false);
    destroyPublicKey(given);
    return {
      nodesTouched: [],
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted.',
      warnings: [{ danger: `When they reconnect, clients of the pooled address need the CA file of ./holdfast clusters connect ${name}.` }],
      undo: `Run ./holdfast clusters enable-acme ${name}, which orders a new certificate.`,
    };
  },
});
