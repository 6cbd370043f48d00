import { operation } from '../../lib/operation.js';
import { changeSteps, publishPassword, USER_FIELD, userRefusal } from '../shared/sql-steps.js';

/** Refused during a migration, after whose way back the source would still have the former password. */
export const resetUserPassword = operation({
  name: 'reset-user-password',
  summary: 'Gives a database user a new generated password. The old one stops working at once.',
  route: 'POST /v1/clusters/{cluster}/users/reset-password',
  permission: 'user.reset-password',
  command: 'users reset-password <cluster>',
  examples: ['shop reports --wait'],
  confirm: false,
  duringMigration: 'never',
  input: { user: USER_FIELD },
  refuse: ({ cluster, input: { user } }) => userRefusal(cluster, user, false),
  runbook: (given) => {
    const { user: name } = given.input;
    const change = { action: 'reset password', name } as const;
    const summary = changeSteps(given, change, {
      check: `Check that the user ${name} exists.`,
      apply: `Give ${name} a new password.`,
      undo: 'Discard the new password. If the server has taken it already, keep it, so that it can be shown.',
    });
    publishPassword(given, change);
    return {
      ...summary,
      dataAtRisk: 'Nothing: open connections stay.',
      warnings: [{ danger: `New connections of ${name} are refused until its clients have the new password.` }],
      undo: 'It cannot be undone: give clients the new password.',
    };
  },
});
