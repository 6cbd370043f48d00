import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { type EngineNode, WorkerStopping } from '@holdfast/domain';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, connectTo, REDIS_CREDENTIALS, SERVICE, setUser } from './engine-redis.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, join, type MakeEngineHarness, never, PATIENCE_MS, pause, readRows, type TestCluster, writeRows } from '../engine.harness.js';
import { ignoresStrangers } from '../engine.fence-members.js';
import { eventually } from '../../machines/machine.harness.js';
import { installWithCertificate } from '../node-identity.js';

const { superuser, replication, application } = REDIS_CREDENTIALS;
const administrator = { user: 'admin', password: REDIS_CREDENTIALS.administrator.password };

interface Context {
  harness: EngineHarness;
  cluster: TestCluster;
  replica: EngineNode;
}

/** What only Valkey and Redis do, beside the contract of every replicated engine. */
export const redisSpecifics = (name: string, make: MakeEngineHarness): void => {
  describe(`${name} in particular`, () => {
    const context = {} as Context;
    beforeAll(async () => {
      const harness = await make();
      const cluster = await deploy(harness, 'only', 1);
      Object.assign(context, { harness, cluster, replica: cluster.replicas[0] });
    }, TEST_TIMEOUT_MS);
    afterAll(async () => {
      await context.harness.destroy();
    }, TEST_TIMEOUT_MS);

    users(context);
    people(context);
    limits(context);
    secrecy(context);
    restarts(context);
    fencing(context);
    synchronous(context);
    removal(context);
  });
};

const users = (context: Context): void => {
  it('lets everybody in with passwords of every printable character, and nobody without', async () => {
    const { primary } = context.cluster;
    for (const login of [superuser, application]) expect(await ask(primary, ['PING'], login)).toBe('PONG');
    for (const login of [{ ...application, password: application.password.slice(1) }, { user: 'default', password: '' }, replication]) {
      await expect(ask(primary, ['PING'], login)).rejects.toThrow(/WRONGPASS|NOAUTH|NOPERM/);
    }
  });

  it.each([['CONFIG', 'GET', 'masterauth'], ['ACL', 'LIST'], ['REPLICAOF', 'NO', 'ONE'], ['SHUTDOWN', 'NOW'], ['CLIENT', 'KILL', 'TYPE', 'normal'], ['BGREWRITEAOF'], ['MONITOR']])(
    'gives the application no right to %s',
    async (...command) => {
      await expect(ask(context.cluster.primary, command, application)).rejects.toThrow('NOPERM');
    },
  );

  it('gives the application all that is done with data', async () => {
    const { primary } = context.cluster;
    expect(await ask(primary, ['EVAL', `return redis.call('SET', KEYS[1], ARGV[1])`, '1', 'of the application', 'x'], application)).toBe('OK');
    expect(await ask(primary, ['KEYS', 'of the app*'], application)).toEqual(['of the application']);
    expect(await ask(primary, ['DEL', 'of the application'], application)).toBe(1);
  });

  it('lets a replica do nothing but replicate', async () => {
    const { cluster, replica } = context;
    const login = { user: `${replication.user}:${replica.name}`, password: replication.password };
    await expect(ask(cluster.primary, ['SMEMBERS', 'row_written'], login)).rejects.toThrow('NOPERM');
  });

  it('never makes a replica a primary by starting it as one', async () => {
    const { harness, replica } = context;
    await expect(harness.engine.startAsPrimary(replica, harness.credentials)).rejects.toThrow(replica.name);
    expect(await harness.engine.health(replica, harness.credentials)).toMatchObject({ role: 'replica' });
  });
};

