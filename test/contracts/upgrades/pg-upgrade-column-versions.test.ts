// From Debian 13's PostgreSQL 17, which has column versions (pg_attver), to this computer's 18, which lacks them before 18.7.
import { jest } from '@jest/globals';
import type { EngineNode, InPlaceJob } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { POSTGRESQL_CREDENTIALS as credentials } from '../engines/postgresql/engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { app, run } from '../engines/postgresql/postgresql-ordinary.scene.js';

const engine = new PostgresqlEngine();
const { inPlace } = engine;
let local: LocalHarness;
let node: EngineNode;
let job: InPlaceJob;
let keepsVersions: boolean;

jest.setTimeout(300_000);

const OPTIONS = `select attoptions::text from pg_attribute where attrelid = 'plain'::regclass and attname = 'id'`;
const COMPOSITE = `create domain pairs as pair[]; create table nested as select array[(1, 2)::pair]::pairs as list`;
const convert = async (): Promise<void> => {
  await engine.stop(node, credentials, PATIENCE_MS);
  await inPlace.convert?.(job);
};

beforeAll(async () => {
  local = await localHarness();
  const machine = await local.provider.create(request([5432], 'versions-1'));
  const ensure = machine.ensureSoftware.bind(machine);
  // That is the name under which `local` unpacks Debian's build.
  machine.ensureSoftware = (software, version) => ensure(version === '17' ? 'timescaledb' : software, version);
  const { stdout } = await machine.run({ argv: [`${(await ensure('postgresql', '18')).binDirectory}/postgres`, '--version'], timeoutMs: PATIENCE_MS });
  keepsVersions = Number(/ 18\.(\d+)/.exec(stdout)?.[1]) >= 7;
  node = { machine, name: 'versions-1', port: 5432, engineVersion: '17', memoryBytes: 256 * 1024 ** 2 };
  job = { node, from: '17', to: '18', credentials, signal: never() };
  await engine.startAsPrimary(node, credentials);
  await run(node, app, `create table plain as select 1 as id, 'one' as word; alter table plain alter id set (n_distinct = -1)`);
  await run(node, app, 'create type pair as (a int, b int); create view whole as select plain from plain; create materialized view kept as table plain');
  await inPlace.prepare(job);
});
afterAll(() => local.destroy());

it('never leaves stored composite values without their versions, even if they came after the check', async () => {
  const outcome: unknown = keepsVersions ? 'passed' : expect.stringMatching(/^UpgradeRefused.*unreadable: app\.public\.nested\.list/s);
  await inPlace.check(job);
  await run(node, app, COMPOSITE);
  const converted = await convert().then(() => 'passed', String);
  await inPlace.abandon?.(job);
  await engine.start(node, credentials);
  const checked = await inPlace.check(job).then(() => 'passed', String);
  expect(await run(node, app, 'select list[1].b from nested')).toEqual([2]);
  await run(node, app, 'drop table nested');
  expect([converted, checked]).toEqual([outcome, outcome]);
});

it('upgrades other columns, with their own options', async () => {
  expect(await run(node, app, OPTIONS)).toEqual([expect.stringContaining('pg_attver=')]);
  await inPlace.check(job);
  await convert();
  await inPlace.commit(job);
  await engine.start({ ...node, engineVersion: '18' }, credentials);
  expect(await run(node, app, 'select (plain).word, id from whole, kept')).toEqual(['one', 1]);
  expect(await run(node, app, OPTIONS)).toEqual([expect.stringContaining('n_distinct=-1')]);
});
