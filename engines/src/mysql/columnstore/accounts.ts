import { createHash } from 'node:crypto';
import type { EngineCredentials } from '@holdfast/domain';
import { escape } from 'mysql2';
import { accountsOf } from '../../kit/accounts.js';
import { renderAccounts } from '../accounts.js';
import type { Login } from '../dialect.js';
import { MARIADB } from '../mariadb.dialect.js';

/** With it, ColumnStore reads the InnoDB tables of a join. MariaDB has checked the user's own privileges before. */
export const joinLogin = ({ replication }: EngineCredentials): Login => ({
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

/** The statements that MariaDB runs at each start, before it accepts a client. */
export const renderStartStatements = (credentials: EngineCredentials): string => {
  const login = joinLogin(credentials);
  const name = `${escape(login.user)}@'127.0.0.1'`;
  return `${renderAccounts(MARIADB, credentials)}${oneALine([
    `CREATE OR REPLACE USER ${name} ${MARIADB.identifiedBy(login, credentials)}`,
    `GRANT SELECT ON *.* TO ${name}`,
    ...FUNCTIONS.flatMap(([kind, returns, library, names]) =>
      names.split(' ').map((each) => `CREATE ${kind} IF NOT EXISTS ${each} RETURNS ${returns} SONAME '${library}.so'`),
    ),
  ])}`;
};

/** Statements for the first start of restored data, so that the source's passwords never work on the copy. */
export const renderOwnPasswords = (credentials: EngineCredentials): string =>
  oneALine(
    accountsOf(credentials).flatMap(({ name, logins }) =>
      MARIADB.passwords.clauses(logins, credentials).map((clause) => `ALTER USER IF EXISTS ${escape(name)}@'%' ${clause}`),
    ),
  );

/** An option file for MariaDB's programs on the node. @param socket relative, because a socket's path is limited to 107 bytes */
export const renderClientOptions = ({ user, password }: Login, socket: string): string =>
  `[client]\nprotocol=socket\nsocket=${socket}\ndefault-character-set=utf8mb4\nuser=${user}\npassword=${JSON.stringify(password)}\n`;

const oneALine = (statements: readonly string[]): string => statements.map((statement) => `${statement};\n`).join('');
