import { LOGINS, type ClusterShape, type Refusal } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { changeSteps, DATABASE_FIELD, recordChange, sqlRefusal } from '../shared/sql-steps.js';

export const dropDatabase = operation({
  name: 'drop-database',
  summary: 'Drops a database with all its data, and disconnects its clients.',
  route: 'POST /v1/clusters/{cluster}/databases/drop',
  permission: 'database.drop',
  command: 'databases drop <cluster>',
  examples: ['shop orders', 'shop orders --confirm orders --wait'],
  confirm: true,
  confirmWith: 'database',
  duringMigration: 'never',
  input: { database: DATABASE_FIELD },
  refuse: ({ cluster, input: { database } }) => sqlRefusal(cluster, 'database', database, false) ?? whyKept(cluster, database),
  runbook: (given) => {
    const { database: name } = given.input;
    const change = { action: 'drop database', name } as const;
    const summary = changeSteps(given, change, {
      check: `Check that the database ${name} exists, and that no replication depends on it.`,
      apply: `Disconnect the clients of ${name}, and drop it.`,
    });
    given.forwardStep('publish', { title: 'Record that the database is dropped.', deadline: '1m', do: (tools) => recordChange(tools, change) });
    return {
      ...summary,
      dataAtRisk: `All data in the database ${name}, on every node.`,
      warnings: given.cluster.changeCapture === undefined ? [] : ['Change data capture is on. Its consumers get no deletions for the rows of this database.'],
      undo: 'It cannot be undone. The data is only in earlier backups.',
    };
  },
});

const whyKept = ({ name, terminationProtection, changeCapture }: ClusterShape, database: string): Refusal | undefined => {
  if (database === LOGINS.application.database)
    return conflict('protected-database', `The database ${database} belongs to the application’s login, and cannot be dropped.`);
  if (terminationProtection) {
    return conflict('termination-protected', `Cluster ${name} is protected from deletion, and so are its databases. Turn off termination protection first.`);
  }
  const captured = [...(changeCapture?.publications ?? []), ...(changeCapture?.slots ?? [])].some((each) => each.database === database);
  return captured ? conflict('database-in-use', `Changes of ${database} are captured. First run ./holdfast clusters cdc disable ${name}.`) : undefined;
};
