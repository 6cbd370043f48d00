// What clients can make a server write to its binary log.
import { Readable } from 'node:stream';
import type { Side } from '@holdfast/domain';
import { createConnection } from 'mysql2/promise';
import { holdsSoon } from '../../support/holds-soon.js';
import { PATIENCE_MS } from '../engines/engine.harness.js';
import { expectAlike, runOn, type Scene, TEST_MS } from './migration-mysql.scene.js';

type Case = readonly [title: string, ...statements: string[]];

const add = (note: string, table = 'notes'): string => `INSERT INTO ${table} (note) VALUES (${note})`;
const xa = (id: string, ...statements: string[]): string[] => [`XA START ${id}`, ...statements, `XA END ${id}`];
const LARGE = add("REPEAT('x', 700000)");

const COMMON: readonly Case[] = [
  ['XA transactions', ...xa("'a', 'b', 7", add('1'), 'SAVEPOINT s', LARGE, 'ROLLBACK TO s', LARGE), "XA PREPARE 'a', 'b', 7", "XA COMMIT 'a', 'b', 7"],
  ['an XA transaction in one phase', ...xa("'c'", add('2')), "XA COMMIT 'c' ONE PHASE"],
  ['an XA transaction that is rolled back', ...xa("'d'", add('3')), "XA PREPARE 'd'", "XA ROLLBACK 'd'", add('4')],
  ['a roll-back after a temporary table', 'BEGIN', add('5'), LARGE, 'CREATE TEMPORARY TABLE scratch (id INT)', add('6'), 'ROLLBACK', add('7')],
  ['TRUNCATE with comments', '/* job */ TRUNCATE TABLE notes /* application:shop */', add('8'), 'TRUNCATE notes -- again', add('9')],
  ['TRUNCATE of names in double quotes, or beyond ASCII', "SET sql_mode = 'ANSI_QUOTES'", 'TRUNCATE "shop"."notes"', add('10'), 'TRUNCATE größe'],
  ['TRUNCATE of a partition', 'ALTER TABLE parts TRUNCATE PARTITION low', 'INSERT INTO parts VALUES (1), (FLOOR(100 + RAND() * 1e9))'],
  [
    'maintenance',
    'ANALYZE TABLE notes',
    'OPTIMIZE TABLE notes',
    'FLUSH TABLES',
    'REPAIR TABLE notes',
    'ALTER TABLE notes DISABLE KEYS',
    'ALTER TABLE notes FORCE',
  ],
  [
    'definitions that change nothing',
    'CREATE DATABASE IF NOT EXISTS shop',
    'CREATE TABLE IF NOT EXISTS notes (id INT)',
    'DROP TABLE IF EXISTS nope, shop.neither',
  ],
  [
    'definitions in another database',
    'CREATE DATABASE far',
    'CREATE TABLE far.a LIKE shop.notes',
    'CREATE TABLE far.b AS SELECT * FROM notes',
    'DROP TABLE far.a',
    'DROP DATABASE far',
  ],
  ['minimal row images', 'SET binlog_row_image = MINIMAL', add('11'), "UPDATE notes SET note = 'minimal'", 'DELETE FROM notes ORDER BY id LIMIT 1', add('12')],
  [
    'changes of every column type',
    "SET sql_mode = ''",
    'INSERT INTO kinds SELECT NULL, f, d, n, b, y, t, dt, ts, e, s, bin, latin, g FROM kinds LIMIT 1',
    'UPDATE kinds SET n = n + 1',
  ],
];
const OF_MARIADB: readonly Case[] = [
  [
    'compressed events',
    'SET GLOBAL log_bin_compress = 1, GLOBAL log_bin_compress_min_len = 10',
    'TRUNCATE TABLE shop.notes',
    LARGE,
    add("REPEAT('y', 99)"),
    "UPDATE notes SET note = REPEAT('z', 99)",
    'DELETE FROM notes ORDER BY id LIMIT 1',
    'SET GLOBAL log_bin_compress = 0',
  ],
  ['TRUNCATE with options', 'SET STATEMENT max_statement_time = 60 FOR TRUNCATE notes WAIT 5', add('13')],
];
const OF_MYSQL: readonly Case[] = [
  ['compressed transactions', 'SET binlog_transaction_compression = ON', 'BEGIN', LARGE, add('14'), 'COMMIT', "UPDATE notes SET note = REPEAT('z', 999)"],
  [
    'partial updates of JSON',
    "SET binlog_row_value_options = 'PARTIAL_JSON'",
    "UPDATE customers SET details = JSON_REPLACE(details, '$.a[0]', FLOOR(RAND() * 1000) DIV 1)",
  ],
];
const STOPPING: readonly (readonly [reason: RegExp, ...statements: string[]])[] = [
  [/logged a statement instead of its rows.*DELETE FROM notes.*binlog_format/s, 'SET binlog_format = STATEMENT', 'DELETE FROM notes WHERE id < 0'],
  [/changed a definition.*CREATE TABLE IF NOT EXISTS fresh/s, 'CREATE TABLE IF NOT EXISTS fresh (id INT)', 'DROP TABLE fresh'],
];

