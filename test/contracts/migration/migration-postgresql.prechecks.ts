import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import type { MigrationJob, MigrationMethod, Precheck } from '@holdfast/domain';
import { findSoftware, listSoftware, unprivilegedUser } from '@holdfast/infra/toolchain';
import { partsOfFix } from '../../../services/dashboard/src/migration/fix-parts.js';
import { connectAs } from '../../support/foreign-postgresql.js';
import { freePort } from '../../support/free-ports.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { toolsDirectory } from '../machines/machine.local-harness.js';
import { FLAVOUR, loginOn, type Scene } from './migration-postgresql.harness.js';

/** The checks that a statement turns amber or red, and the statement that undoes it. */
const CONDITIONS: readonly (readonly [failing: string, breaks: string, mends: string])[] = [
  ['red replica-identity', 'set role shop; create table t (a int)', 'drop table t'],
  ['red replica-identity', 'set role shop; create table t (a json); alter table t replica identity full', 'drop table t'],
  ['red replica-identity', 'alter table stock replica identity nothing', 'alter table stock replica identity default'],
  ['red replica-identity', 'create unique index i on stock (id); alter table stock replica identity using index i; drop index i', 'alter table stock replica identity default'],
  ['red ownership', 'create table t (a int primary key)', 'drop table t'],
  ['amber passwords,red read-privileges', 'revoke pg_read_all_data from migrator; create sequence s', 'grant pg_read_all_data to migrator; drop sequence s'],
  ['amber large-objects,red read-privileges', 'select lo_create(7)', 'select lo_unlink(7)'],
  ['red row-security', 'alter role migrator nobypassrls; alter table stock enable row level security, force row level security', 'alter role migrator bypassrls; alter table stock disable row level security, no force row level security'],
  ['red replication-privilege', 'alter role migrator noreplication', 'alter role migrator replication'],
  ['red replication-slots', `select pg_create_physical_replication_slot('s' || n) from generate_series(1, 9) as n`, 'select pg_drop_replication_slot(slot_name) from pg_replication_slots'],
  ['red fence-privileges', 'revoke pg_signal_backend from migrator', 'grant pg_signal_backend to migrator'],
  ['red fence-privileges', 'alter database shop owner to postgres', 'alter database shop owner to shop'],
  ['red long-transactions', `begin; update customers set born = born; prepare transaction 'forgotten'`, `rollback prepared 'forgotten'`],
  ['red extensions', 'create extension file_fdw', 'drop extension file_fdw'],
  ['red extensions', `update pg_extension set extname = 'unheard' where extname = 'citext'`, `update pg_extension set extname = 'citext' where extname = 'unheard'`],
  ['red extensions', `update pg_extension set extversion = '9' || extversion where extname = 'citext'`, `update pg_extension set extversion = substr(extversion, 2) where extname = 'citext'`],
  ['red superuser-objects', `create function f(int) returns int language internal as 'int4abs'`, 'drop function f'],
  ['amber own-roles,red reserved-owners', 'create role holdfast; create schema s authorization holdfast', 'drop schema s; drop role holdfast'],
  ['red collations', `create collation pg_catalog.rare from "C"; alter table stock add rare text collate rare`, 'alter table stock drop rare; drop collation pg_catalog.rare'],
  ['amber unlogged-tables', 'set role shop; create unlogged table t (a int)', 'drop table t'],
  ['amber large-objects', 'set role shop; select lo_create(7)', 'select lo_unlink(7)'],
  ['amber materialized-views', 'create materialized view m as select 1', 'drop materialized view m'],
  ['amber not-carried', 'create publication theirs', 'drop publication theirs'],
  ['amber not-carried', `create subscription theirs connection '' publication p with (connect = false, slot_name = none)`, 'drop subscription theirs'],
  ['amber not-carried', `create function f() returns event_trigger language plpgsql as 'begin end'; create event trigger e on table_rewrite execute function f()`, 'drop function f cascade'],
  ['amber triggers', 'create trigger t before update on stock for each row execute function suppress_redundant_updates_trigger(); alter table stock enable always trigger t', 'drop trigger t on stock'],
  ['amber invalid-objects', 'alter table stock add constraint c check (count >= 0) not valid', 'alter table stock drop constraint c'],
  ['amber invalid-objects', `create index i on stock (shelf); update pg_index set indisvalid = false where indexrelid = 'i'::regclass`, 'drop index i'],
  ['amber own-roles', 'create role app', 'drop role app'],
  ['amber passwords', `set password_encryption = md5; create role old login password 'old'`, 'drop role old'],
  ['amber way-back', 'revoke pg_create_subscription from migrator', 'grant pg_create_subscription to migrator'],
  ['amber read-only', 'alter database shop set default_transaction_read_only = on', 'begin read write; alter database shop reset all; commit'],
];

