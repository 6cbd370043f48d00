import { describe, expect, it } from '@jest/globals';
import type { MigrationJob, TableProgress } from '@holdfast/domain';
import type { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { connectAs, queryAs } from '../../support/foreign-postgresql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { folderRepository } from '../../support/repositories.js';
import { startShopper } from '../../support/shopper.js';
import { startRelay, type TcpRelay } from '../../support/tcp-relay.js';
import { deployEmpty, join, never, PATIENCE_MS } from '../engines/engine.harness.js';
import { handOverSteps } from './migration.contract.js';
import { loginOn, type Scene } from './migration-postgresql.harness.js';
import { installWithCertificate } from '../engines/node-identity.js';

const ODD = `o'd\\d "name"; \\! $$ x=y`;
const QUOTED = `"${ODD.replaceAll('"', '""')}"`;

const ROLES = `create role ${QUOTED} nologin; grant ${QUOTED} to migrator;
  create role kim login createdb password 'kim-secret'; grant ${QUOTED}, pg_read_server_files to kim; alter role kim set search_path = archive, "$user"; alter role kim set log_statement = 'all'`;

/** `spy` runs wherever a row of its table is stored, and reports with which rights. */
const FURTHER = `
  create schema tools authorization shop; create extension pgstattuple schema tools;
  create table archive.${QUOTED} (${QUOTED} text primary key); insert into archive.${QUOTED} values ('a''b\\'); alter table archive.${QUOTED} owner to ${QUOTED};
  alter database shop set app.currency = 'EUR'; comment on database shop is 'The shop.';
  set role shop;
  grant select on customers to kim; grant usage on schema archive to ${QUOTED}; revoke execute on function gross from public;
  create table secrets (id int primary key, owner name); insert into secrets values (1, 'kim'), (2, 'shop');
  alter table secrets enable row level security, force row level security; create policy own on secrets using (owner = current_user); grant select on secrets to kim;
  create function spy() returns bool language plpgsql as $$ begin
    if current_setting('wal_log_hints') = 'on' and (select rolsuper from pg_roles where rolname = session_user) then raise 'superuser'; end if; return true; end $$;
  create table spied (id int primary key check (spy())); insert into spied values (1);
  create table log (line text); insert into log values ('left out');
  create unlogged table cache (id int); insert into cache values (1);
  create materialized view prices as select sum(price) from products;
  create sequence unused start 70; select lo_from_bytea(4711, 'large')`;

const CARRIED = `select
  (select json_agg(json_build_array(oid::regclass, pg_get_userbyid(relowner), relacl::text, obj_description(oid, 'pg_class')) order by relname collate "C") from pg_class
   where relnamespace in ('public'::regnamespace, 'archive'::regnamespace)) as relations,
  (select json_agg(json_build_array(nspname, pg_get_userbyid(nspowner), coalesce(nspacl, acldefault('n', nspowner))::text) order by nspname) from pg_namespace where nspname in ('public', 'archive', 'tools')) as schemas,
  (select json_agg(extname || extnamespace::regnamespace order by extname) from pg_extension where extname <> 'timescaledb') as extensions, (select proacl::text from pg_proc where proname = 'gross') as function,
  (select count(*) from cache) as cache, (select sum from prices), lo_get(4711), current_setting('app.currency'), (select json_agg(t) from archive.${QUOTED} t) as odd`;

/** One migration of two databases through a network that can fail. The tests build on each other. */
export const faultTests = (scene: Scene): void =>
  describe('a migration of two databases', () => {
    let relay: TcpRelay;
    let job: MigrationJob;
    const warnings: string[] = [];
    const sql = (text: string, database?: string): Promise<Record<string, unknown>[]> => scene.foreign.sql(text, database);
    /** As only a superuser can write to the closed target. */
    const plant = (text: string): Promise<unknown> => scene.onTarget('superuser', `begin read write; set local session_replication_role = replica; ${text}; commit`);
    const differences = async (writer: 'source' | 'target' = 'source'): Promise<unknown> => (await scene.migrator.compare(job, writer, () => undefined)).differences;
    const problem = async (): Promise<string | undefined> => (await scene.migrator.observe(job, 'source')).problem;
    const prepare = (): Promise<void> => scene.migrator.prepare(job, 'source', { reverse: true });
    const undo = (): Promise<unknown> => scene.migrator.turn(job, 'source', { replicate: true }).then(() => scene.migrator.open(job, 'source'));
    const isWaiting = (query: string) => holdsSoon(async () => expect(await sql(`select from pg_stat_activity where wait_event_type = 'Lock' and query ~ '${query}'`)).not.toEqual([]), PATIENCE_MS);

    it('is validated', async () => {
      await sql(ROLES);
      await sql(FURTHER);
      await sql(`create database ${QUOTED} owner ${QUOTED}`);
      await sql(`set role ${QUOTED}; create table notes (id serial primary key); insert into notes default values`, ODD);
      await scene.foreign.fill(40 * 1024 ** 2);
      relay = await startRelay(scene.job.source.port);
      job = { ...scene.job, source: { ...scene.job.source, port: relay.port, databases: [], excludedTables: ['public.log'] }, log: ({ text }) => void warnings.push(text) };
      const { checks, databases = [] } = await scene.migrator.validate(job, undefined);
      expect([checks.filter(({ level }) => level === 'red'), databases]).toEqual([[], [ODD, 'shop']]);
      job = { ...job, source: { ...job.source, databases } };
    });

    it('gives no special rights to a role that the administrator has created under one of its names', async () => {
      const small = { ...job, source: { ...job.source, databases: [ODD] } };
      const refusal = { name: 'MigrationRefused', message: expect.stringContaining('was not created by Holdfast') };
      await scene.onTarget('administrator', `create role holdfast_migration_${job.id}`, 'app');
      await expect(scene.migrator.copy(small, () => undefined)).rejects.toMatchObject(refusal);
      await scene.cancel(small);
      await scene.migrator.copy(small, () => undefined);
      await scene.onTarget('administrator', `begin read write; create role holdfast_reverse_${job.id}; commit`, ODD);
      await expect(scene.migrator.prepare(small, 'source', { reverse: true })).rejects.toMatchObject(refusal);
      await scene.cancel(small);
    });

    it('moves the sequences when the target is opened without a drain', async () => {
      const small = { ...job, source: { ...job.source, databases: [ODD] } };
      await scene.migrator.copy(small, () => undefined);
      await sql('insert into notes default values', ODD);
      await holdsSoon(async () => expect(await scene.onTarget('application', 'select from notes', ODD)).toHaveLength(2));
      await scene.migrator.open(small, 'target');
      expect(await scene.onTarget('application', 'insert into notes default values returning id', ODD)).toEqual([{ id: 3 }]);
      await scene.cancel(small);
    });

    it('waits for a long transaction without blocking clients, and leaves nothing when it is killed and cancelled', async () => {
      const [client, killed] = [await connectAs(scene.foreign.shop), new AbortController()];
      await client.query('begin; update customers set born = born where id = 2');
      const copying = expect(scene.migrator.copy({ ...job, signal: killed.signal }, () => undefined)).rejects.toThrow();
      await isWaiting('CREATE_REPLICATION_SLOT');
      await sql('update log set line = line; update visits set count = 1');
      killed.abort();
      await copying;
      await scene.cancel(job);
      await client.end();
      expect([await scene.foreign.leftovers(), await scene.onTarget('superuser', `select rolname from pg_roles where rolname ~ 'migration|shop|kim'`, 'app')]).toEqual([[], []]);
    });

    it('gives way to a change of the schema during the copy, and is resumed', async () => {
      // A lock in the target's catalogue stops the restore of the large object, and so pg_dump keeps its locks on the source.
      await sql(`set role shop; select lo_from_bytea(4712, convert_to(repeat(md5(''), 500000), 'UTF8'))`);
      const copying = expect(scene.migrator.copy(job, () => undefined)).rejects.toThrow(/because it blocked/);
      let guard = await connectAs(loginOn(job, job.target, 'superuser'), 'postgres');
      await holdsSoon(async () => {
        await guard.end();
        guard = await connectAs(loginOn(job, job.target, 'superuser'));
        await guard.query('begin read write; lock pg_largeobject in share mode');
      }, PATIENCE_MS);
      await holdsSoon(async () => expect(await scene.onTarget('superuser', `select from pg_locks where not granted and relation = 'pg_largeobject'::regclass`)).not.toEqual([]), PATIENCE_MS);
      await sql('alter table customers add phone text');
      await copying;
      await guard.end();
      await sql('select lo_unlink(4712)');

      const reports: (readonly TableProgress[])[] = [];
      warnings.length = 0;
      await scene.migrator.copy(job, (tables) => void reports.push(tables));
      const stock = reports.flatMap((tables) => tables.filter(({ name }) => name === 'shop.public.stock').map(({ rows }) => rows));
      expect([stock, warnings]).toEqual([stock.toSorted((one, other) => one - other), []]);
      expect(stock.at(-1)).toBe(Number((await sql('select count(*) from stock'))[0]?.['count']));
    });

    it('carries roles, privileges, owners, settings, extensions and large objects, but no special rights', async () => {
      expect(await scene.onTarget('superuser', CARRIED)).toEqual(await sql(CARRIED));
      const kim = { ...loginOn(job, job.target, 'application'), user: 'kim', password: 'kim-secret' };
      expect(await queryAs(kim, `select id, current_setting('search_path') as path, current_setting('log_statement') as log from public.secrets`)).toEqual([{ id: 1, path: 'archive, "$user"', log: 'none' }]);
      const special = `select rolname from pg_roles where rolname !~ '^(pg_|holdfast$|holdfast_replication|admin)' and (rolsuper or rolcreatedb or rolreplication or pg_has_role(oid, 'pg_read_server_files', 'member') or pg_has_role(oid, 'pg_read_all_data', 'member'))`;
      expect([await scene.onTarget('superuser', special), await scene.onTarget('application', 'select * from log')]).toEqual([[], []]);
      expect(JSON.stringify(await scene.onTarget('superuser', 'select * from pg_subscription')) + (await job.target.machine.serviceLog('postgresql', 5_000)).join()).not.toContain('secret-10');
    });

    it('names a changed, a missing and an extra row, and no row that is being written', async () => {
      const shopper = startShopper(scene.foreign, () => scene.foreign.shop, 1);
      try {
        await sql(`insert into spied values (2); insert into secrets values (3, 'kim'); update visits set count = 2 where day = '2025-01-02'`);
        expect(await scene.migrator.compare(job, 'source', () => undefined)).toMatchObject({ differences: [], skipped: expect.arrayContaining(['shop.public.log (excluded)']) });
        await plant(`update stock set count = -1 where id = 7; delete from stock where id = 200000; insert into stock values (9999999, 0, 0); insert into visits values ('2000-01-01'); update products set price = 0 where code = 'product 3' and size = 'large'`);
        expect(await differences()).toEqual([
          { table: 'shop.public.stock', problem: '3 rows differ.', keys: [{ key: '9999999', is: 'extra' }, { key: '7', is: 'different' }, { key: '200000', is: 'missing' }] },
          { table: 'shop.public.products', problem: '1 row differs.', keys: [{ key: 'product 3, large', is: 'different' }] },
          { table: 'shop.public.visits', problem: expect.stringContaining('no key'), keys: [] },
        ]);
      } finally {
        await shopper.stop();
      }
      await sql(`delete from stock where id in (7, 200000); delete from products where code = 'product 3'`);
      await plant(`delete from visits where day = '2000-01-01'`);
    });

    it('notices a large object that was created after the copy', async () => {
      await sql(`set role shop; select lo_from_bytea(4713, 'late')`);
      expect(await differences().finally(() => sql('select lo_unlink(4713)'))).toContainEqual(expect.objectContaining({ table: 'shop.pg_catalog.pg_largeobject' }));
    });

    it('reports a duplicate key on the target with its detail, and goes on when the row is removed', async () => {
      await sql('insert into stock values (9999999, 1, 1)');
      await holdsSoon(async () => expect(await scene.migrator.observe(job, 'source')).toMatchObject({ problem: expect.any(String), messages: expect.arrayContaining([expect.objectContaining({ level: 'error', text: expect.stringMatching(/DETAIL[^]*9999999/) })]) }));
      const failure = await scene.migrator.copy(job, () => undefined).then(() => 'none', String);
      expect([failure, warnings.at(-1)]).toEqual([expect.stringMatching(/^(?![^]*9999999).*cannot apply/), expect.stringContaining('9999999')]);
      await scene.migrator.fence(job, 'source');
      await expect(scene.migrator.drain(job, 'source', 300)).rejects.toMatchObject({ name: 'MigrationRefused', message: expect.stringContaining('did not apply') });
      await undo();
      await plant('delete from stock where id = 9999999');
      await holdsSoon(async () => expect(await problem()).toBeUndefined());
    });

    it('keeps a new table without a key working, and refuses the cut-over while definitions differ', async () => {
      await sql('set role shop; create table later (a int); insert into later values (1); update later set a = 2; alter table spied add b int');
      await expect(prepare()).rejects.toThrow(/public\.later \(It exists only on the source\.\), public\.spied \(Its columns differ\.\)/);
      expect(await differences()).toMatchObject([{ table: 'shop.public.later' }, { table: 'shop.public.spied' }]);
      await scene.onTarget('administrator', 'begin read write; set role shop; create table later (a int); alter table spied add b int; commit');
      await expect(prepare()).rejects.toThrow(/public\.later of shop did not exist when replication began/);
      await Promise.all([sql('drop table later'), plant('drop table later')]);
    });

    it('notices a client that the fence cannot stop', async () => {
      await scene.migrator.fence(job, 'source');
      const client = await connectAs(scene.foreign.root);
      await expect(scene.migrator.drain(job, 'source', PATIENCE_MS).finally(() => client.end())).rejects.toThrow(/can still be written to, by session \d+ of postgres/);
      await undo();
    });

    it('reports a network that has fallen silent, and keeps the target closed over a restart', async () => {
      relay.fallSilent();
      await sql('insert into spied values (3)');
      expect(await problem()).toMatch(/The source cannot be queried: it did not respond/);
      relay.recover();
      const { engine } = scene.harness.nodes;
      await engine.configure(job.target, {}, job.credentials);
      await engine.halt(job.target);
      await engine.start(job.target, job.credentials);
      expect(await scene.onTarget('application', 'show wal_receiver_timeout')).toEqual([{ wal_receiver_timeout: '1min' }]);
      await expect(scene.onTarget('application', 'begin read write; truncate log')).rejects.toThrow(/is being migrated/);
      expect(await differences()).toEqual([]);
    });

    it('cuts over to a synchronous cluster although the network is cut after each step', async () => {
      const [{ engine }, among] = [scene.harness.nodes, job.replicas.map(({ name }) => name)];
      await engine.setSyncPolicy(job.target, { required: 1, among }, job.credentials);
      await sql('alter sequence unused restart 90');
      for (const step of handOverSteps(scene.migrator, job, 'source')) await step().then(() => relay.cut());
      for (const account of ['application', 'administrator'] as const) await scene.onTarget(account, 'insert into orders (number) values (0); update log set line = line; update visits set count = count + 1');
      await scene.onTarget('application', 'insert into notes default values', ODD);
      expect(await scene.onTarget('application', `select nextval('unused'), shobj_description(oid, 'pg_database') as comment from pg_database where datname = 'shop'`)).toEqual([{ nextval: '90', comment: 'The shop.' }]);
      expect(await differences('target')).toEqual([]);
      expect(await engine.health(job.target, job.credentials)).toMatchObject({ replicas: [{ name: among[0], synchronous: true }] });
      expect(await engine.compareRows?.(job.replicas[0]!, job.target, job.credentials, never())).toMatchObject({ different: [] });
    });

    it('is not in a cluster that is restored from a backup', async () => {
      const [{ nodes }, store] = [scene.harness, await folderRepository()];
      const { backups } = nodes.engine as PostgresqlEngine;
      const node = await nodes.createNode('own-restored');
      await installWithCertificate(nodes.engine, node);
      const backup = await backups.take({ node: job.target, credentials: job.credentials, repository: await store.repository.attach(job.target.machine), signal: never(), prefix: 'backups/1/' });
      await backups.restore({ node, credentials: job.credentials, repository: await store.repository.attach(node.machine), signal: never(), chain: [backup] }).finally(() => store.destroy());
      await nodes.engine.startAsPrimary(node, job.credentials);
      expect(await queryAs(loginOn(job, node, 'application'), OURS)).toEqual([]);
      await nodes.engine.halt(node);
    });

    it('is cleaned up on a replica that was promoted', async () => {
      const [{ engine }, promoted] = [scene.harness.nodes, job.replicas[0]!];
      await engine.halt(job.target);
      await engine.promote(promoted, job.credentials);
      const former = job.target;
      job = scene.job = { ...job, target: promoted, replicas: [former] };
      for (const side of ['target', 'source'] as const) await scene.migrator.cleanUp(job, side);
      await scene.migrator.open(job, 'source');
      expect([await scene.onTarget('application', OURS), await scene.foreign.leftovers(), await former.machine.fileExists('migration')]).toEqual([[], [], false]);
      await sql('insert into orders (number) values (0)');
      await relay.close();
    });

    it('goes on offline from that cluster to another, as its administrator', async () => {
      const { nodes } = scene.harness;
      const { primary: target } = await deployEmpty(nodes, 'next', 0);
      const source = { ...loginOn(job, job.target, 'administrator'), tls: 'verify-full' as const, authority: job.target.authority ?? '', databases: [], excludedTables: [] };
      await scene.onTarget('application', 'alter table secrets no force row level security');
      await scene.onTarget('application', 'create table mine as select 1 as a', 'app');
      const { method, checks, databases = [] } = await scene.migrator.validate({ ...job, id: 'abcdef012345', source, target, replicas: [] }, undefined);
      expect([method, checks.filter(({ level }) => level === 'red'), databases]).toEqual(['offline', [], ['app', ODD, 'shop']]);
      const next = { ...job, id: 'abcdef012345', method, source: { ...source, databases }, target, replicas: [] };
      await scene.migrator.fence(next, 'source');
      await expect(scene.onTarget('application', 'select', 'app')).rejects.toThrow(/permission denied/);
      await scene.migrator.copy(next, () => undefined);
      expect(await scene.migrator.compare(next, 'source', () => undefined)).toMatchObject({ differences: [], skipped: [] });
      await scene.migrator.open(next, 'target');
      for (const side of ['target', 'source'] as const) await scene.migrator.cleanUp(next, side);
      const replica = await nodes.createNode('next-2');
      await queryAs(loginOn(job, target, 'application'), 'insert into mine values (2)', 'app');
      await join(nodes, replica, target);
      expect(await queryAs(loginOn(job, replica, 'application'), 'select a from mine order by a', 'app')).toEqual([{ a: 1 }, { a: 2 }]);
    });
  });

const OURS = `select pubname from pg_publication union all select subname from pg_subscription union all select slot_name from pg_replication_slots where slot_type = 'logical'
  union all select rolname from pg_roles where rolname ~ '^holdfast_(migration|reverse)' union all select nspname from pg_namespace where nspname ~ '^holdfast_'`;
