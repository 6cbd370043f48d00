import { PASSWORD_ROTATION, logsIn, topologyOf, unfinishedRotationId, type ClusterShape, type Refusal } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { endingInspections } from './rotate-credentials.js';
import { restartsForPasswords, switchPeers, whyNoRestarts, whyPasswordsStay } from './rotate-passwords.peers.js';

const INPUT = {
  finish: { type: 'flag', description: 'Finish a rotation that has failed half way. Holdfast does that by itself unless servers must restart.' },
  allowDowntime: { type: 'flag', description: 'For an engine whose servers must restart: continue even if no other node can take over.' },
} as const;

const STAYS = 'Holdfast logs in with either password until the rotation is finished.';

/**
 * The cluster works, and can fail over, after every call. So a rotation that fails or is cancelled once it has begun to switch is not undone:
 * the watcher finishes it when every node is back or removed, unless that restarts servers. See `Remedies` in the worker.
 */
export const rotatePasswords = operation<typeof INPUT, InputOf<typeof INPUT>>({
  name: PASSWORD_ROTATION,
  summary: 'Replaces the passwords with which Holdfast, the replicas, the pool and the health check log in. Clients keep theirs.',
  route: 'POST /v1/clusters/{cluster}/rotate-passwords',
  // For admins: Holdfast's earlier backups cannot manage the cluster afterwards.
  permission: 'passwords.rotate',
  command: 'clusters rotate-passwords <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  // A migration's logins are derived from these passwords.
  duringMigration: 'never',
  input: INPUT,
  refuse: ({ cluster, input }) =>
    whyPasswordsStay(cluster) ?? whyNotNow(cluster, input.finish === true) ?? whoWouldBeLeftOut(cluster) ?? whyNoRestarts({ cluster, input }),
  runbook: (given) => {
    const { cluster, input, step, forwardStep } = given;
    const isOfPeers = topologyOf(cluster).dataPlacedBy === 'servers';
    const restarts = restartsForPasswords(cluster);
    const { nodes, name, pool } = cluster;
    if (input.finish !== true) {
      step('preflight', {
        title: `Check that every node admits Holdfast, and ${isOfPeers ? 'is healthy' : 'that every replica has caught up'}.`,
        nodes,
        deadline: '2m',
        do: async ({ engine, peers }) => {
          await engine.preflightPasswords();
          if (isOfPeers) await engine.expectHealthy();
          if (restarts && input.allowDowntime !== true) for (const { id } of nodes) await peers.expectSafeToStop(id, false);
        },
        noUndo: ONLY_READS,
      });
      step('add-passwords', {
        title: 'Make new passwords. Where an account can have two, let every server accept both.',
        nodes,
        deadline: '2m',
        do: ({ engine }) => engine.addNextPasswords(),
        undo: { title: 'Remove the new passwords, unless they are in use.', do: ({ engine }) => engine.withdrawNextPasswords(), skippable: true },
      });
    }
    const ofPeers = isOfPeers ? switchPeers(given, STAYS) : undefined;
    if (!isOfPeers) {
      step('use-passwords', {
        title: 'Make Holdfast, replication and backups log in with the new passwords.',
        nodes,
        deadline: '5m',
        do: ({ engine }) => engine.useNextPasswords(),
        noUndo: STAYS,
      });
    }
    if (pool !== undefined) {
      step('switch-pool', {
        title: 'Give the pool its new password. Its clients stay connected.',
        nodes,
        deadline: '5m',
        do: ({ engine }) => engine.switchPoolPassword(),
        noUndo: 'The pool has a valid password at all times.',
      });
    }
    step('refuse-former', {
      title: 'Make every server refuse the former passwords.',
      nodes,
      deadline: '2m',
      do: ({ engine }) => engine.refuseFormerPasswords(),
      noUndo: STAYS,
    });
    forwardStep('publish', {
      title: 'Record that the passwords are replaced, and destroy the former ones.',
      deadline: '1m',
      do: async ({ engine }) => {
        await engine.finishPasswordRotation();
        return { notice: `Back up Holdfast now: its earlier backups cannot log in to ${name}.` };
      },
    });
    return {
      nodesTouched: nodes,
      // A node that is lost meanwhile must not block a failover.
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted, and existing connections stay open.',
      ...ofPeers,
      warnings: [
        ...(ofPeers?.warnings ?? []),
        `Earlier backups of Holdfast itself cannot log in to ${name} afterwards. The cluster’s own backups can still be restored.`,
        ...endingInspections(cluster),
        ...keepingCheck(cluster),
      ],
      undo: `It cannot be undone. If it fails half way, ${restarts ? 'finish it with --finish' : 'Holdfast finishes it'}.`,
    };
  },
});

const keepingCheck = ({ name, engine, mode, isCheckSecured }: ClusterShape): string[] =>
  logsIn(traitsOf(engine).memberChecks?.[mode]) && isCheckSecured !== true
    ? [`The health check is not secured, so its password stays. To replace it too, first run ./holdfast clusters repair ${name} --health-check`]
    : [];

const whyNotNow = (cluster: ClusterShape, isFinishing: boolean): Refusal | undefined => {
  const unfinished = `The passwords of ${cluster.name} are still being replaced. Repair or remove any node that is down, and use --finish.`;
  if (unfinishedRotationId(cluster) !== undefined) return isFinishing ? undefined : conflict('rotation-unfinished', unfinished);
  return isFinishing ? conflict('nothing-to-finish', `No rotation of the passwords of ${cluster.name} is unfinished.`) : undefined;
};

const whoWouldBeLeftOut = ({ name, nodes, aside }: ClusterShape): Refusal | undefined => {
  const refusal = (detail: string): Refusal => conflict('passwords-not-rotated', detail);
  if (aside !== undefined) return refusal(`The standby nodes of a restore would keep the former passwords. First run ./holdfast backups accept ${name}`);
  const away = nodes.find(({ status }) => status !== 'active');
  return away && refusal(`${away.name} is out of service, and would keep the former passwords. Repair or remove it first.`);
};
