import { capabilitiesOf, primaryOf, type ClusterShape, type Refusal } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { orderCertificate, switchPoolCertificate } from '../shared/public-certificate-steps.js';

/** Starts automatically when the certificate has passed two thirds of its lifetime: see `Remedies` in the worker. A failure leaves the former one in use. */
export const enableAcme = operation({
  name: 'enable-acme',
  summary: 'Gives the pooled address a public certificate for the cluster’s DNS name, or renews it. Its clients then need no CA file.',
  route: 'POST /v1/clusters/{cluster}/enable-acme',
  permission: 'acme.enable',
  command: 'clusters enable-acme <cluster>',
  examples: ['shop --wait', 'shop --new-key --wait'],
  confirm: false,
  duringMigration: 'always',
  input: { newKey: { type: 'flag', description: 'Order a certificate for a new key, even if the present one is not due for renewal.' } },
  refuse: ({ cluster }) => whyNoPublicCertificate(cluster),
  runbook: (given) => {
    const { cluster, input } = given;
    const name = String(cluster.endpointOnNodes?.dnsName);
    orderCertificate(given, name, input.newKey === true);
    switchPoolCertificate(given, true);
    const isFirst = cluster.pool?.publicCertificate === undefined;
    return {
      nodesTouched: [],
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted.',
      warnings: isFirst
        ? [
            {
              danger: `When they reconnect, clients of the pooled address must use ${name}, and trust the public CA. The other addresses keep the cluster’s CA.`,
            },
            `A public CA publishes ${name} in its certificate logs.`,
          ]
        : [],
      undo: isFirst ? `Run ./holdfast clusters disable-acme ${cluster.name}.` : 'There is nothing to undo.',
    };
  },
});

const whyNoPublicCertificate = (cluster: ClusterShape): Refusal | undefined => {
  const { name, pool, endpointOnNodes } = cluster;
  const engine = findEngine(cluster.engine);
  if (engine === undefined || primaryOf(cluster) === undefined || capabilitiesOf(engine, cluster.version).pool !== 'works') {
    const why = 'its clients verify the servers, whose certificates Holdfast and the other nodes check against the cluster’s CA';
    const instead = 'Only a pooled address can have one. For a CA that your clients already trust, see ./holdfast clusters rotate-ca --help.';
    return conflict('no-public-certificate', `${name} cannot have a public certificate: ${why}. ${instead}`);
  }
  if (endpointOnNodes?.dnsName === undefined) {
    return conflict('no-dns-name', `A public certificate needs a DNS name. First run ./holdfast clusters move-endpoint ${name} --dns-name NAME`);
  }
  if (pool !== undefined) return undefined;
  return conflict('no-pool', `Only the pooled address can have a public certificate. First run ./holdfast clusters enable-pool ${name}`);
};
