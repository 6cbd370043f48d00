// HOLDFAST_TEST_MIGRATION chooses the versions: see migration-postgresql.harness.ts.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { handOverSteps, migrationContract } from './migration.contract.js';
import { copyTests } from './migration-postgresql.copy.js';
import { faultTests } from './migration-postgresql.faults.js';
import { handOverTests } from './migration-postgresql.hand-over.js';
import { FLAVOUR, migrationHarness, Scene, SOURCE_VERSION, TARGET_VERSION } from './migration-postgresql.harness.js';
import { precheckTests } from './migration-postgresql.prechecks.js';

jest.setTimeout(300_000);

migrationContract(`PostgreSQL ${SOURCE_VERSION} to ${FLAVOUR} ${TARGET_VERSION}`, () => migrationHarness(SOURCE_VERSION));

describe('with a user that is no superuser,', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());
  precheckTests(scene);
  faultTests(scene);
});

describe('the copy', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());
  copyTests(scene);
});

describe('a hand-over', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());
  handOverTests(scene);
});

describe('a role without members that has a name of the migration', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());

  it('is never adopted, and a migration that has dismissed its own goes on', async () => {
    const { job, migrator } = scene;
    const role = `holdfast_reverse_${job.id}`;
    const sql = (text: string): Promise<unknown> => scene.onTarget('superuser', text, 'postgres');
    const oid = (): Promise<unknown> => sql(`select oid from pg_roles where rolname = '${role}'`);
    const prepare = (): Promise<unknown> => migrator.prepare(job, 'source', { reverse: true });
    await migrator.copy(job, () => undefined);
    await sql(`create role ${role} login`);
    await sql(`create schema kept authorization ${role}`);
    const foreign = await oid();
    await expect(prepare()).rejects.toThrow('was not created by Holdfast');
    await sql('drop schema kept');
    await prepare();
    const own = await oid();
    await prepare();
    expect(own).not.toEqual(foreign);
    expect(await oid()).toEqual(own);
    await migrator.settle?.(job, 'source');
    for (const from of ['source', 'target', 'source'] as const) for (const step of handOverSteps(migrator, job, from)) await step();
    expect(await sql(`select rolreplication from pg_roles where rolname = '${role}'`)).toEqual([{ rolreplication: true }]);
  });
});

describe('a source that was restored from an older backup', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());

  it('is found to lack its newest rows, however many others differ', async () => {
    const { job, migrator, foreign } = scene;
    await foreign.sql('set role shop; create table stale (id int primary key, value int); insert into stale select generate_series(1, 50001), 2');
    await migrator.copy(job, () => undefined);
    await migrator.cleanUp(job, 'source');
    await foreign.sql('update stale set value = 1 where id <= 2000 or id > 49000; delete from stale where id > 50000');
    const { differences } = await migrator.compare({ ...job, method: 'offline' }, 'source', () => undefined);
    expect(differences).toMatchObject([{ table: 'shop.public.stale', keys: expect.arrayContaining([{ key: '50001', is: 'extra' }]) }]);
  });
});
