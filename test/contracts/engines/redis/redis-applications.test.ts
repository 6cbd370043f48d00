import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { REDIS_MONITOR, RedisEngine, type RedisFlavour, RedisShardedEngine } from '@holdfast/engines/redis';
import { connectRedis } from '../../../support/foreign-redis.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { LATIN1_LIBRARY, writeEverything } from '../../../support/redis-writes.js';
import { BackupScene, NEW_CREDENTIALS } from '../../backups/backups-engines.scene.js';
import { ask, connectTo, PORT, REDIS_CREDENTIALS as credentials, redisHarness } from './engine-redis.harness.js';
import { join, never, PATIENCE_MS } from '../engine.harness.js';

/** HOLDFAST_TEST_REDIS names one server, such as `valkey-8`. */
const SERVERS = (process.env['HOLDFAST_TEST_REDIS']?.split(',') ?? ['redis-7', 'valkey-9']).map((name) => name.split('-') as [RedisFlavour, string]);
const TEST_MS = 300_000;
const { application } = credentials;
const addressOf = ({ machine, port }: EngineNode): { host: string; port: number } => ({ host: machine.address, port });
const run = (node: EngineNode, line: string, login = credentials.superuser): Promise<unknown> => ask(node, line.split(' '), login);

/** Sends `AUTH password`, and returns the user that the connection has afterwards. */
const withPasswordAlone = async (node: EngineNode, password: string): Promise<unknown> => {
  const connection = await connectTo(addressOf(node), credentials.superuser);
  return connection
    .ask('AUTH', password)
    .then(() => connection.ask('ACL', 'WHOAMI'))
    .catch((error: Error) => error.message.split(' ')[0])
    .finally(() => connection.close());
};

