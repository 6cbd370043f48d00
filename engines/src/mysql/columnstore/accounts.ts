import { createHash } from 'node:crypto';
import type { EngineCredentials, PasswordLogin } from '@holdfast/domain';
import { escape } from 'mysql2';
import { accountsOf } from '../../kit/accounts.js';
import { renderAccounts } from '../accounts.js';
import { MARIADB } from '../mariadb.dialect.js';

/** With it, ColumnStore reads the InnoDB tables of a join. Its statements contain names that users choose, so it must not read passwords. */
export const joinLogin = ({ replication }: EngineCredentials): PasswordLogin => ({
  user: 'holdfast_join',
  password: createHash('sha256').update(`holdfast join ${replication.password}`).digest('hex'),
});

/** Any user may call a function, on any table. So those that drop partitions or release locks are left out. */
const FUNCTIONS: readonly (readonly [kind: string, returns: string, library: string, names: string])[] = [
  ['FUNCTION', 'INTEGER', 'ha_columnstore', 'mcssystemready mcssystemreadonly calsettrace callastinsertid'],
  ['FUNCTION', 'STRING', 'ha_columnstore', 'calgetstats calgettrace calgetversion calviewtablelock idbpartition'],
  ['AGGREGATE FUNCTION', 'REAL', 'libregr_mysql', 'corr covar_pop covar_samp regr_avgx regr_avgy regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy'],
  ['AGGREGATE FUNCTION', 'INTEGER', 'libregr_mysql', 'regr_count'],
];

/**
 * The statements that MariaDB runs at each start, before it accepts a client. It skips the rest after an error.
 * @param isRestored the data has another cluster's passwords, which must never work on the copy
 */
export const renderStartStatements = (credentials: EngineCredentials, isRestored = false): string => {
  const login = joinLogin(credentials);
  const name = `${escape(login.user)}@'127.0.0.1'`;
  const statements = [
    ...(isRestored ? accountsOf(credentials) : []).flatMap(({ name: user, logins }) =>
      MARIADB.passwords.clauses(logins, credentials).map((clause) => `ALTER USER IF EXISTS ${escape(user)}@'%' ${clause}`),
    ),
    `CREATE OR REPLACE USER ${name} ${MARIADB.identifiedBy(login, credentials)}`,
    // Only the most specific grant for a database counts, so one without SELECT excludes it from the pattern.
    ...['mysql', 'holdfast', 'sys'].map((database) => `GRANT SHOW VIEW ON ${database}.* TO ${name}`),
    `GRANT SELECT ON \`%\`.* TO ${name}`,
    ...FUNCTIONS.flatMap(([kind, returns, library, names]) =>
      names.split(' ').map((each) => `CREATE ${kind} IF NOT EXISTS ${each} RETURNS ${returns} SONAME '${library}.so'`),
    ),
  ];
  return `${renderAccounts(MARIADB, credentials)}${statements.map((statement) => `${statement};\n`).join('')}`;
};

/** An option file for MariaDB's programs on the node. @param socket relative, because a socket's path is limited to 107 bytes */
export const renderClientOptions = ({ user, password }: PasswordLogin, socket: string): string =>
  `[client]\nprotocol=socket\nsocket=${socket}\ndefault-character-set=utf8mb4\nuser=${user}\npassword=${JSON.stringify(password)}\n`;
