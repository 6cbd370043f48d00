// Rows that compress about 3 to 1, at two sizes.
import { Client } from 'pg';
import { megabytesFrom } from './backup-scene.js';

const ROWS_PER_MB = 4096;
/** How many times larger the second size is. */
export const GROWTH = 10;
/** pgBackRest gives each file to one process. */
export const TABLES = Array.from({ length: 8 }, (_, table) => `orders_${table}`);

export const smallMegabytes = (): number => Math.round(megabytesFrom('HOLDFAST_BENCH_MB', 5120, GROWTH) / GROWTH);

export const createTable = (table: string): string =>
  `create table ${table} (id bigint, at timestamptz, customer int, token text, note text) with (autovacuum_enabled = off)`;

/** Inserts the table's share of the megabytes. */
export const fillTable = (table: string, megabytes: number): string =>
  `insert into ${table} select n, clock_timestamp(), random() * 100000, encode(sha512(float8send(random())), 'hex'),
                               'Order ' || n || ' was paid by card, packed, and handed to the carrier in time.'
   from generate_series(1, ${Math.ceil((megabytes * ROWS_PER_MB) / TABLES.length)}) n`;

/** Creates the database `orders`. */
export const createOrders = async (superuser: Client, megabytes: number): Promise<void> => {
  await superuser.query('create database orders');
  const { host, port, user, password, ssl } = superuser;
  const fill = async (table: string): Promise<void> => {
    const client = new Client({ host, port, user, password, ssl, database: 'orders' });
    await client.connect();
    try {
      for (const text of [createTable(table), fillTable(table, megabytes), `vacuum freeze ${table}`]) await client.query(text);
    } finally {
      await client.end();
    }
  };
  await Promise.all(TABLES.map(fill));
  await superuser.query('checkpoint');
};

/** Copies its files, which writes no WAL. Copies compress no better: zstd -1 looks back only 512 KiB. */
export const growOrders = async (superuser: Client): Promise<void> => {
  for (let copy = 1; copy < GROWTH; copy += 1) await superuser.query(`create database orders_${copy} template orders strategy file_copy`);
};
