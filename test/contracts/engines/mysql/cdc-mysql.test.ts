// Change data capture on real servers, with their own tool as the consumer. HOLDFAST_TEST_ENGINES: mariadb (the default), or mysql.
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { NO_CAPTURE_OBJECTS, type EngineNode } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { acknowledges } from '../../../support/acknowledges.js';
import { stalledReader } from '../../../support/binlog-consumers.js';
import { CAPTURE_LOGIN, CaptureScene } from './cdc-mysql.scene.js';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS, PORT } from './engine-mysql.harness.js';
import { never, PATIENCE_MS } from '../engine.harness.js';
import { eventually } from '../../machines/machine.harness.js';

const software = process.env['HOLDFAST_TEST_ENGINES'] === 'mysql' ? 'mysql' : 'mariadb';
const scene = new CaptureScene(software, software === 'mysql' ? '9.7' : '10.11');
const TEST_MS = 180_000;
const LONG_NAME = `${'long_'.repeat(12)}%`;

beforeAll(async () => {
  await scene.start();
  await inOneSession(scene.primary, [
    'CREATE TABLE app.row_written (id BIGINT PRIMARY KEY)',
    'CREATE TABLE app.padding (text LONGTEXT)',
    // As a pattern, the first name matches the schema mysql.
    ...['m_sql', LONG_NAME].flatMap((name) => [`CREATE DATABASE \`${name}\``, `CREATE TABLE \`${name}\`.t (id INT)`]),
  ]);
  await scene.enable();
}, 240_000);
afterEach(() => scene.stopConsumers());
afterAll(() => scene.local.destroy(), 60_000);

const askAs = async (login: { user: string; password: string }, sql: string, node: EngineNode = scene.primary): Promise<unknown> => {
  const client = await connectTo(node.machine.address, PORT, login);
  return client.query(sql).finally(client.close);
};
const until = (what: string, check: () => boolean | Promise<boolean>): Promise<unknown> => eventually(what, check, PATIENCE_MS);
const consumersAre = (count: number): Promise<unknown> => until(`${count} consumers are connected`, async () => (await scene.log()).consumerCount === count);
const status = async (name: string): Promise<number> =>
  Number((await ask(scene.primary, `SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_${software === 'mysql' ? 'source' : 'master'}_${name}'`))[0]?.['Value']);

it(
  'the undo of a drop returns only when the server has ended the statement',
  async () => {
    const { sql } = ENGINE_DRIVERS[software].find(({ topology }) => topology === 'primary-replica');
    const call = [{ server: scene.primary, credentials: MYSQL_CREDENTIALS }, { action: 'drop database', name: 'locked' }, async () => ''];
    const holder = await connectTo(scene.primary.machine.address, PORT, MYSQL_CREDENTIALS.superuser);
    for (const text of ['CREATE DATABASE locked', 'CREATE TABLE locked.t (id INT)', 'LOCK TABLES locked.t READ']) await holder.query(text);
    const isDropping = async () => (await ask(scene.primary, "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'DROP DATABASE%'")).length > 0;
    const dropping = Promise.allSettled([sql.apply(...call)]);
    await until('the drop waits for the lock', isDropping);
    await sql.withdraw(...call);
    expect(await isDropping().finally(holder.close)).toBe(false);
    await dropping;
  },
  TEST_MS,
);

