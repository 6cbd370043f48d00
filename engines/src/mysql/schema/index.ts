import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { SqlChangeRefused, type SchemaChanger, type SchemaTarget } from '@holdfast/domain';
import type { Connection, ResultSetHeader } from 'mysql2';
import { splitScript } from '../../kit/sql-script.js';
import { streamRows } from '../administration/console.js';
import type { Dialect } from '../dialect.js';
import { connectAsClient, errorCode, messageOf, withSession, type Session } from '../session.js';
import { killConnection } from '../state.js';
import { fingerprintOf, hasTablesWithoutTransactions } from './catalog.js';
import { MYSQL_GRAMMAR } from './grammar.js';
import { MysqlSchemaSession, type SessionParts } from './session.js';

const LOCK = `'holdfast schema change'`;
const POLL_MS = 500;
const CATALOG = { timeoutMs: 300_000, connectTimeoutMs: 3_000 };
const LOGIN_REFUSALS = ['ER_ACCESS_DENIED_ERROR', 'ER_DBACCESS_DENIED_ERROR', 'ER_BAD_DB_ERROR'];
const HOLDER = `SELECT ID FROM information_schema.PROCESSLIST WHERE ID = IS_USED_LOCK(${LOCK})`;

const endHolder = async (observer: Session, sql: string): Promise<void> => {
  for (const { ID } of await observer.query(sql)) await killConnection(observer, Number(ID));
};

const connect = ({ server, login }: SchemaTarget): ReturnType<typeof connectAsClient> =>
  connectAsClient(server, login).catch((error: unknown) => {
    if (!LOGIN_REFUSALS.includes(errorCode(error))) throw error;
    throw new SqlChangeRefused('login-refused', `The user ${login.user} cannot use the database ${login.database}: ${messageOf(error)}.`);
  });

export const mysqlSchema = (dialect: Dialect): SchemaChanger => {
  const observe = <T>({ server, superuser }: SchemaTarget, work: (observer: Session) => Promise<T>): Promise<T> =>
    withSession(dialect, server, superuser, work, CATALOG);
  return {
    // As the client program does, also within literals.
    split: (text) => splitScript(text.replaceAll('\r\n', '\n'), MYSQL_GRAMMAR),
    fingerprint: (target) => observe(target, (observer) => fingerprintOf(observer, target.login.database)),
    stop: (target) => observe(target, (observer) => endHolder(observer, HOLDER)),
    async claim(target, options, work) {
      const client = await connect(target);
      const { connection } = client as unknown as { readonly connection: Connection & { readonly stream: Socket } };
      // A statement without a callback does not learn that its connection has broken.
      const broken = Promise.withResolvers<never>();
      client.on('error', broken.reject);
      const query = (sql: string, row: (values: (string | null)[]) => void = () => undefined): Promise<ResultSetHeader | undefined> =>
        Promise.race([streamRows(connection, sql, { columns: () => undefined, row }), broken.promise]);
      const tryLock = async (): Promise<boolean> => {
        let isHeld = false;
        await query(`SELECT GET_LOCK(${LOCK}, 0)`, ([value]) => (isHeld = value === '1'));
        return isHeld;
      };
      try {
        await query(`SET NAMES utf8mb4, SESSION autocommit = 1, ${dialect.software === 'mariadb' ? 'max_statement_time' : 'max_execution_time'} = 0`);
        while (!(await tryLock())) {
          await observe(target, (observer) => endHolder(observer, `${HOLDER} AND COMMAND = 'Sleep'`));
          await delay(POLL_MS, undefined, { signal: options.signal });
        }
        const rollsBack = async (): Promise<boolean> => !(await observe(target, hasTablesWithoutTransactions));
        const parts: SessionParts = { query, rollsBack, socket: connection.stream, database: target.login.database, observe: (look) => observe(target, look) };
        return await work(new MysqlSchemaSession(parts, options));
      } finally {
        client.destroy();
        connection.stream.destroy();
      }
    },
  };
};
