import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { escape } from 'mysql2';
import { StaleFencingToken, type EngineNode } from '@holdfast/domain';
import { administration, OWN_PASSWORDS } from './engine-mysql.administration.js';
import { histories, outliving, room } from './engine-mysql.copies.js';
import { refusedEvents } from './engine-mysql.events.js';
import { ask, type Client, connectTo, files, MYSQL_CREDENTIALS, unlessGone, SERVICE } from './engine-mysql.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, type MakeEngineHarness, never, PATIENCE_MS, pause, readRows, switchOver, type TestCluster, writeRows } from '../engine.harness.js';
import { findsSilentMembers, ignoresStrangers } from '../engine.fence-members.js';
import { eventually } from '../../machines/machine.harness.js';

const { superuser, replication, application, administrator } = MYSQL_CREDENTIALS;
const SECRETS = [superuser, replication, application, administrator].map(({ password }) => password);
/** MySQL picks a plugin at random for an unknown account, and 8.4 also picks one that it has turned off. */
const REFUSED = /Access denied|Plugin 'mysql_native_password' is not loaded/;

/** What the two dialects word differently. */
export interface Words {
  /** What the administrator says to make a database. */
  readonly database: string;
  /** What anybody says to give himself another password. */
  ownPassword(password: string): string;
  /** Whether statements in the list of sessions show passwords. */
  readonly listsPasswords: boolean;
  readonly accounts: string;
  readonly listReplicas: string;
  /** Whether a copy goes on without the worker that began it. */
  readonly copiesAlone: boolean;
  /** As many replicas as a commit can be made to wait for, of two; more are refused. */
  readonly requiredMax: number;
}
export const MARIADB_WORDS: Words = {
  database: "CALL holdfast.create_database('shop_1')",
  ownPassword: (password) => `SET PASSWORD = PASSWORD(${escape(password)})`,
  listsPasswords: true,
  accounts: 'mysql.global_priv', listReplicas: 'SHOW REPLICA HOSTS', requiredMax: 1,
  copiesAlone: true,
};
export const MYSQL_WORDS: Words = {
  database: 'CREATE DATABASE shop_1',
  ownPassword: (password) => `SET PASSWORD = ${escape(password)}`,
  listsPasswords: false,
  accounts: 'mysql.user', listReplicas: 'SHOW REPLICAS', requiredMax: 2,
  copiesAlone: true,
};

/** A commit that no replica holds back is acknowledged long before. */
const HELD_BACK_MS = 700;

export interface MysqlContext {
  words: Words;
  harness: EngineHarness;
  cluster: TestCluster;
  replica: EngineNode;
}

/** What only this family does, beside the contract of every replicated engine. */
export const mysqlSpecifics = (name: string, make: MakeEngineHarness, words: Words): void => {
  describe(`${name} in particular`, () => {
    const context = { words } as MysqlContext;
    beforeAll(async () => {
      context.harness = await make();
      context.cluster = await deploy(context.harness, 'only', 1);
      context.replica = context.cluster.replicas[0] as EngineNode;
    }, TEST_TIMEOUT_MS);
    afterAll(async () => {
      await context.harness.destroy();
    }, TEST_TIMEOUT_MS);

    users(context);
    reach(context);
    locking(context);
    administration(context);
    secrecy(context);
    restarts(context);
    serving(context);
    refusedEvents(context);
    if (words.copiesAlone) outliving(context);
    room(context);
    histories(context);
    removal(context);
  });
};

const users = (context: MysqlContext): void => {
  it('lets everybody in with passwords of every printable character, and nobody without', async () => {
    const { address } = context.cluster.primary.machine;
    const { port } = context.cluster.primary;
    for (const login of [superuser, application]) (await connectTo(address, port, login)).close();
    const strangers = [{ ...application, password: application.password.slice(1) }, { user: 'root', password: '' }, { user: '', password: '' }, replication];
    for (const login of strangers) await expect(connectTo(address, port, login)).rejects.toThrow(REFUSED);
  });

  it.each([`SELECT * FROM ${context.words.accounts}`, 'SET GLOBAL read_only = 0', 'STOP REPLICA', 'CREATE DATABASE another', 'CREATE TABLE another.t (id INT)', "SELECT 1 INTO OUTFILE 'x'"])(
    'gives the application no right to %s',
    async (sql) => {
      const client = await connectTo(context.cluster.primary.machine.address, context.cluster.primary.port);
      await expect(client.query(sql)).rejects.toThrow(/denied/);
      client.close();
    },
  );
};

