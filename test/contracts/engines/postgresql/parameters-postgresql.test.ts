// Parameters that need a restart, and those in which a replica must not be lower than its primary. HOLDFAST_TEST_POSTGRESQL: the major (default: 18).
import type { Configured, EngineNode, ServerParameters } from '@holdfast/domain';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from './engine-postgresql.harness.js';
import { deploy, type EngineHarness, never, PATIENCE_MS, readRows, switchOver, writeRows } from '../engine.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness } from '../../machines/machine.local-harness.js';

let harness: EngineHarness;
let primary: EngineNode;
let first: EngineNode;
let second: EngineNode;
let rows = 3;

beforeAll(async () => {
  const local = await localHarness();
  const version = process.env['HOLDFAST_TEST_POSTGRESQL'] ?? '18';
  harness = postgresqlHarness(version, (name, port) => local.provider.create(request([port], name)), local.destroy);
  const cluster = await deploy(harness, 'parameters', 2);
  [primary, first, second] = [cluster.primary, ...cluster.replicas] as [EngineNode, EngineNode, EngineNode];
}, TEST_TIMEOUT_MS);
afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

const configure = (node: EngineNode, parameters: ServerParameters): Promise<Configured> => harness.engine.configure(node, { parameters }, credentials);
const configureAll = (parameters: ServerParameters): Promise<Configured[]> => Promise.all([primary, first, second].map((node) => configure(node, parameters)));
const connections = async (): Promise<string[]> => (await Promise.all([primary, first, second].map((node) => ask(node, 'show max_connections')))).flat();

const restart = async (node: EngineNode): Promise<void> => {
  await harness.engine.stop(node, credentials, PATIENCE_MS);
  await harness.engine.start(node, credentials);
};

const expectReplication = async (): Promise<void> => {
  await writeRows(harness, primary, [++rows]);
  await holdsSoon(async () => {
    for (const node of [first, second]) expect(await readRows(harness, node)).toContain(rows);
  });
};

it.each([
  ['public, ext', '{public,ext}'],
  ['"$user",Public , "Odd, ""one"""', '{public,"Odd, \\"one\\""}'],
  ['Odd', '{Odd}'],
  ['', '{}'],
])('reads the search_path %s as a list', async (value, schemas) => {
  const { application } = credentials;
  for (const schema of ['ext', '"Odd, ""one"""', '"Odd"']) await ask(primary, `create schema if not exists ${schema}`, application);
  await configure(primary, { search_path: value });
  const found = await ask(primary, 'select pg_catalog.current_schemas(false)::text', application);
  await configure(primary, { search_path: null });
  expect(found).toEqual([schemas]);
});

it('reports a pending restart, also to its probe, until the value is in force or taken back', async () => {
  const probe = harness.engine.probe(first, credentials.superuser);
  const pending = async (): Promise<unknown> => ((await probe.look()) as { pendingRestart?: unknown }).pendingRestart;
  try {
    expect(await pending()).toBeUndefined();
    expect((await configure(first, { max_files_per_process: '900', work_mem: '5MB' })).restartNeeded).toEqual(['max_files_per_process']);
    await holdsSoon(async () => expect(await pending()).toEqual(['max_files_per_process']));
    expect((await configure(first, { max_files_per_process: null })).restartNeeded).toEqual([]);
    await holdsSoon(async () => expect(await pending()).toBeUndefined());
    await configure(first, { max_files_per_process: '900' });
    await restart(first);
    await holdsSoon(async () => expect(await probe.look()).toMatchObject({ reachable: true }));
    expect(await pending()).toBeUndefined();
    expect((await configure(first, { max_files_per_process: null })).restartNeeded).toEqual(['max_files_per_process']);
    await restart(first);
  } finally {
    probe.close();
  }
});

it(
  'keeps every node following when a switchover comes between the restarts of a raise and of its reversal',
  async () => {
    await configureAll({ max_connections: '300' });
    await restart(first);
    await configureAll({ max_connections: '250' });
    await switchOver(harness, primary, first, [second]);
    [primary, first] = [first, primary];
    await expectReplication();
    expect(await connections()).toEqual(['300', '300', '300']);
  },
  TEST_TIMEOUT_MS,
);

it(
  'lowers a limit on the primary first; a replica that restarts before it keeps the higher value',
  async () => {
    const found = await configureAll({ max_connections: null });
    expect(found.map(({ restartNeeded, stillHigher }) => [restartNeeded, stillHigher])).toEqual([
      [['max_connections'], ['max_connections']],
      [[], undefined],
      [[], undefined],
    ]);
    process.kill((await first.machine.serviceStatus('postgresql')).pid ?? NaN, 'SIGQUIT');
    await restart(second);
    await expectReplication();
    expect(await connections()).toEqual(['300', '300', '300']);

    await restart(primary);
    for (const node of [first, second]) {
      await harness.engine.waitUntilCaughtUp(node, primary, credentials, never());
      expect((await configure(node, { max_connections: null })).restartNeeded).toEqual(['max_connections']);
      await restart(node);
    }
    await expectReplication();
    expect(await connections()).toEqual(['200', '200', '200']);
  },
  TEST_TIMEOUT_MS,
);

it(
  'starts with room for the prepared transactions that are open, whatever the parameter says',
  async () => {
    await configureAll({ max_prepared_transactions: '5' });
    for (const node of [first, second, primary]) await restart(node);
    const client = await connectTo(primary, credentials.superuser);
    await client.query("begin; prepare transaction 'open'").finally(() => client.end());
    await configureAll({ max_prepared_transactions: null });
    await restart(primary);
    expect(await ask(primary, 'select gid from pg_prepared_xacts')).toEqual(['open']);
    await ask(primary, "commit prepared 'open'");
    await restart(primary);
    expect(await ask(primary, 'show max_prepared_transactions')).toEqual(['0']);
  },
  TEST_TIMEOUT_MS,
);

it(
  'neither restarts a replica with a lower limit nor switches the WAL segment while it follows provisionally',
  async () => {
    const { engine } = harness;
    const state = async (): Promise<unknown[]> => [
      (await second.machine.serviceStatus('postgresql')).pid,
      await ask(first, 'select pg_walfile_name(pg_current_wal_lsn())'),
    ];
    await expectReplication();
    await configureAll({ max_connections: '300' });
    await restart(first);
    // Otherwise only the other replica may get the primary's last records.
    await engine.waitUntilCaughtUp(first, primary, credentials, never());
    await engine.halt(primary);
    await engine.promote(first, credentials);
    const before = await state();
    await engine.followUpstream(second, first, credentials, { isProvisional: true });
    await holdsSoon(async () => expect(await ask(first, 'select application_name from pg_stat_replication')).toEqual([second.name]));
    expect(await state()).toEqual(before);
    await engine.followUpstream(second, first, credentials);
    expect(await ask(second, 'show max_connections')).toEqual(['300']);
    expect((await state())[1]).not.toEqual(before[1]);
  },
  TEST_TIMEOUT_MS,
);
