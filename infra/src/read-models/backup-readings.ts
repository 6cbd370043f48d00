import type { BackupReading, BackupReadings } from '@holdfast/domain';
import type { Pool } from 'pg';

/** Under an advisory lock ("bkrd" in ASCII), since workers start at the same time. */
const SCHEMA = `
  select pg_advisory_xact_lock(${0x626b7264});
  create schema if not exists backups;
  create table if not exists backups.readings (cluster_id text primary key, reading jsonb not null);`;
const UNDEFINED_TABLE = '42P01';

/** The latest observed state of each cluster's backups. Workers refill this table if it is lost. */
export class PostgresBackupReadings implements BackupReadings {
  constructor(private readonly pool: Pool) {}

  async migrate(): Promise<void> {
    await this.pool.query(SCHEMA);
  }

  async read(clusterId: string): Promise<BackupReading> {
    try {
      const { rows } = await this.pool.query<{ reading: BackupReading }>('select reading from backups.readings where cluster_id = $1', [clusterId]);
      return rows[0]?.reading ?? {};
    } catch (error) {
      // No worker has run yet.
      if ((error as { code?: string }).code === UNDEFINED_TABLE) return {};
      throw error;
    }
  }

  async write(clusterId: string, reading: BackupReading): Promise<void> {
    await this.pool.query('insert into backups.readings values ($1, $2) on conflict (cluster_id) do update set reading = readings.reading || $2', [clusterId, JSON.stringify(reading)]);
  }
}
