// pg_partman, pg_repack and HypoPG at work, all as the application's user.
import { expect } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { app, run } from './postgresql-ordinary.scene.js';

export const THREE = ['hypopg', 'pg_partman', 'pg_repack'];

/** Takes the client that came with the node's library, since their versions must be equal. */
const REPACK = `
library=$(realpath -e extensions/current/lib/pg_repack.so "/usr/lib/postgresql/$1/lib/pg_repack.so" 2> /dev/null | head -n 1)
shift
exec "\${library%/lib/*}/bin/pg_repack" --no-superuser-check --table orders "$@"`;

export const createThree = async (node: EngineNode): Promise<void> => {
  await run(node, app, 'create schema partman; create extension pg_partman schema partman; create extension pg_repack; create extension hypopg');
  await run(
    node,
    app,
    `create table orders (id int primary key, customer int) with (autovacuum_enabled = off);
     insert into orders select n, n from generate_series(1, 2000) as n; analyze orders;
     create table events (id bigint primary key) partition by range (id);
     create table partman.template_events (like events); alter table partman.template_events replica identity full`,
  );
  const [version] = (await run(node, app, `select extversion from pg_extension where extname = 'pg_partman'`)) as [string];
  const type = version.startsWith('4') ? 'native' : 'range';
  const names = `p_parent_table => 'public.events', p_control => 'id', p_template_table => 'partman.template_events'`;
  await run(node, app, `select partman.create_parent(${names}, p_type => '${type}', p_interval => '10')`);
};

export const partitionCount = async (node: EngineNode): Promise<unknown> =>
  (await run(node, app, `select count(*)::int from pg_inherits where inhparent = 'events'::regclass`))?.[0];

/** Writes into the next partition, after which maintenance must create one more. */
export const addEvent = (node: EngineNode): Promise<unknown> => run(node, app, 'insert into events select coalesce(max(id), 0) + 10 from events');

export const expectHypotheticalIndex = async (node: EngineNode): Promise<void> => {
  const explain = 'explain (format json) select * from orders where customer = 7';
  expect(JSON.stringify(await run(node, app, explain))).toContain('Seq Scan');
  expect(JSON.stringify(await run(node, app, `select hypopg_create_index('create index on orders (customer)'); ${explain}`))).toContain(
    'btree_orders_customer',
  );
};

/** On a primary. */
export const expectThreeToWork = async (node: EngineNode): Promise<void> => {
  await expectHypotheticalIndex(node);

  const partitions = Number(await partitionCount(node));
  await addEvent(node);
  await run(node, app, 'select partman.run_maintenance()');
  expect(await partitionCount(node)).toBe(partitions + 1);

  const STATE = `select pg_relation_size('orders')::int, count(*)::int, (select relowner::regrole::text from pg_class where relname = 'orders') from orders`;
  await run(node, app, 'insert into orders select n, n from generate_series(2001, 20000) as n; delete from orders where id > 2000');
  const [bloated] = (await run(node, app, STATE)) as [number];
  const connection = ['--host', node.machine.addresses.bind, '--port', String(node.port), '--username', app.user, '--dbname', app.database];
  await node.machine.run({ argv: ['bash', '-c', REPACK, 'bash', node.engineVersion, ...connection], env: { PGPASSWORD: app.password }, timeoutMs: 120_000 });
  const [bytes, ...rest] = (await run(node, app, STATE)) as [number, number, string];
  expect([bytes < bloated / 5, ...rest]).toEqual([true, 2000, app.user]);
};