describe.each(SERVERS)('applications on %s %s', (flavour, version) => {
  const engine = new RedisEngine(flavour);
  const scene = new BackupScene(engine, version, [PORT], credentials);
  const harness = redisHarness(
    flavour,
    version,
    async (name) => (await scene.installed(name)).machine,
    () => scene.close(),
  );
  let primary: EngineNode, replica: EngineNode;
  const restart = async (node: EngineNode): Promise<void> => {
    await engine.stop(node, credentials, PATIENCE_MS);
    await engine.start(node, credentials);
  };
  const setDefaultUser = (node: EngineNode, value: string | null, of: EngineCredentials = credentials): Promise<unknown> =>
    engine.configure(node, { parameters: { 'default-user': value } }, of);
  const writeTwice = (key: string): Promise<unknown> =>
    ask(primary, ['EVAL', "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[1])", '1', key], application);
  /** The default user as earlier versions of Holdfast made it. */
  const makeFormerDefaultUser = async (): Promise<void> => {
    await run(primary, 'ACL SETUSER default reset off -@all');
    await run(primary, 'ACL SAVE');
  };

  beforeAll(async () => {
    await scene.open();
    [primary, replica] = [await scene.installed('app-1'), await scene.installed('app-2')];
    await engine.startAsPrimary(primary, credentials);
  }, TEST_MS);
  afterAll(() => scene.close(), TEST_MS);

  it('keep what transactions and scripts wrote over a restart', async () => {
    await writeTwice('new');
    await restart(primary);
    expect(await run(primary, 'GET new')).toBe('2');
  });

  it('keep it on a node of an earlier version too, whether Holdfast or its machine restarts it', async () => {
    await makeFormerDefaultUser();
    await writeTwice('old');
    await restart(primary);
    expect(await run(primary, 'GET old')).toBe('2');

    await makeFormerDefaultUser();
    const probe = REDIS_MONITOR.probe(primary, credentials.superuser);
    await probe.look().finally(() => probe.close());
    const { pid } = await primary.machine.serviceStatus('redis');
    await run(primary, 'SHUTDOWN').catch((error: unknown) => expect(String(error)).toMatch(/closed|ECONNRESET/));
    await holdsSoon(async () => expect([(await primary.machine.serviceStatus('redis')).pid === pid, await run(primary, 'GET old')]).toEqual([false, '2']));
  });

  it('have the payloads of RESTORE checked, also by a server that an earlier version has started', async () => {
    const configOf = async (): Promise<string> => (await primary.machine.run({ argv: ['cat', 'server.conf'], timeoutMs: PATIENCE_MS })).stdout;
    await primary.machine.writeFile('server.conf', (await configOf()).replace(/^sanitize-dump-payload.*\n/m, ''), { mode: 0o600 });
    // The newest Valkey no longer has the setting.
    if (String(await run(primary, 'CONFIG GET sanitize-dump-payload')) !== '') await run(primary, 'CONFIG SET sanitize-dump-payload no');
    await engine.configure(primary, {}, credentials);
    expect(await configOf()).toMatch(/^sanitize-dump-payload clients$/m);
    expect(await run(primary, 'CONFIG GET sanitize-dump-payload')).not.toContain('no');
  });

  it('may send what common libraries send, also where an earlier version has made their user', async () => {
    await run(primary, `ACL SETUSER ${application.user} -client|list -swapdb`);
    await engine.configure(primary, {}, credentials);
    const lines = [
      'INFO',
      'CLIENT SETNAME worker',
      'CLIENT ID',
      'CLIENT INFO',
      'CLIENT LIST',
      'CLIENT UNBLOCK 999999',
      'MODULE LIST',
      'COMMAND DOCS get',
      'TIME',
    ];
    const more = [
      'ROLE',
      'LASTSAVE',
      'KEYS *',
      'MEMORY USAGE new',
      'OBJECT ENCODING new',
      'SCRIPT FLUSH',
      'PUBSUB CHANNELS',
      'SELECT 15',
      'SWAPDB 8 9',
      'WAIT 0 0',
    ];
    const refused = await Promise.all(
      [...lines, ...more].map((line) =>
        run(primary, line, application).then(
          () => [],
          (error: unknown) => [String(error)],
        ),
      ),
    );
    expect(refused.flat()).toEqual([]);
  });

  it(
    'may log in with the password alone once that is allowed: on nodes that join, over a restart, a rotation and a failover',
    async () => {
      expect(await withPasswordAlone(primary, application.password)).toBe('WRONGPASS');
      await expect(setDefaultUser(primary, 'perhaps')).rejects.toMatchObject({ name: 'ParameterRefused' });
      await setDefaultUser(primary, 'yes');
      await restart(primary);
      await join(harness, replica, primary);
      const answers = (password: string): Promise<unknown[]> => Promise.all([primary, replica].map((node) => withPasswordAlone(node, password)));
      expect([await answers(application.password), await answers('wrong')]).toEqual([
        ['default', 'default'],
        ['WRONGPASS', 'WRONGPASS'],
      ]);
      await expect(ask(primary, ['CONFIG', 'GET', 'masterauth'], { ...application, user: 'default' })).rejects.toThrow('NOPERM');

      const next = { ...application, password: 'rotated' };
      const session = await connectTo(addressOf(primary), { ...application, user: 'default' });
      for (const node of [primary, replica]) await engine.passwords.set(node, application.user, [next, application], credentials);
      expect([...(await answers(next.password)), ...(await answers(application.password))]).toEqual(Array(4).fill('default'));
      for (const node of [primary, replica]) await engine.passwords.set(node, application.user, [next], credentials);
      await engine.passwords.endSessions(primary, application.user, credentials);
      await expect(session.ask('PING')).rejects.toThrow();
      expect(await answers(application.password)).toEqual(['WRONGPASS', 'WRONGPASS']);
      for (const node of [primary, replica]) await engine.configure(node, { resetPasswords: ['application'] }, credentials);
      expect(await answers(next.password)).toEqual(['WRONGPASS', 'WRONGPASS']);

      await engine.halt(primary);
      await engine.promote(replica, credentials);
      await engine.rejoinAsReplica(primary, replica, credentials, never());
      [primary, replica] = [replica, primary];
      expect(await answers(application.password)).toEqual(['default', 'default']);
    },
    TEST_MS,
  );

  it('are shut out with the password alone too, and for good when it is taken back', async () => {
    await setDefaultUser(primary, 'yes');
    await engine.backups.admitClients(primary, credentials, false);
    expect(await withPasswordAlone(primary, application.password)).toBe('WRONGPASS');
    await engine.backups.admitClients(primary, credentials, true);
    const session = await connectTo(addressOf(primary), { ...application, user: 'default' });
    await setDefaultUser(primary, null);
    await expect(session.ask('GET', 'new')).rejects.toThrow();
    await engine.backups.admitClients(primary, credentials, true);
    expect(await withPasswordAlone(primary, application.password)).toBe('WRONGPASS');
  });

  it(
    'get everything back from a backup, and their replicas are compared in all of it',
    async () => {
      await join(harness, replica, primary);
      const known = (await run(primary, 'COMMAND LIST')) as string[];
      const client = await connectRedis({ ...addressOf(primary), ...credentials.superuser });
      await writeEverything(client.ask, known).finally(client.close);
      await engine.waitUntilCaughtUp(replica, primary, credentials, never());
      // Reading a HyperLogLog stores its count in the value, also on a replica.
      await run(replica, 'PFCOUNT hll3');
      const differences = async (node: EngineNode): Promise<readonly string[]> => (await engine.compareRows(node, primary, credentials, never())).different;
      expect(await differences(replica)).toEqual([]);

      const backup = await scene.take(replica);
      expect(await scene.verify(replica, backup)).toContain('loaded the snapshot');
      const restored = await scene.installed('restored');
      await scene.restore(restored, backup);
      await engine.startAsPrimary(restored, NEW_CREDENTIALS);
      await setDefaultUser(restored, 'yes', NEW_CREDENTIALS);
      const reads = ['FCALL_RO accent 0', 'DBSIZE', 'PEXPIRETIME ttl', 'XPENDING x g', ...(known.includes('httl') ? ['HPEXPIRETIME cart FIELDS 2 a d'] : [])];
      for (const line of reads) expect(await run(restored, line, { ...NEW_CREDENTIALS.application, user: 'default' })).toEqual(await run(primary, line));

      await run(replica, 'CONFIG SET replica-read-only no');
      const planted = await connectTo(addressOf(replica), credentials.superuser);
      for (const line of ['XAUTOCLAIM x g thief 0 0', 'FUNCTION DELETE jobs', 'SELECT 15', 'EXPIRE swapped 9999']) await planted.ask(...line.split(' '));
      planted.close();
      expect([...(await differences(replica))].sort()).toEqual(['db0', 'db15', 'functions']);
    },
    TEST_MS,
  );
});

