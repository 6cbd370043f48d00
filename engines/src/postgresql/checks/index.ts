import type { CheckedServer, Checker, SeenIndex } from '@holdfast/domain';
import { CHECK_MS, CHECK_RARE_USES, INDEX_KINDS, runChecks } from '../../kit/checks.js';
import { TAKES_CONNECTIONS, withSession, type Session } from '../sql.js';
import { readBloat } from './bloat.js';
import { dropping, readIndexes, readUses } from './indexes.js';
import { readSequences } from './sequences.js';
import { readTemporaryTables, serverChecks } from './server.js';

/**
 * The session has Holdfast's own `search_path`, and the checks read only the catalogue, with built-in functions: nothing that a database's owner
 * has defined can run. The owner's other settings for the database must not make them expensive, either.
 */
const checking = <T>({ server, superuser }: CheckedServer, database: string | undefined, work: (session: Session) => Promise<T>): Promise<T> => {
  const limitMs = database === undefined ? CHECK_MS.server : CHECK_MS.database;
  const limited = async (session: Session): Promise<T> => {
    await session.query(`set statement_timeout = ${limitMs}; set lock_timeout = ${CHECK_MS.lock}; set default_transaction_read_only = on;
      set jit = off; set work_mem = '16MB'; set max_parallel_workers_per_gather = 0; set enable_hashjoin = on; set enable_indexscan = on`);
    return work(session);
  };
  return withSession(server, { ...superuser, database: database ?? 'postgres' }, limited, { queryTimeoutMs: limitMs + CHECK_MS.lock });
};

export const POSTGRESQL_CHECKER: Checker = {
  checkServer: (at) => checking(at, undefined, (session) => runChecks(serverChecks(session, at))),
  databases: {
    // A session in a template would keep it from being copied. Clients can create nothing in `postgres`.
    list: (at, limit) =>
      checking(at, undefined, async (session) => {
        const sql = `select datname from pg_database where ${TAKES_CONNECTIONS} and not datistemplate and datname <> 'postgres' order by 1 limit $1`;
        return (await session.query<{ datname: string }>(sql, [limit])).map(({ datname }) => datname);
      }),
    check: (at, database) =>
      checking(at, database, async (session) => {
        let indexes: readonly SeenIndex[] = [];
        const observed = await runChecks([
          [['key-exhaustion'], (skip) => readSequences(session, database, skip)],
          [['cleanup-held'], () => readTemporaryTables(session, database)],
          [['bloat'], (skip) => readBloat(session, database, skip)],
          [
            INDEX_KINDS,
            async (skip) => {
              const { valid, invalid } = await readIndexes(session, database, skip);
              indexes = valid;
              return invalid;
            },
          ],
        ]);
        return { ...observed, indexes };
      }),
    uses: (at, database, ids) => checking(at, database, (session) => readUses(session, at.server.name, ids)),
    dropping: (_database, index, why) => dropping(index, why === 'unused' ? `${CHECK_RARE_USES} Then drop it.` : 'Drop it. Queries then use the other index.'),
  },
};