/** A check, the statement that makes it fail, and the statement that cleans up. */
const FIXABLE: readonly (readonly [id: string, breaks: string, cleans: string])[] = [
  ['replica-identity', 'set role shop; create table "A; b" (a int); create table t (a int)', 'drop table "A; b", t'],
  ['ownership', 'create role "O w"; create table t (a int primary key); alter table t owner to "O w"', 'drop table t; drop role "O w"'],
  ['read-privileges', 'create role "O w"; select lo_create(7); alter large object 7 owner to "O w"', 'select lo_unlink(7); drop role "O w"'],
  ['extensions', 'create extension file_fdw', 'drop extension if exists file_fdw'],
  ['reserved-owners', 'create role holdfast; create schema s authorization holdfast', 'drop schema s; drop role if exists holdfast, old_holdfast'],
  ['unlogged-tables', 'set role shop; create unlogged table "T" (a int)', 'drop table "T"'],
  [
    'triggers',
    'create trigger "T" before update on stock for each row execute function suppress_redundant_updates_trigger(); alter table stock enable always trigger "T"',
    'drop trigger "T" on stock',
  ],
  ['invalid-objects', 'alter table stock add constraint "C" check (count >= 0) not valid', 'alter table stock drop constraint "C"'],
  ['invalid-objects', `create index i on stock (shelf); update pg_index set indisvalid = false where indexrelid = 'i'::regclass`, 'drop index i'],
];

