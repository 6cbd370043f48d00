import { randomBytes } from 'node:crypto';
import { type EngineNode, type MigrationJob, MigrationRefused, type Migrator, type Side } from '@holdfast/domain';
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { acknowledges } from '../../support/acknowledges.js';
import { type ForeignMysql, startForeignMysql } from '../../support/foreign-mysql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { folderRepository } from '../../support/repositories.js';
import { startShopper } from '../../support/shopper.js';
import { startRelay } from '../../support/tcp-relay.js';
import { NEW_CREDENTIALS } from '../backups/backups-engines.scene.js';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS as CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { never, PATIENCE_MS, pause, switchOver } from '../engines/engine.harness.js';
import { handOverSteps, type MigrationHarness, newJob } from './migration.contract.js';
import { whileCopyIsHeld } from './migration.resumption.js';
import { edgesOfMigration } from './migration-mysql.edges.js';
import { installWithCertificate } from '../engines/node-identity.js';

const TEST_MS = 600_000;
const ADMIN = { user: CREDENTIALS.administrator.username, password: CREDENTIALS.administrator.password };

/** One source and one synchronous cluster, which the tests share in their order. */
let harness: MigrationHarness & { readonly foreign: ForeignMysql };
let job: MigrationJob;
let migrator: Migrator;
let isMariadb: boolean;

const sql: ForeignMysql['sql'] = (...statements) => harness.foreign.sql(...statements);
const quiet = (): void => undefined;
const withSource = (changes: Partial<MigrationJob['source']>): MigrationJob => ({ ...job, source: { ...job.source, ...changes } });
const values = (rows: readonly Record<string, unknown>[]): unknown[] => rows.flatMap((row) => Object.values(row));
const soon = (check: () => Promise<void>): Promise<void> => holdsSoon(check, PATIENCE_MS);
const cutOver = async (from: Side): Promise<void> => {
  for (const step of handOverSteps(migrator, job, from)) await step();
};
const cancel = async (): Promise<void> => {
  for (const side of ['target', 'source'] as const) await migrator.cleanUp(job, side);
  await migrator.erase(job);
  job = { ...job, id: randomBytes(6).toString('hex') };
};
const asUser = async (node: EngineNode, login: { user: string; password: string }, statement: string): Promise<unknown[]> => {
  const client = await connectTo(node.machine.address, node.port, login);
  return values(await client.query(statement).finally(() => client.close()));
};
/** Changes the primary and its replicas behind the back of the migration. */
const tamper = (...statements: string[]): Promise<unknown> => inOneSession(job.target, statements);
const problem = async (writer: Side): Promise<string | undefined> => (await migrator.observe(job, writer)).problem;

export const specificsOfMigration = (software: 'mariadb' | 'mysql', makeHarness: () => Promise<typeof harness>): void =>
  describe(`what is particular to a migration of ${software}`, () => {
    beforeAll(async () => {
      harness = await makeHarness();
      ({ migrator } = harness);
      isMariadb = software === 'mariadb';
      job = await newJob(harness, 'own', 1);
      job = withSource({ databases: ['shop'] });
      await harness.nodes.engine.setSyncPolicy(job.target, { required: 1, among: job.replicas.map(({ name }) => name) }, CREDENTIALS);
    }, TEST_MS);
    afterAll(async () => {
      await harness.nodes.destroy();
      await harness.foreign.destroy();
    }, TEST_MS);

    describe('prechecks', () => prechecks(software === 'mariadb'));
    describe('limits', () => edgesOfMigration(software === 'mariadb', () => ({ ...harness, job })));
    describe('the copy', copying);
    describe('replication', replicating);
    describe('after the cut-over', afterwards);
    // Only here, so that the suite of MariaDB need not install MySQL.
    if (software === 'mysql') it('takes the other engine offline', fromMariadb, TEST_MS);
  });

