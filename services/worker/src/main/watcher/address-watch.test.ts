import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { CloudUnavailable, type ClusterEvent, type NodeReading } from '@holdfast/domain';
import { acceptedOperation, CLUSTER_ID, existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { heldBy, idOf, onNodes } from '../../../../../domain/src/cluster/endpoint.test-support.js';
import { AddressWatch, type AddressWatchParts } from './address-watch.js';
import { ClusterWatch, type WatchParts } from './cluster-watch.js';

const proxy = createServer((socket) => socket.destroy());
afterEach(() => void proxy.close());

/** The address is a port that listens only once it was pointed to the holder. */
const astray = async (...later: ClusterEvent[]) => {
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const { port } = proxy.address() as AddressInfo;
  await once(proxy.close(), 'close');
  const facts = existing(...servingCluster(), ...onNodes(), ...later);
  const cluster = { ...facts, endpoint: { ...facts.endpoint!, address: '127.0.0.1', readWritePort: port } };
  const world = { second: 0, isDown: false, isBlocked: false, latest: facts, heldAt: [] as number[] };
  const hold = async (): Promise<void> => {
    world.heldAt.push(world.second);
    if (world.isDown) throw new CloudUnavailable('The API is down.');
    if (!world.isBlocked) await once(proxy.listen(port, '127.0.0.1'), 'listening');
  };
  const parts = {
    providers: { local: { reserveAddress: async () => '', get: async () => ({ assertFencingToken: async () => undefined, movingAddress: { hold } }) } },
    store: { readState: async () => ({ state: world.latest }) },
    logger: { warn: () => undefined },
  } as unknown as AddressWatchParts;
  const watch = new AddressWatch(parts, () => world.second * 1000);
  const until = async (second: number, readings: NodeReading[] = []): Promise<string | undefined> => {
    for (; world.second < second; world.second += 1) await watch.update(cluster, readings);
    return watch.problemOf(cluster, cluster.endpoint.machineId);
  };
  return { world, until, cluster, parts };
};

describe('the floating address of a cloud', () => {
  it.each(['fail-over-cluster', 'drill-failover'])('is moved during %s when the API is back, with growing pauses until then', async (kind) => {
    const { world, until } = await astray(heldBy(3), acceptedOperation('op', kind));
    world.isDown = true;
    expect(await until(150)).toContain('The API is down.');
    world.isDown = false;
    expect([await until(400), world.heldAt]).toEqual([undefined, [0, 2, 6, 14, 30, 62, 122, 182]]);
  });

  it('is asked for only every ten minutes once ten calls have not helped', async () => {
    const { world, until } = await astray();
    world.isBlocked = true;
    expect([await until(1600), world.heldAt.slice(8)]).toEqual([expect.stringContaining('blocked'), [242, 302, 902, 1502]]);
  });

  it('is brought back after a late move', async () => {
    const { world, until } = await astray();
    await until(100);
    await once(proxy.close(), 'close');
    expect([await until(200), world.heldAt]).toEqual([undefined, [0, 105]]);
  });

  it.each(['move-endpoint', 'stop-cluster'])('is left to %s', async (kind) => {
    const { world, until } = await astray(...(kind === 'move-endpoint' ? [heldBy(3)] : []), acceptedOperation('op', kind));
    expect([await until(30), world.heldAt]).toEqual([undefined, []]);
  });

  it('goes neither to a silent holder nor to a former one', async () => {
    const { world, until } = await astray();
    await until(30, [{ nodeId: idOf(2), condition: 'unreachable', isSilent: true, evidence: '', since: '' }]);
    world.latest = existing(...servingCluster(), ...onNodes(), heldBy(3));
    expect([await until(60), world.heldAt]).toEqual([undefined, []]);
  });

  it('is reported in the reading of its holder', async () => {
    const { world, cluster, parts } = await astray();
    world.isDown = true;
    // Without leases and roles on nodes, the watcher asks no lease server.
    const { endpointOnNodes: _, ...rest } = cluster;
    const { leasedNodeId: __, ...endpoint } = cluster.endpoint;
    const watched = { ...rest, endpoint, nodes: cluster.nodes.slice(1).map((node) => ({ ...node, address: '127.0.0.1' })) };
    const ending = new AbortController();
    const probe = () => ({ look: async () => ({ reachable: true, role: 'replica', streaming: true, replayLagBytes: 0 }), close: () => undefined });
    const save = async (_worker: string, _cluster: string, readings: NodeReading[]) => (readings[0]?.addressProblem && ending.abort(readings[0]), true);
    const all = {
      ...{ ...parts, readings: { kept: async () => [], save }, engines: { postgresql: [{ topology: 'primary-replica', server: { probe } }] } },
      ...{ secrets: { get: async () => 'password' }, clock: { now: () => new Date() }, direct: { stop: async () => undefined } },
    };
    await new ClusterWatch(all as unknown as WatchParts, CLUSTER_ID, () => watched).run(AbortSignal.any([ending.signal, AbortSignal.timeout(20_000)]));
    expect(ending.signal.reason).toMatchObject({ nodeId: idOf(2), evidence: expect.stringContaining('The API is down.') });
  }, 30_000);
});

it('takes no failed check of a server for a lost address', async () => {
  const [{ cluster, parts }, warn] = [await astray(), jest.fn()];
  const local = { get: async () => ({ movingAddress: { isHeld: () => Promise.reject(new Error('Cannot fork.')) } }) };
  const watch = new AddressWatch({ ...parts, providers: { local }, logger: { warn } } as unknown as AddressWatchParts);
  await watch.update(cluster, []);
  expect([watch.problemOf(cluster, cluster.endpoint.machineId), warn.mock.calls.length]).toEqual([undefined, 1]);
});
