// Real servers run with the settings that follow from a node's size, and with those that users set.
// HOLDFAST_TEST_ENGINES: engines with their versions, such as `postgresql-18,valkey-9`.
import { setTimeout as delay } from 'node:timers/promises';
import { serverSizeOf, type EngineNode, type EngineTuning, type ServerParameters, type Topology, type TunedFor } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { GaleraEngine, GroupReplicationEngine } from '@holdfast/engines/mysql';
import { traitsOf } from '@holdfast/engines/specs';
import { inOneSession, MYSQL_CREDENTIALS, mysqlHarness, PORT } from './mysql/engine-mysql.harness.js';
import { eventually, request } from '../machines/machine.harness.js';
import { deploy, join, never, PATIENCE_MS, readRows, switchOver, writeRows, type EngineHarness } from './engine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { installWithCertificate } from './node-identity.js';
import { familyOf, GIB, LARGE, MIB, SMALL } from './tuning.families.js';
import { ask } from './redis/engine-redis.harness.js';

const TIMEOUT_MS = 300_000;
const CHOSEN = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql-18,valkey-9,mariadb-10.11').split(',').map((text) => {
  const [id = '', version = '', group] = text.split('-');
  return { id, version, isGroup: group !== undefined };
});

const tuned = (node: EngineNode, tunedFor: TunedFor): EngineNode => ({ ...node, ...serverSizeOf({ plan: 'HOST', tunedFor }) });
const tuningOf = (id: string, wanted: Topology): EngineTuning => ENGINE_DRIVERS[id]?.find(({ topology }) => topology === wanted)?.tuning as EngineTuning;

let local: LocalHarness;
beforeAll(async () => void (local = await localHarness()));
afterAll(() => local.destroy(), TIMEOUT_MS);