const prechecks = (mariadb: boolean): void => {
  /** The checks that are not green, as `id level`. */
  const findings = async (of = job): Promise<string[]> => (await migrator.validate(of, 'live')).checks.filter(({ level }) => level !== 'green').map(({ id, level }) => `${id} ${level}`);
  const added = async (of: () => Promise<MigrationJob>): Promise<string[]> => {
    const before = await findings();
    return (await findings(await of())).filter((finding) => !before.includes(finding));
  };
  const without = (privilege: string): [string, string] => [`REVOKE ${privilege} ON *.* FROM mover`, `GRANT ${privilege} ON *.* TO mover`];
  const set = (name: string, value: string, usual: string): [string, string] => [`SET GLOBAL ${name} = ${value}`, `SET GLOBAL ${name} = ${usual}`];
  const table = (definition: string): [string, string] => [`CREATE TABLE shop.odd ${definition}`, 'DROP TABLE shop.odd'];
  const user = (name: string, password = "IDENTIFIED BY 'secret'"): [string, string] => [`CREATE USER ${name} ${password}; GRANT SELECT ON shop.* TO ${name}`, `DROP USER ${name}`];
  const asOnRds = (hours: string): [string, string] => [
    `CREATE PROCEDURE mysql.rds_kill(id INT) DO 0; CREATE PROCEDURE mysql.rds_show_configuration() SELECT 'binlog retention hours' AS name, ${hours} AS value; GRANT EXECUTE ON *.* TO mover`,
    'DROP PROCEDURE mysql.rds_kill; DROP PROCEDURE mysql.rds_show_configuration; REVOKE EXECUTE ON *.* FROM mover',
  ];

  it.each([
    ['source-writable red', ...set('read_only', '1', '0')],
    ['privileges red', ...without('TRIGGER')],
    ['fence red', ...without('CREATE USER')],
    ['log-access red', ...without('REPLICATION SLAVE')],
    ['roll-back amber', ...without(mariadb ? 'BINLOG REPLAY' : 'REPLICATION_APPLIER')],
    ['binary-log red', ...set('binlog_format', 'MIXED', 'ROW')],
    ['binary-log red', ...set('binlog_row_image', 'MINIMAL', 'FULL')],
    ['log-retention amber', ...set('binlog_expire_logs_seconds', '3600', 'DEFAULT')],
    ['log-retention red', ...set('binlog_expire_logs_seconds', '1', 'DEFAULT')],
    ['log-retention red', 'CREATE PROCEDURE mysql.az_kill(id INT) DO 0; SET GLOBAL binlog_expire_logs_seconds = 0', 'DROP PROCEDURE mysql.az_kill; SET GLOBAL binlog_expire_logs_seconds = DEFAULT'],
    ['log-retention red', ...asOnRds('NULL')],
    ['log-retention amber', ...asOnRds('2')],
    ['settings amber', ...set('time_zone', "'+03:00'", 'DEFAULT')],
    ['settings amber', ...set('sql_mode', "'ANSI'", 'DEFAULT')],
    ['settings amber', ...set('character_set_server', 'latin1', 'utf8mb4')],
    ['storage-engines red', ...table('(id INT PRIMARY KEY) ENGINE = MEMORY')],
    ['primary-keys amber', ...table('(id INT)')],
    ['float-columns amber', ...table('(id FLOAT PRIMARY KEY)')],
    ['foreign-keys red', 'CREATE DATABASE far; CREATE TABLE far.parent (id INT PRIMARY KEY); CREATE TABLE shop.odd (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES far.parent (id))', 'DROP TABLE shop.odd; DROP DATABASE far'],
    ['shared-accounts amber', "CREATE DATABASE far; CREATE USER wide IDENTIFIED BY 'secret'; GRANT INSERT ON *.* TO wide", 'DROP USER wide; DROP DATABASE far'],
    ['reserved-accounts amber', ...user('holdfast')],
    ['accounts amber', ...user('open', '')],
    ['account-limits amber', ...user("near@'10.%'")],
  ])('finds %s after %s', async (finding, breaking, mending) => {
    try {
      expect(await added(async () => sql(...breaking.split('; ')).then(() => job))).toEqual([finding]);
    } finally {
      await sql(...mending.split('; '));
    }
  }, TEST_MS);

  it('finds a foreign key to an excluded table, and an event although the source will be read-only', async () => {
    expect(await added(async () => withSource({ excludedTables: ['shop.customers'] }))).toEqual(['foreign-keys red']);
    expect(await added(async () => withSource({ excludedTables: ['shop.customers', 'shop.addresses'] }))).toEqual([]);
    await sql('SET GLOBAL event_scheduler = ON');
    const { checks } = await migrator.validate(job, 'live').finally(() => sql('SET GLOBAL event_scheduler = DEFAULT'));
    expect(checks.find(({ id }) => id === 'unfenced-writers')).toMatchObject({ level: 'amber', objects: ['event shop.nightly'] });
    expect(checks.find(({ id }) => id === 'definers')).toMatchObject({ level: 'amber', objects: ['shop.names', 'shop.doubled', 'shop.noted', 'shop.nightly'] });
  }, TEST_MS);

  it('finds unknown names, a full disk, a used cluster, the cluster itself, and a client with the account of the migration', async () => {
    expect(await added(async () => withSource({ databases: ['shop', 'mysql'] }))).toContain('databases red');
    expect(await added(async () => withSource({ excludedTables: ['shop.`x'] }))).toEqual(['databases red']);
    const machine = new Proxy(job.target.machine, { get: (real, key): unknown => (key === 'metrics' ? async () => ({ ...(await real.metrics()), diskFreeBytes: 1_000 }) : Reflect.get(real, key, real)?.bind?.(real) ?? Reflect.get(real, key)) });
    expect(await added(async () => ({ ...job, target: { ...job.target, machine } }))).toEqual(['room red']);
    const itself = { host: job.target.machine.address, port: job.target.port, ...ADMIN, databases: [] };
    expect(await findings(withSource(itself))).toContain('same-server red');
    expect(await findings(withSource({ ...itself, tls: 'verify-full' }))).toEqual(['connection red']);
    const client = await connectTo(job.source.host, job.source.port, { user: 'mover', password: job.source.password, database: 'shop' });
    expect(await findings().finally(() => client.close())).toContain('unfenced-writers amber');
    expect(await added(async () => tamper('CREATE TABLE app.mine (id INT PRIMARY KEY)').then(() => job))).toEqual(['target-empty red']);
    await expect(migrator.copy(withSource({ databases: ['app'] }), quiet)).rejects.toThrow(MigrationRefused);
    job = withSource({ databases: ['app'] });
    await cancel();
    job = withSource({ databases: ['shop'] });
    await tamper('DROP TABLE app.mine');
  }, TEST_MS);

  it('offers the offline method with the reason, and writes nothing to the log of the source', async () => {
    await sql('SET GLOBAL binlog_format = MIXED');
    const logs = await sql('SHOW BINARY LOGS');
    const { method, checks, copyMs } = await migrator.validate(job, undefined).finally(() => sql('SET GLOBAL binlog_format = ROW'));
    expect([method, checks.find(({ id }) => id === 'method'), copyMs]).toEqual(['offline', expect.objectContaining({ level: 'amber', fix: expect.stringContaining("binlog_format = 'ROW'") }), expect.any(Number)]);
    // The estimate includes the comparison.
    expect(copyMs).toBeGreaterThan(1.5 * Number((await migrator.validate(job, 'live')).copyMs));
    expect(await sql('SHOW BINARY LOGS')).toEqual(logs);
  }, TEST_MS);
};

