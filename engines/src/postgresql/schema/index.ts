import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, SqlChangeRefused, type SchemaChanger, type SchemaTarget } from '@holdfast/domain';
import { splitScript } from '../../kit/sql-script.js';
import { errorCode, oneRow, SQLSTATE, withSession, type Session } from '../sql.js';
import { fingerprintOf } from './catalog.js';
import { POSTGRESQL_GRAMMAR } from './grammar.js';
import { PostgresqlSchemaSession, type OwnSession } from './session.js';

/** The two keys of the advisory lock. */
const [CLASS, OBJECT] = [1_752_132_708, 1];
const POLL_MS = 500;
const NO_LIMIT_MS = 2 ** 31 - 1;
const CATALOG_MS = 300_000;
/** A wrong password, no such database, no right to connect. */
const LOGIN_REFUSALS = ['28P01', '28000', SQLSTATE.undefinedDatabase, '42501'];
/** The session keeps the user's other settings, such as its `search_path`. */
const STARTUP = { application_name: 'Holdfast schema change', options: '-c statement_timeout=0 -c idle_session_timeout=0' };

const END_HOLDER = `select pg_terminate_backend(pid, 10000) from pg_locks join pg_stat_activity using (pid)
  where locktype = 'advisory' and classid = ${CLASS} and objid = ${OBJECT} and granted and datname = current_database()`;

const refusingLogin = async <T>({ login }: SchemaTarget, working: Promise<T>): Promise<T> => {
  try {
    return await working;
  } catch (error) {
    if (!LOGIN_REFUSALS.includes(errorCode(error))) throw error;
    throw new SqlChangeRefused('login-refused', `The user ${login.user} cannot use the database ${login.database}: ${messageOf(error)}.`);
  }
};

const observe = <T>(target: SchemaTarget, work: (observer: Session) => Promise<T>): Promise<T> =>
  refusingLogin(target, withSession(target.server, { ...target.superuser, database: target.login.database }, work, { queryTimeoutMs: CATALOG_MS }));

export const POSTGRESQL_SCHEMA: SchemaChanger = {
  split: (text) => splitScript(text, POSTGRESQL_GRAMMAR),
  fingerprint: (target) => observe(target, fingerprintOf),
  stop: async (target) => void (await observe(target, (observer) => observer.query(END_HOLDER))),
  claim: (target, options, work) => {
    const claimed = async (own: OwnSession): ReturnType<typeof work> => {
      // Waiting in the server would hold a snapshot, which the holder's CREATE INDEX CONCURRENTLY waits for.
      const attempt = `select pg_catalog.pg_try_advisory_lock(${CLASS}, ${OBJECT}) as "isHeld", pg_catalog.pg_backend_pid() as pid`;
      for (; ; await delay(POLL_MS, undefined, { signal: options.signal })) {
        const { isHeld, pid } = await oneRow<{ isHeld: boolean; pid: number }>(own, attempt);
        if (isHeld) return await work(new PostgresqlSchemaSession(own, (look) => observe(target, look), pid, options));
        await observe(target, (observer) => observer.query(`${END_HOLDER} and state <> 'active'`));
      }
    };
    const login = { ...target.login, isUnprivileged: true } as const;
    return refusingLogin(target, withSession(target.server, login, claimed, { startup: STARTUP, queryTimeoutMs: NO_LIMIT_MS }));
  },
};
