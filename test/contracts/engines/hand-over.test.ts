// What a failover with priorities and a release need of each driver.
import type { EngineCredentials, EngineNode, Machine, ModeDriver, Topology } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { RedisShardedEngine } from '@holdfast/engines/redis';
import { markAsDonor } from '../../../engines/src/redis/donor.js';
import { withSession } from '../../../engines/src/redis/session.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { TEST_TIMEOUT_MS } from './engine.contract-context.js';
import { deploy, never, PATIENCE_MS, readRows, writeRows, type EngineHarness } from './engine.harness.js';
import { deployGroup, rowsOn, writeThrough } from './multi-primary-engine.harness.js';
import { galeraHarness } from './mysql/engine-galera.harness.js';
import { onLocalMachines as groupReplicationHarness } from './mysql/engine-group-replication.harness.js';
import { mysqlHarness } from './mysql/engine-mysql.harness.js';
import { installWithCertificate } from './node-identity.js';
import { postgresqlHarness } from './postgresql/engine-postgresql.harness.js';
import { redisHarness } from './redis/engine-redis.harness.js';

type MakeHarness = (create: (name: string, port: number) => Promise<Machine>, destroy: () => Promise<void>) => EngineHarness | Promise<EngineHarness>;
type Pair = [EngineNode, EngineNode];

const valkey: MakeHarness = (...machines) => redisHarness('valkey', '9', ...machines);
const ENGINES: [string, MakeHarness][] = [
  ['postgresql', (...machines) => postgresqlHarness('18', ...machines)],
  ['valkey', valkey],
  ['mariadb', (...machines) => mysqlHarness('mariadb', '10.11', ...machines)],
  ['mysql', (...machines) => mysqlHarness('mysql', '9.7', ...machines)],
];

const start = async (make: MakeHarness): Promise<EngineHarness> => {
  const { provider, destroy } = await localHarness();
  return make((name, port) => provider.create(request([port], name)), destroy);
};

/** Hands the nodes over twice, and checks that the former password is refused. Returns the new credentials. */
const handOver = async (engine: string, topology: Topology, members: readonly EngineNode[], ours: EngineCredentials): Promise<EngineCredentials> => {
  const driver = ENGINE_DRIVERS[engine]?.find((each) => each.topology === topology) as ModeDriver;
  const theirs = { ...ours, superuser: { ...ours.superuser, password: 'new-secret-1' }, replication: { ...ours.replication, password: 'new-secret-2' } };
  for (const node of [...members, ...members]) await driver.handOver?.apply({ ...node, members }, ours, theirs);
  for (const node of members) {
    const probe = driver.server.probe(node, ours.superuser);
    await expect(probe.look().finally(() => probe.close())).rejects.toThrow(/password authentication failed|Access denied|WRONGPASS/);
  }
  return theirs;
};

/** The machine starts the server again from its files, without the driver. */
const crash = async (engine: string, { machine }: EngineNode): Promise<void> => {
  const service = String(ENGINE_DRIVERS[engine]?.[0]?.monitor?.service);
  const { pid } = await machine.serviceStatus(service);
  process.kill(Number(pid), 'SIGKILL');
  await holdsSoon(async () => expect([pid, undefined]).not.toContain((await machine.serviceStatus(service)).pid));
};