export const replicatedEvents = (scene: Scene, writer: Side): void => {
  const { migrator, isMariadb } = scene;
  const follower = writer === 'source' ? 'target' : 'source';
  const write = (...statements: string[]): Promise<unknown> => runOn(scene, writer, 'USE shop', ...statements);
  const problem = async (): Promise<string | undefined> => (await migrator.observe(scene.job, writer)).problem;
  /** Waits until the follower has all of the log, or replication has stopped. */
  const settle = (): Promise<void> =>
    holdsSoon(async () => {
      const { lagBytes, problem: text } = await migrator.observe(scene.job, writer);
      expect(lagBytes === 0 || text !== undefined).toBe(true);
    }, PATIENCE_MS);
  const expectApplied = async (): Promise<void> => {
    await settle();
    expect(await problem()).toBeUndefined();
    await expectAlike(
      scene,
      'SELECT id, SHA2(note, 256) AS note FROM shop.notes UNION ALL SELECT 0, COUNT(*) FROM shop.größe UNION ALL SELECT id, 0 FROM shop.parts',
    );
  };

  // Moves the position past whatever has stopped replication, so that the next test can run.
  afterEach(async () => {
    if ((await problem()) === undefined) return;
    await runOn(scene, writer, 'TRUNCATE shop.notes');
    const { Log_name: file, File_size: size } = (await runOn(scene, writer, 'SHOW BINARY LOGS')).at(-1) ?? {};
    const position = `CONCAT(SUBSTRING_INDEX(position, ':', 1), ':${String(file)}:${String(size)}')`;
    await runOn(scene, follower, 'TRUNCATE shop.notes', `UPDATE holdfast_migration_${scene.job.id}.state SET position = ${position}`);
    await write(add('0'));
    await holdsSoon(async () => expect(await problem()).toBeUndefined(), PATIENCE_MS);
  }, TEST_MS);

  for (const [title, ...statements] of [...COMMON, ...(isMariadb ? OF_MARIADB : OF_MYSQL)]) {
    it(`goes on after ${title}`, () => write(...statements).then(expectApplied), TEST_MS);
  }

  it(
    'holds a prepared XA transaction back, also over a restart, and does not hand over before it has ended',
    async () => {
      await write(...xa("'late'", add("'late'")), "XA PREPARE 'late'");
      try {
        await write(add('15'));
        await settle();
        expect([await problem(), await runOn(scene, follower, "SELECT 1 FROM shop.notes WHERE note = 'late'")]).toEqual([undefined, []]);
        process.kill((await scene.job.target.machine.serviceStatus('migration')).pid!, 'SIGTERM');
        if (writer === 'source' && isMariadb) {
          await migrator.fence(scene.job, writer);
          await expect(migrator.drain(scene.job, writer, PATIENCE_MS).finally(() => migrator.open(scene.job, writer))).rejects.toThrow(/prepared XA/);
        }
      } finally {
        await write("XA COMMIT 'late'");
      }
      await holdsSoon(expectApplied, 20_000);
    },
    TEST_MS,
  );

  if (writer === 'source') it('passes over LOAD DATA that another database logs as a statement', () => loadAsStatement(scene).then(expectApplied), TEST_MS);

  for (const [reason, ...statements] of STOPPING) {
    it(
      `stops with the reason and a way on after ${statements.join('; ')}`,
      async () => {
        await write(...statements);
        await settle();
        expect(await problem()).toMatch(reason);
        expect(await problem()).toMatch(writer === 'source' ? /cancel the migration and start it again/ : /finish the migration/);
      },
      TEST_MS,
    );
  }

  it('has left no difference', async () => expect((await migrator.compare(scene.job, writer, () => undefined)).differences).toEqual([]), TEST_MS);
};

const loadAsStatement = async ({ job: { source } }: Scene): Promise<void> => {
  const connection = await createConnection({
    host: source.host,
    port: source.port,
    user: 'root',
    infileStreamFactory: () => Readable.from([Buffer.from('1\n2\n')]),
  });
  const statements = ['SET GLOBAL local_infile = 1', 'CREATE DATABASE loaded', 'USE loaded', 'CREATE TABLE t (id INT)', 'SET binlog_format = STATEMENT'];
  try {
    for (const statement of [...statements, "LOAD DATA LOCAL INFILE 'rows' INTO TABLE t", 'DROP DATABASE loaded']) await connection.query(statement);
  } finally {
    connection.destroy();
  }
};
