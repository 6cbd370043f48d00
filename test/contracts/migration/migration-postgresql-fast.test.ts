// The method `fast`. HOLDFAST_TEST_MIGRATION chooses the version of both sides: see migration-postgresql.harness.ts.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { type Machine, MachineUnreachable, type MigrationJob, type TableProgress } from '@holdfast/domain';
import { acknowledges } from '../../support/acknowledges.js';
import { queryAs, startForeignPostgresql } from '../../support/foreign-postgresql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { startShopper } from '../../support/shopper.js';
import { PATIENCE_MS } from '../engines/engine.harness.js';
import { handOverSteps } from './migration.contract.js';
import { expectResumed } from './migration.resumption.js';
import { loginOn, Scene, TARGET_VERSION } from './migration-postgresql.harness.js';

jest.setTimeout(300_000);

const scene = new Scene();
let job: MigrationJob;

/** What a server that has been in use for a while may have, and the cluster must not take over as it is. */
const LIVED_IN = `
  create table notes (id serial primary key, text text collate "C"); create domain short as text; create type pair as (a int, b int);
  create statistics both_columns on id, text from notes; create view recent as select * from notes;
  create function whoami() returns name language sql security definer as 'select current_user';
  create function refuse() returns event_trigger language plpgsql as 'begin if current_user = ''holdfast'' then raise ''No DDL.''; end if; end';
  create event trigger refuse on ddl_command_start execute function refuse();
  create role boss superuser login password 'boss-secret-11'; create role loader in role pg_execute_server_program, postgres;
  create role admin login password 'admin-secret-12'; create publication feed for table customers;
  create subscription upstream connection 'host=127.0.0.1 port=1 password=upstream-secret-13' publication feed with (connect = false)`;

beforeAll(async () => {
  await scene.open();
  job = { ...scene.job, method: 'fast', source: { ...scene.job.source, databases: ['postgres', 'shop'] } };
  await scene.harness.nodes.engine.setSyncPolicy(job.target, { required: 1, among: job.replicas.map(({ name }) => name) }, job.credentials);
  for (const setting of ['max_prepared_transactions = 2', `work_mem = '77MB'`]) await scene.foreign.sql(`alter system set ${setting}`);
  await scene.foreign.restart();
  await scene.foreign.sql('grant postgres to migrator; create table settings (id int primary key); insert into settings values (1)', 'postgres');
  await scene.foreign.sql(LIVED_IN);
});
afterAll(() => scene.close());

const failing = async (source: Partial<MigrationJob['source']> = {}): Promise<string[]> =>
  (await scene.migrator.validate({ ...job, source: { ...job.source, databases: [], ...source } }, 'fast')).checks.flatMap(({ id, level }) => (level === 'red' ? id : []));
const onEachNode = (sql: string, database: string): Promise<unknown[]> => Promise.all([job.target, ...job.replicas].map((node) => queryAs(loginOn(job, node, 'superuser'), sql, database)));
const ownLeftovers = async (): Promise<string[]> => (await scene.foreign.leftovers()).filter((name) => !/^(?:feed|upstream|pg_\d+)$/.test(name));

describe('the prechecks of a fast migration', () => {
  it('ask for trust, and never choose that method', async () => {
    const { checks, databases } = await scene.migrator.validate({ ...job, source: { ...job.source, databases: [] } }, 'fast');
    expect([checks.filter(({ level }) => level === 'red'), checks.find(({ id }) => id === 'trusted-source')?.level, databases]).toEqual([[], 'amber', job.source.databases]);
    expect((await scene.migrator.validate(job, undefined)).method).toBe('live');
  });

  const versioned = `create collation old (provider = libc, locale = 'C'); create table sorted (id int primary key, name text collate old); update pg_collation set collversion = '0.1' where collname = 'old'`;
  it.each([
    ['collation-versions', versioned, 'drop table sorted; drop collation old'],
    ['preloaded-libraries', `alter role shop set session_preload_libraries = auto_explain`, 'alter role shop reset all'],
    ['preloaded-libraries', 'revoke pg_read_all_settings from migrator', 'grant pg_read_all_settings to migrator'],
    ['reserved-roles', 'create role holdfast_pool', 'drop role holdfast_pool'],
    ['tablespaces', `insert into pg_tablespace values (9999, 'far', 10)`, `delete from pg_tablespace where oid = 9999`],
  ])('say %s after %s', async (id, breaks, mends) => {
    await scene.foreign.sql(breaks);
    expect(await failing().finally(() => scene.foreign.sql(mends))).toEqual([id]);
  });

  it('refuse another version, other segments, no checksums, and a source that takes no physical replication', async () => {
    const [older, unfit] = await Promise.all([startForeignPostgresql({ version: '14' }), startForeignPostgresql({ version: TARGET_VERSION, options: ['--wal-segsize=32'], hasChecksums: false })]);
    try {
      await unfit.sql(`do $$ begin execute format('copy (values (''host all all all scram-sha-256'')) to %L', current_setting('hba_file')); end $$`);
      await unfit.restart();
      expect([await failing(older.source), await failing(unfit.source)]).toEqual([['version'], ['physical-replication', 'architecture', 'checksums']]);
    } finally {
      await Promise.all([older.destroy(), unfit.destroy()]);
    }
  });
});