const reach = (context: MysqlContext): void => {
  it('keeps the files of tables in its own directory, wherever the application wants them', async () => {
    const { cluster, replica } = context;
    const elsewhere = `${replica.machine.dataDirectory}/of-another-cluster`;
    await replica.machine.run({ argv: ['mkdir', elsewhere], timeoutMs: 10_000 });
    const client = await connectTo(cluster.primary.machine.address, cluster.primary.port, application);
    for (const engine of ['MyISAM', 'Aria', 'InnoDB']) {
      // A server that does not pass over it refuses it.
      await client.query(`CREATE TABLE ${engine}_file (id INT) ENGINE = ${engine} DATA DIRECTORY = '${elsewhere}' INDEX DIRECTORY = '${elsewhere}'`).catch(() => undefined);
      expect([engine, readdirSync(elsewhere)]).toEqual([engine, []]);
      await client.query(`DROP TABLE IF EXISTS ${engine}_file`);
    }
    client.close();
    await replica.machine.removePath('of-another-cluster');
  }, TEST_TIMEOUT_MS);
};

const locking = (context: MysqlContext): void => {
  it('is told its role while a client holds a lock of the driver’s name', async () => {
    const { harness, cluster } = context;
    const client = await connectTo(cluster.primary.machine.address, cluster.primary.port);
    expect(await client.query("SELECT GET_LOCK('holdfast', 0) AS taken")).toEqual([{ taken: 1 }]);
    await harness.engine.setSyncPolicy(cluster.primary, { required: 0, among: [] }, harness.credentials);
    client.close();
  }, TEST_TIMEOUT_MS);
};

const secrecy = (context: MysqlContext): void => {
  it('keeps no password of people in a file or in the arguments of a program, and its own files to itself', async () => {
    for (const { machine } of [context.cluster.primary, context.replica]) {
      for (const file of files(machine.dataDirectory)) {
        const text = unlessGone(() => readFileSync(file, 'latin1'), '');
        for (const secret of [...SECRETS, ...OWN_PASSWORDS]) expect(text.includes(secret) ? file : undefined).toBeUndefined();
      }
      for (const file of ['server.cnf', 'accounts.sql', 'role.json']) expect(statSync(join(machine.dataDirectory, file)).mode & 0o077).toBe(0);
    }
    const running = execFileSync('ps', ['-eo', 'args'], { encoding: 'utf8', maxBuffer: Infinity });
    for (const secret of SECRETS) expect(running).not.toContain(secret.slice(-15));
  });

  it('has its temporary files in a folder of its own: another server that starts removes what it finds in its', async () => {
    for (const { machine, port } of [context.cluster.primary, context.replica]) {
      const client = await connectTo(machine.address, port, superuser);
      expect(await client.query('SELECT @@tmpdir AS folder')).toEqual([{ folder: machine.dataDirectory }]);
      client.close();
    }
  });

  it('leaves nothing of a copy on either side', async () => {
    for (const { machine } of [context.cluster.primary, context.replica]) {
      expect(readdirSync(machine.dataDirectory).filter((name) => name.startsWith('copy') || name.includes('unfinished'))).toEqual([]);
    }
  });
};

/** Each kill within a minute doubles the time until the machine starts the server again, up to 10 s; then it recovers. */
const RESTART_MS_MAX = 60_000;

const kill = async (node: EngineNode): Promise<void> => {
  const { pid } = await node.machine.serviceStatus(SERVICE);
  if (pid === undefined) throw new Error(`${node.name} does not run.`);
  process.kill(pid, 'SIGKILL');
  await eventually('another server runs', async () => {
    const now = await node.machine.serviceStatus(SERVICE);
    return now.state === 'running' && now.pid !== pid;
  }, RESTART_MS_MAX);
};

