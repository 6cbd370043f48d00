// What a new PostgreSQL cluster must survive without any setup: its primary is lost, and somebody drops a table.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { Client } from 'pg';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, writeThroughEndpoint } from '../support/truth.js';

const LIMIT_MS = 400_000;
const SOON_MS = 180_000;
const NAME = 'survivor';

let stack: TestStack;

const query = async (cluster: string, sql: string) => {
  const client = new Client(clientUrl((await stack.api.get(`/clusters/${cluster}/credentials`)).body));
  await client.connect();
  return (await client.query<unknown[]>({ text: sql, rowMode: 'array' }).finally(() => client.end())).rows.flat();
};

beforeAll(async () => {
  stack = await TestStack.start({ HOLDFAST_DEFAULT_BACKUPS: 'yes' });
  await stack.deploy(NAME, { replication: 'sync' });
  await query(NAME, 'create table orders (id int primary key)');
  await query(NAME, 'insert into orders values (1)');
}, LIMIT_MS);
afterAll(() => stack?.stop(), LIMIT_MS);

describe('a new cluster', () => {
  it(
    'is backed up, and the backup is proven',
    async () => {
      expect((await provenBackups(stack, NAME, 1)).restorable).toHaveLength(1);
    },
    LIMIT_MS,
  );

  it(
    'fails over by itself when the machine of its primary is lost, and keeps every acknowledged write',
    async () => {
      const writer = await writeThroughEndpoint(stack, NAME);
      const primary = servingPrimaryOf(await readCluster(stack, NAME));
      await loseMachine(stack, primary, 'local');
      await holdsSoon(async () => {
        const cluster = await readCluster(stack, NAME);
        expect([servingPrimaryOf(cluster).id === primary.id, cluster.busyWith]).toEqual([false, undefined]);
      }, SOON_MS);
      await writer.nextAcknowledged(SOON_MS);
      expect((await writer.stop()).missingIds).toEqual([]);
    },
    LIMIT_MS,
  );

  it(
    'is restored to a time after the failover and before a table was dropped',
    async () => {
      await query(NAME, 'insert into orders values (2)');
      const [at] = (await query(NAME, `select clock_timestamp() + interval '1 ms'`)) as [Date];
      await query(NAME, 'select pg_sleep(0.01)');
      await query(NAME, 'insert into orders values (3)');
      await query(NAME, 'drop table orders');
      const time = at.toISOString();
      await holdsSoon(async () => expect((await backupsOf(stack, NAME)).restorable.some(({ to }) => to > time)).toBe(true), SOON_MS);
      await run(stack, `backups restore ${NAME} --name restored --nodes 1 --at ${time} --wait`);
      expect(await query('restored', 'table orders')).toEqual([1, 2]);
    },
    LIMIT_MS,
  );
});
