// Backups, proofs, comparisons and dumps of whatever users can store. HOLDFAST_TEST_ENGINES is mariadb or mysql.
import { execFileSync } from 'node:child_process';
import { type EngineNode, type Machine, WorkerStopping } from '@holdfast/domain';
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { toolsDirectory } from '../../support/event-store-server.js';
import { BackupScene, NEW_CREDENTIALS } from './backups-engines.scene.js';
import { StubApi } from '../clients/cli.stub-api.js';
import { connectTo, inOneSession, MYSQL_CREDENTIALS as CREDENTIALS, mysqlHarness, PORT } from '../engines/mysql/engine-mysql.harness.js';
import { join, never } from '../engines/engine.harness.js';

const software = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb') as 'mariadb' | 'mysql';
const isMariadb = software === 'mariadb';
const version = isMariadb ? '10.11' : '9.7';
const TEST_MS = 600_000;
const ADMIN = { user: CREDENTIALS.administrator.username, password: CREDENTIALS.administrator.password };
const ODD = '`odd ``?\t é`';
const ENGINES = isMariadb ? ['MyISAM', 'Aria', 'CSV'] : ['MyISAM', 'CSV', 'ARCHIVE'];

const engine = new MysqlEngine(isMariadb ? MARIADB : MYSQL);
const scene = new BackupScene(engine, version, [PORT], CREDENTIALS);
const harness = mysqlHarness(
  software,
  version,
  async (name) => (await scene.installed(name)).machine,
  () => scene.close(),
);
const api = new StubApi();
let primary: EngineNode, replica: EngineNode;

const CONTENTS = [
  'USE app',
  `CREATE TABLE ${ODD} (id INT PRIMARY KEY, bytes VARBINARY(9), latin TEXT CHARACTER SET latin1, bits BIT(9), place POINT, hidden INT INVISIBLE)`,
  `INSERT INTO ${ODD} (id, bytes, latin, bits, place, hidden) VALUES (1, x'00ff5c27e9', x'e9', 257, POINT(1, 2), 7)`,
  "CREATE TABLE moods (id INT PRIMARY KEY, icon VARCHAR(8) NOT NULL DEFAULT '👍', mood ENUM('none', '🔥'))",
  "INSERT INTO moods (id, mood) VALUES (1, '🔥')",
  'CREATE TABLE measures (id INT PRIMARY KEY, value FLOAT)',
  'CREATE TABLE files (id INT PRIMARY KEY, body LONGBLOB)',
  'INSERT INTO measures VALUES (1, 16777215)',
  "INSERT INTO files VALUES (1, REPEAT('x', 2000000))",
  ...ENGINES.flatMap((name) => [`CREATE TABLE in_${name} (id INT NOT NULL) ENGINE = ${name}`, `INSERT INTO in_${name} VALUES (1), (2)`]),
  'CREATE USER stranger ACCOUNT LOCK',
  'CREATE DEFINER = stranger PROCEDURE proc() SELECT 1',
  'CREATE DEFINER = nobody FUNCTION func() RETURNS INT DETERMINISTIC RETURN 2',
  'CREATE DEFINER = stranger TRIGGER trig BEFORE DELETE ON moods FOR EACH ROW SET @a = 3',
  'CREATE DEFINER = stranger EVENT daily ON SCHEDULE EVERY 1 DAY DISABLE DO DO 4',
  'CREATE VIEW sound AS SELECT id FROM moods',
  'CREATE DEFINER = nobody VIEW orphan AS SELECT 1 AS id',
  ...['CREATE TABLE gone (id INT)', 'CREATE VIEW broken AS SELECT id FROM gone', 'DROP TABLE gone'],
];

const rowsIn = async (node: EngineNode, database: string, login = CREDENTIALS.superuser): Promise<unknown[]> => {
  const client = await connectTo(node.machine.address, node.port, { ...login, database });
  const selections = [`*, hidden FROM ${ODD}`, '*, DEFAULT(icon) FROM moods', 'SHA2(body, 256) FROM files', ...ENGINES.map((name) => `* FROM in_${name}`)];
  return Promise.all(selections.map((selection) => client.query(`SELECT ${selection}`))).finally(() => client.close());
};

