import { LOGINS } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { changeSteps, DATABASE_FIELD, recordChange, sqlRefusal } from '../shared/sql-steps.js';

/** Refused during a migration, whose replication would not carry the database to the other side. */
export const createDatabase = operation({
  name: 'create-database',
  summary: 'Creates a database.',
  route: 'POST /v1/clusters/{cluster}/databases',
  permission: 'database.create',
  command: 'databases create <cluster>',
  examples: ['shop orders --wait', 'shop statistics --owner reports'],
  confirm: false,
  duringMigration: 'never',
  input: {
    database: DATABASE_FIELD,
    owner: { type: 'text', exact: true, description: 'The user who gets all privileges on it. Default: `app`, the application’s login.' },
  },
  refuse: ({ cluster, input: { database, owner = LOGINS.application.user } }) =>
    sqlRefusal(cluster, 'database', database, true) ?? sqlRefusal(cluster, 'owner', owner, false),
  runbook: (given) => {
    const { database: name, owner = LOGINS.application.user } = given.input;
    const change = { action: 'create database', name, owner } as const;
    const summary = changeSteps(given, change, {
      check: `Check that the name ${name} is free, and that the user ${owner} exists.`,
      apply: `Create the database ${name} for the user ${owner}.`,
      undo: 'Drop the database, unless it has tables.',
    });
    given.forwardStep('publish', { title: 'Record that the database is created.', deadline: '1m', do: (tools) => recordChange(tools, change) });
    return { ...summary, dataAtRisk: 'Nothing.', undo: 'Drop the database.' };
  },
});
