import type { AuthorityStage, ClusterShape, NextAuthority } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { whyNoReplacement } from './rotate-ca.js';

const STAGES: readonly (readonly [name: string, AuthorityStage, title: string])[] = [
  ['trust-next-ca', 'trusted', 'Make every server trust both CAs.'],
  ['sign-with-next-ca', 'signing', 'Give every server a certificate of the next CA. Existing connections stay open.'],
  ['drop-former-ca', 'sole', 'Make every server, and Holdfast, refuse the former CA.'],
];

/** The cluster works at every stage, so nothing is undone. After a failure, mend the node that it names, and run this again. */
export const retireCa = operation({
  name: 'retire-ca',
  summary: 'Finishes the replacement of the cluster’s CA: servers show certificates of the next one, and refuse the former one. No server is restarted.',
  route: 'POST /v1/clusters/{cluster}/retire-ca',
  permission: 'ca.retire',
  command: 'clusters retire-ca <cluster>',
  examples: ['shop --confirm shop --wait'],
  confirm: true,
  duringMigration: 'never',
  input: {},
  refuse: ({ cluster }) => {
    const { name, nextAuthority } = cluster;
    const refusal = whyNoReplacement(cluster);
    if (refusal !== undefined) return refusal;
    if (nextAuthority === undefined) return conflict('nothing-to-retire', `${name} has only one CA. To replace it, run ./holdfast clusters rotate-ca ${name}`);
    const why = whoWouldBeLeftOut(cluster);
    return why === undefined ? undefined : conflict('node-not-certified', why);
  },
  runbook: ({ cluster, step, forwardStep }) => {
    const { nodes, name } = cluster;
    const { reference } = cluster.nextAuthority as NextAuthority;
    for (const [stepName, stage, title] of STAGES) {
      step(stepName, {
        title,
        nodes,
        deadline: '5m',
        do: async ({ engine }) => {
          await engine.stageAuthority(reference, stage);
          await engine.certifyAll();
        },
        noUndo: 'Servers keep working, and accept each other.',
      });
    }
    forwardStep('publish', {
      title: 'Record that the CA is replaced.',
      deadline: '1m',
      do: async ({ engine, record }) => {
        await record({ type: 'AuthorityReplaced' });
        await engine.destroyPasswords([reference]);
        return { notice: `Remove the former CA from the clients, and back up Holdfast: its earlier backups cannot reach ${name}.` };
      },
    });
    return {
      nodesTouched: nodes,
      // A node that is lost meanwhile must not block a failover.
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted, and existing connections stay open.',
      warnings: ['Clients that do not trust the next CA are refused when they reconnect.'],
      undo: 'It cannot be undone: give clients the new CA.',
    };
  },
});

const whoWouldBeLeftOut = ({ name, nodes, aside }: ClusterShape): string | undefined => {
  if (aside !== undefined) return `The standby nodes of a restore would keep the former CA. First run ./holdfast backups accept ${name}`;
  for (const node of nodes) {
    if (node.status !== 'active') return `${node.name} is out of service, and would keep the former CA. Repair or remove it first.`;
    if (node.inspectionPort !== undefined)
      return `The inspection of ${node.name} would keep the former CA. First run ./holdfast nodes end-inspection ${node.name}`;
  }
  return undefined;
};