const people = (context: Context): void => {
  it.each([
    ['ACL', 'SETUSER', 'admin', '+@all'], ['ACL', 'DELUSER', superuser.user], ['ACL', 'LIST'], ['CONFIG', 'SET', 'dir', '/tmp'], ['CONFIG', 'GET', 'masterauth'],
    ['SHUTDOWN', 'NOW'], ['REPLICAOF', 'NO', 'ONE'], ['FAILOVER'], ['DEBUG', 'SLEEP', '0'], ['MODULE', 'LOAD', '/x.so'], ['CLIENT', 'KILL', 'TYPE', 'replica'], ['CLIENT', 'PAUSE', '1'],
  ])('gives the administrator no right to %s %s', async (...command) => {
    await expect(ask(context.cluster.primary, command, administrator)).rejects.toThrow(/NOPERM|command not allowed/);
  });

  it('lets the administrator see how the server works, and do all with data', async () => {
    const { primary } = context.cluster;
    for (const command of [['SLOWLOG', 'GET'], ['CLIENT', 'LIST'], ['MEMORY', 'STATS'], ['LATENCY', 'LATEST'], ['ACL', 'USERS'], ['INFO']]) await ask(primary, command, administrator);
    expect(await ask(primary, ['SET', 'by the administrator', 'x'], administrator)).toBe('OK');
  });

  it(
    'keeps users, their passwords and parameters on every node, over restarts and for nodes that join later',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const nodes = [cluster.primary, replica];
      const reports = { user: 'reports', password: 'of the reports' };
      const changed = { ...application, password: 'chosen by people' };
      for (const node of nodes) await setUser(node, reports, ['~row*', '+@read', '+@connection']);
      for (const node of nodes) await setUser(node, changed);
      for (const node of nodes) expect(await engine.configure(node, { parameters: { 'maxmemory-policy': 'allkeys-lru' } }, credentials)).toEqual({ restartNeeded: [], changedPasswords: ['application'] });
      for (const node of nodes) {
        await engine.stop(node, credentials, PATIENCE_MS);
        await engine.start(node, credentials);
      }
      const late = await harness.createNode('late');
      await join(harness, late, cluster.primary);
      for (const node of [...nodes, late]) {
        expect(await ask(node, ['SCARD', 'row_written'], reports)).toBe(3);
        await expect(ask(node, ['GET', 'other'], reports)).rejects.toThrow('NOPERM');
        expect(await ask(node, ['PING'], changed)).toBe('PONG');
        await expect(ask(node, ['PING'], application)).rejects.toThrow('WRONGPASS');
        expect(await ask(node, ['CONFIG', 'GET', 'maxmemory-policy'])).toEqual(['maxmemory-policy', 'allkeys-lru']);
      }
      for (const node of [...nodes, late]) {
        expect(await engine.configure(node, { resetPasswords: ['application'] }, credentials)).toMatchObject({ changedPasswords: [] });
        expect(await ask(node, ['PING'], application)).toBe('PONG');
      }
      await engine.stop(late, credentials, PATIENCE_MS);
      await engine.releaseReplica(cluster.primary, late.name, credentials);
    },
    TEST_TIMEOUT_MS,
  );

  it('refuses parameters that replication and Holdfast need', async () => {
    const { harness, cluster } = context;
    const { engine, credentials } = harness;
    for (const name of ['dir', 'masterauth', 'appendonly', 'replicaof', 'min-replicas-to-write', 'replica-serve-stale-data']) {
      await expect(engine.configure(cluster.primary, { parameters: { [name]: 'x' } }, credentials)).rejects.toThrow(/You can set .*maxmemory-policy,/);
    }
    for (const [name, value] of [['maxclients', '1'], ['maxmemory-clients', '1'], ['maxmemory-clients', '100kb']] as const) {
      await expect(engine.configure(cluster.primary, { parameters: { [name]: value } }, credentials)).rejects.toThrow(`${name} must be`);
    }
    await expect(engine.configure(cluster.primary, { parameters: { 'maxmemory-policy': 'nonsense' } }, credentials)).rejects.toThrow(/maxmemory-policy/);
  });
};

