import type { BackupReading, BackupReadings } from '@holdfast/domain';
import type { Pool } from 'pg';

/** The latest observed state of each cluster's backups. Workers refill this table if it is lost. */
export class PostgresBackupReadings implements BackupReadings {
  constructor(private readonly pool: Pool) {}

  async read(clusterId: string): Promise<BackupReading> {
    const { rows } = await this.pool.query<{ reading: BackupReading }>('select reading from backups.readings where cluster_id = $1', [clusterId]);
    return rows[0]?.reading ?? {};
  }

  async write(clusterId: string, reading: BackupReading): Promise<void> {
    await this.pool.query('insert into backups.readings values ($1, $2) on conflict (cluster_id) do update set reading = readings.reading || $2', [clusterId, JSON.stringify(reading)]);
  }
}
