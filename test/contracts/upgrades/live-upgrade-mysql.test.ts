// HOLDFAST_TEST_UPGRADE chooses the engine and its two versions.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { type EngineNode, WorkerStopping } from '@holdfast/domain';
import { NEWLY_RESERVED } from '@holdfast/engines/mysql';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { append, type Journal, PATIENCE_MS, quiet, READ_ONLY, SWITCH, switchContract, UpgradeScene } from './live-upgrade.scene.js';
import { eventually } from '../machines/machine.harness.js';

const [SOFTWARE, FROM, TO] = (process.env['HOLDFAST_TEST_UPGRADE'] ?? 'mariadb-10.11-11.8').split('-') as ['mariadb' | 'mysql', string, string];
const { application, administrator, superuser } = MYSQL_CREDENTIALS;
const ADMIN = { user: administrator.username, password: administrator.password, database: application.database };
const DB = `\`${application.database}\``;
jest.setTimeout(PATIENCE_MS);

/** Returns the values of the first column of the last statement. */
const run = async (node: EngineNode, statements: readonly string[], login: Parameters<typeof connectTo>[2] = application): Promise<unknown[]> => {
  const client = await connectTo(node.machine.address, node.port, login);
  try {
    let rows: Record<string, unknown>[] = [];
    for (const statement of statements) rows = await client.query(statement);
    return rows.map((row) => Object.values(row)[0]);
  } finally {
    client.close();
  }
};

const journal: Journal = {
  connect: async ({ machine, port }) => {
    const { query, close } = await connectTo(machine.address, port);
    return { append: (id) => query('INSERT INTO journal (id) VALUES (?)', [id]), close };
  },
  read: async (node) => (await run(node, ['SELECT id FROM journal ORDER BY place'])).map(Number),
};

/** Objects of every kind, and an account that may read one of them. */
const createAllKinds = async (node: EngineNode, name: string): Promise<void> => {
  await run(node, [
    `CREATE TABLE ${name} (id INT PRIMARY KEY, f FLOAT, j JSON, t TIMESTAMP(3) NULL, s VARCHAR(9), b BLOB, n INT, KEY (s)) CHARSET utf8mb4`,
    `CREATE TRIGGER ${name} BEFORE INSERT ON ${name} FOR EACH ROW SET NEW.n = NEW.n + 1`,
    `INSERT INTO ${name} VALUES (1, 1.2345678, JSON_OBJECT('a', 1.10), NOW(3), '😀', x'00ff', 1), (2, 0, NULL, NULL, '', '', 2)`,
    `CREATE TABLE ${name}_keyless (id INT)`,
    `INSERT INTO ${name}_keyless VALUES (1), (1)`,
    `DELETE FROM ${name}_keyless LIMIT 1`,
    `ALTER TABLE ${name} ADD added INT DEFAULT 7`,
    `CREATE FUNCTION ${name}() RETURNS INT RETURN (SELECT SUM(n) FROM ${name})`,
    `CREATE VIEW ${name}_view AS SELECT ${name}() AS total`,
    `CREATE EVENT ${name}_on ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks (event, server) VALUES ('${name}', @@bind_address)`,
    `CREATE EVENT ${name}_off ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM journal`,
    // MySQL 9.7 logs what these change in the second table, and the versions before it do not.
    `CREATE TABLE ${name}_parent (id INT PRIMARY KEY)`,
    `CREATE TABLE ${name}_child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES ${name}_parent (id) ON DELETE CASCADE ON UPDATE CASCADE)`,
    `INSERT INTO ${name}_parent VALUES (1), (2), (3), (4)`,
    `INSERT INTO ${name}_child VALUES (2), (4)`,
    `DELETE FROM ${name}_parent WHERE id < 3`,
    `UPDATE ${name}_parent SET id = id + 10`,
    `ANALYZE TABLE ${name}`,
  ]);
  await run(node, [`CALL holdfast.create_user('${name}', 'of ${name}')`, `GRANT SELECT ON ${name}_view TO ${name}`], ADMIN);
};

const expectAllKinds = async (node: EngineNode, name: string): Promise<void> => {
  const login = { user: name, password: `of ${name}` };
  expect(await run(node, [`SELECT total FROM ${DB}.${name}_view`], login)).toEqual([5]);
  await expect(run(node, [`SELECT 1 FROM ${DB}.${name}`], login)).rejects.toThrow('denied');
  expect(await run(node, [`SELECT id FROM ${name}_child`])).toEqual([14]);
};

