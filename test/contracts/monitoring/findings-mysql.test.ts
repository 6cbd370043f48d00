// Provokes each finding on real servers, and runs its remedy. HOLDFAST_TEST_ENGINES chooses the server: mariadb-10.11 (the default), mysql-8.4.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { GIB, HOUR_MS, MIB, type EngineNode } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { deployEmpty, join, never, PATIENCE_MS, type EngineHarness } from '../engines/engine.harness.js';
import { ask, connectTo, MYSQL_CREDENTIALS as credentials, mysqlHarness, type Client } from '../engines/mysql/engine-mysql.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { FindingsScene, SOON_UNUSED } from './findings.scene.js';

jest.setTimeout(300_000);

const [software, version] = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb-10.11').split('-') as ['mariadb' | 'mysql', string];
const isMariadb = software === 'mariadb';
const admin = { user: credentials.administrator.username, password: credentials.administrator.password };
let scene: FindingsScene;
let local: LocalHarness;
let harness: EngineHarness;
let [primary, replica] = [] as unknown as [EngineNode, EngineNode];
const clients: Client[] = [];

const session = async (statements: readonly string[], node = primary, login?: typeof admin): Promise<{ client: Client; id: string }> => {
  const client = await connectTo(node.machine.address, node.port, login);
  clients.push(client);
  for (const statement of statements) await client.query(statement);
  return { client, id: String((await client.query('SELECT CONNECTION_ID() AS id'))[0]['id']) };
};
const sql = async (...statements: string[]): Promise<void> => (await session(statements)).client.close();
const ending = (id: string): string => `CALL holdfast.kill_session(${id});`;
const caughtUp = () => harness.engine.waitUntilCaughtUp(replica, primary, credentials, never());
const largeNode = async (name: string): Promise<EngineNode> => ({ ...(await harness.createNode(name)), ...(!isMariadb && { memoryBytes: 2 * GIB }) });
const restart = async (node: EngineNode): Promise<void> => {
  await harness.engine.stop(node, credentials, PATIENCE_MS);
  await harness.engine.start(node, credentials);
};

beforeAll(async () => {
  [scene, local] = await Promise.all([FindingsScene.open(software, version), localHarness()]);
  harness = mysqlHarness(software, version, (name, port) => local.provider.create(request([port], name)), local.destroy);
  // MySQL has the performance schema only on larger nodes: here on the primary, and not on the replica.
  ({ primary } = await deployEmpty({ ...harness, createNode: () => largeNode(scene.names[0]) }, 'findings', 0));
  replica = await harness.createNode(scene.names[1]);
  await join(harness, replica, primary);
  scene.servers = [primary, replica];
  await sql('CREATE TABLE t (id INT PRIMARY KEY, n INT)', 'INSERT INTO t VALUES (1, 0)');
});
afterEach(() => clients.splice(0).forEach((client) => client.close()));
afterAll(() => Promise.all([local.destroy(), scene.api.close()]));

it('finds nothing in a sound cluster, which may have a broken view', async () => {
  await sql('CREATE TABLE gone (id INT)', 'CREATE VIEW broken AS SELECT id FROM gone', 'DROP TABLE gone');
  expect([await scene.check(), scene.unchecked]).toEqual([[], []]);
});

it('reaches a server without TLS, also when that has no login in its cache', async () => {
  await ask(primary, 'FLUSH LOCAL PRIVILEGES');
  const server = { ...primary, authority: undefined } as unknown as EngineNode;
  expect(await harness.engine.health(server, credentials)).toMatchObject({ reachable: true });
});

it('finds idle and long transactions, and the purge that they hold back', async () => {
  const { id, client } = await session(['BEGIN', 'SELECT * FROM t']);
  await sql(...Array.from({ length: 300 }, () => 'UPDATE t SET n = n + 1'));
  expect(await scene.check()).toEqual([]);
  expect(await scene.soon('idle-transaction', 1, { idleMs: 1 })).toMatchObject([{ title: `Session ${id} is idle in a transaction`, node: primary.name }]);
  const purge = async (holdingMs: number): Promise<unknown> =>
    (await scene.found('cleanup-held', { unpurgedTransactions: 300, holdingMs })).filter(({ node }) => node === primary.name).map(({ statement }) => statement);
  expect([await purge(1), await purge(HOUR_MS)]).toEqual([[ending(id)], [undefined]]);
  const ended = expect(client.query(`SELECT SLEEP(600), 'private' FROM t`)).rejects.toThrow();
  await holdsSoon(async () =>
    expect(await scene.found('long-transaction', { transactionMs: 1 })).toMatchObject([{ text: expect.stringContaining('private') }]),
  );
  expect(await scene.withoutData()).not.toContain('private');
  await session([ending(id)], primary, admin);
  await ended;
});

it('finds a prepared transaction that its session has left', async () => {
  await sql(`XA START 'left'`, 'INSERT INTO t VALUES (2, 0)', `XA END 'left'`, `XA PREPARE 'left'`);
  const [{ title, statement }] = await scene.soon('cleanup-held', 1, { transactionMs: 1 });
  expect([title, (await ask(primary, statement)).length]).toEqual([expect.stringContaining('prepared XA'), 1]);
  await ask(primary, `XA ROLLBACK 'left'`);
});