const restarts = (context: MysqlContext): void => {
  findsSilentMembers(context, () => ask(context.cluster.primary, context.words.listReplicas));
  ignoresStrangers(context);
  it('keeps a fenced primary from writing over a restart, until it is unfenced', async () => {
    const { harness, cluster } = context;
    const { engine, credentials } = harness;
    const position = await engine.fence(cluster.primary, credentials, PATIENCE_MS);
    await kill(cluster.primary);
    expect(await engine.fence(cluster.primary, credentials, PATIENCE_MS)).toBe(position);
    await expect(writeRows(harness, cluster.primary, [10])).rejects.toThrow(/read-only/);
    expect(await engine.health(cluster.primary, credentials)).toMatchObject({ role: 'replica', streaming: false });
    await engine.unfence(cluster.primary, credentials);
    await writeRows(harness, cluster.primary, [11]);
    await engine.waitUntilCaughtUp(context.replica, cluster.primary, credentials, never());
  }, TEST_TIMEOUT_MS);

  it('is not let serve again by a driver that failed to fence it, and was overtaken by a newer operation', async () => {
    const { harness, cluster, replica } = context;
    const { engine, credentials } = harness;
    const { machine } = cluster.primary;
    const overtaken = new Proxy(machine, {
      get: (_, key) => {
        if (key === 'assertFencingToken') return () => Promise.reject(new StaleFencingToken(machine.id, 1, 2));
        const member: unknown = Reflect.get(machine, key);
        return typeof member === 'function' ? member.bind(machine) : member;
      },
    });
    const holder = await connectTo(replica.machine.address, replica.port, superuser);
    await holder.query('FLUSH TABLES WITH READ LOCK');
    await writeRows(harness, cluster.primary, [15]);
    await expect(engine.fence({ ...cluster.primary, machine: overtaken }, credentials, HELD_BACK_MS)).rejects.toThrow(StaleFencingToken);
    holder.close();
    await expect(writeRows(harness, cluster.primary, [16])).rejects.toThrow(/read-only/);
    await engine.unfence(cluster.primary, credentials);
    await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
  }, TEST_TIMEOUT_MS);

  it('cannot be made writable as a replica by who was connected before, and is made read-only again where somebody did', async () => {
    const { harness, cluster, replica } = context;
    const { engine, credentials } = harness;
    const late = await connectTo(cluster.primary.machine.address, cluster.primary.port, superuser);
    await switchOver(harness, cluster.primary, replica, []);
    await expect(late.query('SET GLOBAL read_only = 0')).rejects.toThrow();
    await ask(cluster.primary, 'SET GLOBAL read_only = 0');
    expect(await engine.rejoinAsReplica(cluster.primary, replica, credentials, never())).toEqual({ way: 'as-is' });
    await expect(writeRows(harness, cluster.primary, [17])).rejects.toThrow(/read-only/);
    await switchOver(harness, replica, cluster.primary, []);
  }, TEST_TIMEOUT_MS);

  it('lets a killed primary serve on, and a killed replica follow on, without being told', async () => {
    const { harness, cluster, replica } = context;
    await kill(cluster.primary);
    await eventually('it accepts writes', async () => (await harness.engine.health(cluster.primary, harness.credentials)).reachable, RESTART_MS_MAX);
    await writeRows(harness, cluster.primary, [20]);
    await kill(replica);
    await writeRows(harness, cluster.primary, [21]);
    await eventually('the replica has it', async () => {
      const { reachable } = await harness.engine.health(replica, harness.credentials);
      return reachable && (await readRows(harness, replica)).includes(21);
    }, RESTART_MS_MAX);
    await expect(writeRows(harness, replica, [22])).rejects.toThrow(/read-only/);
  }, TEST_TIMEOUT_MS);

  it('takes a replica that was stopped for a while back as it is', async () => {
    const { harness, cluster, replica } = context;
    await harness.engine.stop(replica, harness.credentials, PATIENCE_MS);
    await writeRows(harness, cluster.primary, [30]);
    expect(await harness.engine.rejoinAsReplica(replica, cluster.primary, harness.credentials, never())).toEqual({ way: 'as-is' });
    await harness.engine.waitUntilCaughtUp(replica, cluster.primary, harness.credentials, never());
    expect(await readRows(harness, replica)).toContain(30);
  }, TEST_TIMEOUT_MS);

  it('removes log that every node has, and none that a replica has yet to apply', async () => {
    const { harness, cluster, replica } = context;
    const { primary } = cluster;
    const { engine, credentials } = harness;
    const logs = async (): Promise<number> => (await ask(primary, 'SHOW BINARY LOGS')).length;
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    await ask(replica, 'STOP REPLICA SQL_THREAD');
    await writeRows(harness, primary, [35]);
    await ask(primary, 'FLUSH BINARY LOGS');
    await writeRows(harness, primary, [36]);
    await engine.dropLog?.(primary, [replica], credentials);
    expect(await logs()).toBe(2);
    await ask(replica, 'START REPLICA SQL_THREAD');
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    await engine.dropLog?.(primary, [replica], credentials);
    expect(await logs()).toBe(1);
    expect(await readRows(harness, replica)).toEqual(expect.arrayContaining([35, 36]));
  }, TEST_TIMEOUT_MS);

  it('lets a commit wait for as many replicas as the server can count, and refuses a rule of more', async () => {
    const { harness, cluster, words } = context;
    const { engine, credentials } = harness;
    const among = ['a', 'b'];
    await expect(engine.setSyncPolicy(cluster.primary, { required: words.requiredMax + 1, among }, credentials)).rejects.toThrow('cannot be required');
    await engine.setSyncPolicy(cluster.primary, { required: words.requiredMax, among }, credentials);
    let acknowledged = false;
    const written = writeRows(harness, cluster.primary, [40]).then(() => (acknowledged = true));
    // There is one replica.
    if (words.requiredMax > 1) {
      await pause(HELD_BACK_MS);
      expect(acknowledged).toBe(false);
      await engine.setSyncPolicy(cluster.primary, { required: 1, among }, credentials);
    }
    await written;
    await engine.setSyncPolicy(cluster.primary, { required: 0, among: [] }, credentials);
  }, TEST_TIMEOUT_MS);

  it('is told where a replica does not get on, and goes on once it does', async () => {
    const { harness, cluster, replica } = context;
    const { engine, credentials } = harness;
    const holder = await connectTo(replica.machine.address, replica.port, superuser);
    try {
      await holder.query('FLUSH TABLES WITH READ LOCK');
      await writeRows(harness, cluster.primary, [45]);
      const health = await engine.health(cluster.primary, credentials);
      if (!health.reachable) throw new Error(health.problem);
      await expect(engine.waitForPosition(replica, health.position, credentials, HELD_BACK_MS)).rejects.toThrow(/^only-2: it reached only .* within 700 ms/);
      await expect(engine.prepareSwitchover(cluster.primary, replica, credentials)).rejects.toThrow('only-2');
      await expect(engine.fence(cluster.primary, credentials, HELD_BACK_MS)).rejects.toThrow(/only-1: not every replica caught up with it/);
      await writeRows(harness, cluster.primary, [46]);
    } finally {
      holder.close();
    }
    await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
    expect(await readRows(harness, replica)).toEqual(expect.arrayContaining([45, 46]));
  }, TEST_TIMEOUT_MS);

  it('is made anew where it wrote something of its own while it was a replica', async () => {
    const { harness, cluster, replica } = context;
    const { engine, credentials } = harness;
    await ask(replica, 'SET GLOBAL read_only = 0');
    await writeRows(harness, replica, [50]);
    await ask(replica, 'STOP REPLICA');
    await expect(engine.followUpstream(replica, cluster.primary, credentials)).rejects.toThrow(/^only-2: it has transactions that only-1 lacks: [0-9a-f-]+/);
    expect(await engine.health(replica, credentials)).toMatchObject({ streaming: false });
    await writeRows(harness, cluster.primary, [51]);
    expect(await engine.rejoinAsReplica(replica, cluster.primary, credentials, never())).toMatchObject({ way: 'clone', kept: { contents: 'data' } });
    await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
    const rows = await readRows(harness, replica);
    expect(rows).toEqual(await readRows(harness, cluster.primary));
    expect(rows).not.toContain(50);
  }, TEST_TIMEOUT_MS);

  it('is ended by force where it does not stop when it is asked to, and started again where it was to serve on', async () => {
    const { harness, cluster } = context;
    const { engine, credentials } = harness;
    const thaw = await harness.freeze(cluster.primary);
    try {
      await expect(engine.stop(cluster.primary, credentials, 1_500)).rejects.toThrow(/did not stop in \d+ s.*restarted.*serving/);
    } finally {
      await thaw();
    }
    await writeRows(harness, cluster.primary, [60]);
    await engine.waitUntilCaughtUp(context.replica, cluster.primary, credentials, never());
    expect(await readRows(harness, context.replica)).toContain(60);
  }, TEST_TIMEOUT_MS);
};

