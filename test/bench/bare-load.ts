import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from 'pg';
import type { ForeignPostgresql } from '../support/foreign-postgresql.js';
import type { Login } from '../support/foreign-server.js';
import { timed } from './figures.js';

/** The target's share of a logical copy: it loads the large table from a binary file and builds its key, with a migration's settings. */
export const bareLoadMs = async (source: ForeignPostgresql, target: Login): Promise<number> => {
  const file = join(tmpdir(), `holdfast-raw-${randomUUID()}`);
  const client = new Client({ ...target, database: 'postgres' });
  await client.connect();
  try {
    await source.sql(`copy stock to program 'umask 022; cat > ${file} && sync ${file}' (format binary)`);
    for (const setting of ['wal_init_zero = off', "wal_writer_delay = '5ms'"]) await client.query(`alter system set ${setting}`);
    await client.query("select pg_reload_conf(); set maintenance_work_mem = '128MB'; set max_parallel_maintenance_workers = 0");
    return await timed(() =>
      client.query(`create table stock (id bigint not null, shelf int not null, count int not null, note char(100));
        copy stock from '${file}' (format binary, freeze); alter table stock add primary key (id); analyze stock`),
    );
  } finally {
    await client.end();
    await rm(file, { force: true });
  }
};