it('names the head of a queue for rows, on a node with or without the performance schema', async () => {
  const { id } = await session(['BEGIN', 'UPDATE t SET n = 0']);
  const waiting = [await session([]), await session([])].map(({ client }) => client.query('UPDATE t SET n = 1'));
  await holdsSoon(async () => expect(await scene.found('lock-queue', { lockWaitMs: 1 })).toMatchObject([{ title: `Session ${id} blocks 2 sessions` }]));
  await session([ending(id)], primary, admin);
  await Promise.all(waiting);

  await caughtUp();
  const reader = await session(['BEGIN', 'SELECT * FROM t LOCK IN SHARE MODE'], replica);
  await sql('UPDATE t SET n = 2');
  const expected = [{ node: replica.name, title: expect.stringMatching(/^Session \d+ blocks/) }];
  await holdsSoon(async () => expect(await scene.found('lock-queue', { lockWaitMs: 1 })).toMatchObject(expected));
  // InnoDB's list of transactions is cached, so the next test could still see this wait.
  await reader.client.query('COMMIT');
  await scene.soon('lock-queue', 0, { lockWaitMs: 1 });
});

it('names the blocker of a change of a table, or the likely one, and is not blocked itself', async () => {
  const { id, client } = await session(['BEGIN', 'SELECT * FROM t']);
  const altered = (await session([])).client.query('ALTER TABLE t ADD COLUMN more INT');
  const expected = isMariadb ? { advice: expect.stringContaining(`likely blocker is session ${id} `) } : { title: `Session ${id} blocks 1 session` };
  expect([await scene.soon('lock-queue', 1, { lockWaitMs: 1 }), scene.unchecked]).toMatchObject([[expected], []]);
  await client.query('COMMIT');
  await altered;
});

it('names no session whose lock on the table is in nobody’s way', async () => {
  await session(['BEGIN', 'SELECT * FROM t']);
  const { id, client } = await session(['LOCK TABLES t READ']);
  const updated = (await session([])).client.query('UPDATE t SET n = 3');
  const found = await scene.soon('lock-queue', 1, { lockWaitMs: 1 });
  expect(found).toMatchObject([{ title: `${isMariadb ? 'A lock' : `Session ${id}`} blocks 1 session` }]);
  await client.query('UNLOCK TABLES');
  await updated;
});

it('finds connections running out', async () => {
  await ask(primary, 'SET GLOBAL max_connections = 30');
  while (clients.length < 24) await session([]);
  expect(await scene.found('connections')).toMatchObject([{ node: primary.name, evidence: expect.stringContaining('the user app has the most') }]);
  await ask(primary, 'SET GLOBAL max_connections = 200');
});

