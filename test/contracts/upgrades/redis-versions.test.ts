// What servers of different versions do with each other's data, users and functions.
import { jest } from '@jest/globals';
import type { EngineNode, InPlaceJob, InPlaceUpgrader, Machine } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { RedisEngine, RedisShardedEngine } from '@holdfast/engines/redis';
import { takeWithVersion } from '../../../activities/src/lib/nodes/running-version.js';
import { BackupScene, NEW_CREDENTIALS } from '../backups/backups-engines.scene.js';
import { ask, PORT, REDIS_CREDENTIALS as credentials, setUser } from '../engines/redis/engine-redis.harness.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { installWithCertificate } from '../engines/node-identity.js';

const TEST_MS = 300_000;
const engine = new RedisEngine('redis');
const [driver] = ENGINE_DRIVERS['redis'] ?? [];
const scene = new BackupScene(engine, '8', [PORT], credentials);

beforeAll(() => scene.open(), TEST_MS);
afterAll(() => scene.close(), TEST_MS);

/** Redis 7.0 stands for a release of Redis 8 with an older format. The machine has `own`, and gets `offered` when a minor version is asked for. */
const hostWith = async (name: string, own: string, offered = own): Promise<EngineNode> => {
  const machine = await scene.local.provider.create(request([PORT, PORT + 10_000], name));
  const ensure = machine.ensureSoftware.bind(machine);
  let installed = own;
  const ensureSoftware: Machine['ensureSoftware'] = (software, version) => {
    if (software !== 'redis') return ensure(software, version);
    if (version.includes('.')) installed = offered;
    return ensure(software, installed);
  };
  const node = { machine: Object.assign(machine, { ensureSoftware }), name, port: PORT, engineVersion: '8', memoryBytes: 128 * 1024 ** 2 };
  await installWithCertificate(engine, node);
  return node;
};

describe('a machine with another release', () => {
  const TOO_OLD = /has Redis 7\.0\.\d+, which cannot load the data of 8\./;
  let primary: EngineNode;
  beforeAll(async () => {
    primary = await scene.installed('primary');
    await engine.startAsPrimary(primary, credentials);
    await ask(primary, ['SET', 'key', 'value']);
  }, TEST_MS);

  it(
    "gets the backup's, or is refused",
    async () => {
      const backup = await takeWithVersion(engine.backups, driver?.monitor, { ...(await scene.job(primary)), prefix: 'backups/first/' });
      expect(backup.serverVersion).toMatch(/^8\.\d+\.\d+$/);
      await expect(scene.restore(await hostWith('old', '7'), backup)).rejects.toThrow(TOO_OLD);
      const node = await hostWith('restored', '7', '8');
      await scene.restore(node, backup);
      await engine.startAsPrimary(node, NEW_CREDENTIALS);
      expect(await ask(node, ['GET', 'key'], NEW_CREDENTIALS.application)).toBe('value');
    },
    TEST_MS,
  );

  it(
    "gets the primary's, or is refused",
    async () => {
      await expect(engine.cloneFrom(await hostWith('refused', '7'), primary, credentials, never())).rejects.toThrow(TOO_OLD);
      const node = await hostWith('replica', '7', '8');
      await engine.cloneFrom(node, primary, credentials, never());
      expect(await ask(node, ['GET', 'key'])).toBe('value');
    },
    TEST_MS,
  );

  it(
    "goes back to the primary's while it is empty",
    async () => {
      const [old, node] = [await hostWith('older', '7'), await hostWith('newer', '8', '7')];
      await engine.startAsPrimary(old, credentials);
      await engine.cloneFrom({ ...node, engineVersion: '7' }, old, credentials, never());
      expect(await ask(node, ['INFO', 'server'])).toContain('redis_version:7.');
    },
    TEST_MS,
  );

  it(
    'gets that of the other shards',
    async () => {
      const sharded = new RedisShardedEngine('redis');
      const nodes = [await hostWith('shard-1', '8'), await hostWith('shard-2', '7', '8')];
      for (const node of nodes) await sharded.startEmpty(node, 0, credentials);
      await sharded.formCluster(
        nodes.map((node) => ({ primary: node, replicas: [] })),
        credentials,
        never(),
      );
      const added = await hostWith('shard-3', '7', '8');
      await sharded.startEmpty(added, 0, credentials, nodes[0]);
      for (const node of [...nodes, added]) expect(await ask(node, ['INFO', 'server'])).toContain('redis_version:8.');
    },
    TEST_MS,
  );
});

