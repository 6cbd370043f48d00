import { operation } from '../../lib/operation.js';
import { changeSteps, publishPassword, USER_FIELD, userRefusal } from '../shared/sql-steps.js';

/** Refused during a migration, whose cut-over and way back lock out only the users that they know. */
export const createUser = operation({
  name: 'create-user',
  summary: 'Creates a database user with a generated password and no privileges.',
  route: 'POST /v1/clusters/{cluster}/users',
  permission: 'user.create',
  command: 'users create <cluster>',
  examples: ['shop reports --wait'],
  confirm: false,
  duringMigration: 'never',
  input: { user: USER_FIELD },
  refuse: ({ cluster, input: { user } }) => userRefusal(cluster, user, true),
  runbook: (given) => {
    const { user: name } = given.input;
    const change = { action: 'create user', name } as const;
    const summary = changeSteps(given, change, {
      check: `Check that the name ${name} is free.`,
      apply: `Create the user ${name} with a generated password.`,
      undo: 'Drop the user, whose password nobody was shown.',
    });
    publishPassword(given, change);
    return { ...summary, dataAtRisk: 'Nothing.', undo: 'Drop the user.' };
  },
});
