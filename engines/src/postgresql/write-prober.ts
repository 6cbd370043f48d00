import { PROBE_TIMEOUT_MS, type WriteProber } from '@holdfast/domain';
import { PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import { withSession } from './sql.js';

/**
 * Commits an empty message to the log of the database `postgres`, which waits for a synchronous replica as a row would.
 * Without such a replica it writes nothing: each abandoned commit would keep one of the server's connections.
 */
const WRITE = `select pg_logical_emit_message(true, 'holdfast-drill', ''::text)
  where current_setting('synchronous_standby_names') = '' or exists (select from pg_stat_replication where sync_state in ('sync', 'quorum'))`;

export const POSTGRESQL_WRITE_PROBER: WriteProber = {
  connect: (endpoint, superuser, work) =>
    withSession(
      endpoint,
      superuser,
      (session) =>
        work(async () => {
          if ((await session.query(WRITE)).length === 0) throw new Error('Commits wait for a synchronous replica.');
        }),
      { connectTimeoutMs: PROBE_CONNECT_MS, queryTimeoutMs: PROBE_TIMEOUT_MS },
    ),
};