const dumpAs = (login: { user: string; password: string }, ...more: string[]): ReturnType<StubApi['holdfast']> => {
  const address = { host: primary.machine.address, port: primary.port, url: 'mysql://' };
  const body = { engine: software, version, ...login, database: 'app', authority: primary.authority, readWrite: address, readOnly: address };
  api.on('GET /v1/clusters/shop/credentials', { body });
  return api.holdfast(['dump', 'shop', ...more], { env: { HOLDFAST_TOOLS: toolsDirectory() } });
};

/** The node, with something done before each call of one method of its machine. */
const before = (node: EngineNode, method: 'ensureService', act: () => Promise<unknown>): EngineNode => {
  const call = (...args: unknown[]): Promise<unknown> => act().then(() => Reflect.apply(node.machine[method], node.machine, args));
  return { ...node, machine: new Proxy<Machine>(node.machine, { get: (target, name) => (name === method ? call : Reflect.get(target, name, target)) }) };
};

beforeAll(async () => {
  await Promise.all([scene.open(), api.open()]);
  [primary, replica] = [await scene.installed('stores-1'), await scene.installed('stores-2')];
  await engine.startAsPrimary(primary, CREDENTIALS);
  await join(harness, replica, primary);
  await inOneSession(primary, CONTENTS);
  await engine.waitUntilCaughtUp(replica, primary, CREDENTIALS, never());
}, TEST_MS);
afterAll(() => Promise.all([scene.close(), api.close()]), TEST_MS);

it(
  "dumps others' stored programs, binary data and four-byte characters, and keeps a broken view as a comment",
  async () => {
    const { code, out, err } = await dumpAs(ADMIN, '--administrator');
    expect({ code, err }).toEqual({ code: 0, err: expect.stringContaining('app.broken') });
    expect(out).toMatch(/^-- .*VIEW .*`broken` AS select/m);
    expect(out).toMatch(/VIEW .*`orphan` AS select/);
    await inOneSession(primary, ['CREATE DATABASE again']);
    const { binDirectory } = await primary.machine.ensureSoftware(software, version);
    const login = [`--host=${primary.machine.address}`, `--port=${primary.port}`, `--user=${CREDENTIALS.superuser.user}`];
    execFileSync(`${binDirectory}/${software}`, ['--no-defaults', ...login, 'again'], { input: out, env: { MYSQL_PWD: CREDENTIALS.superuser.password } });
    expect(await rowsIn(primary, 'again')).toEqual(await rowsIn(primary, 'app'));
    const programs = ['ROUTINE', 'TRIGGER', 'EVENT'].map(
      (kind) => `SELECT ${kind}_NAME AS name FROM information_schema.${kind}S WHERE ${kind}_SCHEMA = 'again'`,
    );
    expect((await inOneSession(primary, [programs.join(' UNION ALL ')])).map(({ name }) => name).sort()).toEqual(['daily', 'func', 'proc', 'trig']);
    await inOneSession(primary, ['DROP DATABASE again']);
  },
  TEST_MS,
);

it(
  'tells the application which routines only the administrator can dump',
  async () => {
    expect(await dumpAs(CREDENTIALS.application)).toMatchObject({ code: 1, err: expect.stringMatching(/app\.func, app\.proc.*--administrator/s) });
    expect(await dumpAs(CREDENTIALS.application, '--', '--skip-routines')).toMatchObject({ code: 0 });
  },
  TEST_MS,
);

it(
  'backs up, proves and restores tables of every storage engine, also beside a MERGE table that lacks its parts',
  async () => {
    await inOneSession(primary, ['CREATE TABLE app.merged (id INT NOT NULL) ENGINE = MERGE UNION = (app.gone)']);
    await engine.waitUntilCaughtUp(replica, primary, CREDENTIALS, never());
    const backup = await scene.take(replica);
    expect(await scene.verify(primary, backup)).toContain('CHECK TABLE: 7.');
    const restored = await scene.installed('stores-3');
    await scene.restore(restored, backup);
    await engine.startAsPrimary(restored, NEW_CREDENTIALS);
    expect(await rowsIn(restored, 'app', NEW_CREDENTIALS.superuser)).toEqual(await rowsIn(primary, 'app'));
    await scene.remove(restored);
  },
  TEST_MS,
);

