import type { EngineNode, NodeProbe, OwnHealth } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { replicaJobs } from '../../../../engines/src/mysql/events/keeper.js';
import { MARIADB } from '../../../../engines/src/mysql/mariadb.dialect.js';
import { MYSQL } from '../../../../engines/src/mysql/mysql.dialect.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS as credentials } from './engine-mysql.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, type MakeEngineHarness, never, PATIENCE_MS } from '../engine.harness.js';

const MIB = 1024 ** 2;
const BULK = `INSERT INTO app.bulk VALUES (REPEAT('x', ${MIB}))`;
const { superuser } = credentials;
let [harness, primary, replica] = [] as unknown as [EngineHarness, EngineNode, EngineNode];

export const jobServers = (nodes: readonly EngineNode[]) => nodes.map((node) => ({ ...node, id: node.machine.id, openMachine: async () => node.machine }));

export const enabledEvents = async (node: EngineNode) =>
  (await ask(node, "SELECT EVENT_NAME AS name FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' ORDER BY 1")).map(({ name }) => name);

export const creatingEvent = (name: string, state = '') => `CREATE DEFINER = app EVENT app.${name} ON SCHEDULE EVERY 1 DAY ${state} DO DO 0`;

/** Takes all statements so far out of the part of the log that is searched. */
export const ageLog = (node: EngineNode) => inOneSession(node, Array<string>(10).fill('FLUSH LOCAL BINARY LOGS'));

const caughtUp = () => harness.engine.waitUntilCaughtUp(replica, primary, credentials, never());

const countsBytes = async () => {
  const [ofPrimary, ofReplica] = [harness.engine.probe(primary, superuser), harness.engine.probe(replica, superuser)];
  const bytesOf = async (probe: NodeProbe<OwnHealth>) => Number(((await probe.look()) as { logBytes?: number }).logBytes);
  const lacksMib = (wanted: number) => holdsSoon(async () => expect(((await bytesOf(ofPrimary)) - (await bytesOf(ofReplica))) / MIB).toBeCloseTo(wanted, 1));
  try {
    await lacksMib(0);
    await ask(replica, 'STOP REPLICA IO_THREAD');
    for (let file = 0; file < 3; file += 1) await inOneSession(primary, [BULK, 'FLUSH LOCAL BINARY LOGS']);
    await lacksMib(3);
    await ask(replica, 'START REPLICA IO_THREAD');
    await lacksMib(0);
  } finally {
    for (const probe of [ofPrimary, ofReplica]) probe.close();
  }
};

const boundsRelayLog = async (software: string) => {
  const node = { server: replica, machine: replica.machine, superuser, absent: [], standbyNodes: [], isShort: false, diskTotalBytes: 1024 * MIB };
  const bound = (diskFreeBytes: number) => ENGINE_DRIVERS[software]![0]!.disk!.boundLog!({ ...node, diskFreeBytes });
  await caughtUp();
  const reader = await connectTo(replica.machine.address, replica.port);
  try {
    await reader.query('LOCK TABLES bulk READ');
    await inOneSession(primary, [BULK, BULK, BULK]);
    await holdsSoon(async () => expect(JSON.stringify(await ask(replica, 'SHOW PROCESSLIST'))).toMatch(/Waiting for table .*lock/));
    await bound(512 * MIB);
    await reader.query('DO 0');
    await holdsSoon(async () => {
      await bound(2 * MIB);
      await expect(reader.query('DO 0')).rejects.toThrow();
    });
  } finally {
    reader.close();
  }
};

const knowsOfRestart = async () => {
  const { engine } = harness;
  const answers: unknown[] = [];
  const look = async () => answers.push(await engine.mayHaveLostLog?.(replica, credentials));
  await caughtUp();
  await engine.halt(primary);
  await holdsSoon(async () => expect(await engine.health(replica, credentials)).toMatchObject({ streaming: false }));
  await look();
  for (const end of [() => engine.stop(replica, credentials, PATIENCE_MS), () => engine.halt(replica)]) {
    await end();
    await engine.start(replica, credentials);
    await look();
  }
  await engine.start(primary, credentials);
  await caughtUp();
  await holdsSoon(async () => expect(await engine.mayHaveLostLog?.(replica, credentials)).not.toBe(true));
  expect(answers).toEqual([false, false, true]);
};

const keepsNewDefiner = async (dialect: typeof MYSQL) => {
  await ask(primary, 'CREATE EVENT app.changed ON SCHEDULE EVERY 1 DAY DISABLE DO DO 0');
  await caughtUp();
  const editAccounts: typeof dialect.editAccounts = async (session, edit) => {
    await ask(primary, 'ALTER DEFINER = app EVENT app.changed DO DO 1');
    await caughtUp();
    return dialect.editAccounts(session, edit);
  };
  await replicaJobs({ ...dialect, editAccounts }).tend(jobServers([primary, replica]), superuser);
  const owners = await ask(replica, "SELECT DEFINER AS owner FROM information_schema.EVENTS WHERE EVENT_NAME = 'changed'");
  await ask(primary, 'DROP EVENT app.changed');
  expect(owners).toEqual([{ owner: 'app@%' }]);
};

const keepsEvents = async (software: string) => {
  await keepsNewDefiner(software === 'mariadb' ? MARIADB : MYSQL);
  await inOneSession(primary, [creatingEvent('old_on'), creatingEvent('old_off', 'DISABLE'), creatingEvent('resumed', 'DISABLE'), creatingEvent('paused')]);
  await caughtUp();
  await ENGINE_DRIVERS[software]![0]!.jobs?.tend(jobServers([primary, replica]), superuser);
  await ageLog(replica);
  // The search then begins in the middle of a file.
  await inOneSession(primary, Array<string>(33).fill(BULK));
  await inOneSession(primary, [
    'USE app',
    'ALTER EVENT resumed ENABLE',
    'alter event paused disable',
    creatingEvent('new_on'),
    creatingEvent('new_off', 'DISABLE'),
  ]);
  await caughtUp();
  expect(await harness.engine.findDivergence(replica, primary, credentials)).toBeUndefined();
  await harness.engine.halt(primary);
  await harness.engine.promote(replica, credentials);
  expect(await enabledEvents(replica)).toEqual(['new_on', 'old_on', 'resumed']);
};

export const losses = (software: 'mysql' | 'mariadb', make: MakeEngineHarness): void => {
  describe(`a replica of ${software} that may have to take over`, () => {
    beforeAll(async () => {
      harness = await make();
      const cluster = await deploy(harness, 'losses', 1);
      [primary, replica] = [cluster.primary, cluster.replicas[0]!];
      await ask(primary, 'CREATE TABLE app.bulk (filler LONGBLOB)');
    }, TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

    it('tells how many bytes it lacks, over several files of the log', countsBytes, TEST_TIMEOUT_MS);
    it('ends a reader whose lock would let the relay log fill the disk', () => boundsRelayLog(software), TEST_TIMEOUT_MS);
    it('knows when a restart may have cost it confirmed commits', knowsOfRestart, TEST_TIMEOUT_MS);
    it('runs exactly the events that were enabled, after a failover', () => keepsEvents(software), TEST_TIMEOUT_MS);
  });
};
