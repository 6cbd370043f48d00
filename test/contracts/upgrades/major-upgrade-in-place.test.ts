// HOLDFAST_TEST_IN_PLACE: the engine and both versions, such as `valkey-8-9`. With `-rolling` or `-offline` after them, a group. Commas separate several.
import type { EngineNode, InPlaceJob, InPlaceUpgrader, MultiPrimaryEngine } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { holdsSoon } from '../../support/holds-soon.js';
import { ask } from '../engines/mysql/engine-mysql.harness.js';
import { deploy, never, PATIENCE_MS, readRows, switchOver, writeRows, type EngineHarness } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { installWithCertificate } from '../engines/node-identity.js';
import { familyOf } from '../engines/tuning.families.js';

const CHOSEN = (process.env['HOLDFAST_TEST_IN_PLACE'] ?? 'postgresql-14-18').split(',');
const TIMEOUT_MS = 500_000;
let [id, from, to] = ['', '', ''];
let upgrader: InPlaceUpgrader;
let harness: EngineHarness;

afterEach(() => harness.destroy(), TIMEOUT_MS);

const jobOf = (node: EngineNode): InPlaceJob => ({ node, from, to, credentials: harness.credentials, signal: never() });
const upgraded = (node: EngineNode): EngineNode => ({ ...node, engineVersion: to });
const newVersion = (): Record<string, unknown> => ({ serverVersion: expect.stringMatching(new RegExp(`^\\D*${to}\\.`)) });

const twice = async (call: keyof InPlaceUpgrader, node: EngineNode): Promise<void> => {
  for (let round = 0; round < 2; round += 1) {
    const result = await upgrader[call]?.(jobOf(node));
    if (call === 'finish') expect(result ?? []).toEqual([]);
  }
  if (call === 'finish' && id === 'mysql') expect(await ask(node, `SELECT LEFT(MD5(''), 4) AS hash`)).toEqual([{ hash: 'd41d' }]);
  if (call === 'finish' && id === 'mariadb') expect(await node.machine.readFile('data/mariadb_upgrade_info')).toContain(to);
};

const withReplica = async (): Promise<void> => {
  const { engine, credentials, parameter } = harness;
  const cluster = await deploy(harness, 'in-place', 1);
  const nodes = [cluster.primary, ...cluster.replicas];
  const [primary, replica] = nodes.map(upgraded) as [EngineNode, EngineNode];
  await engine.configure(cluster.primary, { parameters: { [parameter.name]: parameter.value } }, credentials);
  await engine.setSyncPolicy(cluster.primary, { required: 1, among: [replica.name] }, credentials);
  const value = await parameter.read(primary);
  for (const node of nodes) await twice('prepare', node);
  if (id === 'mysql' && from === '8.0') {
    await ask(primary, `CREATE USER legacy IDENTIFIED WITH mysql_native_password BY 'legacy'`);
    await expect(upgrader.check(jobOf(primary))).rejects.toThrow('legacy@%');
    await ask(primary, 'DROP USER legacy');
    await ask(primary, `CREATE PROCEDURE ${credentials.application.database}.ranked(qualify INT) DO 1`);
    await expect(upgrader.check(jobOf(primary))).rejects.toThrow('ranked: QUALIFY');
    await ask(primary, `DROP PROCEDURE ${credentials.application.database}.ranked`);
    await ask(primary, 'CREATE DATABASE qualify');
    expect(await upgrader.check(jobOf(primary))).toMatchObject({ risks: [{ id: 'reserved-words', objects: ['qualify'] }] });
  }
  await twice('check', primary);
  await writeRows(harness, primary, [4]);
  if (id === 'mysql' || id === 'mariadb') {
    // That kills a synchronous primary.
    await engine.halt(cluster.primary);
    await expect(upgrader.convert?.(jobOf(primary))).rejects.toThrow('no clean shutdown');
    await engine.start(cluster.primary, credentials);
  }

  for (const node of nodes) await engine.stop(node, credentials, PATIENCE_MS);
  await twice('convert', primary);
  await twice('commit', primary);
  await engine.start(primary, credentials);
  await engine.setSyncPolicy(primary, { required: 0, among: [] }, credentials);
  await twice('finish', primary);
  await writeRows(harness, primary, [5]);
  expect(await parameter.read(primary)).toBe(value);

  await twice('commit', replica);
  await engine.rejoinAsReplica(replica, primary, credentials, never());
  await twice('finish', replica);
  await engine.waitUntilCaughtUp(replica, primary, credentials, never());
  await switchOver(harness, primary, replica, []);
  for (const node of [primary, replica]) {
    expect(await engine.health(node, credentials)).toMatchObject(newVersion());
    expect(await readRows(harness, node)).toEqual([1, 2, 3, 4, 5]);
  }
};

const asGroup = async (engine: MultiPrimaryEngine, method: string): Promise<void> => {
  const { credentials } = harness;
  const members = await Promise.all([1, 2].map((number) => harness.createNode(`in-place-${number}`)));
  const [first, second] = members as [EngineNode, EngineNode];
  for (const node of members) await installWithCertificate(engine, node);
  await engine.bootstrapGroup(first, members, credentials);
  await engine.joinGroup(second, members, credentials, never());
  await writeRows(harness, first, method === 'rolling' ? [1] : [1, 2, 3]);
  await twice('check', first);
  for (const [at, node] of members.entries()) {
    await twice('prepare', node);
    await engine.stop(node, credentials, PATIENCE_MS);
    await twice('convert', node);
    await twice('commit', node);
    if (method !== 'rolling') continue;
    await writeRows(harness, node === first ? second : first, [2 + at]);
    await engine.joinGroup(upgraded(node), members, credentials, never());
    await twice('finish', node);
  }
  if (method !== 'rolling') await engine.startGroup(members.map(upgraded), credentials, never(), { lost: [], wrong: [] });
  await writeRows(harness, second, [4]);
  for (const node of members) {
    await twice('finish', node);
    expect(await engine.memberHealth(node, credentials)).toMatchObject({ ...newVersion(), writable: true });
    await holdsSoon(async () => expect(await readRows(harness, node)).toEqual([1, 2, 3, 4]));
  }
};

it.each(CHOSEN)(
  '%s keeps its rows, and each call may be repeated',
  async (choice) => {
    const method = choice.split('-')[3];
    [id = '', from = '', to = ''] = choice.split('-');
    const driver = ENGINE_DRIVERS[id]?.find(({ topology }) => topology === (method === undefined ? 'primary-replica' : 'group'));
    const local = await localHarness();
    upgrader = driver?.inPlace as InPlaceUpgrader;
    harness = familyOf(id).harness(from, (name, port) => local.provider.create(request([port], name)), local.destroy);
    await (method === undefined ? withReplica() : asGroup(driver?.server as MultiPrimaryEngine, method));
  },
  TIMEOUT_MS,
);
