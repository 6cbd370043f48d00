// Real servers whose public and private addresses differ. HOLDFAST_TEST_ENGINES chooses one of SCENARIOS.
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineBackups, EngineCredentials, EngineNode, Machine } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { GaleraEngine, GroupReplicationEngine } from '@holdfast/engines/mysql';
import { RedisEngine, type RedisFlavour, RedisShardedEngine } from '@holdfast/engines/redis';
import { LAYOUT } from '../../../engines/src/redis/layout.js';
import { startForeignRedis } from '../../support/foreign-redis.js';
import type { Login } from '../../support/foreign-server.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { folderRepository, type TestRepository } from '../../support/repositories.js';
import { connectToShards } from '../../support/servers/shard-client.js';
import { mysqlHarness } from './mysql/engine-mysql.harness.js';
import { postgresqlHarness } from './postgresql/engine-postgresql.harness.js';
import { ask, redisHarness } from './redis/engine-redis.harness.js';
import { deploy, type EngineHarness, never, PATIENCE_MS, readRows, switchOver, writeRows } from './engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { type LocalHarness, localHarness } from '../machines/machine.local-harness.js';
import { handOverSteps, newJob } from '../migration/migration.contract.js';
import { identityFor, installWithCertificate } from './node-identity.js';
import { PrivateNetwork } from './private-network.scene.js';

const TEST_MS = 600_000;
let local: LocalHarness;
let store: TestRepository;
let network: PrivateNetwork;

beforeAll(async () => {
  [local, store] = await Promise.all([localHarness(), folderRepository()]);
  network = new PrivateNetwork();
}, TEST_MS);
afterEach(() => expect(network.strays.splice(0)).toEqual([]));
afterAll(async () => {
  network.close();
  await local.destroy();
  store.destroy();
}, TEST_MS);

const createMachine = async (name: string, port: number): Promise<Machine> => network.place(await local.provider.create(request([port], name)), port);
const ON_NETWORK = [createMachine, () => local.destroy()] as const;

const backUp = async (backups: EngineBackups, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const repository = await store.repository.attach(node.machine);
  const { objects } = await backups.take({ node, credentials, repository, signal: never(), prefix: `backups/${node.name}/` });
  expect(objects).not.toEqual([]);
};

const replicated = (name: string, harness: EngineHarness): void =>
  it(
    'copies, replicates, switches over and backs up a replica',
    async () => {
      const { primary, replicas } = await deploy(harness, 'pair', 1);
      const successor = replicas[0]!;
      expect(await switchOver(harness, primary, successor, [])).toEqual({ way: 'as-is' });
      await writeRows(harness, successor, [4]);
      await holdsSoon(async () => expect(await readRows(harness, primary)).toEqual([1, 2, 3, 4]));
      expect(await harness.engine.health(successor, harness.credentials)).toMatchObject({ replicas: [{ name: primary.name, streaming: true }] });
      await backUp(ENGINE_DRIVERS[name]![0]!.backups!, primary, harness.credentials);
    },
    TEST_MS,
  );

const group = (engine: GaleraEngine | GroupReplicationEngine, harness: EngineHarness): void =>
  it(
    'forms a group, replicates both ways and backs up',
    async () => {
      const { credentials } = harness;
      const members = [await harness.createNode('group-1'), await harness.createNode('group-2')] as const;
      const [first, second] = members;
      for (const node of members) await installWithCertificate(engine, node);
      await engine.bootstrapGroup(first, members, credentials);
      await writeRows(harness, first, [1]);
      await engine.joinGroup(second, members, credentials, never());
      await writeRows(harness, second, [2]);
      for (const node of members) await holdsSoon(async () => expect(await readRows(harness, node)).toEqual([1, 2]));
      expect(await engine.memberHealth(second, credentials)).toMatchObject({ state: 'synced', members: ['group-1', 'group-2'] });
      await backUp(engine.backups, second, credentials);
    },
    TEST_MS,
  );

