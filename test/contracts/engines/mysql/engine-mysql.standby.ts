import { setTimeout as sleep } from 'node:timers/promises';
import type { EngineNode, Replay, SourceLink } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { CERTIFICATE_FILES } from '../../../../engines/src/kit/connection-checks.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { folderRepository, type TestRepository } from '../../../support/repositories.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, join, type MakeEngineHarness, never, readRows, writeRows } from '../engine.harness.js';
import { standbyContract, type StandbyHarness } from '../standby.contract.js';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS } from './engine-mysql.harness.js';
import { creatingEvent, enabledEvents } from './engine-mysql.losses.js';

const PATIENCE_MS = 8000;
const HOUR = { delayMs: 3_600_000 };
let credentials = MYSQL_CREDENTIALS;
let [harness, store, source, member, node] = [] as unknown as [StandbyHarness, TestRepository, EngineNode, EngineNode, EngineNode];

const driverOf = (software: string) => ENGINE_DRIVERS[software]![0]!;
const following = (each = node) => ({ node: each, source, credentials, signal: never() });
const follow = () => harness.standby.follow(following());
const setReplay = (standby: Replay) => harness.standby.setReplay!((node = { ...node, standby }), credentials);
const lastRow = async (each = node) => (await readRows(harness, each)).at(-1);
const applies = (row: number, each = node) => holdsSoon(async () => expect(await lastRow(each)).toBe(row), PATIENCE_MS);

const look = async () => {
  const probe = harness.standby.probe(node, credentials.superuser);
  return (await probe.look().finally(() => probe.close())) as SourceLink;
};

const positionOf = async (each: EngineNode) => ((await harness.engine.health(each, credentials)) as { position: string }).position;
const hasReceived = async (position: string) => harness.lag.hasReached((await look()).received, position);
const receivesAll = () => holdsSoon(async () => expect(await hasReceived(await positionOf(source))).toBe(true), PATIENCE_MS);

/** A time between the commits before and after the call. MariaDB logs whole seconds. */
const moment = async () => {
  await sleep(1_010 - (Date.now() % 1000));
  return new Date(Math.floor(Date.now() / 1000) * 1000).toISOString();
};

const confirms = async (each: EngineNode) =>
  (await ask(each, "SHOW GLOBAL STATUS WHERE Variable_name IN ('Rpl_semi_sync_slave_status', 'Rpl_semi_sync_replica_status')"))[0]?.['Value'] === 'ON';

const neverConfirms = async () => {
  const { engine } = harness;
  const policy = { required: 1, among: [member.name] };
  for (const each of [source, member, node]) await engine.setSyncPolicy(each, policy, credentials);
  await holdsSoon(async () => expect(await confirms(node)).toBe(true));
  node = { ...node, standby: {} };
  expect([await follow(), await confirms(node)]).toEqual(['follows', false]);
  await engine.halt(node).then(() => engine.start(node, credentials));
  await engine.setSyncPolicy(node, policy, credentials);
  await engine.setConfirming?.(node, true, credentials);
  await holdsSoon(async () => expect((await look()).link).toBe('streaming'));
  const { replicas } = (await engine.health({ ...source, members: [source, member] }, credentials)) as { replicas: { name: string; synchronous: boolean }[] };
  expect(Object.fromEntries(replicas.map(({ name, synchronous }) => [name, synchronous]))).toEqual({ [member.name]: true, [node.name]: false });
  expect(await harness.connectedInClear?.(node)).toEqual([]);
  await engine.halt(member);
  const write = ask(source, 'INSERT INTO app.row_written VALUES (4)');
  await applies(4);
  expect(await Promise.race([write.then(() => 'confirmed'), sleep(500, 'waiting')])).toBe('waiting');
  await engine.start(member, credentials);
  await write;
  await engine.setSyncPolicy(source, { required: 0, among: [] }, credentials);
};