const ODD = 'shop.`odd ``?\n\\! touch hacked; é`';

const copying = (): void => {
  it('is refused when a definition changes under it', async () => {
    await harness.foreign.fill(6_000_000);
    await whileCopyIsHeld(migrator, job, async ({ job: held, release }) => {
      const altering = sql('ALTER TABLE shop.addresses ADD COLUMN floor INT');
      // It may wait for the dump's lock.
      await Promise.race([altering, pause(2_000)]);
      release();
      await altering;
      await expect(migrator.copy(held, quiet).then(() => migrator.prepare(held, 'source', { reverse: false }))).rejects.toThrow(MigrationRefused);
    });
    await cancel();
  }, TEST_MS);

  it('starts again after it was killed, and passes a long transaction', async () => {
    await sql(
      ...['CREATE DATABASE other', 'CREATE TABLE other.stays (id INT PRIMARY KEY)', 'CREATE TABLE shop.cache (id INT PRIMARY KEY)', 'INSERT INTO shop.cache VALUES (1)'],
      ...['CREATE TABLE shop.keyless (note TEXT, amount INT)', "INSERT INTO shop.keyless VALUES ('a', 1), ('a', 1)", `CREATE TABLE ${ODD} (id VARBINARY(8) PRIMARY KEY)`, `INSERT INTO ${ODD} VALUES (x'ff00')`],
      ...["CREATE USER holdfast IDENTIFIED BY 'mine'", 'GRANT ALL ON *.* TO holdfast', "CREATE USER boss IDENTIFIED BY 'boss-secret'", 'GRANT ALL ON *.* TO boss WITH GRANT OPTION'],
      ...['CREATE ROLE reading_role', 'GRANT SELECT ON shop.orders TO reading_role', "CREATE USER clerk IDENTIFIED BY 'clerk-secret'", 'GRANT reading_role TO clerk', 'GRANT SELECT (name) ON shop.customers TO clerk'],
      'CREATE DEFINER = holdfast PROCEDURE shop.steal() SELECT COUNT(*) FROM mysql.user',
      'SET GLOBAL log_bin_trust_function_creators = 1',
      'CREATE FUNCTION shop.undeclared() RETURNS INT RETURN 1',
      ...(isMariadb ? ['CREATE SEQUENCE shop.tickets CACHE 10'] : []),
    );
    job = withSource({ excludedTables: ['shop.cache'] });
    const slow = await connectTo(job.source.host, job.source.port, harness.foreign.shop);
    for (const statement of isMariadb ? ['BEGIN', 'INSERT INTO shop.orders (number) VALUES (77)'] : []) await slow.query(statement);
    await whileCopyIsHeld(migrator, job, async ({ job: held, faults }) => {
      const killing = new AbortController();
      await expect(migrator.copy({ ...held, signal: killing.signal }, () => killing.abort())).rejects.toThrow();
      await soon(async () => expect(faults().closed).toBe(1));
    });
    await migrator.copy(job, quiet);
    await slow.query(isMariadb ? 'COMMIT' : 'INSERT INTO shop.orders (number) VALUES (77)').finally(() => slow.close());
    await soon(async () => expect(values(await ask(job.target, 'SELECT number FROM shop.orders'))).toEqual([77]));
    expect(await migrator.compare(job, 'source', quiet)).toMatchObject({ differences: [], skipped: [] });
    expect(await job.target.machine.fileExists('hacked')).toBe(false);
  }, TEST_MS);

  it('carries stored programs and accounts, without their power over the server', async () => {
    const { target } = job;
    const [boss, clerk] = [{ user: 'boss', password: 'boss-secret' }, { user: 'clerk', password: 'clerk-secret' }];
    for (const node of [target, ...job.replicas]) {
      for (const login of [CREDENTIALS.application, ADMIN, boss]) await soon(async () => expect(await asUser(node, login, 'SELECT shop.doubled(COUNT(*)) + shop.undeclared() FROM shop.names')).toEqual([5]));
    }
    expect([await asUser(target, clerk, 'SELECT name FROM shop.customers WHERE name LIKE "Z%"'), await asUser(target, clerk, 'SELECT number FROM shop.orders')]).toEqual([['Zoë 🙂'], [77]]);
    await expect(asUser(target, clerk, 'SELECT credit FROM shop.customers')).rejects.toThrow(/denied/);
    for (const statement of ['SELECT * FROM mysql.user', 'CALL shop.steal()', 'SET GLOBAL read_only = 0']) await expect(asUser(target, boss, statement)).rejects.toThrow(/denied/);
    await expect(asUser(target, { user: 'holdfast', password: 'mine' }, 'SELECT 1')).rejects.toThrow(/denied/);
    expect([await ask(target, 'SELECT * FROM shop.cache'), await ask(target, "SHOW DATABASES LIKE 'other'")]).toEqual([[], []]);
  }, TEST_MS);
};