const ticksOn = (node: EngineNode, name: string): Promise<void> =>
  eventually(`the event ${name} runs on ${node.name}`, async () => {
    return (await run(node, [`SELECT 1 FROM ticks WHERE event = '${name}' AND server = '${node.machine.addresses.bind}'`])).length > 0;
  });

/** For each new version: what stops its upgrade, with the checks that say so, and what only it can do. */
const { obstacles, checks, novelty } = {
  '8.4': {
    obstacles: ["CREATE USER bad IDENTIFIED WITH mysql_native_password BY 'x'", 'CREATE TABLE bad.a (id FLOAT AUTO_INCREMENT PRIMARY KEY)'],
    checks: ['authentication', 'auto-increment', 'plugins'],
    novelty: 'GRANT FLUSH_PRIVILEGES ON *.* TO early',
  },
  '9.7': { obstacles: ['CREATE TABLE bad.a (s TEXT, h CHAR(32) AS (MD5(s)))'], checks: ['hash-functions'], novelty: `CREATE TABLE ${DB}.v (v VECTOR(3))` },
  '11.8': {
    obstacles: ['CREATE TABLE bad.a (id INT) WITH SYSTEM VERSIONING', 'CREATE PROCEDURE bad.p() SELECT @@date_format'],
    checks: ['system-versioning'],
    novelty: `CREATE TABLE ${DB}.v (v VECTOR(3))`,
  },
}[TO]!;

