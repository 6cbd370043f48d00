// Data and users that Valkey itself would drop.
import type { EngineNode, MigrationJob } from '@holdfast/domain';
import { RedisEngine, RedisShardedEngine } from '@holdfast/engines/redis';
import { holdsSoon } from '../../../support/holds-soon.js';
import { startForeignRedis } from '../../../support/foreign-redis.js';
import { BackupScene } from '../../backups/backups-engines.scene.js';
import { ask, PORT, REDIS_CREDENTIALS as credentials, SERVICE, setUser } from './engine-redis.harness.js';
import { never, PATIENCE_MS } from '../engine.harness.js';
import { cancel, nextJob, quietly, type RedisMigrationHarness, redisMigrationHarness, TEST_MS } from '../../migration/migration-redis.harness.js';
import { handOverSteps, newJob } from '../../migration/migration.contract.js';

const hasText = async ({ machine }: EngineNode, folder: string, text: string): Promise<boolean> =>
  (await machine.exec({ argv: ['grep', '-rq', text, folder], timeoutMs: PATIENCE_MS })).exitCode === 0;

describe('a shard', () => {
  const engine = new RedisShardedEngine('valkey');
  const scene = new BackupScene(engine, '9', [PORT, PORT + 10_000], credentials);
  const reader = { user: 'reader', password: 'of the reader' };
  let primary: EngineNode, replica: EngineNode, other: EngineNode, added: EngineNode;

  beforeAll(async () => {
    await scene.open();
    [primary, replica, other, added] = await Promise.all([scene.installed('a-1'), scene.installed('a-2'), scene.installed('b-1'), scene.installed('c-1')]);
    for (const node of [primary, replica, other]) await engine.startEmpty(node, 0, credentials);
    await engine.formCluster(
      [
        { primary, replicas: [replica] },
        { primary: other, replicas: [] },
      ],
      credentials,
      never(),
    );
    await setUser(primary, reader, ['+@connection']);
  }, TEST_MS);
  afterAll(() => scene.close(), TEST_MS);

  it(
    "gives a new node the cluster's users before it has a primary",
    async () => {
      await engine.startEmpty(added, 0, credentials, primary);
      expect(await ask(added, ['PING'], reader)).toBe('PONG');
    },
    TEST_MS,
  );

  it(
    'leaves a disabled user disabled when clients are admitted again',
    async () => {
      await ask(primary, ['ACL', 'SETUSER', 'dismissed', 'off']);
      for (const areAdmitted of [false, false, true, true]) await engine.backups.admitClients(primary, credentials, areAdmitted);
      expect(await ask(primary, ['ACL', 'LIST'])).toContainEqual(expect.stringMatching(/^user dismissed off/));
      for (const login of [reader, credentials.application]) expect(await ask(primary, ['PING'], login)).toBe('PONG');
    },
    TEST_MS,
  );

  it(
    'does not save that clients are shut out when other users change meanwhile',
    async () => {
      const { reserveReplica, releaseReplica } = new RedisEngine('valkey');
      await engine.backups.admitClients(primary, credentials, false);
      await reserveReplica(primary, 'a-3', credentials);
      await releaseReplica(primary, 'a-3', credentials);
      for (const login of [reader, credentials.application]) await expect(ask(primary, ['PING'], login)).rejects.toThrow('WRONGPASS');
      await ask(primary, ['ACL', 'LOAD']);
      for (const login of [reader, credentials.application]) expect(await ask(primary, ['PING'], login)).toBe('PONG');
      expect(await ask(primary, ['ACL', 'LIST'])).toContainEqual(expect.stringMatching(/^user dismissed off/));
    },
    TEST_MS,
  );

  it(
    'preserves the writes that only its former primary had',
    async () => {
      await engine.stop(replica, credentials, PATIENCE_MS);
      await holdsSoon(async () => void (await ask(primary, ['SET', 'b', 'unreplicated'])));
      await holdsSoon(async () => expect(await hasText(primary, 'held-data', 'unreplicated')).toBe(true));
      const pid = Number((await primary.machine.serviceStatus(SERVICE)).pid);
      process.kill(pid, 'SIGSTOP');
      try {
        await engine.start(replica, credentials);
        await engine.replaceLostPrimary(undefined, [replica], credentials);
      } finally {
        process.kill(pid, 'SIGCONT');
      }
      await holdsSoon(async () => expect([await ask(primary, ['DBSIZE']), await hasText(primary, 'kept', 'unreplicated')]).toEqual([0, true]));
    },
    TEST_MS,
  );

  it(
    'preserves nothing after a switchover',
    async () => {
      await holdsSoon(async () => expect(await engine.shardHealth(primary, credentials)).toMatchObject({ streaming: true }));
      await engine.failOverWithinShard(primary, replica, credentials, PATIENCE_MS);
      expect([await replica.machine.fileExists('held-data'), await replica.machine.fileExists('kept')]).toEqual([false, false]);
    },
    TEST_MS,
  );

  it(
    'forgets a lost node without a majority of the primaries',
    async () => {
      const kept = [primary, other].map(({ machine, port }) => `${machine.address}:${port}`).sort();
      for (const node of [other, replica]) await engine.stop(node, credentials, PATIENCE_MS);
      await holdsSoon(async () => expect(await ask(primary, ['CLUSTER', 'NODES'])).toContain('slave,fail'));
      await engine.forgetLostNodes([primary], kept, credentials);
      expect(await engine.shardHealth(primary, credentials)).toMatchObject({ knownAddresses: kept });
    },
    TEST_MS,
  );
});