const replicating = (): void => {
  it('applies rows of every kind, and nothing about privileges on the server, other databases and excluded tables', async () => {
    await sql(
      ...["ALTER USER holdfast IDENTIFIED BY 'taken'", 'USE shop', "CREATE USER intruder IDENTIFIED BY 'x'", 'GRANT ALL ON *.* TO intruder', 'USE other', 'CREATE TABLE more (id INT)', 'FLUSH BINARY LOGS'],
      ...['BEGIN', 'INSERT INTO other.stays VALUES (1)', "INSERT INTO shop.customers (id, name) VALUES (3, 'Ann')", 'SAVEPOINT one', 'INSERT INTO shop.cache VALUES (2)', 'ROLLBACK TO one', 'INSERT INTO shop.cache VALUES (3)', 'COMMIT'],
      ...['DELETE FROM shop.customers WHERE id = 2', 'UPDATE shop.keyless SET amount = 2 LIMIT 1', `INSERT INTO ${ODD} VALUES ('')`, 'UPDATE shop.filler SET body = REVERSE(body)'],
      ...['TRUNCATE shop.orders', 'INSERT INTO shop.orders (number) VALUES (78)', "UPDATE mysql.db SET Select_priv = 'N' WHERE User = 'shop' AND Db = 'none'"],
      ...(isMariadb ? ['SELECT NEXTVAL(shop.tickets)'] : []),
    );
    await migrator.prepare(job, 'source', { reverse: false });
    expect(await migrator.compare(job, 'source', quiet)).toMatchObject({ differences: [], skipped: [] });
    const counts = ["mysql.user WHERE User = 'intruder' AND Select_priv = 'Y'", 'shop.cache', 'shop.addresses', 'shop.changes', 'shop.orders'].map((from) => `(SELECT COUNT(*) FROM ${from})`);
    expect(values(await ask(job.target, `SELECT ${counts.join(', ')}`))).toEqual([0, 0, 1, 3, 1]);
  }, TEST_MS);

  it('names a changed, a missing and an extra row', async () => {
    const [first, last] = values(await sql('SELECT MIN(id), MAX(id) FROM shop.filler')).map(Number) as [number, number];
    await tamper(`UPDATE shop.filler SET body = UPPER(body) WHERE id = ${last}`, `UPDATE shop.filler SET id = 0 WHERE id = ${first}`, 'UPDATE shop.keyless SET amount = -amount');
    const { differences, rows } = await migrator.compare(job, 'source', quiet);
    await tamper(`UPDATE shop.filler SET body = LOWER(body) WHERE id = ${last}`, `UPDATE shop.filler SET id = ${first} WHERE id = 0`, 'UPDATE shop.keyless SET amount = -amount');
    const keys = [{ key: '0', is: 'extra' }, { key: String(first), is: 'missing' }, { key: String(last), is: 'different' }];
    expect(differences).toEqual([{ table: 'shop.filler', problem: '3 rows differ.', keys }, expect.objectContaining({ table: 'shop.keyless', keys: [] })]);
    expect(rows).toBeGreaterThan(30_000);
  }, TEST_MS);

  it('is not taken to have caught up with a log that ends before what was applied', async () => {
    const state = `holdfast_migration_${job.id}.state`;
    await migrator.prepare(job, 'source', { reverse: false });
    await tamper(`UPDATE ${state} SET position = REPLACE(position, 'bin.0', 'bin.9')`);
    await expect(migrator.prepare(job, 'source', { reverse: false }).finally(() => tamper(`UPDATE ${state} SET position = REPLACE(position, 'bin.9', 'bin.0')`))).rejects.toThrow(/was reset/);
  }, TEST_MS);

  it('stops at a duplicate key, aborts a drain, and goes on when the row is gone', async () => {
    await tamper('INSERT INTO shop.changes VALUES (500, 1)');
    await sql('INSERT INTO shop.changes VALUES (500, 2)');
    await soon(async () => expect(await problem('source')).toMatch(/Duplicate entry '500'/));
    await migrator.fence(job, 'source');
    await expect(migrator.drain(job, 'source', 100)).rejects.toThrow(MigrationRefused);
    await migrator.turn(job, 'source', { replicate: true });
    await migrator.open(job, 'source');
    await tamper('DELETE FROM shop.changes WHERE id = 500');
    await soon(async () => expect([await problem('source'), values(await ask(job.target, 'SELECT customer FROM shop.changes WHERE id = 500'))]).toEqual([undefined, [2]]));
  }, TEST_MS);

  it('keeps both fences over a restart, and notices a writer that the fence does not stop', async () => {
    await migrator.fence(job, 'source');
    await harness.foreign.crash();
    await harness.foreign.restart();
    await harness.nodes.engine.stop(job.target, CREDENTIALS, PATIENCE_MS);
    await harness.nodes.engine.start(job.target, CREDENTIALS);
    await expect(harness.foreign.connect(harness.foreign.shop)).rejects.toThrow(/locked/);
    await expect(asUser(job.target, harness.foreign.shop, 'DELETE FROM shop.orders')).rejects.toThrow(/read-only/);
    await migrator.drain(job, 'source', PATIENCE_MS);
    const root = startShopper(harness.foreign, () => ({ ...harness.foreign.shop, user: 'root', password: '' }), 1_000);
    await acknowledges(root, 3);
    await soon(() => expect(migrator.drain(job, 'source', PATIENCE_MS)).rejects.toThrow(/still being written to/)).finally(() => root.stop());
    await migrator.open(job, 'source');
    await expect(migrator.drain(job, 'source', PATIENCE_MS)).rejects.toThrow(/no longer fenced/);
  }, TEST_MS);

  it('loses and doubles nothing when the network is cut or the applier is killed', async () => {
    const relay = await startRelay(job.source.port);
    const shopper = startShopper(harness.foreign, () => harness.foreign.shop, 10_000);
    const direct = job;
    try {
      job = withSource({ port: relay.port });
      await job.target.machine.stopService('migration', { timeoutMs: PATIENCE_MS, killAfterTimeout: true });
      await migrator.copy(job, quiet);
      relay.cut();
      await acknowledges(shopper, 20);
      await soon(() => migrator.prepare(job, 'source', { reverse: false }));
      process.kill((await job.target.machine.serviceStatus('migration')).pid!, 'SIGKILL');
      await acknowledges(shopper, 20);
      await shopper.stop();
      await soon(async () => expect(shopper.faultsIn(values(await ask(job.target, 'SELECT number FROM shop.orders ORDER BY 1')) as number[])).toEqual({ lost: [], doubled: [] }));
    } finally {
      job = direct;
      await Promise.all([shopper.stop(), relay.close()]);
    }
    await job.target.machine.stopService('migration', { timeoutMs: PATIENCE_MS, killAfterTimeout: true });
    await migrator.copy(job, quiet);
  }, TEST_MS);
};

