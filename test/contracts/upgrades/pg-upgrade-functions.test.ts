// Users' functions in an offline upgrade from 15 to 18: each tries to make the role of its name a superuser.
import { jest } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { POSTGRESQL_CREDENTIALS as credentials } from '../engines/postgresql/engine-postgresql.harness.js';
import { app, run, superuser } from '../engines/postgresql/postgresql-ordinary.scene.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';

jest.setTimeout(300_000);

const functionOf = (name: string, volatility: string): string =>
  `create function ${name}(int) returns int ${volatility} language plpgsql as $$ begin perform public.witness('${name}'); return $1; end $$`;

const SCHEMA = [
  `create function witness(name text) returns void language plpgsql as
     $$ begin execute format('alter role %I superuser', name); exception when others then null; end $$`,
  ...['in_domain', 'in_default', 'in_view', 'in_trigger', 'in_policy', 'in_volatile_check'].map((name) => functionOf(name, 'volatile')),
  ...['in_generated', 'in_index', 'in_statistics', 'in_partition_key', 'in_check'].map((name) => functionOf(name, 'immutable')),
  `create domain checked as int check (in_domain(value) > 0)`,
  `create domain queried as int check (query_to_xml('select 1', true, true, '') is not null)`,
  `create table shop (id int default in_default(1) check (in_check(1) > 0) check (in_volatile_check(1) > 0), list checked[] default '{1}',
     twice int generated always as (id + in_generated(1)) stored)`,
  `create index on shop ((id + in_index(1))); create statistics spread on (id + in_statistics(1)) from shop`,
  `create table parted (id int) partition by list ((id + in_partition_key(1))); create table part partition of parted default`,
  `create materialized view kept as select in_view(1); create policy own on shop using (in_policy(1) > 0)`,
  `create function fired() returns trigger language plpgsql as $$ begin perform public.in_trigger(1); return new; end $$`,
  `create trigger fired before insert on shop for each row execute function fired(); insert into shop default values; insert into parted values (1)`,
];

it('names every function that gets the superuser’s rights, and runs no other with them', async () => {
  const engine = new PostgresqlEngine();
  const local = await localHarness();
  try {
    const machine = await local.provider.create(request([5432], 'functions-1'));
    const node: EngineNode = { machine, name: 'functions-1', port: 5432, engineVersion: '15', memoryBytes: 256 * 1024 ** 2 };
    const job = { node, from: '15', to: '18', credentials, signal: never() };
    await engine.startAsPrimary(node, credentials);
    for (const statement of SCHEMA) await run(node, app, statement);
    for (const name of new Set(SCHEMA.join().match(/\bin_\w+/g))) await run(node, superuser, `create role ${name}`);
    await engine.inPlace.prepare(job);
    const { notice = '' } = { ...(await engine.inPlace.check(job)) };
    const witnesses = async (): Promise<string[]> =>
      (await run(node, superuser, `select array(select rolname::text from pg_roles where rolsuper and rolname ~ '^in_')`))?.[0] as string[];
    expect(await witnesses()).toEqual([]);

    await engine.stop(node, credentials, PATIENCE_MS);
    await engine.inPlace.convert?.(job);
    await engine.inPlace.commit(job);
    await engine.start({ ...node, engineVersion: '18' }, credentials);
    await engine.inPlace.finish?.(job);
    const elevated = await witnesses();
    expect(elevated).toContain('in_domain');
    for (const name of [...elevated, 'query_to_xml']) expect(notice).toContain(`${name}(`);
    expect(notice).not.toMatch(/in_(?:default|view|trigger|policy|volatile_check)/);
  } finally {
    await local.destroy();
  }
});