const limits = (context: Context): void => {
  it('counts a server that has no place for one more client as alive', async () => {
    const { harness, cluster: { primary } } = context;
    const connection = await connectTo({ host: primary.machine.address, port: primary.port }, superuser);
    const [, most] = (await connection.ask('CONFIG', 'GET', 'maxclients')) as [string, string];
    try {
      await connection.ask('CONFIG', 'SET', 'maxclients', '1');
      expect(await harness.engine.health(primary, harness.credentials)).toEqual({ reachable: false, because: 'full', problem: expect.stringContaining('max number of clients') });
    } finally {
      await connection.ask('CONFIG', 'SET', 'maxclients', most);
      connection.close();
    }
    expect(await harness.engine.health(primary, harness.credentials)).toMatchObject({ reachable: true });
  });

  it(
    'goes on with a copy that another worker has begun',
    async () => {
      const { harness: { engine, credentials, createNode }, cluster: { primary } } = context;
      const node = await createNode('copied-twice');
      await installWithCertificate(engine, node);
      // Microseconds for each key, of which there are few.
      await ask(primary, ['CONFIG', 'SET', 'rdb-key-save-delay', '3000000']);
      const worker = new AbortController();
      const first = engine.cloneFrom(node, primary, credentials, worker.signal).then(() => 'copied', () => 'ended early');
      await eventually('it is being copied', async () => String(await ask(node, ['INFO', 'replication']).catch(() => '')).includes('master_sync_in_progress:1'), RESTART_MS_MAX);
      worker.abort(new WorkerStopping());
      expect(await first).toBe('ended early');
      const { pid } = await node.machine.serviceStatus(SERVICE);
      expect(pid).toBeGreaterThan(0);
      await engine.cloneFrom(node, primary, credentials, never());
      expect((await node.machine.serviceStatus(SERVICE)).pid).toBe(pid);
      await ask(primary, ['CONFIG', 'SET', 'rdb-key-save-delay', '0']);
      await engine.stop(node, credentials, PATIENCE_MS);
      await engine.releaseReplica(primary, node.name, credentials);
    },
    TEST_TIMEOUT_MS,
  );

  it('begins no copy that the node has no memory for', async () => {
    const { harness, cluster } = context;
    const small = { ...(await harness.createNode('small')), memoryBytes: 1 };
    await expect(harness.engine.cloneFrom(small, cluster.primary, harness.credentials, never())).rejects.toMatchObject({ name: 'NotEnoughMemory', message: expect.stringContaining('Use a larger machine') });
    expect(await small.machine.serviceStatus(SERVICE)).toEqual({ state: 'absent' });
  });
};

const allCommandLines = (): string =>
  readdirSync('/proc')
    .filter((entry) => /^\d+$/.test(entry))
    .map((pid) => {
      try {
        return readFileSync(`/proc/${pid}/cmdline`, 'utf8') + readFileSync(`/proc/${pid}/environ`, 'utf8');
      } catch {
        // It ended, or is another user's.
        return '';
      }
    })
    .join('\n');

/** Notes what it is told on an address, and answers as a server without a password would. */
const LISTEN = `
import socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
print("listening", flush=True)
while True:
    client, _ = server.accept()
    print(client.recv(4096), flush=True)
    client.sendall(b"+OK\\r\\n")
`;