it('finds keys near their end, and alerts', async () => {
  await sql(
    "CREATE TABLE `o'd``d` (`I d` INT AUTO_INCREMENT PRIMARY KEY COMMENT 'it''s') AUTO_INCREMENT = 2000000000",
    'CREATE TABLE small (id TINYINT UNSIGNED AUTO_INCREMENT PRIMARY KEY)',
    'CREATE TABLE roomy (id INT UNSIGNED AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 2000000000',
  );
  expect(await scene.found('key-exhaustion')).toHaveLength(1);
  await sql('INSERT INTO small VALUES (200)');
  if (isMariadb) {
    await sql('CREATE SEQUENCE wide', 'CREATE TABLE narrow (id INT DEFAULT NEXTVAL(wide))', 'SELECT SETVAL(wide, 1200000000)');
    await sql('CREATE SEQUENCE short MAXVALUE 100 NOCACHE', 'SELECT SETVAL(short, 51)', 'CREATE SEQUENCE turning MAXVALUE 10 CYCLE', 'SELECT NEXTVAL(turning)');
  }
  const found = await scene.found('key-exhaustion');
  expect(found.map(({ evidence }) => `${/\(.* %\)/.exec(evidence)?.[0]} ${/limit of (.*);/.exec(evidence)?.[1]}`)).toEqual([
    "(93.1 %) the int column o'd`d.I d",
    '(78.4 %) the tinyint unsigned column small.id',
    ...(isMariadb ? ['(55.8 %) the int column narrow.id', '(51.5 %) the sequence'] : []),
  ]);
  expect(await scene.firing('key-exhaustion')).toEqual([found[0].evidence]);
  if (isMariadb) expect((await scene.check({}, 'group'))[0].advice).toContain('every table');
  await sql(...found.map(({ statement }) => statement));
  expect([await scene.check(), await scene.firing('key-exhaustion')]).toEqual([[], []]);
  expect(JSON.stringify(await ask(primary, "SHOW FULL COLUMNS FROM app.`o'd``d`"))).toMatch(/bigint.*auto_increment.*it's/);
});

it('finds a table that is mostly free space', async () => {
  const doubling = Array.from({ length: 13 }, () => 'INSERT INTO big (body) SELECT body FROM big');
  await sql('CREATE TABLE big (id INT AUTO_INCREMENT PRIMARY KEY, body TEXT)', "INSERT INTO big (body) VALUES (REPEAT('x', 3000))", ...doubling);
  await sql('ANALYZE TABLE big');
  const limits = { wastedBytes: 16 * MIB };
  expect(await scene.found('bloat', limits)).toEqual([]);
  await sql('DELETE FROM big WHERE id > 10');
  await holdsSoon(async () => {
    await sql('ANALYZE TABLE big');
    expect(await scene.found('bloat', limits)).toMatchObject([{ title: 'The table big is bloated' }]);
  }, PATIENCE_MS);
  if (isMariadb) expect(await scene.check(limits, 'group')).toEqual([expect.not.objectContaining({ statement: expect.anything() })]);
  await sql((await scene.found('bloat', limits))[0].statement);
  expect(await scene.found('bloat', limits)).toEqual([]);
});

it('does not take the extents that each partition keeps in reserve for bloat', async () => {
  const doubling = Array.from({ length: 12 }, () => 'INSERT INTO parts (body) SELECT body FROM parts');
  await sql('CREATE TABLE parts (id INT AUTO_INCREMENT PRIMARY KEY, body TEXT) PARTITION BY KEY () PARTITIONS 7');
  await sql("INSERT INTO parts (body) VALUES (REPEAT('x', 3000))", ...doubling, 'ANALYZE TABLE parts');
  expect(await scene.found('bloat', { wastedBytes: 16 * MIB })).toEqual([]);
  await sql('DROP TABLE parts');
});

if (isMariadb) {
  it('opens no more tables than the server can keep open, and still ends the alert of one that is dropped', async () => {
    const names = Array.from({ length: 60 }, (_, at) => `many_${at}`);
    await sql(...names.map((name) => `CREATE TABLE ${name} (id INT PRIMARY KEY)`));
    await sql('CREATE TABLE a_full (id INT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 2000000000');
    await ask(primary, 'SET GLOBAL table_open_cache = 20');
    const opened = async (): Promise<number> => Number((await ask(primary, "SHOW GLOBAL STATUS LIKE 'Opened_tables'"))[0]['Value']);
    const before = await opened();
    expect([(await scene.found('key-exhaustion')).length, scene.unchecked]).toEqual([1, [expect.stringContaining('table_open_cache')]]);
    expect((await opened()) - before).toBeLessThan(names.length);
    await sql('DROP TABLE a_full');
    expect([await scene.check(), await scene.firing('key-exhaustion')]).toEqual([[], []]);
    await sql(`DROP TABLE ${names.join()}`);
    await ask(primary, 'SET GLOBAL table_open_cache = 2000');
  });
}

it('finds duplicate indexes, and no others', async () => {
  await sql(`CREATE TABLE d (id INT PRIMARY KEY, a INT, b VARCHAR(20), KEY ab (a, b), KEY \`a.a\` (a), UNIQUE again (id), UNIQUE b (b), KEY ba (b, a),
    KEY part (b(5)), FULLTEXT words (b))`);
  const found = await scene.check();
  expect(found.map(({ statement }) => statement).sort()).toEqual(['ALTER TABLE `app`.`d` DROP INDEX `a.a`;', 'ALTER TABLE `app`.`d` DROP INDEX `again`;']);
  await sql(...found.map(({ statement }) => statement));
  expect(await scene.check()).toEqual([]);
  await sql('DROP TABLE d');
});

it('says that it cannot count uses without the performance schema, and with it counts every node, through a restart', async () => {
  await sql('CREATE TABLE u (a INT, b INT, c INT, KEY a (a), KEY b (b), FOREIGN KEY (c) REFERENCES t (id))', 'INSERT INTO u VALUES (1, 1, 1), (2, 2, 1)');
  expect([await scene.watchLonger(), scene.unchecked]).toEqual([[], [expect.stringMatching(/unused indexes.*without the performance schema/)]]);
  if (isMariadb) {
    for (const node of scene.servers) await harness.engine.configure(node, { parameters: { performance_schema: 'ON' } }, credentials);
    for (const node of [replica, primary]) await restart(node);
  } else {
    await local.provider.destroy(replica.machine.id);
    replica = await largeNode(replica.name);
    await join(harness, replica, primary);
    scene.servers = [primary, replica];
  }
  await caughtUp();
  expect([await scene.watchLonger(), await scene.watchLonger(), scene.unchecked]).toEqual([[], [], []]);
  await session(['SELECT * FROM u FORCE INDEX (a) WHERE a = 1'], replica);
  expect(await scene.watchLonger()).toEqual(['The index u.b is unused']);
  await restart(replica);
  expect(await scene.watchLonger()).toEqual(['The index u.b is unused']);
  for (const step of [/IGNORED|INVISIBLE/, /DROP INDEX/]) {
    const [{ statement }] = await scene.found('unused-index', SOON_UNUSED);
    expect(statement).toMatch(step);
    await sql(statement);
  }
  expect(await scene.watchLonger()).toEqual(['The index u.a is unused']);
});