describe(`the live upgrade of synchronous ${SOFTWARE} ${FROM} to ${TO}, with TLS`, () => {
  const scene = new UpgradeScene(SOFTWARE);
  const { upgrader } = scene;
  beforeAll(() => scene.deploy((...given) => mysqlHarness(SOFTWARE, ...given), FROM, TO));
  afterAll(() => scene.harness.destroy());

  it('knows the words that the new version reserves', async () => {
    const words = (await run(scene.job.new.primary, ['SELECT WORD FROM information_schema.KEYWORDS'], superuser)).map(String);
    const reservedOn = async ({ machine, port }: EngineNode): Promise<string[]> => {
      const [client, reserved] = [await connectTo(machine.address, port), [] as string[]];
      for (const word of words) await client.query(`SELECT 1 AS ${word}`).catch(() => reserved.push(word));
      client.close();
      return reserved;
    };
    const [before, now] = await Promise.all([reservedOn(scene.job.old.primary), reservedOn(scene.job.new.primary)]);
    const added = now.filter((word) => !before.includes(word));
    expect(added).not.toEqual([]);
    expect(NEWLY_RESERVED[TO]).toEqual(expect.arrayContaining(added));
  });

  it('names what the new version lacks', async () => {
    const { job } = scene;
    const failed = async (): Promise<string[]> =>
      [...(await upgrader.check(job, job.old, TO)).checks, ...(await upgrader.checkNewNodes(job))].filter(({ level }) => level !== 'green').map(({ id }) => id);
    await inOneSession(job.old.primary, ['CREATE DATABASE bad', `CREATE TABLE bad.m (\`${NEWLY_RESERVED[TO]![0]}\` INT) ENGINE MEMORY`, ...obstacles]);
    const found = await failed().finally(() => inOneSession(job.old.primary, ['DROP DATABASE bad', 'DROP USER IF EXISTS bad']));
    expect(found.sort()).toEqual([...checks, 'definitions', 'reserved-words', 'storage-engines'].sort());
    expect(await failed()).toEqual([]);
  });

  it('copies everything with its statistics, although the worker stops again and again', async () => {
    const { job } = scene;
    await run(job.old.primary, [
      'CREATE TABLE journal (place SERIAL PRIMARY KEY, id INT)',
      'CREATE TABLE ticks (id SERIAL PRIMARY KEY, event TEXT, server TEXT)',
    ]);
    await createAllKinds(job.old.primary, 'early');
    for (let attempt = 0; attempt < 3; attempt += 1) {
      const worker = new AbortController();
      const stopped = upgrader.copy({ ...job, signal: worker.signal }, () => worker.abort(new WorkerStopping()));
      await stopped.catch((error: unknown) => expect(worker.signal.aborted ? undefined : error).toBeUndefined());
    }
    for (let round = 0; round < 2; round += 1) await upgrader.copy(job, quiet);
    expect(await job.old.primary.machine.fileExists('upgrade-snapshot')).toBe(false);
    for (const node of [job.new.primary, ...job.new.replicas]) {
      await expectAllKinds(node, 'early');
      for (const kept of ['SELECT @@collation_server', 'SELECT PRIVILEGE_TYPE FROM information_schema.USER_PRIVILEGES ORDER BY 1'])
        expect(await run(node, [kept], ADMIN)).toEqual(await run(job.old.primary, [kept], ADMIN));
      expect(await run(node, ["SELECT n_rows FROM mysql.innodb_table_stats WHERE table_name = 'early'"], superuser)).toEqual([2]);
      expect(await run(node, ["SELECT CONCAT(@@event_scheduler, ' ', LENGTH(MD5('')), ' ', VERSION())"])).toEqual([expect.stringContaining(`OFF 32 ${TO}.`)]);
    }
  });

  it('replicates schema changes, accounts and events in both directions', async () => {
    const { job } = scene;
    await createAllKinds(job.old.primary, 'during');
    await scene.switchFrom('old');
    await expectAllKinds(job.new.primary, 'during');
    for (const name of ['early', 'during']) await ticksOn(job.new.primary, name);
    await createAllKinds(job.new.primary, 'late');
    await run(job.new.primary, ['ALTER EVENT early_on DISABLE']);
    expect(await upgrader.compare(job, 'new', quiet)).toMatchObject({ tables: 14, differences: [] });
    await scene.switchFrom('new');
    await expectAllKinds(job.old.primary, 'late');
    await ticksOn(job.old.primary, 'late');
    expect(await run(job.old.primary, ["SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' ORDER BY 1"])).toEqual([
      'during_on',
      'late_on',
    ]);
  });

  it('finds a row, a column and an account that differ', async () => {
    const { job } = scene;
    const unlogged = (...statements: string[]): Promise<unknown> => inOneSession(job.old.primary, [`USE ${DB}`, 'SET sql_log_bin = 0', ...statements]);
    await unlogged('UPDATE early SET n = -n WHERE id = 2', 'ALTER TABLE during ADD odd INT', 'CREATE USER odd');
    try {
      const { differences } = await upgrader.compare(job, 'old', quiet);
      expect(differences.map(({ table }) => table.replace(`${application.database}.`, ''))).toEqual(['account odd@%', 'during', 'early']);
      await expect(upgrader.prepare(job, 'old', SWITCH)).rejects.toThrow('Its columns differ');
    } finally {
      await unlogged('UPDATE early SET n = -n WHERE id = 2', 'ALTER TABLE during DROP odd', 'DROP USER odd');
    }
  });

  switchContract(scene, journal);

  it('keeps a killed old primary fenced and following, and never lets it confirm a commit', async () => {
    const { job } = scene;
    await scene.switchFrom('old');
    for (const id of [-10, -11]) {
      if (id === -11) await scene.restart(job.old.primary);
      await expect(append(journal, job.old.primary, 0)).rejects.toThrow(READ_ONLY);
      await append(journal, job.new.primary, id);
      await eventually('the old side follows', async () => (await journal.read(job.old.primary)).includes(id), 120_000);
      expect(await ask(job.new.primary, "SHOW STATUS LIKE 'Rpl_semi_sync_%_clients'")).toMatchObject([{ Value: '1' }]);
    }
  });

  it('refuses a roll-back after a change that the old version cannot apply', async () => {
    const { job } = scene;
    await ask(job.new.primary, novelty);
    await expect(upgrader.prepare(job, 'new', SWITCH)).rejects.toThrow('cannot apply a change');
    expect((await upgrader.observe(job, 'new')).problem).toContain('cannot apply a change');
  });

  it('leaves no errant transaction, and opens and cleans up after a failover', async () => {
    const { job, harness } = scene;
    for (const { primary, replicas } of [job.old, job.new])
      expect(await harness.engine.findDivergence?.(replicas[0]!, primary, job.credentials)).toBeUndefined();
    const nodes = { primary: job.new.replicas[0]!, replicas: [job.new.primary] };
    await harness.engine.halt(job.new.primary);
    expect((await upgrader.observe(job, 'new')).problem).toContain('new-1');
    await harness.engine.promote(nodes.primary, job.credentials);
    await upgrader.open(job, 'new', nodes);
    await upgrader.cleanUp(job, 'new', nodes);
    await append(journal, nodes.primary, 0);
  });

  it('opens the old side without the new one', async () => {
    const { job } = scene;
    await upgrader.open(job, 'old', job.old);
    await upgrader.cleanUp(job, 'old', job.old);
    await append(journal, job.old.primary, 0);
    expect(await ask(job.old.primary, 'SHOW REPLICA STATUS')).toEqual([]);
    expect(await ask(job.old.primary, `SELECT 1 FROM mysql.user WHERE User LIKE '%${job.id}'`)).toEqual([]);
  });
});