describe('a migration', () => {
  let harness: RedisMigrationHarness, job: MigrationJob;
  const hasProblem = (writer: 'source' | 'target', text: string): Promise<void> =>
    holdsSoon(async () => expect((await harness.migrator.observe(job, writer)).problem).toContain(text));
  const replicates = (key: string): Promise<void> => holdsSoon(async () => expect(await ask(job.target, ['EXISTS', key])).toBe(1));

  beforeAll(async () => {
    harness = await redisMigrationHarness('redis-7', 'valkey-9');
    job = await newJob(harness, 'old', 0);
  }, TEST_MS);
  afterAll(() => Promise.all([harness.nodes.destroy(), harness.foreign.destroy()]), TEST_MS);

  it.each(['before', 'during'])(
    'keeps the copy when the source restarts from a snapshot that was taken %s it',
    async (when) => {
      const { migrator } = harness;
      const foreign = await startForeignRedis({ engine: 'redis', version: '7', settings: ['appendonly no'] });
      job = nextJob(job, { source: foreign.source });
      try {
        await foreign.run(['SAVE']);
        await migrator.copy(job, quietly);
        if (when === 'during') await foreign.run(['SAVE']);
        await foreign.run(['SET', 'newer', '1']);
        await replicates('newer');
        await foreign.crash();
        await foreign.restart();
        await hasProblem('source', 'older snapshot');
        const { differences } = await migrator.compare({ ...job, method: 'offline' }, 'source', quietly);
        expect(differences).toMatchObject([{ keys: [{ key: 'newer', is: 'extra' }] }]);
      } finally {
        await cancel(migrator, job).finally(() => foreign.destroy());
      }
    },
    TEST_MS,
  );

  it(
    'finds a key that only the copy has, however many others differ',
    async () => {
      const { migrator } = harness;
      const foreign = await startForeignRedis({ engine: 'redis', version: '7' });
      const setAll = (value: string) => foreign.run(['EVAL', `for n = 1, 7000 do redis.call('SET', n, '${value}') end`, '0']);
      const offline = nextJob(job, { source: foreign.source, method: 'offline' });
      const { machine } = job.target;
      // As with millions of keys, a second is not enough to scan them all.
      const exec: typeof machine.exec = (command) =>
        machine.exec({ ...command, ...(typeof command.stdin === 'string' && { stdin: command.stdin.replace('time != $began', '1') }) });
      const target = { ...job.target, machine: Object.assign(Object.create(machine) as typeof machine, { exec }) };
      try {
        await setAll('newer');
        await migrator.copy(offline, quietly);
        const [, keys] = (await ask(job.target, ['SCAN', '0', 'COUNT', '100000'])) as [string, string[]];
        await setAll('older');
        await foreign.run(['DEL', keys.at(-1)!]);
        const { differences } = await migrator.compare({ ...offline, target }, 'source', quietly);
        expect(differences[0]?.keys[0]).toEqual({ key: keys.at(-1), is: 'extra' });
      } finally {
        await cancel(migrator, offline).finally(() => foreign.destroy());
      }
    },
    TEST_MS,
  );

  it(
    'preserves the copy, and goes on, when the source restarts from its append-only file',
    async () => {
      const { migrator, foreign } = harness;
      job = nextJob(job, { source: foreign.source });
      await migrator.copy(job, quietly);
      await foreign.run(['CONFIG', 'SET', 'appendonly', 'no'], ['SET', 'unsaved', '1']);
      await replicates('unsaved');
      await foreign.crash();
      await foreign.restart();
      await foreign.run(['SET', 'later', '1']);
      await replicates('later');
      expect([await ask(job.target, ['EXISTS', 'unsaved']), await hasText(job.target, 'kept', 'unsaved')]).toEqual([0, true]);
    },
    TEST_MS,
  );

  it(
    'says that the fence has left clients connected',
    async () => {
      const warnings: string[] = [];
      await harness.foreign.run(['ACL', 'SETUSER', 'mover', '-client|kill']);
      for (const step of handOverSteps(harness.migrator, { ...job, log: ({ text }) => void warnings.push(text) }, 'source')) await step();
      expect(warnings).toEqual([expect.stringMatching(/not disconnected.*NOPERM/)]);
    },
    TEST_MS,
  );

  it(
    'is not rolled back to a source that the data has outgrown',
    async () => {
      await harness.foreign.run(['CONFIG', 'SET', 'maxmemory', '1000']);
      await expect(harness.migrator.prepare(job, 'target', { reverse: true })).rejects.toThrow('Raise its maxmemory');
    },
    TEST_MS,
  );

  it(
    'reports a source that takes writes after the cut-over',
    async () => {
      await harness.foreign.run(['CONFIG', 'SET', 'replica-read-only', 'no']);
      await hasProblem('target', 'despite the fence');
    },
    TEST_MS,
  );
});