const secrecy = (context: Context): void => {
  it('tells no password to a program of another user in the place of a stopped server, where servers cannot encrypt', async () => {
    const { harness, cluster } = context;
    const { engine, credentials } = harness;
    const { authority: _, ...node } = cluster.primary;
    // Only root can be somebody else. A server with a certificate proves itself: see the contract.
    if (process.getuid?.() !== 0) return;
    await engine.stop(cluster.primary, credentials, PATIENCE_MS);
    const heard: string[] = [];
    const impostor = spawn('python3', ['-c', LISTEN, node.machine.address, String(node.port)], { uid: 65534, gid: 65534, cwd: '/' });
    impostor.stdout.on('data', (piece: Buffer) => heard.push(piece.toString()));
    try {
      await holdsSoon(async () => expect(heard.join('')).toContain('listening'));
      await expect(engine.health(node, credentials)).rejects.toMatchObject({ name: 'ListenerNotOurs', nodeName: node.name });
      await expect(engine.probe(node, credentials.superuser).look()).rejects.toMatchObject({ name: 'ListenerNotOurs' });
    } finally {
      impostor.kill();
    }
    await once(impostor, 'exit');
    await engine.start(cluster.primary, credentials);
    // It may have heard a replica that tried to reconnect.
    expect(heard.join('')).not.toContain(superuser.password);
  }, TEST_TIMEOUT_MS);

  it('writes no password to the log, to a command line or to a file that others can read', async () => {
    const { cluster, replica } = context;
    const running = allCommandLines();
    for (const { machine } of [cluster.primary, replica]) {
      const log = (await machine.serviceLog(SERVICE, 10_000)).join('\n');
      const known = `${log}${await machine.readFile('users.acl')}${await machine.readFile('role.conf')}`;
      for (const { password } of [superuser, replication, application]) {
        expect(known).not.toContain(password);
        expect(running).not.toContain(password);
      }
      const { stdout } = await machine.run({ argv: ['find', machine.dataDirectory, '-ignore_readdir_race', '-name', 'server.conf', '-perm', '/077'], timeoutMs: 10_000 });
      expect(stdout).toBe('');
      expect(await machine.readFile('server.conf')).not.toContain(superuser.password);
    }
  });
};

/** Each crash within a minute doubles the time until the machine starts the server again, up to 10 s. */
const RESTART_MS_MAX = 60_000;

/** The machine starts it again. A primary with replicas is then closed until it is reopened. */
const crash = async (node: EngineNode): Promise<void> => {
  const { pid } = await node.machine.serviceStatus(SERVICE);
  if (pid === undefined) throw new Error(`${node.name} does not run.`);
  process.kill(pid, 'SIGKILL');
  await eventually('it runs again', async () => {
    const status = await node.machine.serviceStatus(SERVICE);
    return status.state === 'running' && status.pid !== pid && (await answers(node));
  }, RESTART_MS_MAX);
};

/** A server that reads its log says that it is loading. */
const answers = async (node: EngineNode): Promise<boolean> => String(await ask(node, ['INFO', 'persistence']).catch(() => '')).includes('\nloading:0');

/** As Holdfast does with a primary that was not stopped cleanly. */
const crashAndReopen = async ({ harness }: Context, primary: EngineNode, replicas: readonly EngineNode[], withoutSilent = false): Promise<void> => {
  await crash(primary);
  await harness.engine.reopenPrimary?.(primary, replicas, harness.credentials, { signal: never(), withoutSilent });
};

const restarts = (context: Context): void => {
  it(
    'keeps roles and data over crashes, and after a promotion the new ones',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      await writeRows(harness, cluster.primary, [100]);
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      await crashAndReopen(context, cluster.primary, [replica]);
      expect(await engine.health(cluster.primary, credentials)).toMatchObject({ role: 'primary' });
      expect(await readRows(harness, cluster.primary)).toContain(100);
      await crash(replica);
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      expect(await engine.health(replica, credentials)).toMatchObject({ role: 'replica', streaming: true });

      await engine.reserveReplica(replica, cluster.primary.name, credentials);
      const position = await engine.fence(cluster.primary, credentials, PATIENCE_MS);
      await engine.waitForPosition(replica, position, credentials, PATIENCE_MS);
      await engine.promote(replica, credentials);
      await crashAndReopen(context, replica, [cluster.primary]);
      expect(await engine.health(replica, credentials)).toMatchObject({ role: 'primary' });
      await engine.rejoinAsReplica(cluster.primary, replica, credentials, never());
      await crash(cluster.primary);
      await engine.waitUntilCaughtUp(cluster.primary, replica, credentials, never());
      expect(await engine.health(cluster.primary, credentials)).toMatchObject({ role: 'replica', streaming: true });
      context.cluster = { primary: replica, replicas: [cluster.primary] };
      context.replica = cluster.primary;
    },
    TEST_TIMEOUT_MS,
  );
};