describe.each(ENGINES)('%s', (name, make) => {
  let harness: EngineHarness, primary: EngineNode, replicas: readonly EngineNode[], wanted: EngineNode, donor: EngineNode;
  beforeAll(async () => {
    harness = await start(make);
    ({ primary, replicas } = await deploy(harness, 'fetch', 2));
    [wanted, donor] = replicas as Pair;
  }, TEST_TIMEOUT_MS);
  afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

  it(
    'a replica that cannot reach the other can still be compared with it, and turns back to its primary',
    async () => {
      const { engine, credentials } = harness;
      await engine.releaseReplica(primary, wanted.name, credentials);
      await writeRows(harness, primary, [4]);
      await engine.waitUntilCaughtUp(donor, primary, credentials, never());
      const addresses = { ...donor.machine.addresses, peers: (await harness.createNode('empty')).machine.address };
      const cutOff = { ...donor, machine: Object.create(donor.machine, { addresses: { value: addresses } }) as Machine };
      await expect(engine.catchUpFrom(wanted, cutOff, credentials, 2_000)).rejects.toThrow('within 2000 ms');

      expect((await engine.mayHaveLostLog?.(wanted, credentials)) ?? false).toBe(false);
      expect(await engine.hasMore(donor, wanted, credentials)).toBe(true);
      await engine.reserveReplica(primary, wanted.name, credentials);
      for (const node of replicas) await engine.waitUntilCaughtUp(node, primary, credentials, never());
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'a replica fetches what only another has from the lost primary, and takes over',
    async () => {
      const { engine, credentials } = harness;
      await engine.releaseReplica(primary, wanted.name, credentials);
      await writeRows(harness, primary, [5]);
      await engine.waitUntilCaughtUp(donor, primary, credentials, never());
      await engine.halt(primary);
      expect(await readRows(harness, wanted)).toEqual([1, 2, 3, 4]);

      if (engine.endCatchUp !== undefined) {
        // As a killed worker leaves it.
        await withSession(donor, credentials.superuser, (session) => markAsDonor(session).then(() => session.ask('REPLICAOF', 'NO', 'ONE')));
        await expect(writeRows(harness, donor, [9])).rejects.toThrow('NOREPLICAS');
        await engine.endCatchUp(donor, credentials);
        expect(await engine.health(donor, credentials)).toMatchObject({ role: 'replica' });
      }
      await engine.catchUpFrom(wanted, donor, credentials, PATIENCE_MS);
      for (const node of replicas)
        await holdsSoon(async () => expect(await engine.health(node, credentials)).toMatchObject({ role: 'replica', streaming: false }));
      expect(await harness.reservationsOn(donor)).toEqual([]);
      expect((await engine.mayHaveLostLog?.(wanted, credentials)) ?? false).toBe(false);
      await engine.promote(wanted, credentials);
      await engine.followUpstream(donor, wanted, credentials);
      await writeRows(harness, wanted, [6]);
      await engine.waitUntilCaughtUp(donor, wanted, credentials, never());
      for (const node of replicas) expect(await readRows(harness, node)).toEqual([1, 2, 3, 4, 5, 6]);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'servers that were handed over serve and replicate after a crash',
    async () => {
      const theirs = await handOver(name, 'primary-replica', [wanted, donor], harness.credentials);
      for (const node of [wanted, donor]) await crash(name, node);
      await holdsSoon(() => writeRows(harness, wanted, [7]));
      await holdsSoon(async () => expect(await readRows(harness, donor)).toContain(7), PATIENCE_MS);
      expect(await harness.engine.health(donor, theirs)).toMatchObject({ streaming: true });
    },
    TEST_TIMEOUT_MS,
  );
});

it.each([
  ['mariadb', galeraHarness],
  ['mysql', groupReplicationHarness],
])(
  'a member rejoins a group that was handed over: %s',
  async (name, make) => {
    const harness = await make();
    try {
      const members = await deployGroup(harness, ['one', 'two', 'three']);
      const [first, second] = members as Pair;
      await handOver(name, 'group', members, harness.credentials);
      await crash(name, second);
      await holdsSoon(() => writeThrough(harness, first, [1]), PATIENCE_MS);
      await holdsSoon(async () => expect(await rowsOn(harness, second)).toEqual([1]), 2 * PATIENCE_MS);
    } finally {
      await harness.destroy();
    }
  },
  TEST_TIMEOUT_MS,
);

it(
  'a replica rejoins a shard that was handed over',
  async () => {
    const [harness, engine] = [await start(valkey), new RedisShardedEngine('valkey')];
    const { credentials } = harness;
    try {
      const nodes = await Promise.all(['one', 'two', 'three', 'four'].map((name) => harness.createNode(name)));
      for (const node of nodes) await installWithCertificate(engine, node).then(() => engine.startEmpty(node, 0, credentials));
      const [replica, ...primaries] = nodes as Pair;
      await engine.formCluster(
        primaries.map((primary, at) => ({ primary, replicas: at === 0 ? [replica] : [] })),
        credentials,
        never(),
      );
      const theirs = await handOver('valkey', 'slots', nodes, credentials);
      await crash('valkey', replica);
      await holdsSoon(async () => expect(await engine.shardHealth(replica, theirs)).toMatchObject({ role: 'replica', streaming: true }));
    } finally {
      await harness.destroy();
    }
  },
  TEST_TIMEOUT_MS,
);
