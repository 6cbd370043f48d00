import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { ExistingCluster } from '@holdfast/domain';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { eventually } from '../support/api-client.js';
import { isMaintained, renewsCertificates } from '../support/is-maintained.js';
import { connectToShards, type ShardClient } from '../support/servers/shard-client.js';
import { keysOnPrimaries, shardsAreWhole, slotsOfShards } from '../support/servers/shards-truth.js';
import { lostBy, whileShardsAreWritten } from '../support/servers/shard-writer.js';
import { readCluster } from '../support/truth.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';

const NAME = 'shards';
const NODES = `/clusters/${NAME}/nodes`;
const ENGINE = process.env['HOLDFAST_TEST_SHARDS'] ?? 'valkey-9';
const [engine = '', version = ''] = ENGINE.split('-');

/** Through every layer: accepted by the API, run by the runbooks, verified on real servers, under a cluster client that writes. */
describe(`a sharded cluster of ${ENGINE}`, () => {
  let stack: TestStack;
  let client: ShardClient;
  let written = 0;
  beforeAll(async () => {
    stack = await TestStack.start();
  }, 180_000);
  afterAll(async () => {
    await client?.close();
    await stack.stop();
  }, 120_000);

  const newestIn = (cluster: ExistingCluster, role: string, shard: number): string => cluster.nodes.filter((node) => node.role === role && node.shard === shard).at(-1)?.name ?? '';
  const refused = async (method: string, path: string, body: unknown): Promise<string> => {
    const answer = await stack.api.request(method, path, body);
    expect(answer.status).toBeGreaterThanOrEqual(400);
    return JSON.stringify(answer.body);
  };
  /** The client that has been there since the deployment sees no error, loses nothing, and no node keeps a key that is not its own. */
  const underWriter = async (prefix: string, change: () => Promise<string>): Promise<ExistingCluster> => {
    const writer = await whileShardsAreWritten(client, prefix, async () => stack.succeeded(await change()));
    const cluster = await shardsAreWhole(stack, NAME);
    expect(writer.errors).toEqual([]);
    expect(await lostBy(client, writer)).toEqual([]);
    written += writer.acknowledged.length;
    expect(await keysOnPrimaries(stack, cluster)).toBe(written);
    return cluster;
  };

  it('is refused with fewer than three shards, and with synchronous replication but no replica', async () => {
    const body = { name: NAME, engine, version, mode: 'sharded', provider: 'local' };
    expect(await refused('POST', '/clusters', { ...body, shards: 2, nodes: 4 })).toContain('shards');
    expect(await refused('POST', '/clusters', { ...body, shards: 3, replicasPerShard: 0, nodes: 3, replication: 'sync' })).toContain('sync-needs-replica');
  });

  it('is deployed with a primary and a replica for each shard, and clients begin with any of its seeds', async () => {
    await stack.deploy(NAME, { engine, version, mode: 'sharded', nodes: 6, shards: 3 });
    const cluster = await shardsAreWhole(stack, NAME);
    expect(cluster.nodes.map((node) => `${node.shard} ${node.role}`).sort()).toEqual([1, 2, 3].flatMap((shard) => [`${shard} shard-primary`, `${shard} shard-replica`]));
    expect(await slotsOfShards(stack, cluster)).toEqual([5461, 5461, 5462]);
    const { body } = await stack.api.get(`/clusters/${NAME}/credentials`);
    const seeds = (body['seeds'] as unknown as string[]).map((seed) => ({ host: seed.split(':')[0] ?? '', port: Number(seed.split(':')[1]) }));
    expect(seeds).toHaveLength(6);
    client = await connectToShards(seeds.slice(-1), { user: String(body['user']), password: String(body['password']) }, body['authority']);
    const shown = await stack.cli('clusters', 'show', NAME);
    expect(shown.stdout).toMatch(new RegExp(`^Seeds +${seeds.map(({ host, port }) => `${host}:${port}`).join(', ')}$`, 'm'));
    for (const shard of [1, 2, 3]) expect(shown.stdout).toMatch(new RegExp(`shard-primary ${shard}, 546[12] slots`));
  }, 240_000);

  it('keeps the last replica of a shard, and three shards', async () => {
    const cluster = await readCluster(stack, NAME);
    const [primary, replica] = [newestIn(cluster, 'shard-primary', 1), newestIn(cluster, 'shard-replica', 1)];
    expect(await refused('DELETE', `${NODES}/${replica}`, { confirm: replica })).toContain('last-shard-replica');
    expect(await refused('DELETE', `${NODES}/${primary}`, { confirm: primary })).toContain('node-is-primary');
    expect(await refused('DELETE', `${NODES}/${primary}`, { confirm: primary, wholeShard: true })).toContain('too-few-shards');
    expect(await refused('POST', NODES, { shard: 9 })).toContain('unknown-shard');
  });

  it('tells clients to encrypt, and gets new certificates while one writes', async () => {
    expect((await stack.cli('clusters', 'connect', NAME)).stdout).toContain('rediss://');
    await underWriter('renew', () => renewsCertificates(stack, NAME));
  }, 240_000);

  it('is maintained, stopped and started, and loses nothing', () => isMaintained(stack, NAME), 400_000);

  it('forces no shard onto a replica that has just started with old data, and loses nothing when the primary returns', async () => {
    const before = await readCluster(stack, NAME);
    const provider = new LocalProvider({ rootDirectory: stack.configuration.machinesDirectory, toolsDirectory: stack.configuration.tools });
    /** Kills a server of shard 1. Its machine cannot start it until the returned function is called. */
    const keepDown = async (role: string): Promise<() => Promise<unknown>> => {
      const machine = await provider.get(String(before.nodes.find((node) => node.shard === 1 && node.role === role)?.id));
      const move = (from: string, to: string): Promise<unknown> => machine.run({ argv: ['mv', from, to], timeoutMs: 60_000 });
      await move('start-server.sh', 'away');
      process.kill(Number((await machine.serviceStatus('redis')).pid), 'SIGKILL');
      return () => move('away', 'start-server.sh');
    };
    const startReplica = await keepDown('shard-replica');
    const keys = Array.from({ length: 60 }, (_, at) => `late:${at}`);
    for (const key of keys) await client.write(key, key);
    const startPrimary = await keepDown('shard-primary');
    await startReplica();
    const failover = await eventually('a failover has ended', 120_000, async () =>
      Object.values((await readCluster(stack, NAME)).operations).find(({ id, kind, outcome }) => kind === 'fail-over-cluster' && outcome !== undefined && !(id in before.operations)));
    await startPrimary();
    expect(await stack.ended(failover.id, 60_000)).toBe('failed');
    expect((await stack.api.get(`/operations/${failover.id}`)).body['problem']).toMatchObject({ code: 'data-at-risk' });
    // The servers may still elect the replica, once it has copied the primary.
    await holdsSoon(async () => {
      expect((await stack.api.get(`/clusters/${NAME}`)).body['health']).toEqual({ state: 'healthy' });
      await shardsAreWhole(stack, NAME);
      for (const key of keys) expect(await client.read(key)).toBe(key);
    }, 150_000);
  }, 400_000);
});
