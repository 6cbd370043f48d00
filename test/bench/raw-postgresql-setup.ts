// What the raw script sets up besides the servers. It runs the driver's statements and shell script, so that both sides make the same cluster.
import { LOGINS, type EngineCredentials } from '@holdfast/domain';
import type { Client } from 'pg';
import { overlayScript } from '../../engines/src/postgresql/extensions/overlay-script.js';
import { EXTENSIONS } from '../../engines/src/postgresql/spec/extension-table.js';
import type { Session } from '../../engines/src/postgresql/sql.js';
import { ensureAdministratorFunctions, ensureDatabase, ensureUsers } from '../../engines/src/postgresql/users.js';

const MAJOR = 18;
export const PASSWORD = 'benchmark';
const ADMINISTRATOR = { ...LOGINS.administrator, password: PASSWORD };

export const ACCOUNTS: EngineCredentials = {
  superuser: { user: 'postgres', password: PASSWORD },
  replication: { ...LOGINS.replication, password: PASSWORD },
  application: { ...LOGINS.application, password: PASSWORD },
  administrator: { username: ADMINISTRATOR.user, password: PASSWORD },
  checkPassword: PASSWORD,
};

export const EXTENSIONS_SCRIPT = overlayScript(
  MAJOR,
  [],
  EXTENSIONS.filter(({ isOfferedWithBuild }) => isOfferedWithBuild),
);

const sessionOf = (client: Client): Session => ({
  fingerprint: undefined,
  query: async (sql, values = []) => (await client.query(sql, [...values])).rows,
});

/** The shortest way: `app` inherits the administrator's functions from its template. */
export const prepareDatabases = (inDatabase: (name: string, work: (client: Client) => Promise<void>) => Promise<void>): Promise<void> =>
  inDatabase('postgres', async (client) => {
    await ensureUsers(sessionOf(client), ACCOUNTS, MAJOR);
    await client.query('create extension pg_stat_statements');
    await Promise.all([
      ensureAdministratorFunctions(sessionOf(client), ADMINISTRATOR, MAJOR),
      inDatabase('template1', (template) => ensureAdministratorFunctions(sessionOf(template), ADMINISTRATOR, MAJOR)),
    ]);
    await ensureDatabase(sessionOf(client), ACCOUNTS.application);
  });
