// Sources and data with which a migration of MariaDB or MySQL could lose something without an error.
import { randomBytes } from 'node:crypto';
import type { MigrationJob, Migrator, Side } from '@holdfast/domain';
import type { ForeignMysql } from '../../support/foreign-mysql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { PATIENCE_MS } from '../engines/engine.harness.js';
import { handOverSteps } from './migration.contract.js';

const TEST_MS = 600_000;
const MIB = 2 ** 20;

let foreign: ForeignMysql;
let migrator: Migrator;
let job: MigrationJob;

const quiet = (): void => undefined;
const soon = (check: () => Promise<void>): Promise<void> => holdsSoon(check, PATIENCE_MS);
const catchUp = (): Promise<void> => soon(() => migrator.prepare(job, 'source', { reverse: false }));
const differences = async (writer: Side): Promise<unknown> => (await migrator.compare(job, writer, quiet)).differences;
const hasProblem = (writer: Side, text: RegExp): Promise<void> => soon(async () => expect((await migrator.observe(job, writer)).problem).toMatch(text));
const addingFile = (bytes: number): string => `INSERT INTO edge.files (body) VALUES (REPEAT('x', ${Math.round(bytes)}))`;

const EDGE_DATABASE = [
  'CREATE DATABASE edge',
  'USE edge',
  `CREATE TABLE measures (name VARCHAR(9) CHARACTER SET latin1, at DATETIME(3), number BIGINT, tag VARBINARY(2), value FLOAT, other FLOAT,
    touched TIMESTAMP NOT NULL DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP, PRIMARY KEY (name, at, number, tag))`,
  'CREATE TABLE updates (id INT AUTO_INCREMENT PRIMARY KEY)',
  'CREATE TRIGGER counted AFTER UPDATE ON measures FOR EACH ROW INSERT INTO updates VALUES ()',
  `INSERT INTO measures (name, at, number, tag, value, other) VALUES ('é''', '2026-01-02 03:04:05.678', 9007199254740993, x'ff00', 16777215, NULL),
    ('é''', '2026-01-02 03:04:05.678', 9007199254740992, x'ff00', 1.5, 0.12345679), ('', '2026-01-02', -1, '', 3.4028234e38, 1.2345678e-30)`,
  'CREATE TABLE files (id INT AUTO_INCREMENT PRIMARY KEY, body LONGBLOB)',
  addingFile(2 * MIB),
  ...['writer', 'retired', 'late'].flatMap((user) => [`CREATE USER ${user} IDENTIFIED BY 'secret'`, `GRANT ALL ON edge.* TO ${user}`]),
];

/** Migrates a database of its own, and leaves the source and the empty cluster as they were. */
export const edgesOfMigration = (isMariadb: boolean, scene: () => { foreign: ForeignMysql; migrator: Migrator; job: MigrationJob }): void => {
  beforeAll(async () => {
    ({ foreign, migrator, job } = scene());
    job = { ...job, id: randomBytes(6).toString('hex'), source: { ...job.source, databases: ['edge'] } };
    await foreign.sql(...EDGE_DATABASE);
  }, TEST_MS);
  afterAll(async () => {
    for (const side of ['target', 'source'] as const) await migrator.cleanUp(job, side);
    await migrator.open(job, 'source');
    await migrator.erase(job);
    await foreign.sql('DROP DATABASE edge', 'DROP USER writer, retired, late', 'SET GLOBAL max_allowed_packet = DEFAULT');
  }, TEST_MS);

  it('finds writes that are not in the log: without a log, by a filter, and from another server', () => unloggedWrites(isMariadb), TEST_MS);

  it('copies every digit of a FLOAT without firing triggers, and sees a difference in the last one', async () => {
    await ask(job.target, `SET GLOBAL max_allowed_packet = ${MIB}`);
    await migrator.copy(job, quiet);
    const exact = 'SELECT value + 0e0 AS value, other + 0e0 AS other, YEAR(touched) AS year, (SELECT COUNT(*) FROM edge.updates) AS updates FROM edge.measures ORDER BY number';
    expect(await ask(job.target, exact)).toEqual(await foreign.sql(exact));
    expect(await differences('source')).toEqual([]);
    const plant = (value: number): Promise<unknown> => ask(job.target, `REPLACE INTO edge.measures SELECT name, at, number, tag, ${value}, other, touched FROM edge.measures WHERE other IS NULL`);
    await plant(16_777_214);
    expect(await differences('source')).toMatchObject([{ table: 'edge.measures', problem: '1 row differs.' }]);
    await plant(16_777_215);
  }, TEST_MS);

  it("applies and compares a row that is larger than either side's max_allowed_packet", async () => {
    await foreign.sql(`SET GLOBAL max_allowed_packet = ${32 * MIB}`);
    await foreign.sql(addingFile(17 * MIB));
    await catchUp();
    await foreign.sql(`SET GLOBAL max_allowed_packet = ${MIB}`);
    expect(await differences('source')).toEqual([]);
  }, TEST_MS);

  it('fetches no more of the log than there is room for, and names a transaction that does not fit', fetchedLog, TEST_MS);

  it('leaves the accounts locked that their owner has locked, and ends their sessions', async () => {
    const locked = async (): Promise<string[]> => (await foreign.leftovers()).filter((name) => name.startsWith('locked')).sort();
    const session = await connectTo(job.source.host, job.source.port, { user: 'retired', password: 'secret' });
    await catchUp();
    await foreign.sql('ALTER USER retired ACCOUNT LOCK');
    await migrator.open(job, 'source');
    expect(await locked()).toEqual(['locked retired']);
    await catchUp();
    await foreign.sql('ALTER USER late ACCOUNT LOCK');
    for (let times = 0; times < 2; times += 1) await migrator.fence(job, 'source');
    await expect(session.query('DELETE FROM edge.updates').finally(() => session.close())).rejects.toThrow();
    expect(await locked()).toEqual(['locked late', 'locked retired', 'locked writer']);
    await migrator.open(job, 'source');
    expect(await locked()).toEqual(['locked late', 'locked retired']);
  }, TEST_MS);

  it("sends a transaction back that is larger than the source's max_allowed_packet, and such a row once that is raised", async () => {
    for (const step of handOverSteps(migrator, job, 'source')) await step();
    expect(await ask(job.target, 'SELECT @@max_allowed_packet AS bytes')).toEqual([{ bytes: (isMariadb ? 16 : 64) * MIB }]);
    await inOneSession(job.target, ['BEGIN', ...Array<string>(20).fill(addingFile(MIB / 10)), 'COMMIT']);
    await soon(async () => expect(await differences('target')).toEqual([]));
    await ask(job.target, addingFile(MIB));
    await hasProblem('target', /max_allowed_packet of the source is 1048576.*cannot be rolled back/s);
    await foreign.sql('SET GLOBAL max_allowed_packet = DEFAULT');
    await soon(async () => expect(await differences('target')).toEqual([]));
  }, TEST_MS);
};