describe('an upgrade in place from Redis 7', () => {
  const upgrader = driver?.inPlace as InPlaceUpgrader;
  let job: InPlaceJob;
  beforeAll(async () => {
    job = { node: Object.assign(await scene.installed('upgraded'), { engineVersion: '7' }), from: '7', to: '8', credentials, signal: never() };
    await engine.startAsPrimary(job.node, credentials);
    await engine.configure(job.node, { parameters: { maxmemory: '32mb', 'notify-keyspace-events': 'KEA' } }, credentials);
    await setUser(job.node, { user: 'reader', password: 'of the reader' }, ['%R~a:*', '+get', '(~b:* +set)']);
  }, TEST_MS);

  it(
    'names a library that the new version rejects',
    async () => {
      const code = `#!lua name=dated\nif redis.REDIS_VERSION_NUM < 0x80000 then redis.register_function('dated', function() return 1 end) end`;
      await ask(job.node, ['FUNCTION', 'LOAD', code]);
      const trial = upgrader.prepare(job).finally(() => ask(job.node, ['FUNCTION', 'DELETE', 'dated']));
      await expect(trial).rejects.toMatchObject({ name: 'UpgradeRefused', message: expect.stringContaining('library dated: ERR') });
      // As on a host, where the new packages are only unpacked.
      const { machine } = job.node;
      const unpackSoftware = async (software: string, version: string, folder: string): Promise<unknown> => {
        const { binDirectory } = await machine.ensureSoftware(software, version);
        return machine.run({ argv: ['cp', '-RT', `${binDirectory}/..`, folder], timeoutMs: PATIENCE_MS });
      };
      Object.assign(machine, { unpackSoftware: () => machine.run({ argv: ['false'], timeoutMs: PATIENCE_MS }) });
      expect(await upgrader.prepare(job)).toEqual({ notice: expect.stringContaining('did not try') });
      const unusable = ['install', '-D', '-m', '600', '/dev/null', 'upgrade-programs/usr/bin/redis-server'] as const;
      Object.assign(machine, { unpackSoftware: () => machine.run({ argv: unusable, timeoutMs: PATIENCE_MS }) });
      expect(await upgrader.prepare(job)).toEqual({ notice: expect.stringMatching(/did not try.*Permission denied/s) });
      const broken = ['install', '-D', '/bin/false', 'upgrade-programs/usr/bin/redis-server'] as const;
      Object.assign(machine, { unpackSoftware: () => machine.run({ argv: broken, timeoutMs: PATIENCE_MS }) });
      await expect(upgrader.prepare(job)).rejects.toThrow('does not start');
      Object.assign(machine, { unpackSoftware });
      const ensureService = jest.spyOn(machine, 'ensureService');
      expect(await upgrader.prepare(job)).toBeUndefined();
      expect(await machine.fileExists('upgrade-programs')).toBe(false);
      // A service would stay if the worker died.
      expect(ensureService).not.toHaveBeenCalled();
      const { stdout } = await machine.exec({ argv: ['sh', '-c', 'readlink /proc/*/cwd | grep -c "^$PWD/upgrade-trial"'], timeoutMs: PATIENCE_MS });
      expect(stdout.trim()).toBe('0');
    },
    TEST_MS,
  );

  it(
    'is tried undisturbed by an earlier attempt that cleans up late',
    async () => {
      const attempt = async (fencingToken: number, whileServing: () => Promise<unknown>): Promise<unknown> => {
        const machine = await scene.local.provider.get(job.node.machine.id, { fencingToken });
        const ask = machine.exchange.bind(machine);
        machine.exchange = async (socket, text, timeoutMs) => {
          if (text.includes('SETUSER')) await whileServing();
          return ask(socket, text, timeoutMs);
        };
        return upgrader.prepare({ ...job, node: { ...job.node, machine } });
      };
      const [paused, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const earlier = attempt(1, () => {
        paused.resolve();
        return resumed.promise;
      }).catch((error: unknown) => error);
      await Promise.race([paused.promise, earlier]);
      const later = attempt(2, () => {
        resumed.resolve();
        return earlier;
      });
      expect(await later.finally(resumed.resolve)).toBeUndefined();
      expect(await earlier).toMatchObject({ name: 'StaleFencingToken' });
    },
    TEST_MS,
  );

  it(
    'keeps every command and the value of every setting, and forbids the dangerous commands of the new version',
    async () => {
      const { node } = job;
      const known = async (): Promise<string[]> => [
        ...((await ask(node, ['COMMAND', 'LIST'])) as string[]),
        ...((await ask(node, ['CONFIG', 'GET', '*'])) as string[]).flatMap((name, at, all) => (at % 2 === 0 ? `${name} ${all[at + 1]}` : [])),
      ];
      const before = await known();
      await engine.stop(node, credentials, PATIENCE_MS);
      await upgrader.commit(job);
      await engine.start({ ...node, engineVersion: '8' }, credentials);
      await upgrader.finish?.(job);
      expect((await node.machine.readFile('users.acl')).match(/^user (app|admin|default) .*-@dangerous/gm)).toHaveLength(3);
      const after = await known();
      // Users cannot set these two.
      expect(before.filter((entry) => !after.includes(entry)).sort()).toEqual(['aof-disable-auto-gc no', 'io-threads-do-reads no']);
    },
    TEST_MS,
  );
});