const sharded = (flavour: RedisFlavour, version: string): void =>
  it(
    'redirects clients to public addresses, moves slots, switches over and backs up, connecting only to members',
    async () => {
      const [engine, harness] = [new RedisShardedEngine(flavour), redisHarness(flavour, version, ...ON_NETWORK)];
      const { credentials } = harness;
      const started = async (name: string): Promise<EngineNode> => {
        const node = await harness.createNode(name);
        await installWithCertificate(engine, node);
        await engine.startEmpty(node, 0, credentials);
        return node;
      };
      const [first, added, replica] = await Promise.all([started('shard-1'), started('shard-2'), started('shard-3')]);
      await engine.formCluster([{ primary: first, replicas: [] }], credentials, never());
      const client = await connectToShards([{ host: first.machine.address, port: first.port }], credentials.application, first.authority);
      try {
        const keys = Array.from({ length: 50 }, (_, at) => `key:${at}`);
        for (const key of keys) await client.write(key, key);
        await engine.attachReplica(replica, added, credentials, never());
        await engine.addShard(added, [first], credentials, { signal: never(), onProgress: () => undefined });
        await expect(ask(first, ['GET', String(await ask(added, ['RANDOMKEY']))])).rejects.toThrow(` ${added.machine.address}:${added.port}`);
        await engine.failOverWithinShard(replica, added, credentials, PATIENCE_MS);
        for (const key of keys) expect(await client.read(key)).toBe(key);
      } finally {
        await client.close();
      }
      const amongStrangers = { ...added, members: [first, added] };
      await expect(backUp(engine.backups, amongStrangers, credentials)).rejects.toThrow('not a node of its cluster');
      await expect(engine.forgetNode(amongStrangers, [first], credentials)).rejects.toThrow('not a node of its cluster');
      await backUp(engine.backups, added, credentials);
      await engine.forgetNode(added, [first, replica], credentials);
      const knownAddresses = [first, replica].map(({ machine, port }) => `${machine.addresses.peers}:${port}`).sort();
      expect(await engine.shardHealth(first, credentials)).toMatchObject({ clusterOk: true, knownAddresses });

      const addresses = { ...replica.machine.addresses, clients: added.machine.address };
      const moved = { ...replica, machine: Object.create(replica.machine, { addresses: { value: addresses } }) as Machine };
      await engine.certify(moved, await identityFor(replica), credentials);
      const key = String(await ask(replica, ['RANDOMKEY']));
      await holdsSoon(() => expect(ask(first, ['GET', key])).rejects.toThrow(` ${addresses.clients}:${replica.port}`), PATIENCE_MS);
      expect(await replica.machine.readFile(LAYOUT.config)).toContain(`cluster-announce-hostname ${addresses.clients}\n`);
    },
    TEST_MS,
  );

const REVERSE_PORT = 30_001;

const relayed = (): void =>
  it(
    'migrates through a private relay, and replicates back through a public one',
    async () => {
      const [nodes, { migrator }] = [redisHarness('valkey', '9', ...ON_NETWORK), new RedisEngine('valkey')];
      const foreign = await startForeignRedis({ engine: 'valkey', version: '9' });
      try {
        const shopOn = ({ machine, port }: EngineNode): Login => ({ host: machine.address, port, ...nodes.credentials.application });
        const job = { ...(await newJob({ nodes, migrator, foreign, shopOn }, 'moved', 1)), reversePort: REVERSE_PORT };
        await network.forward(job.target.machine, REVERSE_PORT, true);
        await migrator.copy(job, () => undefined);
        for (const step of handOverSteps(migrator, job, 'source')) await step();
        expect(await ask(job.target, ['GET', 'motto'])).toBe(await foreign.run(['GET', 'motto']));
        await ask(job.target, ['SET', 'motto', 'moved']);
        await holdsSoon(async () => expect(await foreign.run(['GET', 'motto'])).toBe('moved'));
        expect(await foreign.run(['INFO', 'replication'])).toContain(`master_host:${job.target.machine.address}`);
      } finally {
        await foreign.destroy();
      }
    },
    TEST_MS,
  );

const SCENARIOS: Record<string, () => void> = {
  postgresql: () => replicated('postgresql', postgresqlHarness('18', ...ON_NETWORK)),
  mariadb: () => replicated('mariadb', mysqlHarness('mariadb', '10.11', ...ON_NETWORK)),
  mysql: () => replicated('mysql', mysqlHarness('mysql', '9.7', ...ON_NETWORK)),
  valkey: () => replicated('valkey', redisHarness('valkey', '9', ...ON_NETWORK)),
  'mariadb-group': () => group(new GaleraEngine(), mysqlHarness('mariadb', '10.11', ...ON_NETWORK)),
  'mysql-group': () => group(new GroupReplicationEngine(), mysqlHarness('mysql', '9.7', ...ON_NETWORK)),
  'valkey-migration': relayed,
  'valkey-sharded': () => sharded('valkey', '9'),
  'redis-sharded': () => sharded('redis', '7'),
};

const chosen = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const scenario = SCENARIOS[chosen];
if (scenario === undefined) throw new Error(`HOLDFAST_TEST_ENGINES must be one of ${Object.keys(SCENARIOS).join(', ')}.`);
describe(`${chosen} on a private network`, scenario);
