import type { CheckedServer, Checker, SeenIndex } from '@holdfast/domain';
import { CHECK_MS, INDEX_KINDS, runChecks } from '../../kit/checks.js';
import { SYSTEM_SCHEMAS } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { withSession, type Session } from '../session.js';
import { scopeOf } from './catalogue.js';
import { droppingIndex, readIndexes, readUses } from './indexes.js';
import { serverChecks } from './server.js';
import { readTables } from './tables.js';

const TABLE_KINDS = ['key-exhaustion', 'bloat'] as const;

/** Without the last setting, MySQL answers with counters and sizes that may be a day old. */
const limitsOf = ({ software }: Dialect, limitMs: number): string =>
  software === 'mariadb' ? `max_statement_time = ${limitMs / 1000}` : `max_execution_time = ${limitMs}, information_schema_stats_expiry = 0`;

export const mysqlChecker = (dialect: Dialect, topology: 'primary-replica' | 'group'): Checker => {
  const isGalera = topology === 'group' && dialect.software === 'mariadb';
  const checking = <T>({ server, superuser }: CheckedServer, limitMs: number, work: (session: Session) => Promise<T>): Promise<T> => {
    const limited = async (session: Session): Promise<T> => {
      await session.query(`SET SESSION autocommit = 1, lock_wait_timeout = ${CHECK_MS.lock / 1000}, ${limitsOf(dialect, limitMs)}`);
      return work(session);
    };
    return withSession(dialect, server, superuser, limited, { timeoutMs: limitMs + CHECK_MS.lock, connectTimeoutMs: CHECK_MS.server });
  };
  return {
    checkServer: (at) => checking(at, CHECK_MS.server, (session) => runChecks(serverChecks(session, at))),
    databases: {
      list: (at, limit) =>
        checking(at, CHECK_MS.server, async (session) => {
          const sql = 'SELECT SCHEMA_NAME AS name FROM information_schema.SCHEMATA WHERE BINARY SCHEMA_NAME NOT IN (?) ORDER BY BINARY SCHEMA_NAME LIMIT ?';
          return (await session.query(sql, [SYSTEM_SCHEMAS, limit])).map((row) => row['name'] ?? '');
        }),
      check: (at, database) =>
        checking(at, CHECK_MS.database, async (session) => {
          const scope = await scopeOf(session, database);
          let indexes: readonly SeenIndex[] = [];
          const observed = await runChecks([
            [TABLE_KINDS, (skip) => readTables(session, scope, isGalera, skip)],
            [
              INDEX_KINDS,
              async (skip) => {
                const { valid, invalid } = await readIndexes(session, scope, skip);
                indexes = valid;
                return invalid;
              },
            ],
          ]);
          const limit = scope.limit === undefined ? [] : [{ kinds: [...TABLE_KINDS, ...INDEX_KINDS], reason: scope.limit, isLasting: true }];
          return { ...observed, skipped: [...observed.skipped, ...limit], indexes };
        }),
      uses: (at, database) => checking(at, CHECK_MS.database, (session) => readUses(session, database)),
      dropping: (database, index, why) => droppingIndex(dialect, database, index, why),
    },
  };
};
