import { LOGINS, SHOWN_ACCOUNTS, topologyOf, type ClusterShape, type DeployClusterInput, type Refusal, type RestoreSource } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { deploymentOfPresent } from '../backups/clone-cluster.js';
import { refuseDeployment } from '../backups/restore-backup.js';
import { GOES_WITH_THE_MACHINE } from '../shared/common-steps.js';
import { discardCopy, nameOfCopy, NO_ENDPOINT, startCopy } from '../shared/copies/rehearsal-copy.js';
import { SIZE_FIELDS } from '../shared/fields/cloud-fields.js';
import { HOST_FIELDS } from '../shared/fields/placement-fields.js';
import { sqlRefusal, userRefusal } from '../shared/sql-steps.js';

const { application } = LOGINS;

const INPUT = {
  sql: { type: 'secret', exact: true, required: true, description: 'The SQL statements, as your migration tool prints them.' },
  database: { type: 'text', exact: true, description: `The database. Default: ${application.database}.` },
  user: { type: 'text', exact: true, description: `The user that runs them, and owns what they create. Default: ${application.user}.` },
  ...HOST_FIELDS,
  ...SIZE_FIELDS,
} as const;

type Input = DeployClusterInput & { readonly source: RestoreSource & Required<Pick<RestoreSource, 'schemaRehearsal'>> };

export const whyNoSchemaChange = (cluster: ClusterShape, database: string): Refusal | undefined =>
  sqlRefusal(cluster, 'database', database, false) ??
  (topologyOf(cluster).allTakeWrites
    ? conflict('several-primaries', `Every member of ${cluster.name} takes writes, so no lock timeout could protect its clients. Use ./holdfast psql.`)
    : undefined);

/** The permission for another user than the application's. */
export const needsForUser = (user: string): { permission: string; why: string } | undefined =>
  user === application.user ? undefined : { permission: 'credentials.administrator', why: `The statements run as the user ${user}.` };

export const rehearseSchemaChange = operation<typeof INPUT, Input>({
  name: 'rehearse-schema-change',
  summary: 'Runs a SQL file on a copy of the present data, and reports each statement’s time, locks and rewrites, and changed query plans.',
  route: 'POST /v1/clusters/{cluster}/schema/rehearsal',
  permission: 'schema.rehearse',
  furtherPermission: () => 'cluster.create',
  command: 'schema rehearse <cluster>',
  examples: ['shop --sql-file 0042_add_index.sql --wait', 'shop --sql-file - --database orders --user orders_owner'],
  confirm: false,
  input: INPUT,
  withBackups: ({ database = application.database, user = application.user, sql: _, ...placement }, subject) => {
    const { cluster } = subject;
    const isShown = SHOWN_ACCOUNTS.includes(user);
    const refusal = whyNoSchemaChange(cluster, database) ?? (isShown ? undefined : userRefusal(cluster, user, false));
    if (refusal !== undefined) return { refusal };
    const copy = deploymentOfPresent(subject, { ...placement, ...NO_ENDPOINT, name: nameOfCopy(cluster.name), nodes: 1, noBackups: true });
    if ('refusal' in copy) return copy;
    const source = { ...(copy.input.source as RestoreSource), withoutJobs: true as const, schemaRehearsal: { name: cluster.name, user, database } };
    return { input: { ...copy.input, source }, needs: needsForUser(user) };
  },
  refuse: refuseDeployment,
  runbook: (given) => {
    const { input, step } = given;
    const { name, ...login } = input.source.schemaRehearsal;
    const trial = { sourceId: input.source.clusterId, ...login };
    const beforeSource = (): unknown =>
      step('read-file', {
        title: `Check the file, and read the most expensive queries of ${name}.`,
        deadline: '5m',
        do: ({ schema }) => schema.beginSchemaRehearsal(trial),
        noUndo: 'What it keeps goes with the copy.',
      });
    const nodes = startCopy(given, { beforeSource });
    step('run-statements', {
      title: `Run the statements on the copy, as ${login.user} in the database ${login.database}.`,
      deadline: '48h',
      do: ({ schema }) => schema.trySchemaChange(trial),
      noUndo: GOES_WITH_THE_MACHINE,
    });
    step('publish-report', {
      title: 'Plan the queries again, and keep the report.',
      deadline: '1h',
      do: ({ schema }) => schema.publishSchemaRehearsal(trial),
      noUndo: 'The report stays true.',
    });
    const summary = discardCopy(given, nodes, name, `The report: ./holdfast schema show ${name}`);
    return { ...summary, warnings: [...summary.warnings, 'A statement that reaches another server, as through a foreign table, does so from the copy too.'] };
  },
});