for (const { id, version } of CHOSEN.filter(({ isGroup }) => !isGroup)) {
  const family = familyOf(id);
  const tuning = tuningOf(id, 'primary-replica');
  let harness: EngineHarness;
  let [primary, replica, onPlan] = [] as unknown as [EngineNode, EngineNode, EngineNode];
  let ofPlan: Record<string, string>;
  const read = (node: EngineNode): Promise<Record<string, string>> => family.read(node, Object.keys(family.large));
  const apply = (node: EngineNode): Promise<readonly string[]> => tuning.apply(node, harness.credentials);
  const configure = (node: EngineNode, parameters: ServerParameters): Promise<unknown> => harness.engine.configure(node, { parameters }, harness.credentials);
  const restart = async (node: EngineNode): Promise<void> => {
    await harness.engine.stop(node, harness.credentials, PATIENCE_MS);
    await harness.engine.start(node, harness.credentials);
  };
  const test = (title: string, run: () => Promise<void>): void => it(title, run, TIMEOUT_MS);

  describe(`${id} ${version} of a plan`, () => {
    beforeAll(async () => {
      harness = family.harness(version, (name, port) => local.provider.create(request([port], name)), local.destroy);
      const cluster = await deploy(harness, `tuning-${id}`, 1);
      [primary, replica, onPlan] = [cluster.primary, cluster.replicas[0] as EngineNode, cluster.replicas[0] as EngineNode];
      ofPlan = await read(replica);
    }, TIMEOUT_MS);

    test('runs with the values that plans show as those before retuning', async () => {
      expect(await apply(replica)).toEqual([]);
      expect(await read(replica)).toEqual(ofPlan);
    });

    test('gets its settings back while it is stopped, as when retuning is undone', async () => {
      await apply(tuned(replica, SMALL));
      await harness.engine.stop(replica, harness.credentials, PATIENCE_MS);
      expect(await apply(onPlan)).toEqual([]);
      await harness.engine.start(onPlan, harness.credentials);
      expect(await read(onPlan)).toEqual({ ...ofPlan, ...family.neverLowered });
    });

    test('is retuned on machines of different sizes, and says what needs a restart', async () => {
      await configure(primary, { [family.memory.name]: family.memory.value });
      await configure(primary, { [family.memory.name]: null });
      [primary, replica] = [tuned(primary, LARGE), tuned(replica, SMALL)];
      for (const node of [replica, primary]) {
        const pending = await apply(node);
        expect(pending.includes(family.memory.name)).toBe(traitsOf(id).tuning?.needsRestart);
        if (pending.length > 0) await restart(node);
        expect(await apply(node)).toEqual([]);
      }
      expect([await read(primary), await read(replica)]).toEqual([family.large, { ...family.large, ...family.small }]);
    });
  });

  describe(`${id} ${version} tuned for its host`, () => {
    test('replicates from the larger node to a new, smaller one, and switches over', async () => {
      const added = tuned(await harness.createNode(`tuning-${id}-3`), SMALL);
      await join(harness, added, primary);
      await harness.engine.waitUntilCaughtUp(replica, primary, harness.credentials, never());
      await switchOver(harness, primary, added, [replica]);
      await writeRows(harness, added, [4]);
      await harness.engine.waitUntilCaughtUp(primary, added, harness.credentials, never());
      expect(await readRows(harness, primary)).toEqual([1, 2, 3, 4]);
      expect(await read(added)).toEqual({ ...family.large, ...family.small });
      await harness.engine.stop(replica, harness.credentials, PATIENCE_MS);
      [primary, replica] = [added, primary];
    });

    test("keeps a user's values over retuning and a restart, and goes back to the tuned ones", async () => {
      const { parameters, shown } = family.set;
      await configure(replica, parameters);
      if (id !== 'postgresql') expect(await read(replica)).toMatchObject(shown);
      await restart(replica);
      expect(await apply(replica)).toEqual([]);
      expect(await read(replica)).toMatchObject(shown);
      await configure(replica, Object.fromEntries(Object.keys(parameters).map((name) => [name, null])));
      if (id === 'postgresql') await restart(replica);
      expect(await read(replica)).toEqual(family.large);
    });

    test('refuses a value that the machine has no room for, and changes nothing', async () => {
      const { memoryTotalBytes } = await replica.machine.metrics();
      const tooMuch = `${Math.ceil(memoryTotalBytes / GIB) + 1}${family.gigabytes}`;
      await expect(configure(replica, { [family.memory.name]: tooMuch })).rejects.toMatchObject({ name: 'ParameterRefused', message: family.tooLarge });
      await restart(replica);
      expect(await read(replica)).toEqual(family.large);
    });

    if (id === 'mariadb') {
      test('starts with room to enlarge its pool, which some releases do not leave by themselves', async () => {
        expect(Object.values(await family.read(replica, ['innodb_buffer_pool_size_max']))).toEqual([String(LARGE.memoryBytes)]);
      });
    }

    if (traitsOf(id).limitsOwnMemory) {
      test("keeps its backlog within a user's limit, also over retuning and a restart", async () => {
        const backlog = async (node: EngineNode): Promise<number> => Number((await read(node))['repl-backlog-size']) / MIB;
        await configure(primary, { maxmemory: '24mb' });
        // Fills the tuned backlog of 24 MiB, and leaves next to no data.
        for (let round = 0; round < 300; round += 1) await ask(primary, ['SET', 'overwritten', 'x'.repeat(100_000)]);
        await configure(replica, { maxmemory: '48mb' });
        await apply(replica);
        const retuned = await backlog(replica);
        await restart(replica);
        expect([await backlog(primary), retuned, await backlog(replica)]).toEqual([1, 2, 2]);
        for (const node of [primary, replica]) await configure(node, { maxmemory: null });
        await expect(configure(primary, { 'repl-backlog-size': '300mb' })).rejects.toThrow('counts towards maxmemory');
        expect(await backlog(primary)).toBe(24);
        // A full backlog is no data that would have to be deleted first.
        for (let round = 0; round < 300; round += 1) await ask(primary, ['SET', 'overwritten', 'x'.repeat(100_000)]);
        for (const maxmemory of ['20mb', null]) await configure(primary, { maxmemory });
      });

      test('reports a copy that its primary cuts off again and again', async () => {
        await ask(primary, ['EVAL', "for i = 1, 2000 do redis.call('SET', 'slow' .. i, string.rep('x', 4000)) end", '0']);
        await ask(primary, ['CONFIG', 'SET', 'rdbcompression', 'no', 'rdb-key-save-delay', '10000']);
        const slow = await harness.createNode(`tuning-${id}-slow`);
        const isCopying = async (): Promise<boolean> => /master_sync_read_bytes:[1-9]/.test(String(await ask(slow, ['INFO', 'replication']).catch(String)));
        let outcome: string | undefined;
        const joined = join(harness, slow, primary).then(
          () => (outcome = 'joined'),
          (error: unknown) => (outcome = String(error)),
        );
        for (; outcome === undefined; await delay(200))
          if (await isCopying()) await ask(primary, ['CLIENT', 'KILL', 'USER', `${harness.credentials.replication.user}:${slow.name}`]);
        await joined;
        expect(outcome).toContain('its full sync started 4 times');
        await harness.engine.halt(slow);
        await ask(primary, ['CONFIG', 'SET', 'rdb-key-save-delay', '0']);
      });

      test('refuses a limit below its data, unless it is a cache', async () => {
        await ask(primary, ['SETRANGE', 'large', String(40 * MIB), 'x']);
        await expect(configure(primary, { maxmemory: '32mb' })).rejects.toThrow(/holds \d+ MiB, which is more than a maxmemory of 32 MiB/);
        await expect(apply(tuned(primary, { ...SMALL, leastMemoryBytes: 64 * MIB }))).rejects.toThrow(/would refuse writes/);
        expect(await read(primary)).toEqual({ ...family.large, ...family.small });
        // The limit that a user has set counts, not the plan's.
        await configure(primary, { maxmemory: '200mb' });
        const late = { ...(await harness.createNode(`tuning-${id}-4`)), memoryBytes: 16 * MIB };
        await join(harness, late, primary);
        expect([await ask(late, ['STRLEN', 'large']), (await read(late))['maxmemory']]).toEqual([40 * MIB + 1, String(200 * MIB)]);
        await configure(primary, { maxmemory: '32mb', 'maxmemory-policy': 'allkeys-lru' });
        expect((await read(primary))['maxmemory']).toBe(String(32 * MIB));
      });
    }
  });
}

