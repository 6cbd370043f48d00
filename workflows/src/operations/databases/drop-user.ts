import { userPasswordReference } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { changeSteps, recordChange, USER_FIELD, userRefusal } from '../shared/sql-steps.js';

export const dropUser = operation({
  name: 'drop-user',
  summary: 'Drops a database user, and ends its sessions.',
  route: 'POST /v1/clusters/{cluster}/users/drop',
  permission: 'user.drop',
  command: 'users drop <cluster>',
  examples: ['shop reports', 'shop reports --confirm reports --wait'],
  confirm: true,
  confirmWith: 'user',
  duringMigration: 'never',
  input: { user: USER_FIELD },
  refuse: ({ cluster, input: { user } }) => userRefusal(cluster, user, false),
  runbook: (given) => {
    const { cluster, input, forwardStep } = given;
    const change = { action: 'drop user', name: input.user } as const;
    const summary = changeSteps(given, change, { check: `Check that the user ${input.user} can be dropped.`, apply: `Drop the user ${input.user}.` });
    forwardStep('end-sessions', {
      title: 'End its sessions on every node that answers.',
      nodes: cluster.nodes,
      deadline: '2m',
      do: ({ engine }) => engine.endUserSessions(input.user),
      skippable: 'by-watcher',
    });
    forwardStep('publish', {
      title: 'Destroy its password, and record that the user is dropped.',
      deadline: '1m',
      do: async (tools) => {
        await tools.engine.destroyPasswords([userPasswordReference(cluster.id, input.user)]);
        await recordChange(tools, change);
      },
    });
    return {
      ...summary,
      nodesTouched: cluster.nodes,
      dataAtRisk: `Open transactions of ${input.user} are rolled back.`,
      undo: 'It cannot be undone: create the user again, and grant its privileges again.',
    };
  },
});