const namesRefusal = async () => {
  const trusted = await node.machine.readFile(CERTIFICATE_FILES.authority);
  await node.machine.writeFile(CERTIFICATE_FILES.authority, 'none');
  await ask(node, 'STOP REPLICA IO_THREAD');
  await expect(follow().finally(() => node.machine.writeFile(CERTIFICATE_FILES.authority, trusted))).rejects.toThrow('does not trust');
  expect(await follow()).toBe('follows');
};

const keepsDelay = async (software: string) => {
  const { engine } = harness;
  await setReplay(HOUR);
  await writeRows(harness, source, [5]);
  await engine.waitUntilCaughtUp(node, source, credentials, never());
  await engine.setSyncPolicy(member, { required: 0, among: [] }, credentials);
  await engine.waitForPosition(member, await engine.fence(source, credentials, PATIENCE_MS, [member]), credentials, PATIENCE_MS);
  await engine.promote(member, credentials);
  [source, member] = [member, source];
  await engine.rejoinAsReplica(member, source, credentials, never());
  expect(await follow()).toBe('follows');
  credentials = { ...credentials, replication: { ...credentials.replication, password: 'rotated' } };
  for (const each of [source, member, node]) await driverOf(software).internalPasswords!.accept(each, credentials);
  expect(await follow()).toBe('follows');
  await engine.halt(node).then(() => engine.start(node, credentials));
  await writeRows(harness, source, [6]);
  await receivesAll();
  expect([await lastRow(), await engine.health(node, credentials)]).toEqual([4, expect.objectContaining({ streaming: true })]);
};

const stopsSlowly = async () => {
  const stopAt = await moment();
  await writeRows(harness, source, [7]);
  await receivesAll();
  const reader = await connectTo(node.machine.address, node.port);
  await reader.query('LOCK TABLES row_written READ');
  expect(await setReplay({ stopAt }).finally(() => reader.close())).toBe('set');
  await holdsSoon(async () => expect((await look()).link).toBe('stopped'), PATIENCE_MS);
  await harness.engine.halt(node).then(() => harness.engine.start(node, credentials));
  expect([await follow(), (await look()).link, await lastRow()]).toEqual(['follows', 'stopped', 6]);
  await setReplay({});
  expect(await follow()).toBe('follows');
  await applies(7);
};

const catchesUp = async (software: string) => {
  const log = driverOf(software).backups!.log!;
  await log.start(source, credentials, await store.repository.attach(source.machine));
  const replayArchive = async () => harness.standby.replayArchive!({ ...following(), repository: await store.repository.attach(node.machine) });
  await harness.engine.halt(node);
  await writeRows(harness, source, [8]);
  await ask(source, 'CREATE TABLE app.archived (id INT PRIMARY KEY)');
  await log.flush(source, credentials, never());
  const firstStop = await moment();
  await writeRows(harness, source, [9]);
  const stopAt = await moment();
  await writeRows(harness, source, [10]);
  await log.flush(source, credentials, never());
  await log.stop(source, credentials);
  await holdsSoon(async () => {
    const newest = String((await ask(source, 'SHOW BINARY LOGS')).at(-1)?.['Log_name']);
    expect(await inOneSession(source, [`PURGE BINARY LOGS TO '${newest}'`, 'SHOW BINARY LOGS'])).toHaveLength(1);
  });
  await writeRows(harness, source, [11]);
  node = { ...node, standby: HOUR };
  expect(await follow()).toBe('lacks-log');
  await replayArchive();
  expect([await follow(), (await look()).link, await lastRow()]).toEqual(['follows', 'waiting', 7]);
  expect([await setReplay({ stopAt: firstStop }), (await look()).link, await lastRow()]).toEqual(['set', 'stopped', 8]);
  await harness.engine.halt(node);
  node = { ...node, standby: { stopAt } };
  expect(await follow()).toBe('lacks-log');
  await replayArchive();
  expect([await follow(), (await look()).link, await lastRow()]).toEqual(['follows', 'stopped', 9]);
  await setReplay({});
  expect(await follow()).toBe('lacks-log');
  await replayArchive();
  expect(await follow()).toBe('follows');
  await applies(11);
  expect([await positionOf(node), await readRows(harness, node)]).toEqual([await positionOf(source), await readRows(harness, source)]);
};