it(
  'gives a new replica the rows of every storage engine while they change, also after an interruption',
  async () => {
    await inOneSession(primary, [
      'USE app',
      'CREATE TABLE counts (id INT PRIMARY KEY, n INT, value FLOAT) ENGINE = MyISAM',
      'INSERT INTO counts VALUES (1, 0, 16777215)',
      'CREATE TABLE united (id INT NOT NULL) ENGINE = MERGE UNION = (in_MyISAM)',
    ]);
    const node = await scene.installed('stores-4');
    const writes = [
      'UPDATE app.counts SET n = n + 1',
      'UPDATE app.in_MyISAM SET id = id + 1 LIMIT 1',
      ...ENGINES.map((name) => `INSERT INTO app.in_${name} SELECT n FROM app.counts`),
    ];
    let isWriting = true;
    const writing = (async (): Promise<void> => {
      while (isWriting) await inOneSession(primary, [...writes, 'DO SLEEP(0.2)']);
    })();
    try {
      const worker = new AbortController();
      // MySQL fetches these tables after its clone.
      let servicesLeft = isMariadb ? 1 : 2;
      const stopping = before(node, 'ensureService', async () => (servicesLeft -= 1) === 0 && worker.abort(new WorkerStopping()));
      await expect(engine.cloneFrom(stopping, primary, CREDENTIALS, worker.signal)).rejects.toThrow();
      await join(harness, node, primary);
    } finally {
      isWriting = false;
      await writing;
    }
    await engine.waitUntilCaughtUp(node, primary, CREDENTIALS, never());
    expect(await rowsIn(node, 'app')).toEqual(await rowsIn(primary, 'app'));
    for (const sql of ['SELECT n, value + 0e0 FROM app.counts', 'SELECT * FROM app.united', `SELECT @@global.gtid_${isMariadb ? 'current_pos' : 'executed'}`]) {
      expect(await inOneSession(node, [sql])).toEqual(await inOneSession(primary, [sql]));
    }
    await scene.remove(node);
  },
  TEST_MS,
);

it(
  "finds a replica's difference in the last digit of a FLOAT, and in a value that is larger than max_allowed_packet",
  async () => {
    const different = async (): Promise<readonly string[]> => (await engine.compareRows(replica, primary, CREDENTIALS, never())).different;
    expect(await different()).toEqual([]);
    const changes = ['UPDATE app.measures SET value = 16777214', "UPDATE app.files SET body = REPEAT('y', 2000000)"];
    await inOneSession(replica, ['SET sql_log_bin = 0', ...(isMariadb ? [] : ['SET GLOBAL super_read_only = 0']), ...changes]);
    for (const node of [primary, replica]) await inOneSession(node, ['SET GLOBAL max_allowed_packet = 1048576']);
    expect(await different()).toEqual(['app.files', 'app.measures']);
  },
  TEST_MS,
);

if (!isMariadb) {
  it(
    'does not let a new replica follow that lacks the rows of a first MyISAM table, created during its copy',
    async () => {
      await inOneSession(primary, ['SET GLOBAL max_allowed_packet = DEFAULT', 'DROP DATABASE app', 'CREATE DATABASE app']);
      const node = await scene.installed('stores-5');
      const create = (): Promise<unknown> => inOneSession(primary, ['CREATE TABLE app.late (id INT) ENGINE = MyISAM', 'INSERT INTO app.late VALUES (1)']);
      await engine.cloneFrom(before(node, 'ensureService', create), primary, CREDENTIALS, never());
      await expect(engine.followUpstream(node, primary, CREDENTIALS)).rejects.toThrow(/lacks the rows of `app`.`late`/);
      expect(await engine.rejoinAsReplica(node, primary, CREDENTIALS, never())).toEqual({ way: 'clone' });
      expect(await inOneSession(node, ['SELECT id FROM app.late'])).toEqual([{ id: 1 }]);
    },
    TEST_MS,
  );
}
