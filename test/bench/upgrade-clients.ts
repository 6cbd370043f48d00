// The data and the writers of `bench upgrade`.
import { acknowledges } from '../support/acknowledges.js';
import type { Login, ShopClient } from '../support/foreign-server.js';
import { connectTo, queryOnce } from '../support/pooled-clients.js';
import { startShopper, type Shopper } from '../support/shopper.js';
import { megabytesFrom } from './backup-scene.js';
import { createTable, fillTable, TABLES } from './orders.js';

export const megabytes = (): number => megabytesFrom('HOLDFAST_BENCH_MB', 1024, 1);

/** Returns the size of the database in MB. `sales` has a generated key, so that a write that is applied twice makes a second row. */
export const fill = async (url: string): Promise<number> => {
  await queryOnce(url, 'create table sales (id bigserial primary key, number int not null)');
  const fillOne = async (table: string): Promise<void> => {
    for (const sql of [createTable(table), fillTable(table, megabytes()), `alter table ${table} add primary key (id)`, `vacuum analyze ${table}`]) {
      await queryOnce(url, sql);
    }
  };
  await Promise.all(TABLES.map(fillOne));
  return Number((await queryOnce(url, 'select pg_database_size(current_database()) >> 20 as size'))[0]?.['size']);
};

export const salesIn = async (url: string): Promise<number[]> =>
  (await queryOnce(url, 'select number from sales order by 1')).map(({ number }) => Number(number));

export interface Gap {
  readonly ms: number;
  /** In milliseconds since 1970. */
  readonly endedAt: number;
}

export interface TimedWriter extends Shopper {
  /** Runs the work, and returns all gaps between acknowledged writes meanwhile, longest first. */
  gapsDuring(work: () => Promise<unknown>): Promise<Gap[]>;
}

/** Writes every 10 ms, and reconnects after an error. */
export const startTimedWriter = (url: string, first: number): TimedWriter => {
  const times: number[] = [];
  const connect = async (): Promise<ShopClient> => {
    const client = await connectTo(url);
    return {
      order: async (number) => {
        await client.query('insert into sales (number) values ($1)', [number]);
        times.push(performance.now());
      },
      orders: () => salesIn(url),
      close: () => client.end(),
    };
  };
  const shopper = startShopper({ connect }, () => ({}) as Login, first);
  return {
    ...shopper,
    gapsDuring: async (work) => {
      await acknowledges(shopper, 20);
      times.splice(0, times.length - 1);
      await work();
      await acknowledges(shopper, 5);
      const origin = Date.now() - performance.now();
      return times.map((time, at) => ({ ms: time - (times[at - 1] ?? time), endedAt: origin + time })).sort((one, other) => other.ms - one.ms);
    },
  };
};