const PLACES = 10;

const serving = (context: MysqlContext): void => {
  it('is alive, and can be told to hand over, while clients have taken all of its connections', async () => {
    const { harness, cluster, replica } = context;
    const { engine, credentials } = harness;
    const { machine, port } = cluster.primary;
    await ask(cluster.primary, `SET GLOBAL max_connections = ${PLACES}`);
    const clients: Client[] = [];
    try {
      const filling = async (): Promise<void> => {
        for (let place = 0; place <= PLACES; place += 1) clients.push(await connectTo(machine.address, port));
      };
      await expect(filling()).rejects.toThrow(/[Tt]oo many connections/);
      // One more place is kept for the superuser, who may be somebody else.
      clients.push(await connectTo(machine.address, port, superuser));
      expect(await engine.health(cluster.primary, credentials)).toMatchObject({ reachable: true, role: 'primary' });
      await engine.prepareSwitchover(cluster.primary, replica, credentials);
    } finally {
      await clients.at(-1)?.query('SET GLOBAL max_connections = 151');
      for (const client of clients) client.close();
    }
  }, TEST_TIMEOUT_MS);

  it('runs what is scheduled on the primary alone, also after a switchover, as the one who scheduled it', async () => {
    const { harness, cluster, replica } = context;
    const { primary } = cluster;
    const client = await connectTo(primary.machine.address, primary.port);
    await client.query('CREATE TABLE tick (id INT AUTO_INCREMENT PRIMARY KEY, server VARCHAR(50))');
    await client.query('CREATE EVENT ticking ON SCHEDULE EVERY 1 SECOND ON COMPLETION PRESERVE DO INSERT INTO tick (server) VALUES (@@global.bind_address)');
    await client.query('CREATE EVENT resting ON SCHEDULE EVERY 1 SECOND DISABLE DO INSERT INTO tick (server) VALUES (0)');
    client.close();
    const serversOn = async (node: EngineNode): Promise<string[]> => (await ask(node, 'SELECT server FROM app.tick ORDER BY id')).map((row) => String(row['server']));
    const eventsOn = (node: EngineNode): Promise<Record<string, unknown>[]> => ask(node, 'SELECT EVENT_NAME AS name, STATUS AS status, DEFINER AS owner, ON_COMPLETION AS ends FROM information_schema.EVENTS ORDER BY 1');
    const expected = await eventsOn(primary);
    for (const [from, to] of [[primary, replica], [replica, primary]] as const) {
      await eventually('it ticks', async () => (await serversOn(from)).at(-1) === from.machine.address);
      await switchOver(harness, from, to, []);
      const before = (await serversOn(to)).length;
      expect(await eventsOn(to)).toEqual(expected);
      await eventually('the new primary ticks', async () => (await serversOn(to)).length > before + 1);
      expect(new Set((await serversOn(to)).slice(before))).toEqual(new Set([to.machine.address]));
      await harness.engine.waitUntilCaughtUp(from, to, harness.credentials, never());
    }
    await ask(primary, 'DROP EVENT app.ticking');
    await ask(primary, 'DROP EVENT app.resting');
  }, TEST_TIMEOUT_MS);
};

const removal = (context: MysqlContext): void => {
  it('shuts a removed replica out that still runs, and lists it no more', async () => {
    const { harness, cluster, replica } = context;
    await harness.engine.releaseReplica(cluster.primary, replica.name, harness.credentials);
    await eventually('nobody is fed', async () => (await ask(cluster.primary, context.words.listReplicas)).length === 0);
    await eventually('the replica is refused', async () => {
      const [status] = await ask(replica, 'SHOW REPLICA STATUS');
      return REFUSED.test(String(status?.['Last_IO_Error']));
    });
    expect(await harness.engine.health(cluster.primary, harness.credentials)).toMatchObject({ replicas: [] });
  }, TEST_TIMEOUT_MS);
};
