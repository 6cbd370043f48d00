import { PROBE_TIMEOUT_MS, type WriteProber } from '@holdfast/domain';
import { PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import type { Dialect } from './dialect.js';
import { withSession, type Session } from './session.js';

/** MySQL says `source`, and MariaDB `master`. */
const SEMI_SYNC = `SHOW GLOBAL STATUS WHERE Variable_name IN
  ('Rpl_semi_sync_source_status', 'Rpl_semi_sync_source_clients', 'Rpl_semi_sync_master_status', 'Rpl_semi_sync_master_clients')`;

/** Asks instead of writing. MariaDB lets the superuser write on a fenced primary, which would then have a transaction that its successor lacks. */
const requireWritable = async (session: Session): Promise<void> => {
  const [own] = await session.query('SELECT @@global.read_only AS read_only');
  if (!['0', 'OFF'].includes(String(own?.['read_only']))) throw new Error('The server is read-only.');
  const rows = await session.query(SEMI_SYNC);
  const valueOf = (suffix: string): unknown => rows.find((row) => row['Variable_name']?.endsWith(suffix))?.['Value'];
  if (valueOf('_status') === 'ON' && valueOf('_clients') === '0') throw new Error('Commits wait for a synchronous replica.');
};

export const mysqlWriteProber = (dialect: Dialect): WriteProber => ({
  connect: (endpoint, superuser, work) =>
    withSession(dialect, endpoint, superuser, (session) => work(() => requireWritable(session)), {
      connectTimeoutMs: PROBE_CONNECT_MS,
      timeoutMs: PROBE_TIMEOUT_MS,
    }),
});
