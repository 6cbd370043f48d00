import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { primaryOf, type ClusterNode } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { loseMachine } from '../support/lose-machine.js';
import { shardsAreWhole, slotsOfShards } from '../support/servers/shards-truth.js';
import { signalAll } from '../support/signal-all.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster, serversSayWhatFactsSay, writeThroughEndpoint } from '../support/truth.js';

/** Nobody repairs anything by hand: the watcher sees it and begins. */
const BACK_MS = 180_000;

describe('what is lost', () => {
  let stack: TestStack;
  beforeAll(async () => {
    stack = await TestStack.start();
  }, 180_000);
  afterAll(() => stack.stop(), 120_000);

  const healthy = (name: string): Promise<true> =>
    eventually(`${name} is healthy`, BACK_MS, async () => ((await stack.api.get(`/clusters/${name}`)).body['health']?.['state'] === 'healthy' ? true : undefined));

  /** By the watcher, without a person. */
  const begunAndDone = async (kind: 'fail-over-cluster' | 'repair-cluster', name: string): Promise<void> => {
    const operation = await eventually(`${kind} of ${name} begins`, BACK_MS, async () => {
      const { items } = (await stack.api.get(`/operations?cluster=${name}`)).body as unknown as { items: { id: string; kind: string }[] };
      return items.find((each) => each.kind === kind)?.id;
    });
    await stack.succeeded(operation);
  };

  /** @param program of the processes that are killed, by their command lines */
  const killServer = async (node: ClusterNode, program: RegExp): Promise<void> => {
    const servers = (await leftovers(stack, node.id)).processes.filter((line) => program.test(line));
    expect(servers.length).toBeGreaterThan(0);
    signalAll(servers, 'SIGKILL');
  };

  it.each([
    ['postgresql', '18', 'sync'],
    ['mariadb', '10.11', 'async'],
    ['valkey', '9', 'async'],
  ])('the primary of %s %s with its machine: a replica takes over, and nobody had to come; a person gives the cluster its third node back', async (engine, version, replication) => {
    const name = `lost-${engine}`;
    await stack.deploy(name, { engine, version, replication });
    const old = primaryOf(await readCluster(stack, name)) as ClusterNode;
    const writer = await writeThroughEndpoint(stack, name);
    await writer.nextAcknowledged(60_000);
    await loseMachine(stack, old, 'local');
    await begunAndDone('fail-over-cluster', name);
    await writer.nextAcknowledged(60_000);
    const report = await writer.stop();
    if (replication === 'sync') expect(report.missingIds).toEqual([]);
    console.log(`${engine}: longest gap ${report.longestGapMs} ms, ${report.missingIds.length} of ${report.acknowledgedCount} acknowledged writes lost (${replication}).`);
    // A switchover does not wait for the lost node.
    const spare = (await readCluster(stack, name)).nodes.find(({ role, status }) => role === 'replica' && status === 'active') as ClusterNode;
    await stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/nodes/${spare.name}/promote`, { confirm: spare.name }));
    await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}/nodes/${old.name}`, { confirm: old.name, lost: true }));
    await stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/nodes`, {}));
    await serversSayWhatFactsSay(stack, name);
    await healthy(name);
    await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}`, { confirm: name, noBackup: true }));
  }, 400_000);

  it('the primary where automatic failover is off: a person is told how to fail over, and does', async () => {
    await stack.deploy('by-hand', { engine: 'valkey', version: '9', nodes: 2 });
    const failOver = () => stack.cli('clusters', 'fail-over', 'by-hand', '--confirm', 'by-hand', '--wait');
    const old = primaryOf(await readCluster(stack, 'by-hand')) as ClusterNode;
    const tooEarly = await failOver();
    expect(`${tooEarly.stdout}${tooEarly.stderr}`).toContain('primary-serves');
    expect(await stack.cli('clusters', 'auto-failover', 'by-hand', 'off')).toMatchObject({ exitCode: 0 });
    await loseMachine(stack, old, 'local');
    await eventually('a person is told', BACK_MS, async () => (/is off[^]*clusters\s+fail-over\s+by-hand/.test((await stack.cli('clusters', 'show', 'by-hand')).stdout) ? true : undefined));
    expect(await failOver()).toMatchObject({ exitCode: 0 });
    await stack.succeeded(await stack.api.accepted('DELETE', '/clusters/by-hand', { confirm: 'by-hand', noBackup: true }));
  }, 400_000);

  it('most primaries of a sharded cluster, which cannot choose successors without them: the replicas take over, and nobody had to come', async () => {
    const name = 'most-shards';
    await stack.deploy(name, { engine: 'valkey', version: '9', mode: 'sharded', nodes: 6, shards: 3 });
    const lost = (await readCluster(stack, name)).nodes.filter(({ role, shard }) => role === 'shard-primary' && shard !== 3);
    await Promise.all(lost.map((node) => loseMachine(stack, node, 'local')));
    const after = await eventually('the replicas take over', BACK_MS, async () => {
      const cluster = await readCluster(stack, name);
      const isLost = cluster.nodes.some(({ id, role }) => role === 'shard-primary' && lost.some((node) => node.id === id));
      return isLost || cluster.busyWith !== undefined ? undefined : cluster;
    });
    expect(await slotsOfShards(stack, after)).toEqual([5461, 5461, 5462]);
    for (const { shard } of lost) await stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/nodes`, { shard }));
    for (const { name: node } of lost) await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}/nodes/${node}`, { confirm: node }));
    await shardsAreWhole(stack, name);
    await healthy(name);
    await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}`, { confirm: name, noBackup: true }));
  }, 400_000);

  it('the server of a primary of Valkey, unclean: it comes back with what its replica has, and nobody had to come', async () => {
    await stack.deploy('crashed', { engine: 'valkey', version: '9', nodes: 2 });
    const writer = await writeThroughEndpoint(stack, 'crashed');
    await writer.nextAcknowledged(60_000);
    await killServer(primaryOf(await readCluster(stack, 'crashed')) as ClusterNode, /valkey-server 127\./);
    await begunAndDone('repair-cluster', 'crashed');
    await writer.nextAcknowledged(BACK_MS);
    const report = await writer.stop();
    expect(report.missingIds).toEqual([]);
    await healthy('crashed');
    await serversSayWhatFactsSay(stack, 'crashed');
    console.log(`valkey: longest gap of a crash ${report.longestGapMs} ms.`);
    await stack.succeeded(await stack.api.accepted('DELETE', '/clusters/crashed', { confirm: 'crashed', noBackup: true }));
  }, 400_000);

  it('all servers of a MySQL group at once: it starts again from the one that has the most, and nobody had to come', async () => {
    await stack.deploy('dark', { engine: 'mysql', version: '9.7', mode: 'multi-primary' });
    const { nodes } = await readCluster(stack, 'dark');
    await Promise.all(nodes.map((node) => killServer(node, /./)));
    await begunAndDone('repair-cluster', 'dark');
    await healthy('dark');
    const writer = await writeThroughEndpoint(stack, 'dark');
    await writer.nextAcknowledged(60_000);
    expect((await writer.stop()).missingIds).toEqual([]);
  }, 500_000);
});