describe('a fast migration', () => {
  /** Ends the copy when a part of it has this state. */
  const interrupted = async (name: string, state: TableProgress['state']): Promise<void> => {
    const stop = new AbortController();
    await expect(scene.migrator.copy({ ...job, signal: stop.signal }, (parts) => parts.some((part) => part.name === name && part.state === state) && stop.abort())).rejects.toThrow();
  };

  it.each(['running', 'done'] as const)('that is cancelled when its base copy is %s leaves an empty cluster, and nothing on the source', async (state) => {
    await interrupted('base copy', state);
    await scene.cancel(job);
    await scene.onTarget('application', 'create table own (); drop table own', 'app');
    const empty = [{ databases: '{app,postgres,template0,template1}', roles: '0' }];
    const found = `select array(select datname from pg_database order by 1)::text as databases, (select count(*) from pg_roles where rolname in ('shop', 'postgres')) as roles`;
    expect([await onEachNode(found, 'postgres'), await ownLeftovers(), await failing()]).toEqual([[empty, empty], [], []]);
  });

  it('refuses a base copy that is older than the slots, removes one from a former primary, and leaves a read-back alone', async () => {
    const { machine: former } = job.replicas[0] as MigrationJob['target'];
    await former.run({ argv: ['mkdir', 'pgbasecopy'], timeoutMs: PATIENCE_MS });
    await job.target.machine.run({ argv: ['mkdir', 'backup-read-back.job'], timeoutMs: PATIENCE_MS });
    await interrupted('base copy', 'done');
    await scene.foreign.sql(`insert into notes (text) values ('skipped'); delete from notes`);
    await scene.foreign.sql(`select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) from pg_replication_slots where database = 'shop'`);
    await expect(scene.migrator.copy(job, () => undefined)).rejects.toThrow('slot for shop is gone');
    expect([await former.fileExists('pgbasecopy'), await job.target.machine.fileExists('backup-read-back.job')]).toEqual([false, true]);
    await job.target.machine.removePath('backup-read-back.job');
    await scene.cancel(job);
  });

  it('continues its base copy when the worker has stopped', async () => {
    await expectResumed(scene.migrator, job);
    await scene.cancel(job);
  });

  it('keeps its base copy when the connection is lost after the start of each job, and before the exchange', async () => {
    const { machine: real } = job.target;
    const cuts: string[] = [];
    const cutAt = (place: string): never => {
      cuts.push(place);
      throw new MachineUnreachable('The connection is lost.');
    };
    const own: Partial<Machine> = {
      ensureService: (spec) => real.ensureService(spec).then((done) => (/^(?:migration-copy|pgbasecopy-)/.test(spec.name) ? cutAt(spec.name) : done)),
      run: async (command) => (command.argv.join(' ').includes('mv -t pgdata.replaced') && !cuts.includes('exchange') ? cutAt('exchange') : real.run(command)),
    };
    const machine = new Proxy(real, {
      get: (target, key): unknown => {
        const member: unknown = Reflect.get(own, key) ?? Reflect.get(target, key);
        return typeof member === 'function' ? member.bind(target) : member;
      },
    });
    for (let isDone = false; !isDone; expect(cuts).toEqual([...new Set(cuts)])) {
      isDone = await scene.migrator.copy({ ...job, target: { ...job.target, machine } }, () => undefined).then(
        () => true,
        (error: unknown) => (error instanceof MachineUnreachable ? false : Promise.reject(error as Error)),
      );
    }
    expect([cuts.length > 5, cuts.at(-1)]).toEqual([true, 'exchange']);
    expect(await scene.migrator.compare(job, 'source', () => undefined)).toMatchObject({ differences: [] });
    expect((await real.run({ argv: ['ls'], timeoutMs: PATIENCE_MS })).stdout).not.toContain('pgbasecopy');
    await scene.cancel(job);
  });

  it('destroys no database that was created in the cluster meanwhile, and takes nothing in the source’s template for one', async () => {
    const own = { ...job, source: { ...job.source, databases: ['shop'] } };
    await scene.foreign.sql('create table in_every_database (id int primary key)', 'template1');
    await scene.migrator.copy(own, () => undefined);
    await scene.onTarget('superuser', 'create database reports', 'postgres');
    await scene.onTarget('superuser', 'create table public.kept as select 1 as one', 'reports');
    await expect(scene.cancel(own)).rejects.toThrow(/already has data in reports, which/);
    expect(await scene.onTarget('superuser', 'table public.kept', 'reports')).toEqual([{ one: 1 }]);
    await scene.onTarget('superuser', 'drop database reports with (force)', 'postgres');
    await scene.cancel(own);
  });

  it('goes back to the former data directory if the server does not start on the new one', async () => {
    await scene.harness.nodes.engine.halt(job.target);
    await job.target.machine.run({ argv: ['sh', '-ec', 'mkdir pgdata.replaced; mv pgdata pgdata.replaced; mkdir pgdata'], timeoutMs: PATIENCE_MS });
    await expect(scene.migrator.copy(job, () => undefined)).rejects.toMatchObject({ name: 'MigrationRefused', message: expect.stringContaining('previous') });
    expect(await scene.onTarget('application', 'select 1 as one', 'app')).toEqual([{ one: 1 }]);
  });

  it('goes on after an interruption, and loses and doubles no write during the copy and there and back and there', async () => {
    let writer = scene.foreign.shop;
    const shopper = startShopper(scene.foreign, () => writer, 1);
    let parts: readonly TableProgress[] = [];
    try {
      await acknowledges(shopper, 5);
      // It is prepared after the slots were created, and is still so in the copy.
      let prepared: Promise<unknown> | undefined;
      const stop = new AbortController();
      const onParts = ([base]: readonly TableProgress[]): void => {
        prepared ??= scene.foreign.sql(`begin; insert into notes (text) values ('late'); prepare transaction 'late'`);
        if (base?.state === 'done') stop.abort();
      };
      await expect(scene.migrator.copy({ ...job, signal: stop.signal }, onParts)).rejects.toThrow();
      await prepared;
      await scene.foreign.sql(`commit prepared 'late'`);
      // As a worker leaves it that dies between the two renames.
      await scene.harness.nodes.engine.halt(job.target);
      await job.target.machine.run({ argv: ['sh', '-ec', 'mkdir pgdata.replaced; mv pgdata pgdata.replaced'], timeoutMs: PATIENCE_MS });
      for (let call = 0; call < 2; call += 1) await scene.migrator.copy(job, (now) => void (parts = call === 0 ? now : parts));
      expect(await scene.migrator.compare(job, 'source', () => undefined)).toMatchObject({ differences: [] });
      expect([shopper.failures, parts.map(({ state }) => state)]).toEqual([[], ['done', 'done']]);
      await expect(queryAs(scene.harness.shopOn(job.target), 'begin read write; insert into orders (number) values (0)')).rejects.toThrow(/being migrated/);
      for (const from of ['source', 'target', 'source'] as const) {
        for (const step of handOverSteps(scene.migrator, job, from)) await step();
        writer = from === 'source' ? scene.harness.shopOn(job.target) : scene.foreign.shop;
        await acknowledges(shopper, 10);
      }
    } finally {
      await shopper.stop();
    }
    for (const node of [job.target, ...job.replicas]) {
      const orders = async (): Promise<number[]> => (await queryAs(scene.harness.shopOn(node), 'select number from orders')).map(({ number }) => Number(number));
      await holdsSoon(async () => expect(shopper.faultsIn(await orders())).toEqual({ lost: [], doubled: [] }), PATIENCE_MS);
    }
    expect(await scene.migrator.compare(job, 'target', () => undefined)).toMatchObject({ differences: [] });
  });

  it('leaves the cluster its own superuser, passwords and settings, and none of the source’s replication', async () => {
    for (const side of ['target', 'source'] as const) await scene.migrator.cleanUp(job, side);
    const found = await scene.onTarget(
      'superuser',
      `select array(select rolname from pg_roles where rolsuper or rolreplication or rolbypassrls order by 1)::text as special, public.whoami(), (select text from public.recent),
         pg_has_role('loader', 'pg_execute_server_program', 'member') as "runsPrograms", current_setting('work_mem') = '77MB' as "hasSetting", pg_stat_file('postgresql.conf', true) as file,
         (select count(*) from pg_subscription) + (select count(*) from pg_publication) + (select count(*) from pg_event_trigger) + (select count(*) from pg_replication_origin) as replication`,
      'shop',
    );
    expect(found).toEqual([{ special: '{admin,holdfast,holdfast_replication}', whoami: 'postgres', text: 'late', runsPrograms: false, hasSetting: false, file: null, replication: '0' }]);
    await scene.onTarget('administrator', 'create role reader; alter table public.notes add b public.short; alter type public.pair add attribute c int; drop statistics public.both_columns', 'shop');
    expect(await scene.onTarget('application', 'insert into public.settings values (2); select count(*) from public.settings', 'app')).toEqual([{ count: '2' }]);
    expect(await queryAs({ ...scene.foreign.root, host: job.target.machine.address, port: job.target.port }, 'show is_superuser')).toEqual([{ is_superuser: 'off' }]);
  });
});