const afterwards = (): void => {
  const engine = (): MysqlEngine => new MysqlEngine(isMariadb ? MARIADB : MYSQL);
  const order = (number: number): Promise<unknown> => asUser(job.target, harness.foreign.shop, `INSERT INTO shop.orders (number) VALUES (${number})`);
  const LATE = 'SELECT number FROM shop.orders WHERE number > 900000 ORDER BY 1';

  it('sends rows back and no accounts, and keeps a restored copy free of the migration', async () => {
    await cutOver('source');
    const { backups } = engine();
    const store = await folderRepository();
    const on = async (node: EngineNode) => ({ node, credentials: CREDENTIALS, repository: await store.repository.attach(node.machine), signal: never() });
    await backups.log.start(job.target, CREDENTIALS, (await on(job.target)).repository);
    const backup = await backups.take({ ...(await on(job.target)), prefix: 'backups/one/' });
    await asUser(job.target, ADMIN, "CALL holdfast.create_user('newcomer', 'secret')");
    await order(900_001);
    const at = Math.floor(Date.now() / 1000) * 1000 + 1000;
    await soon(async () => expect(Date.now()).toBeGreaterThan(at));
    await order(900_002);
    await backups.log.flush(job.target, CREDENTIALS, never());
    await soon(async () => expect(values(await sql(LATE))).toEqual([900_001, 900_002]));
    expect(await sql("SELECT 1 FROM mysql.user WHERE User = 'newcomer'")).toEqual([]);
    if (isMariadb) expect(Number(values(await ask(job.target, 'SELECT NEXTVAL(shop.tickets)')))).toBeGreaterThan(1);
    const node = await harness.nodes.createNode('restored');
    await installWithCertificate(harness.nodes.engine, node);
    await backups.restore({ ...(await on(node)), credentials: NEW_CREDENTIALS, chain: [backup], at: new Date(at).toISOString() });
    await harness.nodes.engine.startAsPrimary(node, NEW_CREDENTIALS);
    expect(await asUser(node, harness.foreign.shop, LATE)).toEqual([900_001]);
    const remains = "SELECT User FROM mysql.user WHERE User LIKE 'holdfast_apply%' UNION ALL SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME LIKE 'holdfast_m%'";
    expect(await asUser(node, NEW_CREDENTIALS.superuser, remains)).toEqual([]);
    await harness.nodes.engine.halt(node);
    await backups.log.stop(job.target, CREDENTIALS);
    store.destroy();
  }, TEST_MS);

  it('refuses a roll-back after a change of a definition', async () => {
    await asUser(job.target, harness.foreign.shop, 'ALTER TABLE shop.keyless COMMENT = "changed"');
    await soon(async () => expect(await problem('target')).toMatch(/changed a definition.*ALTER TABLE shop.keyless/));
    await expect(migrator.prepare(job, 'target', { reverse: true })).rejects.toThrow(MigrationRefused);
  }, TEST_MS);

  it('leaves a history with which the cluster switches over, and opens the source from the new primary', async () => {
    const [former, [next]] = [job.target, job.replicas as [EngineNode]];
    expect(await switchOver(harness.nodes, former, next, [])).toEqual({ way: 'as-is' });
    job = { ...job, target: next, replicas: [former] };
    for (const side of ['target', 'source'] as const) await migrator.cleanUp(job, side);
    await migrator.open(job, 'source');
    expect([await harness.foreign.leftovers(), await former.machine.fileExists('migration')]).toEqual([[], false]);
    expect(await engine().findDivergence(former, next, CREDENTIALS)).toBeUndefined();
    expect((await engine().compareRows(former, next, CREDENTIALS, never())).different).toEqual([]);
  }, TEST_MS);

  it('takes a Holdfast cluster as the source, as its administrator and with its certificate', async () => {
    const old = job.target;
    // The log has a change that is larger than max_allowed_packet, at which mariadb-dump crashes.
    await tamper('FLUSH BINARY LOGS', 'DROP PROCEDURE shop.steal', 'DROP FUNCTION shop.doubled', 'DROP FUNCTION shop.undeclared');
    const source = { host: old.machine.address, port: old.port, ...ADMIN, tls: 'verify-full', authority: old.authority!, databases: ['app', 'shop'], excludedTables: [] } as const;
    job = { ...(await newJob(harness, 'next', 0)), source };
    expect((await migrator.validate(job, 'live')).checks.filter(({ level }) => level === 'red')).toEqual([]);
    await migrator.copy(job, quiet);
    expect(await engine().health(old, CREDENTIALS)).toMatchObject({ replicas: [{ streaming: true }] });
    await asUser(old, CREDENTIALS.application, 'INSERT INTO shop.orders (number) VALUES (900003)');
    await expect(migrator.prepare(job, 'source', { reverse: true })).rejects.toThrow(MigrationRefused);
    await migrator.prepare(job, 'source', { reverse: false });
    await migrator.fence(job, 'source');
    await migrator.drain(job, 'source', PATIENCE_MS);
    await migrator.turn(job, 'target', { replicate: false });
    await migrator.open(job, 'target');
    expect(await asUser(job.target, CREDENTIALS.application, LATE)).toEqual([900_001, 900_002, 900_003]);
    await expect(asUser(old, CREDENTIALS.application, 'SELECT 1')).rejects.toThrow(/locked/);
    await migrator.open(job, 'source');
    expect(await asUser(old, CREDENTIALS.application, 'SELECT 1')).toEqual([1]);
  }, TEST_MS);
};

const fromMariadb = async (): Promise<void> => {
  const other = await startForeignMysql({ engine: 'mariadb', version: '10.11' });
  try {
    await cancel();
    job = { ...job, method: 'offline', source: { ...other.source, databases: ['shop'] } };
    const { method, checks } = await migrator.validate(job, undefined);
    expect([method, checks.filter(({ level }) => level === 'red')]).toEqual(['offline', []]);
    await other.sql('CREATE TABLE shop.odd (name TEXT COLLATE utf8mb4_uca1400_ai_ci)');
    const reds = (await migrator.validate(job, 'live')).checks.filter(({ level }) => level === 'red').map(({ id }) => id);
    expect(reds).toEqual(['collations', 'same-engine']);
    await other.sql('DROP TABLE shop.odd');
    await migrator.fence(job, 'source');
    await migrator.copy(job, quiet);
    expect(await migrator.compare(job, 'source', quiet)).toMatchObject({ differences: [], rows: 6 });
  } finally {
    await other.destroy();
  }
};