const fencing = (context: Context): void => {
  ignoresStrangers(context);
  it(
    'stays fenced over a crash, at the same position, while keys expire and signs of life are due',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const { primary } = cluster;
      await ask(primary, ['CONFIG', 'SET', 'repl-ping-replica-period', '1']);
      await ask(primary, ['SET', 'short-lived', 'x', 'PX', '300']);
      const position = await engine.fence(primary, credentials, PATIENCE_MS);
      await pause(2_500);
      expect(await engine.health(primary, credentials)).toMatchObject({ reachable: true, role: 'replica', streaming: false, position });
      expect(await engine.fence(primary, credentials, PATIENCE_MS)).toBe(position);
      await crash(primary);
      await expect(writeRows(harness, primary, [200])).rejects.toThrow('READONLY');
      expect(await engine.fence(primary, credentials, PATIENCE_MS)).toBe(position);
      await expect(engine.unfence(primary, credentials)).rejects.toThrow('not stopped cleanly');
      await engine.reopenPrimary?.(primary, [replica], credentials, { signal: never(), withoutSilent: false });
      await engine.unfence(primary, credentials);
      await crashAndReopen(context, primary, [replica]);
      await writeRows(harness, primary, [201]);
      await engine.waitUntilCaughtUp(replica, primary, credentials, never());
      expect(await readRows(harness, replica)).toContain(201);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'leaves a primary that serves when the fencing was begun and its driver died',
    async () => {
      const { harness, cluster } = context;
      // All that a driver killed before the role was written leaves behind: its connection is gone, the pause is bounded.
      const begun = performance.now();
      await ask(cluster.primary, ['CLIENT', 'PAUSE', '1000', 'WRITE']);
      await writeRows(harness, cluster.primary, [202]);
      expect(performance.now() - begun).toBeGreaterThan(900);
      await harness.engine.unfence(cluster.primary, harness.credentials);
    },
    TEST_TIMEOUT_MS,
  );
};

const synchronous = (context: Context): void => {
  it(
    'refuses writes once too few replicas confirm, also after a restart, and takes them again',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      await engine.setSyncPolicy(cluster.primary, { required: 1, among: [replica.name] }, credentials);
      const thaw = await harness.freeze(replica);
      try {
        await eventually('the primary refuses', async () => (await ask(cluster.primary, ['SET', 'a', 'b']).catch(String)) !== 'OK');
        await expect(ask(cluster.primary, ['SET', 'a', 'b'])).rejects.toThrow('NOREPLICAS');
        await crashAndReopen(context, cluster.primary, [replica], true);
        await expect(ask(cluster.primary, ['SET', 'a', 'b'])).rejects.toThrow('NOREPLICAS');
      } finally {
        await thaw();
      }
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      await eventually('the primary writes', async () => (await ask(cluster.primary, ['SET', 'a', 'b']).catch(String)) === 'OK');
      await engine.setSyncPolicy(cluster.primary, { required: 0, among: [] }, credentials);
    },
    TEST_TIMEOUT_MS,
  );
};

const removal = (context: Context): void => {
  it(
    'shuts a released replica out although it still runs and tries',
    async () => {
      const { harness, cluster, replica } = context;
      await harness.engine.releaseReplica(cluster.primary, replica.name, harness.credentials);
      await holdsSoon(async () => expect(await harness.engine.health(replica, harness.credentials)).toMatchObject({ streaming: false }));
      await pause(2_500);
      expect(await harness.engine.health(cluster.primary, harness.credentials)).toMatchObject({ replicas: [] });
      expect(await harness.engine.health(replica, harness.credentials)).toMatchObject({ streaming: false });
      await crash(cluster.primary);
      expect(await harness.reservationsOn(cluster.primary)).toEqual([]);
    },
    TEST_TIMEOUT_MS,
  );
};