const unloggedWrites = async (isMariadb: boolean): Promise<void> => {
  const findings = async (database: string): Promise<string[]> =>
    (await migrator.validate({ ...job, source: { ...job.source, databases: [database] } }, 'live')).checks
      .filter(({ id, level }) => level !== 'green' && ['binary-log', 'log-filters', 'upstream'].includes(id)).map(({ id, level }) => `${id} ${level}`);
  const restartWith = async (...options: string[]): Promise<void> => {
    await foreign.stop();
    await foreign.restart(...options);
  };
  const logUpdates = isMariadb ? '--log-slave-updates' : '--log-replica-updates';
  try {
    await restartWith('--skip-log-bin');
    expect(await findings('edge')).toEqual(['binary-log red']);
    await restartWith('--binlog-ignore-db=edge', `${logUpdates}=OFF`);
    expect([await findings('edge'), await findings('shop')]).toEqual([['log-filters red'], ['log-filters amber']]);
    const upstream = isMariadb ? "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = 1" : "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_USER = 'none'";
    await foreign.sql(upstream, 'START REPLICA');
    expect(await findings('shop')).toEqual(['log-filters amber', 'upstream red']);
    await restartWith('--binlog-do-db=shop', `${logUpdates}=ON`);
    expect([await findings('edge'), await findings('shop')]).toEqual([['log-filters red'], ['log-filters amber']]);
    expect((await migrator.validate(job, 'live')).checks.find(({ id }) => id === 'unfenced-writers')).toMatchObject({ objects: ['replication into the source'] });
    await foreign.sql('STOP REPLICA', 'RESET REPLICA ALL');
  } finally {
    await restartWith();
  }
};

const fetchedLog = async (): Promise<void> => {
  const { machine } = job.target;
  const run = async (...argv: [string, ...string[]]): Promise<string> => (await machine.exec({ argv, timeoutMs: PATIENCE_MS })).stdout;
  const script = await machine.readFile('migration/apply.pl');
  const restartAs = async (text: string): Promise<void> => {
    await machine.writeFile('migration/apply.pl', text);
    process.kill((await machine.serviceStatus('migration')).pid!, 'SIGTERM');
  };
  const writeLogs = (count: number): Promise<unknown> => foreign.sql(...Array.from({ length: count }, () => [addingFile(MIB / 2), 'FLUSH BINARY LOGS']).flat());
  // The disk seems to have 8 MiB free, so 2 MiB may be fetched.
  await restartAs(script.replace('df -Pk .', 'echo 8192 1%'));
  await writeLogs(1);
  await catchUp();
  const blocker = await connectTo(machine.address, job.target.port, MYSQL_CREDENTIALS.superuser);
  try {
    for (const statement of ['BEGIN', `SELECT * FROM holdfast_migration_${job.id}.state FOR UPDATE`]) await blocker.query(statement);
    await writeLogs(6);
    await soon(async () => expect(await run('pgrep', '-f', `port=${job.source.port} .*--stop-never`)).toBe(''));
    await writeLogs(6);
    expect(Number.parseInt(await run('du', '-sb', 'migration/log'))).toBeLessThan(4 * MIB);
  } finally {
    blocker.close();
  }
  await catchUp();
  await foreign.sql('BEGIN', ...Array<string>(6).fill(addingFile(MIB / 2)), 'COMMIT');
  await hasProblem('source', /larger than 2097152 bytes/);
  await restartAs(script);
  await catchUp();
  expect(await differences('source')).toEqual([]);
};