export const precheckTests = (scene: Scene): void =>
  describe('the prechecks', () => {
    const validate = (source: Partial<MigrationJob['source']> = {}, wanted: MigrationMethod | null = 'live') =>
      scene.migrator.validate({ ...scene.job, source: { ...scene.job.source, databases: [], ...source } }, wanted ?? undefined);
    /** The superuser of the source always loses its rights, and only the source has prepared transactions. */
    const failing = async (source?: Partial<MigrationJob['source']>): Promise<string> =>
      (await validate(source)).checks
        .flatMap(({ id, level, fix }) => (level === 'green' || ['role-rights', 'server-limits'].includes(id) ? [] : `${level} ${id}${fix ? '' : ' without a fix'}`)).sort().join();
    const failingWith = async (breaks: string, mends: string, database?: string, source?: Partial<MigrationJob['source']>): Promise<string> => {
      await scene.foreign.sql(breaks, database);
      return failing(source).finally(() => scene.foreign.sql(mends, database));
    };
    beforeAll(() => scene.foreign.sql('alter system set max_prepared_transactions = 1').then(() => scene.foreign.restart()));

    it('find a fit source fit, and write nothing there', async () => {
      const lastTransaction = (): Promise<unknown> => scene.foreign.sql('select pg_snapshot_xmax(pg_current_snapshot())::text as next, (select count(*) from pg_replication_slots) as slots');
      await scene.foreign.sql('alter system set autovacuum = off');
      await scene.foreign.restart();
      const before = await lastTransaction();
      expect([await failing(), await lastTransaction()]).toEqual(['', before]);
      expect((await validate()).checks.find(({ id }) => id === 'role-rights')).toMatchObject({ level: 'amber', objects: ['postgres'] });
    });

    it.each(CONDITIONS)('say %s after %s', async (expected, breaks, mends) => {
      expect(await failingWith(breaks, mends)).toBe(expected);
    });

    it.each(FIXABLE)('offer statements that fix %s after %s', async (id, breaks, cleans) => {
      const result = async (): Promise<Precheck | undefined> => (await validate()).checks.find((each) => each.id === id);
      await scene.foreign.sql(breaks);
      try {
        const statements = partsOfFix((await result())?.fix ?? '').filter(({ kind }) => kind === 'statement');
        expect(statements).not.toEqual([]);
        for (const { text } of statements) await scene.foreign.sql(text);
        expect(await result()).toMatchObject({ level: 'green' });
      } finally {
        await scene.foreign.sql(cleans);
      }
    });

    it('allow hash partitions on an enum only while they are empty, and only offline', async () => {
      const levelFor = async (method: MigrationMethod) => (await validate({}, method)).checks.find(({ id }) => id === 'hash-partitions')?.level;
      await scene.foreign.sql(`create type tone as enum ('low'); create table tones (tone tone primary key) partition by hash (tone);
        create table all_tones partition of tones for values with (modulus 1, remainder 0)`);
      const levels = [await levelFor('live'), await levelFor('offline')];
      await scene.foreign.sql(`insert into tones values ('low')`);
      levels.push(await levelFor('offline'));
      await scene.foreign.sql('drop table tones; drop type tone');
      expect(levels).toEqual(['red', 'green', 'red']);
    });

    it('name the objects, and leave out the excluded', async () => {
      await scene.foreign.sql('set role shop; create table "Log" (a int)');
      try {
        expect((await validate()).checks.find(({ id }) => id === 'replica-identity')).toMatchObject({ objects: ['shop: public."Log"'], fix: expect.stringContaining('ALTER TABLE public."Log" REPLICA IDENTITY FULL;') });
        expect(await failing({ excludedTables: ['public.Log'] })).toBe('');
        expect(await failing({ excludedTables: ['public.Log', 'public.customers', 'public.nothing'] })).toBe('red excluded-tables,red unknown-tables');
      } finally {
        await scene.foreign.sql('drop table "Log"');
      }
    });

    const withSettings = async (settings: readonly string[], reset: boolean): Promise<void> => {
      for (const setting of settings) await scene.foreign.sql(reset ? `alter system reset ${setting.replace(/ =.*/, '')}` : `alter system set ${setting}`);
      await scene.foreign.restart();
    };

    it.each([['red replication-slots', 'max_wal_senders = 1'], ['amber way-back', 'max_logical_replication_workers = 0']])('say %s with %s', async (expected, setting) => {
      await withSettings([setting], false);
      expect(await failing().finally(() => withSettings([setting], true))).toBe(expected);
    });

    it('refuse a template, and more databases than the cluster can replicate', async () => {
      expect(await failingWith('alter database template1 owner to shop', 'alter database template1 owner to postgres', 'shop', { databases: ['template1'] })).toBe('red databases');
      const [names, settings] = [Array.from({ length: 8 }, (_, at) => `further${at}`), ['max_replication_slots = 20', 'max_wal_senders = 20']];
      await withSettings(settings, false);
      try {
        for (const name of names) await scene.foreign.sql(`create database ${name} owner shop`);
        expect(await failing()).toBe('amber way-back,red live-target');
      } finally {
        for (const name of names) await scene.foreign.sql(`drop database if exists ${name} with (force)`);
        await withSettings(settings, true);
      }
    });

    it('offer the offline method to a source without logical WAL, and warn of settings that put it at risk', async () => {
      const settings = ['wal_level = replica', 'max_slot_wal_keep_size = -1', `synchronous_standby_names = '*'`];
      await withSettings(settings, false);
      try {
        expect(await failing()).toBe('amber synchronous-standbys,amber wal-retention,red wal-level');
        expect(await validate({}, null)).toMatchObject({ method: 'offline', copyMs: expect.any(Number), checks: expect.arrayContaining([expect.objectContaining({ id: 'offline', level: 'amber', found: expect.stringContaining('wal_level is replica') })]) });
      } finally {
        await withSettings(settings, true);
      }
    });

    it('warn of clients that the fence cannot stop', async () => {
      const client = await connectAs(scene.foreign.root);
      expect(await failing().finally(() => client.end())).toBe('amber fence');
    });

    it('warn of a locale that the cluster lacks', async () => {
      const collate = (locale: string): string => `update pg_database set datcollate = '${locale}' where datname = 'shop'`;
      // A server refuses connections to a database whose locale it cannot set, but to it the empty name means that of its environment.
      expect(await failingWith(collate(''), collate('C'), 'postgres')).toBe('amber locale');
    });

    it('refuse a target that is too small', async () => {
      const [{ folder }] = (await scene.foreign.sql(`select current_setting('data_directory') || '/base/' || oid as folder from pg_database where datname = 'shop'`)) as [{ folder: string }];
      const sparse = join(folder, '999999');
      writeFileSync(sparse, '');
      truncateSync(sparse, (await scene.job.target.machine.metrics()).diskTotalBytes);
      expect(await failing().finally(() => rmSync(sparse))).toBe('red disk-space');
    });

    it('refuse a target that has data, which a cancelled migration leaves alone', async () => {
      const { migrator, job } = scene;
      await scene.onTarget('application', 'create table mine (a int)', 'app');
      expect(await failing()).toBe('red empty-target');
      await expect(migrator.copy(job, () => undefined)).rejects.toMatchObject({ name: 'MigrationRefused' });
      await scene.cancel({ ...job, source: { ...job.source, databases: ['app', 'shop'] } });
      await scene.onTarget('application', 'drop table mine', 'app');
    });

    it('refuse the cluster itself, its replica, a newer version, a path as a host, and an unproven certificate', async () => {
      const { job } = scene;
      const cluster = (node = job.target): Partial<MigrationJob['source']> => ({ ...loginOn(job, node, 'administrator'), tls: 'require', databases: ['app'] });
      expect(await failing(cluster())).toContain('red same-server');
      expect(await failing(cluster(job.replicas[0]))).toBe('red primary');
      expect((await scene.migrator.validate({ ...job, target: { ...job.target, engineVersion: '15' } }, 'live')).checks.filter(({ level }) => level === 'red')).toMatchObject([{ id: 'version' }]);
      expect(await failing({ host: job.target.machine.dataDirectory })).toBe('red connection');
      expect(await failing({ ...cluster(), tls: 'verify-full' })).toBe('red connection');
      expect(await failing({ tls: 'require' })).toBe('red connection');
      // This source has no TLS at all, and the mode is the default.
      expect(await failing({ tls: 'verify-full' })).toBe('red connection');
      expect(await failing({ databases: ['shop', 'nothing'] })).toBe('red connection');
    });

    if (FLAVOUR === 'timescaledb') {
      it('refuse hypertables', async () => {
        await scene.onTarget('application', `create table readings (at timestamptz not null); select create_hypertable('readings', 'at')`, 'app');
        const { checks } = await validate({ ...loginOn(scene.job, scene.job.target, 'administrator'), tls: 'require', databases: ['app'] }).finally(() => scene.onTarget('application', 'drop table readings', 'app'));
        expect(checks.find(({ id }) => id === 'hypertables')).toMatchObject({ level: 'red', objects: ['app.public.readings'] });
      });
    }

    it.each(['pool_mode = session', 'ignore_startup_parameters = options', 'pool_mode = transaction\nignore_startup_parameters = options'])('refuse PgBouncer with %j', async (own) => {
      const [folder, port, { source }] = [mkdtempSync(join(tmpdir(), 'holdfast-pooler-')), await freePort(), scene.job];
      chmodSync(folder, 0o755);
      writeFileSync(join(folder, 'users'), `"${source.user}" "${source.password.replaceAll('"', '""')}"\n`);
      const settings = [`* = host=${source.host} port=${source.port}`, '[pgbouncer]', 'listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir =', 'auth_type = scram-sha-256', `auth_file = ${folder}/users`];
      writeFileSync(join(folder, 'pooler.ini'), ['[databases]', ...settings, own, ''].join('\n'));
      const [{ version } = { version: '' }] = await listSoftware('pgbouncer', toolsDirectory);
      const pooler = spawn(join((await findSoftware('pgbouncer', version, toolsDirectory)).binDirectory, 'pgbouncer'), [join(folder, 'pooler.ini')], { stdio: 'ignore', ...unprivilegedUser() });
      try {
        await holdsSoon(async () => expect(await failing({ port })).toBe('red pooler'));
      } finally {
        pooler.kill('SIGKILL');
        await once(pooler, 'exit');
        rmSync(folder, { recursive: true });
      }
    });
  });