describe(`the capture login of ${software}`, () => {
  it.each(['SELECT * FROM app.row_written', 'SELECT * FROM m_sql.t', `SELECT * FROM \`${LONG_NAME}\`.t`, 'SHOW BINARY LOGS', 'SHOW DATABASES'])(
    'may %s',
    async (sql) => {
      expect(await askAs(CAPTURE_LOGIN, sql)).toEqual(expect.any(Array));
    },
  );

  it.each([
    'INSERT INTO app.row_written VALUES (1)',
    'CREATE DATABASE mine',
    'LOCK TABLES app.row_written READ',
    'FLUSH TABLES WITH READ LOCK',
    software === 'mysql' ? 'RESET BINARY LOGS AND GTIDS' : 'RESET MASTER',
    'PURGE BINARY LOGS BEFORE NOW()',
    'STOP REPLICA',
    'SELECT * FROM mysql.user',
    'SELECT * FROM performance_schema.threads',
    "SHOW CREATE USER 'holdfast'@'%'",
  ])('may not %s', async (sql) => {
    await expect(askAs(CAPTURE_LOGIN, sql)).rejects.toThrow(/denied/);
  });

  it("is out of the administrator's reach", async () => {
    const { username: user, password } = MYSQL_CREDENTIALS.administrator;
    await expect(askAs({ user, password }, `CALL holdfast.set_password('${CAPTURE_LOGIN.user}', 'x')`)).rejects.toThrow('belongs to the server or to Holdfast');
  });

  it('reads later databases and gets its password back when capture is enabled again, but gains nothing else', async () => {
    await inOneSession(scene.primary, ['CREATE DATABASE later', 'CREATE TABLE later.t (id INT)', `ALTER USER ${CAPTURE_LOGIN.user} IDENTIFIED BY 'other'`]);
    await scene.enable();
    expect(await askAs(CAPTURE_LOGIN, 'SELECT * FROM later.t')).toEqual([]);
    await expect(askAs(CAPTURE_LOGIN, 'SELECT * FROM mysql.user')).rejects.toThrow(/denied/);
  });

  it("finds none of Holdfast's own accounts in the log", async () => {
    const logs = await ask(scene.primary, 'SHOW BINARY LOGS');
    const events = await Promise.all(logs.map((log) => ask(scene.primary, `SHOW BINLOG EVENTS IN '${String(log['Log_name'])}'`)));
    const changes = events
      .flat()
      .flatMap((event) => /^(?:CREATE|ALTER) USER (?:IF (?:NOT )?EXISTS )?['`]?([\w:]+)/.exec(String(event['Info']).replace(/^use \S+ /, ''))?.[1] ?? []);
    expect([...new Set(changes)].sort()).toEqual(['admin', 'app', CAPTURE_LOGIN.user]);
  });
});

describe('the format of the log', () => {
  it.each(['binlog_format', 'binlog_row_image'])('cannot be changed through the parameter %s', async (name) => {
    const { engine, credentials } = scene.harness;
    await expect(engine.configure(scene.primary, { parameters: { [name]: 'MIXED' } }, credentials)).rejects.toMatchObject({ name: 'ParameterRefused' });
  });

  it.each(["binlog_format = 'STATEMENT'", "binlog_row_image = 'MINIMAL'"])('cannot be changed by an application with SET %s', async (setting) => {
    await expect(askAs(MYSQL_CREDENTIALS.application, `SET SESSION ${setting}`)).rejects.toThrow(/denied/);
  });

  it('is checked before capture is enabled', async () => {
    expect(await scene.capture.whyNot(scene.job, NO_CAPTURE_OBJECTS)).toBeUndefined();
    await ask(scene.primary, "SET GLOBAL binlog_row_image = 'MINIMAL'");
    const whyNot = await scene.capture.whyNot(scene.job, NO_CAPTURE_OBJECTS);
    await ask(scene.primary, "SET GLOBAL binlog_row_image = 'FULL'");
    expect(whyNot).toContain('binlog_row_image = MINIMAL');
  });
});

describe('a consumer', () => {
  it(
    'is no replica to health checks, and acknowledges no commit',
    async () => {
      await scene.setAcknowledgers(1);
      await scene.consume();
      await consumersAre(1);
      expect(await scene.harness.engine.health(scene.primary, scene.harness.credentials)).toMatchObject({ replicas: [{ name: scene.replica.name }] });
      expect([await status('clients'), (await scene.log()).problem]).toEqual([1, undefined]);
      await ask(scene.replica, 'STOP REPLICA IO_THREAD');
      const written = scene.write(1);
      await until('the commit waits', async () => (await status('wait_sessions')) === 1);
      await ask(scene.replica, 'START REPLICA IO_THREAD');
      await written;
    },
    TEST_MS,
  );

  it(
    'is reported if it asks to acknowledge commits',
    async () => {
      const reader = await stalledReader(scene.sourceAt(scene.primary), { file: (await scene.log()).file, acknowledges: true });
      await until('it is reported', async () => (await scene.log()).problem?.includes('semi-synchronous') === true).finally(() => reader.resetAndDestroy());
    },
    TEST_MS,
  );

  it(
    'that registers as a replica is neither contacted nor waited for by a switchover',
    async () => {
      let contacts = 0;
      const listener = createServer((socket) => ((contacts += 1), socket.destroy())).listen(0, '127.0.0.1');
      await once(listener, 'listening');
      const registersAs = { host: '127.0.0.1', port: (listener.address() as AddressInfo).port };
      const reader = await stalledReader(scene.sourceAt(scene.primary), { file: (await scene.log()).file, registersAs });
      try {
        await until('it reads', async () =>
          (await ask(scene.primary, 'SHOW PROCESSLIST')).some(
            (row) => String(row['Host']).endsWith(`:${reader.localPort}`) && row['Command'] === 'Binlog Dump',
          ),
        );
        await scene.switchOver();
      } finally {
        reader.destroy();
        listener.close();
      }
      expect(contacts).toBe(0);
    },
    TEST_MS,
  );

  it(
    'misses no change and gets none twice, across a switchover and a failover under a writer',
    async () => {
      await scene.setAcknowledgers(1);
      const consumer = await scene.consume();
      const writer = scene.startWriter(1_000);
      try {
        await acknowledges(writer, 20);
        await scene.switchOver();
        await scene.setAcknowledgers(1);
        await acknowledges(writer, 20);
        await scene.failOver();
        await acknowledges(writer, 20);
      } finally {
        await writer.stop();
      }
      const stored = (await ask(scene.primary, 'SELECT id FROM app.row_written WHERE id >= 1000 ORDER BY id')).map((row) => Number(row['id']));
      await until('the consumer has the last row', () => consumer.ids.includes(stored.at(-1)!));
      expect(stored).toEqual(expect.arrayContaining(writer.acknowledged));
      expect(consumer.ids.filter((id) => stored.includes(id))).toEqual(stored);
      expect(consumer.endings.length).toBeGreaterThanOrEqual(2);
      await scene.rejoin();
    },
    TEST_MS,
  );

  it(
    'that has stalled does not keep old logs on a full disk, and is told that it has missed changes',
    async () => {
      const { engine, credentials } = scene.harness;
      const { file, position } = await scene.log();
      // More than the buffers of a connection hold.
      await inOneSession(scene.primary, [...Array<string>(24).fill("INSERT INTO app.padding VALUES (REPEAT('x', 1000000))"), 'FLUSH LOCAL BINARY LOGS']);
      await scene.write(2);
      await engine.waitUntilCaughtUp(scene.replica, scene.primary, credentials, never());
      const reader = await stalledReader(scene.sourceAt(scene.primary), { file });
      await consumersAre(1);
      // MariaDB keeps a file for a moment after it was closed.
      const isPurged = async (): Promise<boolean> => {
        await engine.dropLog?.(scene.primary, [scene.replica], credentials);
        return (await scene.log()).sizeBytes < 1_000_000;
      };
      await until('the old logs are gone', isPurged).finally(() => reader.destroy());
      expect(await scene.log()).toMatchObject({ beginsAfter: expect.stringMatching(/^[\da-f:,-]+$/), retentionMs: 3 * 86_400_000 });
      const late = await scene.consume(position);
      await until('the consumer is refused', () => late.endings.length > 0);
      expect([late.endings[0], late.ids]).toEqual([expect.stringMatching(/purged/), []]);
    },
    TEST_MS,
  );

  it(
    'that has read a change which a failover discards is refused by MariaDB, and goes on in MySQL',
    async () => {
      const consumer = await scene.consume();
      await ask(scene.replica, 'STOP REPLICA IO_THREAD');
      await scene.write(3);
      await until('the consumer has the change', () => consumer.ids.includes(3));
      await scene.failOver();
      await scene.write(4);
      await until('it has resumed', () =>
        software === 'mysql' ? consumer.ids.includes(4) : consumer.endings.some((text) => /not in the master's binlog/.test(text)),
      );
      expect(consumer.ids).toEqual(software === 'mysql' ? [3, 4] : [3]);
    },
    TEST_MS,
  );

  it(
    'is refused by a new copy if it needs changes from before the copy',
    async () => {
      const { position } = await scene.log();
      await scene.write(5);
      // The former primary has diverged, and so is copied.
      await scene.rejoin();
      await scene.switchOver();
      const late = await scene.consume(position);
      await until('the consumer is refused', () => late.endings.length > 0);
      expect([late.endings[0], late.ids]).toEqual([expect.stringMatching(/purged/), []]);
    },
    TEST_MS,
  );
});

it(
  'disabling capture disconnects and refuses consumers on every node, and can be repeated',
  async () => {
    const session = await connectTo(scene.replica.machine.address, PORT, CAPTURE_LOGIN);
    await scene.consume();
    await consumersAre(1);
    await scene.capture.disable(scene.job, NO_CAPTURE_OBJECTS);
    await consumersAre(0);
    await expect(session.query('SELECT 1')).rejects.toThrow();
    for (const node of [scene.primary, scene.replica]) await expect(askAs(CAPTURE_LOGIN, 'SELECT 1', node)).rejects.toThrow(/denied/);
    const { position } = await scene.log();
    await scene.capture.disable(scene.job, NO_CAPTURE_OBJECTS);
    expect((await scene.log()).position).toBe(position);
  },
  TEST_MS,
);
