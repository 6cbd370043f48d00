import type { EngineMonitor, ServerActivity } from '@holdfast/domain';
import { isOnLoopback } from '../kit/connection-checks.js';
import { KeptProbe } from '../kit/kept-probe.js';
import { mysqlLoad, readWaits } from './administration/load.js';
import type { Dialect } from './dialect.js';
import { SERVICE } from './layout.js';
import { withSession, type Session } from './session.js';
import { PROBE } from './state.js';
import { readWeakAccounts } from './weak-accounts.js';

const WRITES = ['insert', 'insert_select', 'update', 'update_multi', 'delete', 'delete_multi', 'replace', 'replace_select', 'load'].map(
  (statement) => `Com_${statement}`,
);
/** Has a row only on a member of a group of MySQL. */
const GROUP_QUEUE =
  'SELECT COUNT_TRANSACTIONS_IN_QUEUE + COUNT_TRANSACTIONS_REMOTE_IN_APPLIER_QUEUE AS queued FROM performance_schema.replication_group_member_stats WHERE MEMBER_ID = @@server_uuid';

const activityOf = async (session: Session): Promise<ServerActivity> => {
  const rows = await session.query('SHOW GLOBAL STATUS WHERE Variable_name IN (?)', [
    ['Threads_connected', 'wsrep_local_recv_queue', 'wsrep_ready', ...WRITES],
  ]);
  const status = new Map(rows.map((row) => [row['Variable_name'], row['Value']]));
  const [own] = await session.query('SELECT @@max_connections AS most, VERSION() AS version');
  const [replica] = await session.query('SHOW REPLICA STATUS');
  const seconds = replica?.['Seconds_Behind_Source'] ?? replica?.['Seconds_Behind_Master'];
  const queued = own?.['version']?.includes('MariaDB')
    ? status.get('wsrep_ready') === 'ON'
      ? status.get('wsrep_local_recv_queue')
      : undefined
    : (await session.query(GROUP_QUEUE))[0]?.['queued'];
  return {
    connections: Number(status.get('Threads_connected')),
    version: own?.['version'] ?? 'unknown',
    connectionsMax: Number(own?.['most']),
    writes: WRITES.reduce((sum, name) => sum + Number(status.get(name)), 0),
    waits: await readWaits(session),
    lag: {
      // The server reports no lag while it is not replicating.
      ...(replica && seconds != null && { lagSeconds: Number(seconds), lagBytes: session.dialect.upstreamIn(replica).unappliedBytes }),
      ...(queued != null && { lagTransactions: Number(queued) }),
    },
  };
};

/** Only members of a group of MySQL have the variable. */
const isGroupOpen = async (session: Session): Promise<boolean> =>
  (await session.query("SHOW GLOBAL VARIABLES LIKE 'group_replication_communication_stack'")).some((row) => row['Value'] === 'XCOM');

export const mysqlMonitor = (dialect: Dialect): EngineMonitor => ({
  service: SERVICE,
  load: mysqlLoad(dialect),
  probe: (node, superuser) => new KeptProbe((work) => withSession(dialect, node, superuser, work, PROBE), activityOf),
  weakAccounts: (node, superuser) => withSession(dialect, node, superuser, (session) => readWeakAccounts(session, isOnLoopback(node)), PROBE),
  isOpenToPeers: (node, superuser) => withSession(dialect, node, superuser, isGroupOpen, PROBE),
});
