import type { Storage } from '@holdfast/infra/storage';
import type { Finding } from './finding.js';

const WHAT = 'replication of the database';
/** Without pg_read_all_stats the rows of pg_stat_replication can be counted, but not read. */
const REPLICATION = `
  select (select count(*) from pg_stat_replication)::int as replicas,
    current_setting('synchronous_standby_names') <> '' and current_setting('synchronous_commit') not in ('off', 'local') as "isSynchronous"`;

/** Says whether a failover of Holdfast's own database would lose events. Finds nothing if it has no replicas. */
export const checkDatabaseReplication = async ({ pool }: Pick<Storage, 'pool'>): Promise<readonly Finding[]> => {
  const [seen] = (await pool.query<{ replicas: number; isSynchronous: boolean }>(REPLICATION)).rows;
  if (seen === undefined || (seen.replicas === 0 && !seen.isSynchronous)) return [];
  if (seen.replicas === 0) return [{ what: WHAT, verdict: 'bad', found: 'commits wait for a replica, and none is connected', advice: 'Start a replica' }];
  if (seen.isSynchronous) return [{ what: WHAT, verdict: 'good', found: 'is synchronous' }];
  const found = 'is asynchronous: its failover can lose events and secrets';
  return [
    { what: WHAT, verdict: 'note', found, advice: 'Set synchronous_standby_names there; see docs/how-to/run-in-production.md#survive-the-loss-of-a-host' },
  ];
};
