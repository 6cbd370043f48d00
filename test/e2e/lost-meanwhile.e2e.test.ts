import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { clusterStream, replicasOf, type ClusterNode } from '@holdfast/domain';
import { localCrashes } from '../chaos/crashes.js';
import { eventually } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster, stepStarted, targetOf, writeThroughEndpoint } from '../support/truth.js';

const BACK_MS = 180_000;

describe('a node that is lost while an operation changes its cluster', () => {
  let stack: TestStack;
  beforeAll(async () => {
    stack = await TestStack.start();
  }, 180_000);
  afterAll(() => stack.stop(), 120_000);

  it.each(['before', 'after'])('and was the primary of a shard whose only replica is being replaced: an undo %s the election keeps the new replica, which takes over', async (when) => {
    const name = `meanwhile-shard-${when}`;
    await stack.deploy(name, { engine: 'valkey', version: '9', mode: 'sharded', nodes: 6, shards: 3 });
    const ask = async (node: ClusterNode, ...command: string[]): Promise<unknown> => onRedisServer(await targetOf(stack, await readCluster(stack, name), node), (send) => send(...command));
    const [primary, replica, second, , third] = (await readCluster(stack, name)).nodes as [ClusterNode, ClusterNode, ClusterNode, ClusterNode, ClusterNode];
    // The key is in slot 3300, of the first shard.
    await ask(primary, 'SET', 'b', 'kept');
    // An open slot in another shard holds the operation in its verification.
    await ask(second, 'CLUSTER', 'SETSLOT', '8000', 'MIGRATING', String(await ask(third, 'CLUSTER', 'MYID')));
    await loseMachine(stack, replica, 'local');
    const operation = await stack.api.accepted('POST', `/clusters/${name}/nodes`, { replace: replica.name });
    await stepStarted(stack, operation, 'verify', BACK_MS);
    const added = (await readCluster(stack, name)).nodes.at(-1) as ClusterNode;
    await loseMachine(stack, primary, 'local');
    if (when === 'after') await eventually('it is elected', BACK_MS, async () => ((await ask(added, 'ROLE')) as string[])[0] === 'master' || undefined);
    await stack.api.post(`/operations/${operation}/cancel`, {});
    expect(['cancelled', 'failed']).toContain(await stack.ended(operation, BACK_MS));
    expect((await readCluster(stack, name)).nodes.map(({ id }) => id)).toContain(added.id);
    await eventually('its takeover is recorded', BACK_MS, async () => {
      const { nodes, busyWith } = await readCluster(stack, name);
      return (busyWith === undefined && nodes.at(-1)?.role === 'shard-primary') || undefined;
    });
    await holdsSoon(async () => expect(await ask(added, 'GET', 'b')).toBe('kept'));
    await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}`, { confirm: name, noBackup: true }));
  }, 400_000);

  it('together with the new replica of MariaDB, which may have confirmed commits: nobody takes over unasked', async () => {
    const name = 'meanwhile-both';
    await stack.deploy(name, { engine: 'mariadb', version: '10.11', nodes: 2, replication: 'sync' });
    await stack.api.accepted('POST', `/clusters/${name}/nodes`, {});
    const lost = await eventually('the new replica may confirm', BACK_MS, async () => {
      const { id, nodes: [primary, , added] } = await readCluster(stack, name);
      const isAnnounced = (await stack.store.readStream(clusterStream(id))).some(({ type }) => type === 'NodeReturning');
      return isAnnounced && added !== undefined && (await leftovers(stack, added.id)).processes.some((line) => line.includes('mariadbd')) ? [added, primary as ClusterNode] : undefined;
    });
    await Promise.all(lost.map((node) => loseMachine(stack, node, 'local')));
    const { id } = await eventually('a failover begins', BACK_MS, async () => Object.values((await readCluster(stack, name)).operations).find(({ kind }) => kind === 'fail-over-cluster'));
    expect(await stack.ended(id, BACK_MS)).toBe('failed');
    expect((await stack.api.get(`/operations/${id}`)).body['problem']).toMatchObject({ code: 'data-at-risk', message: expect.stringContaining(String(lost[0]?.name)) });
    await stack.api.request('PUT', `/clusters/${name}/settings`, { autoFailover: false });
  }, 400_000);

  it('and was the only synchronous replica: commits wait, and go on with the replica of a cancelled add-node', async () => {
    const name = 'meanwhile-replica';
    await stack.deploy(name, { nodes: 2, replication: 'sync' });
    // No repair begins by itself.
    expect((await stack.cli('clusters', 'maintenance', name, 'on', '--for', '1h', '--reason', 'A test.')).exitCode).toBe(0);
    const writer = await writeThroughEndpoint(stack, name);
    await localCrashes(stack).machine(replicasOf(await readCluster(stack, name))[0] as ClusterNode);
    await eventually('it says why commits wait', BACK_MS, async () => JSON.stringify((await stack.api.get(`/clusters/${name}`)).body).includes('synchronous commits need one') || undefined);
    const operation = await stack.api.accepted('POST', `/clusters/${name}/nodes`, {});
    // The step waits ten seconds for the dead replica.
    await stepStarted(stack, operation, 'set-sync-policy', BACK_MS);
    await stack.api.post(`/operations/${operation}/cancel`, {});
    expect(await stack.ended(operation, BACK_MS)).toBe('cancelled');
    await writer.nextAcknowledged(60_000);
    expect((await writer.stop()).missingIds).toEqual([]);
    const { nodes, unconfirmed } = await readCluster(stack, name);
    expect([nodes[2]?.returning, unconfirmed]).toEqual([true, undefined]);
  }, 400_000);
});