describe.each(SERVERS.slice(0, 1))('applications on shards of %s %s', (flavour, version) => {
  const engine = new RedisShardedEngine(flavour);
  const scene = new BackupScene(engine, version, [PORT, PORT + 10_000], credentials);
  let first: EngineNode, added: EngineNode;
  const started = async (name: string): Promise<EngineNode> => {
    const node = await scene.installed(name);
    await engine.startEmpty(node, 0, credentials);
    return node;
  };

  beforeAll(async () => {
    await scene.open();
    [first, added] = [await started('shard-1'), await started('shard-2')];
    await engine.formCluster([{ primary: first, replicas: [] }], credentials, never());
  }, TEST_MS);
  afterAll(() => scene.close(), TEST_MS);

  it('find their functions, a binary key and the default user on a new shard', async () => {
    // It is in slot 8192, the first that moves.
    const key = Buffer.from('{8209}\xff', 'latin1');
    const client = await connectRedis({ ...addressOf(first), ...application });
    await Promise.all([client.ask('FUNCTION', 'LOAD', LATIN1_LIBRARY), client.ask('SET', key, 'moved')]).finally(client.close);
    await engine.configure(first, { parameters: { 'default-user': 'yes' } }, credentials);
    const stop = new AbortController();
    await expect(engine.addShard(added, [first], credentials, { signal: stop.signal, onProgress: () => stop.abort() })).rejects.toThrow(/abort/i);
    const moved = await connectRedis({ ...addressOf(added), ...application, user: 'default' });
    expect(await Promise.all([moved.ask('FCALL_RO', 'accent', '0'), moved.ask('GET', key)]).finally(moved.close)).toEqual([0xe9, 'moved']);
  });

  it(
    'keep a replica whose primary has died while it was being removed',
    async () => {
      const replica = await started('shard-3');
      await run(first, 'SET only-copy 1');
      await engine.attachReplica(replica, first, credentials, never());
      await engine.stop(first, credentials, PATIENCE_MS);
      await expect(engine.forgetNode(replica, [], credentials)).rejects.toMatchObject({ name: 'NodeNotAnswering' });
      expect(await run(replica, 'DBSIZE')).toBe(1);
    },
    TEST_MS,
  );
});
