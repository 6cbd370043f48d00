// Any extension of Debian 12's packages, on real servers. The tests build on each other.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { EngineNode, UpgradeJob } from '@holdfast/domain';
import { eventually } from '../../../support/api-client.js';
import { BackupScene } from '../../backups/backups-engines.scene.js';
import { never, PATIENCE_MS } from '../engine.harness.js';
import { POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { addEvent, createThree, expectHypotheticalIndex, expectThreeToWork, partitionCount, THREE } from './postgresql-extensions.uses.js';
import { admin, app, engine, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(300_000);

const { extensions, upgrader } = engine;
const scene = new BackupScene(engine, '15', [5432], credentials);
let primary: EngineNode;

const add = async (...names: string[]): Promise<string | undefined> => {
  await extensions.download(primary, names);
  const notice = await extensions.install(primary, names, credentials);
  primary = { ...primary, extensions: [...(primary.extensions ?? []), ...names] };
  await extensions.apply(primary, credentials);
  return notice;
};
const joining = async (name: string): Promise<EngineNode> => {
  const node = { ...(await scene.installed(name)), extensions: primary.extensions ?? [] };
  await engine.install(node);
  return node;
};

const LARGE = 'partman.custom_time_partitions';
const REFUSES_SUPERUSERS = `create function public.unprivileged() returns int immutable language plpgsql as $$ begin
  if (select rolsuper from pg_roles where rolname = current_user) then raise 'called by a superuser'; end if; return 1; end $$`;
/** As in pg_partman 5. The planner of any query of the table calls the function of its index. */
const leaveConfigurationToUser = (node: EngineNode): Promise<unknown> =>
  run(
    node,
    superuser,
    `alter table partman.part_config_sub owner to app; alter table partman.part_config owner to app;
     set role app; create index on partman.part_config (public.unprivileged())`,
  );

beforeAll(async () => {
  await scene.open();
  primary = await scene.installed('packages-1');
  await engine.startAsPrimary(primary, credentials);
});
afterAll(() => scene.close());

it('lists the packages of the server’s version under the names that add them', async () => {
  const found = await extensions.packagesOn(primary.machine, '15');
  const packages = Object.fromEntries(found.map((each) => [each.name, each.package]));
  expect(packages).toMatchObject({ pg_partman: 'postgresql-15-partman', plperl: 'postgresql-plperl-15', dirtyread: 'postgresql-15-dirtyread' });
  expect(Object.keys(packages).filter((name) => /vector|scripts|doc$|^partman/.test(name))).toEqual([]);
});

describe('pg_partman, pg_repack and HypoPG', () => {
  it('work for the application’s user', async () => {
    await expect(run(primary, app, 'create extension hypopg')).rejects.toThrow(/not available|permission denied/);
    await add(...THREE);
    await createThree(primary);
    await expectThreeToWork(primary);
  });

  it('run nothing as the superuser, except pg_repack for the owner', async () => {
    const definers = `select array(select distinct pronamespace::regnamespace::text from pg_proc where prosecdef and pronamespace <> 'holdfast'::regnamespace)`;
    expect(await run(primary, app, definers)).toEqual([['repack']]);
    const trigger = 'create trigger own before update on partman.part_config for each row execute function suppress_redundant_updates_trigger()';
    await expect(run(primary, app, trigger)).rejects.toThrow('permission denied');
    await run(primary, admin, `select holdfast.create_user('reader', 'reader-secret')`);
    await expect(run(primary, { user: 'reader', password: 'reader-secret' }, `select repack.repack_swap(0)`)).rejects.toThrow('permission denied');
  });

  it('work on a new node, also after its promotion', async () => {
    const replica = await joining('packages-2');
    await engine.reserveReplica(primary, replica.name, credentials);
    await engine.cloneFrom(replica, primary, credentials, never());
    await engine.followUpstream(replica, primary, credentials);
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    await expectHypotheticalIndex(replica);
    await engine.promote(replica, credentials);
    await scene.remove(primary);
    primary = replica;
    await expectThreeToWork(primary);
  });

  it('work after a restore', async () => {
    const backup = await scene.take(primary);
    expect(Object.keys(backup.extensions ?? {}).sort()).toEqual(THREE);
    const restored = await joining('packages-3');
    await scene.restore(restored, backup, { credentials });
    await engine.startAsPrimary(restored, credentials);
    await expectThreeToWork(restored);
    await scene.remove(restored);
  });

  it('end an upgrade to a version that lacks them, which names the package', async () => {
    const refusal = /cannot install the extension pg_partman: .* no package postgresql-18-partman\. It is available there for PostgreSQL 15/;
    await expect(engine.inPlace.prepare({ node: primary, from: '15', to: '18', credentials, signal: never() })).rejects.toThrow(refusal);
  });
});

// Debian 12 has only one version. extensions.ssh checks an upgrade to that of Debian 13.
describe('a live upgrade with them', () => {
  let fresh: EngineNode;
  let job: UpgradeJob;
  const copy = (): Promise<void> => upgrader.copy(job, () => undefined);
  const failedChecks = async (): Promise<Record<string, unknown>> => {
    const checks = [...(await upgrader.check(job, job.old, '15')).checks, ...(await upgrader.checkNewNodes(job))];
    return Object.fromEntries(checks.filter(({ level }) => level !== 'green').map(({ id, objects }) => [id, objects]));
  };

  beforeAll(async () => {
    fresh = await joining('packages-4');
    await engine.startAsPrimary(fresh, credentials);
    const sides = { old: { primary, replicas: [] }, new: { primary: fresh, replicas: [] } };
    job = { id: '0123456789ab', credentials, signal: never(), log: () => undefined, ...sides };
    await run(primary, app, `alter table events_default replica identity full; ${REFUSES_SUPERUSERS}`);
    await leaveConfigurationToUser(primary);
    await run(
      primary,
      app,
      `insert into partman.part_config (parent_table, control, partition_type, partition_interval, automatic_maintenance)
         values ('public.unused', 'id', 'native', '10', 'off');
       insert into partman.part_config_sub (sub_parent, sub_partition_type, sub_control, sub_partition_interval) values ('public.unused', 'native', 'id', '1');
       create table heirs (like partman.part_config_sub including all);
       insert into heirs (sub_parent, sub_partition_type, sub_control, sub_partition_interval) values ('public.events', 'native', 'id', '1')`,
    );
  });

  it('is refused if an extension with data would get another major version', async () => {
    const [version] = (await run(primary, app, `select extversion from pg_extension where extname = 'pg_partman'`)) as [string];
    const pretend = (other: string): Promise<unknown> =>
      run(primary, superuser, `update pg_extension set extversion = '${other}' where extname = 'pg_partman'`);
    await pretend('3.2.1');
    const failed = await failedChecks();
    await pretend(version);
    expect(failed).toMatchObject({ 'extension-data': [`app: pg_partman 3.2.1 (${version})`] });
  });

  it('is refused if a user has tied something to an extension’s table, or cannot write it', async () => {
    await run(
      primary,
      app,
      `create trigger own before update on partman.part_config for each row execute function suppress_redundant_updates_trigger();
       create table notes (parent text primary key references partman.part_config); revoke delete on partman.part_config from app, pg_database_owner`,
    );
    await run(primary, superuser, 'grant trigger on partman.custom_time_partitions to app');
    await run(
      primary,
      app,
      `create function noted() returns trigger language plpgsql set search_path = '' as 'begin return new; end';
       create trigger own before insert on partman.custom_time_partitions for each row execute function noted()`,
    );
    await run(primary, superuser, 'create role mighty replication; alter table partman.part_config_sub owner to mighty');
    const failed = await failedChecks();
    await run(
      primary,
      app,
      'drop trigger own on partman.part_config; drop table notes; drop function noted cascade; grant delete on partman.part_config to app',
    );
    await run(primary, superuser, 'alter table partman.part_config_sub owner to app; drop role mighty');
    expect(failed['extension-tables']).toHaveLength(3);
    expect(failed).toMatchObject({
      'extension-tables': expect.arrayContaining(['app: notes_parent_fkey on public.notes', 'app: own on partman.part_config']),
      'owner-privileges': ['app: partman.part_config'],
      'superuser-objects': ['app: partman.part_config_sub'],
    });
    expect(await failedChecks()).toEqual({});
  });

  it('does not leave out a table or a column that a user has added to an extension', async () => {
    await run(primary, app, 'create table added (id int); alter table partman.part_config add note text');
    await run(primary, superuser, 'create table public.also (id int); alter extension pg_partman add table added; alter extension pg_partman add table also');
    const refusal = await copy().then(String, String);
    for (const named of ['public.added', 'public.also', 'partman.part_config.note', 'ALTER EXTENSION']) expect(refusal).toContain(named);
    for (const table of ['public.added', 'public.also']) await run(primary, superuser, `alter extension pg_partman drop table ${table}; drop table ${table}`);
    await run(primary, superuser, 'alter table partman.part_config drop note');
  });

  it('does not copy a database again because the old primary had no connection left', async () => {
    const limit = (count: number): Promise<unknown> => run(primary, superuser, `alter role holdfast_migration_${job.id} connection limit ${count}`);
    const copied = (): Promise<unknown> => run(fresh, superuser, `select 'public.orders'::regclass::int`);
    await limit(0);
    await expect(copy()).rejects.toThrow('too many connections');
    const first = await copied();
    await limit(-1);
    await copy();
    expect(await copied()).toEqual(first);
  });

  it('takes what was changed in an extension’s table back in a roll-back, and rewrites no other table', async () => {
    const switchFrom = async (from: 'old' | 'new', to: 'old' | 'new'): Promise<void> => {
      await upgrader.prepare(job, from, { reverse: true });
      await upgrader.handOver(job, from, { reverse: true, timeoutMs: PATIENCE_MS });
      await upgrader.open(job, to, job[to]);
    };
    const versions = (): Promise<unknown> => run(primary, app, 'select array(select xmin::text from partman.part_config order by 1)');
    const before = await versions();
    await switchFrom('old', 'new');
    await run(fresh, app, 'update partman.part_config_sub set sub_premake = 7');
    await switchFrom('new', 'old');
    expect(await run(primary, app, 'select sub_premake from partman.part_config_sub')).toEqual([7]);
    expect(await versions()).toEqual(before);
  });

  it('fires no trigger for the rows that it deletes as the superuser, but those for insertions', async () => {
    // As that of postgis_topology reads users' relations, and that of pg_cron reloads the jobs.
    const triggers = `create function public.guard() returns trigger language plpgsql as 'begin perform public.unprivileged(); return old; end';
      create trigger guard before delete on ${LARGE} for each row execute function public.guard();
      create function public.reload() returns trigger language plpgsql as $$ begin comment on table ${LARGE} is 'reloaded'; return null; end $$;
      create trigger reload after insert on ${LARGE} execute function public.reload()`;
    const membership = (change: 'add' | 'drop'): string =>
      ['guard', 'reload'].map((name) => `alter extension pg_partman ${change} function public.${name}()`).join(';');
    await run(fresh, superuser, `insert into ${LARGE} values ('stale', 'stale', 'empty'); ${triggers}; ${membership('add')}`);
    await upgrader.prepare(job, 'old', { reverse: false });
    const failure = await upgrader.handOver(job, 'old', { reverse: false, timeoutMs: PATIENCE_MS }).then(() => undefined, String);
    await upgrader.takeBack(job, 'old');
    await upgrader.open(job, 'old', job.old);
    await run(fresh, superuser, `${membership('drop')}; drop function public.guard, public.reload cascade`);
    expect(failure).toBeUndefined();
    expect(await run(fresh, superuser, `select count(*)::int, obj_description('${LARGE}'::regclass) from ${LARGE}`)).toEqual([0, 'reloaded']);
  });

  it('warns of an extension’s large table, and gives up a switch that copies it for too long', async () => {
    await run(primary, superuser, `insert into ${LARGE} select repeat('x', 1000), n, 'empty' from generate_series(1, 20500) as n`);
    expect(await failedChecks()).toMatchObject({ 'large-extension-tables': [expect.stringMatching(/^app: partman.custom_time_partitions \(2\d MB\)/)] });
    await run(fresh, superuser, `alter table ${LARGE} add constraint slow check (child_table !~ '000$' or pg_sleep(1) is not null)`);
    await upgrader.prepare(job, 'old', { reverse: false });
    await expect(upgrader.handOver(job, 'old', { reverse: false, timeoutMs: 5_000 })).rejects.toThrow(`too long to copy the extension's data in ${LARGE}`);
    await upgrader.takeBack(job, 'old');
    await upgrader.open(job, 'old', job.old);
    await run(fresh, superuser, `alter table ${LARGE} drop constraint slow`);
    expect(await run(fresh, superuser, `select count(*)::int from ${LARGE}`)).toEqual([0]);
  });

  it('carries rows that refer to each other into tables with new columns, and runs no user’s function as the superuser', async () => {
    await leaveConfigurationToUser(fresh);
    await run(fresh, superuser, 'alter table partman.part_config add later bool not null default true');
    for (const node of [primary, fresh]) await run(node, superuser, 'set role app; alter table public.heirs inherit partman.part_config_sub');
    // As between the tables of postgis_topology, a deletion does not cascade.
    const reference = 'add foreign key (sub_parent) references partman.part_config';
    await run(fresh, superuser, `set role app; alter table partman.part_config_sub drop constraint part_config_sub_sub_parent_fkey, ${reference}`);
    await run(primary, app, `update partman.part_config set retention = '1000000'`);
    const oneWay = { reverse: false, timeoutMs: PATIENCE_MS };
    await run(fresh, superuser, `set role app; alter table partman.part_config add constraint fails check (retention is null)`);
    await upgrader.prepare(job, 'old', oneWay);
    await expect(upgrader.handOver(job, 'old', oneWay)).rejects.toThrow('violates check constraint');
    expect(await run(fresh, superuser, 'set role app; select count(*)::int from partman.part_config')).toEqual([2]);
    await run(fresh, superuser, 'alter table partman.part_config drop constraint fails');
    await upgrader.handOver(job, 'old', oneWay);
    expect(await run(fresh, superuser, `select count(distinct child_table)::int from ${LARGE}`)).toEqual([20_500]);
    await upgrader.open(job, 'new', job.new);
    await upgrader.cleanUp(job, 'new', job.new);
    await scene.remove(primary);
    primary = fresh;
    const kept = 'select retention, later from partman.part_config join only partman.part_config_sub on sub_parent = parent_table';
    expect(await run(primary, app, kept)).toEqual(['1000000', true]);
    expect(await run(primary, app, 'select count(*)::int from heirs')).toEqual([1]);
    await run(primary, app, `delete from partman.part_config_sub; delete from partman.part_config where parent_table = 'public.unused'`);
    await expectThreeToWork(primary);
  });
});

describe('other extensions', () => {
  it('are found by their own name or that of their package, which tells what it holds', async () => {
    expect(await add('pg_similarity', 'tablelog', 'pgfincore', 'wal2json')).toBe('tablelog brings the extensions table_log. wal2json brings only a library.');
    await run(primary, app, 'create extension pg_similarity; create extension table_log; create extension pgfincore');
    expect(await run(primary, app, `select lev('kitten', 'kitten')`)).toEqual([1]);
    await engine.configure(primary, { parameters: { 'pg_similarity.levenshtein_threshold': '0.5' } }, credentials);
    expect(await run(primary, app, `select lev('a', 'b'); show pg_similarity.levenshtein_threshold`)).toEqual(['0.5']);
    await expect(engine.configure(primary, { parameters: { 'tablelog.nothing': 'on' } }, credentials)).rejects.toThrow('has no parameter');
  });

  it('bring what they require, also in a schema of their own', async () => {
    await add('pgq_node');
    await run(primary, app, 'create extension pgq_node cascade');
    expect(await run(primary, app, `select pgq.create_queue('jobs')`)).toEqual([1]);
  });

  it('can be languages', async () => {
    await add('plsh');
    await run(primary, app, `create extension plsh; create function greet() returns text language plsh as E'#!/bin/sh\\necho hello'`);
    expect(await run(primary, app, 'select greet()')).toEqual(['hello']);
    expect(await run(primary, app, `select has_language_privilege('reader', 'plsh', 'usage')`)).toEqual([false]);
  });

  it('are refused without a package, or with one that holds none', async () => {
    await expect(add('pg_nothing')).rejects.toThrow('no package postgresql-15-pg-nothing or postgresql-15-nothing or postgresql-15-pgnothing');
    await expect(add('pg_catcheck')).rejects.toThrow('holds neither an extension nor a library');
  });

  it('can be preloaded, and pg_partman’s worker runs as the application’s user', async () => {
    await add('pg_qualstats', 'pg_qualstats:preload', 'pg_partman_bgw');
    const partitions = Number(await partitionCount(primary));
    await addEvent(primary);
    await engine.stop(primary, credentials, PATIENCE_MS);
    await engine.start(primary, credentials);
    await engine.configure(primary, { parameters: { 'pg_qualstats.sample_rate': '1', 'pg_partman_bgw.interval': '1' } }, credentials);
    await run(primary, app, 'create extension pg_qualstats; select from orders where customer = 7');
    expect(await run(primary, app, `select count(*) > 0 from pg_qualstats where lrelid = 'orders'::regclass`)).toEqual([true]);
    await eventually('the worker has made a partition', PATIENCE_MS, async () => (await partitionCount(primary)) === partitions + 1 || undefined);
    expect(await run(primary, admin, 'show pg_partman_bgw.role')).toEqual([app.user]);
    await expect(engine.configure(primary, { parameters: { 'pg_partman_bgw.role': 'postgres' } }, credentials)).rejects.toThrow('cannot be set');
  });
});