it(
  'waits for a MariaDB that flushes for longer than a stop may take, and not for one that hangs',
  async () => {
    const harness = mysqlHarness('mariadb', '10.11', (name) => local.provider.create(request([PORT], name)), local.destroy);
    const node = await harness.createNode('tuning-flushing');
    const stopAfter = async (shutdown: string): Promise<void> => {
      const script = `mkdir -p data; trap '${shutdown}; touch data/clean; exit' TERM; touch ready; while :; do sleep 0.1; done`;
      await node.machine.ensureService({ name: 'mysql', argv: ['sh', '-c', script], stopSignal: 'SIGTERM' });
      await eventually('it runs', () => node.machine.fileExists('ready'));
      await node.machine.removePath('ready');
      await harness.engine.stop(node, harness.credentials, 4_000, 'while-flushing');
    };
    await stopAfter('trap "" TERM; for page in $(seq 50); do echo > data/pages; sleep 0.1; done');
    expect([await node.machine.fileExists('data/clean'), (await node.machine.serviceStatus('mysql')).state]).toEqual([true, 'stopped']);
    await node.machine.removePath('data');
    // It is killed, and cannot be started again since it is no server.
    await expect(stopAfter('trap "" TERM; sleep 600')).rejects.toThrow('no data directory');
  },
  TIMEOUT_MS,
);

for (const { id, version } of CHOSEN.filter(({ isGroup }) => isGroup)) {
  it(
    `retunes a member of ${id} ${version}, which rejoins with its settings`,
    async () => {
      const [engine, tuning, family] = [id === 'mariadb' ? new GaleraEngine() : new GroupReplicationEngine(), tuningOf(id, 'group'), familyOf(id)];
      const ports = [PORT, ...(traitsOf(id).peerPorts?.['multi-primary'] ?? [])];
      const { createNode } = mysqlHarness(id as 'mysql', version, (name) => local.provider.create(request(ports, name)), local.destroy);
      const members = [tuned(await createNode(`group-${id}-1`), SMALL), await createNode(`group-${id}-2`)] as const;
      for (const node of members) await installWithCertificate(engine, node);
      await engine.bootstrapGroup(members[0], members, MYSQL_CREDENTIALS);
      await engine.joinGroup(members[1], members, MYSQL_CREDENTIALS, never());
      const member = tuned(members[1], LARGE);
      expect(await tuning.apply(members[0], MYSQL_CREDENTIALS)).toEqual([]);
      expect(await tuning.apply(member, MYSQL_CREDENTIALS)).toContain('innodb_buffer_pool_size');
      await engine.leaveGroup(member, MYSQL_CREDENTIALS, PATIENCE_MS);
      // Twice: the operation also lets a member join that has not left.
      for (let round = 1; round <= 2; round += 1) await engine.joinGroup(member, members, MYSQL_CREDENTIALS, never());
      expect(await tuning.apply(member, MYSQL_CREDENTIALS)).toEqual([]);
      const appliers = id === 'mariadb' ? 'wsrep_slave_threads' : 'replica_parallel_workers';
      expect(await family.read(member, ['innodb_buffer_pool_size', appliers])).toEqual({ innodb_buffer_pool_size: String(1280 * MIB), [appliers]: '12' });
      await inOneSession(member, ['CREATE TABLE app.after_retuning (id INT PRIMARY KEY)']);
    },
    TIMEOUT_MS,
  );
}
