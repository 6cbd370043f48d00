import { topologyOf, type AuthorityStage, type ClusterShape, type NextAuthority } from '@holdfast/domain';
import { operation, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { checkNodes, ROLLING_INPUT } from '../shared/rolling/rolling-change.js';
import { refuseRestarts, restartInRounds, restartsForAuthority, whoIsDown } from './retire-ca.peers.js';
import { whyNoReplacement } from './rotate-ca.js';

const STAGES: readonly (readonly [name: string, AuthorityStage, title: string])[] = [
  ['trust-next-ca', 'trusted', 'Make every server trust both CAs.'],
  ['sign-with-next-ca', 'signing', 'Give every server a certificate of the next CA. Existing connections stay open.'],
  ['drop-former-ca', 'sole', 'Make every server, and Holdfast, refuse the former CA.'],
];

/** The cluster works at every stage, so nothing is undone. After a failure, mend the node that it names, and run this again. */
export const retireCa = operation({
  name: 'retire-ca',
  summary: 'Finishes the replacement of the cluster’s CA: servers show certificates of the next one, and refuse the former one.',
  route: 'POST /v1/clusters/{cluster}/retire-ca',
  permission: 'ca.retire',
  command: 'clusters retire-ca <cluster>',
  examples: ['shop --confirm shop --wait'],
  confirm: true,
  duringMigration: 'never',
  input: { allowDowntime: ROLLING_INPUT.allowDowntime },
  refuse: ({ cluster, input }) => {
    const { name, nextAuthority } = cluster;
    const refusal = whyNoReplacement(cluster);
    if (refusal !== undefined) return refusal;
    if (nextAuthority === undefined) return conflict('nothing-to-retire', `${name} has only one CA. To replace it, run ./holdfast clusters rotate-ca ${name}`);
    const why = whoWouldBeLeftOut(cluster);
    return why === undefined ? refuseRestarts({ cluster, input }) : conflict('node-not-certified', why);
  },
  whyNotNow: ({ cluster }, seen) => (isOfPeers(cluster) ? whoIsDown(cluster, seen) : undefined),
  runbook: (given) => {
    const { cluster, forwardStep } = given;
    const { nodes, name } = cluster;
    const { reference } = cluster.nextAuthority as NextAuthority;
    if (isOfPeers(cluster)) checkNodes(given);
    const changed = (restartsForAuthority(cluster) ? restartInRounds : reloadInStages)(given, reference);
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
      ...changed,
      nodesTouched: nodes,
      // A node that is lost meanwhile must not block a failover.
      whenLate: 'undo',
      warnings: [{ danger: 'Clients that do not trust the next CA are refused when they reconnect.' }, ...(changed.warnings ?? [])],
      undo: 'It cannot be undone: give clients the new CA.',
    };
  },
});

const isOfPeers = (cluster: ClusterShape): boolean => topologyOf(cluster).dataPlacedBy === 'servers';

const reloadInStages = ({ cluster, step }: RunbookGiven, reference: string): Pick<RunbookSummary, 'dataAtRisk' | 'warnings'> => {
  for (const [name, stage, title] of STAGES) {
    step(name, {
      title,
      nodes: cluster.nodes,
      // Peers have no failover that waits for the lock, and some reload their files only periodically.
      deadline: isOfPeers(cluster) ? '20m' : '5m',
      do: async ({ engine }) => {
        await engine.stageAuthority(reference, stage);
        if (isOfPeers(cluster)) for (const { id } of cluster.nodes) await engine.certifyAll([id]);
        else await engine.certifyAll();
      },
      noUndo: 'Servers keep working, and accept each other.',
    });
  }
  return { dataAtRisk: 'Nothing: no server is restarted, and existing connections stay open.' };
};

const whoWouldBeLeftOut = ({ name, nodes, aside }: ClusterShape): string | undefined => {
  if (aside !== undefined) return `The standby nodes of a restore would keep the former CA. First run ./holdfast backups accept ${name}`;
  for (const node of nodes) {
    if (node.status !== 'active') return `${node.name} is out of service, and would keep the former CA. Repair or remove it first.`;
    if (node.inspectionPort !== undefined)
      return `The inspection of ${node.name} would keep the former CA. First run ./holdfast nodes end-inspection ${node.name}`;
  }
  return undefined;
};