const lowersReceived = async () => {
  const { engine } = harness;
  await setReplay(HOUR);
  await writeRows(harness, source, [12]);
  await receivesAll();
  const position = await positionOf(source);
  await engine.halt(source);
  await holdsSoon(async () => expect((await look()).link).toBe('broken'), PATIENCE_MS);
  await setReplay({ delayMs: 2 * HOUR.delayMs });
  expect(await hasReceived(position)).toBe(true);
  await engine.halt(node).then(() => engine.start(node, credentials));
  expect(await hasReceived(position)).toBe(false);
  await engine.start(source, credentials);
  expect(await follow()).toBe('follows');
  await receivesAll();
};

const takesOver = async () => {
  const { engine, standby } = harness;
  await ask(source, creatingEvent('nightly'));
  member = { ...member, standby: HOUR };
  expect(await standby.follow(following(member))).toBe('follows');
  const stopAt = await moment();
  await writeRows(harness, source, [13]);
  await receivesAll();
  await engine.waitUntilCaughtUp(member, source, credentials, never());
  await engine.halt(source);
  await setReplay({ stopAt });
  expect(await standby.setReplay!({ ...member, standby: { stopAt } }, credentials)).toBe('set');
  expect(await ask(node, 'SELECT @@event_scheduler AS state')).toEqual([{ state: 'OFF' }]);
  await standby.finishReplay!(node, credentials, never());
  const [{ standby: _, ...successor }, { standby: __, ...sibling }] = [node, member];
  await engine.setSyncPolicy(successor, { required: 1, among: [sibling.name] }, credentials);
  await engine.promote(successor, credentials);
  await engine.followUpstream(sibling, successor, credentials);
  await writeRows(harness, successor, [14]);
  await applies(14, sibling);
  expect([(await readRows(harness, successor)).slice(-2), await enabledEvents(successor), await confirms(sibling)]).toEqual([[12, 14], ['nightly'], true]);
  [source, node] = [successor, { ...source, standby: {} }];
  expect(await follow()).toBe('diverged');
  expect((await engine.rejoinAsReplica(node, source, credentials, never())).kept).toBeDefined();
  expect([await lastRow(), await confirms(node), await ask(node, 'SELECT @@event_scheduler AS state')]).toEqual([14, false, [{ state: 'OFF' }]]);
};

export const standbys = (software: 'mysql' | 'mariadb', make: MakeEngineHarness): void => {
  const withStandby = async (): Promise<StandbyHarness> => ({ ...(await make()), standby: driverOf(software).standby!, lag: driverOf(software).lag! });
  describe(`a standby of ${software}`, () => standbyContract(withStandby, { canDelay: true }));

  describe(`a standby of ${software} and its logs`, () => {
    beforeAll(async () => {
      [harness, store] = await Promise.all([withStandby(), folderRepository()]);
      const cluster = await deploy(harness, 'site', 1);
      [source, member, node] = [cluster.primary, cluster.replicas[0]!, await harness.createNode('far-1')];
      await join(harness, node, source);
    }, TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy().finally(() => store.destroy()), TEST_TIMEOUT_MS);

    it('confirms no commit, although it once did', neverConfirms, TEST_TIMEOUT_MS);
    it('says that it does not trust its source, and follows once it does', namesRefusal, TEST_TIMEOUT_MS);
    it('keeps its delay through a switchover of the source, a new password and a restart', () => keepsDelay(software), TEST_TIMEOUT_MS);
    it('stops at its time after a replay that outlasts the call', stopsSlowly, TEST_TIMEOUT_MS);
    it('catches up from the archive, as far as its delay or its stop allows', () => catchesUp(software), TEST_TIMEOUT_MS);
    it('keeps what it has received when its delay changes without a source, and does not claim it after a restart', lowersReceived, TEST_TIMEOUT_MS);
    it('takes over with its events and a stopped sibling, and the lost writes are kept', takesOver, TEST_TIMEOUT_MS);
  });
};
