import type { EngineSpec } from '../catalogue/engine-traits.js';
import { existing, node, servingCluster } from '../cluster/cluster.test-support.js';
import { freeMachinesFor, type FreeHost, type HostOffer } from './host-offer.js';
import { borrowedHostsRefusal, placeMachines, placementFaults, type PlacementOrder } from './placement.js';
import { largestFirst } from './spread.js';
import { scopeOfAddition, scopeOfBorrowing, scopeOfRestore } from './supply-scope.js';

const GIB = 1024 ** 3;
type Node = PlacementOrder['nodes'][number];

const host = (id: string, gib = 2, more: Partial<FreeHost> = {}): FreeHost => ({ id, memoryBytes: gib * GIB, cpuCount: 2, diskFreeBytes: 50 * GIB, ...more });
/** `a1` is in zone `a`. */
const zoned = (...ids: string[]): FreeHost[] => ids.map((id) => host(id, 2, { zone: id.slice(0, 1) }));
const nodes = (count: number, first = 1): Node[] =>
  Array.from({ length: count }, (_, at) => ({ id: `n${first + at}`, name: `pg-${first + at}`, role: first + at === 1 ? 'primary' : 'replica' }));
const shards = (count: number): Node[] =>
  nodes(2 * count).map((one, at) => ({ ...one, shard: 1 + Math.floor(at / 2), role: at % 2 === 0 ? 'shard-primary' : 'shard-replica' }));
const usedIn = (...zones: string[]): HostOffer['inUse'] => zones.map((zone, at) => ({ id: `used${at + 1}`, machineId: `n${at + 1}`, zone }));
const orderOf = (order: Partial<PlacementOrder>): PlacementOrder => ({ nodes: nodes(3), staying: [], request: {}, rules: {}, ...order });

const place = (free: FreeHost[], order: Partial<PlacementOrder> = {}, offer: Partial<HostOffer> = {}): ReturnType<typeof placeMachines> =>
  placeMachines(orderOf(order), {
    free: free.length,
    inUse: 0,
    unusable: [{ id: 'down-22', reason: 'It is down.' }],
    remedy: 'Add a host.',
    hosts: { free, inUse: [], ...offer },
  });
/** The chosen hosts, or the refusal. */
const outcome = (...given: Parameters<typeof place>): string => {
  const placed = place(...given);
  return 'refusal' in placed ? `${placed.refusal.code}: ${placed.refusal.detail}` : placed.hosts.map(({ hostId }) => hostId).join(' ');
};

describe('the hosts of a new cluster', () => {
  it('are the largest for nodes, the primary first, and the smallest for the endpoint', () => {
    expect(outcome([host('a', 1), host('b'), host('c'), host('d', 8), host('e', 1.5)], { endpointId: 'e' })).toBe('d b c a');
    expect(outcome([host('a', 2.01), host('b', 2, { cpuCount: 4 })], { nodes: nodes(1) })).toBe('b');
    expect(largestFirst({}, host('a'))).toBeGreaterThan(0);
    expect(largestFirst({}, {})).toBe(0);
  });
  it('are spread over zones before their size counts', () => {
    const free = [host('a1', 8, { zone: 'a' }), host('a2', 8, { zone: 'a' }), ...zoned('b1', 'c1')];
    expect(outcome(free)).toBe('a1 b1 c1');
    expect(place(free, { nodes: nodes(1) })).toEqual({ hosts: [{ machineId: 'n1', name: 'pg-1', hostId: 'a1', zone: 'a' }], warnings: [] });
    expect(outcome([host('large', 8), ...zoned('a1', 'b1', 'c1')], { request: { zones: 3 } })).toBe('a1 b1 c1');
  });
  it('are refused in fewer zones than asked for', () => {
    expect(outcome(zoned('a1', 'a2', 'b1'), { request: { zones: 3 } })).toMatch(/^not-enough-zones: .* 3 zones.* 2 zones \(a, b\)/);
    expect(outcome([host('x'), host('y'), host('z')], { request: { zones: 1 } })).toMatch(/free hosts.*no zone/);
    expect(outcome(zoned('a1', 'a2', 'b1'), { nodes: nodes(2), request: { zones: 2, hosts: ['a1', 'a2'] } })).toMatch(/^not-enough-zones/);
  });
  it('keep the nodes of each shard apart, and the primaries too', () => {
    for (const free of [zoned('a1', 'a2', 'b1', 'b2', 'c1', 'c2'), zoned('a1', 'a2', 'a3', 'b1', 'c1', 'd1'), zoned('a1', 'a2', 'a3', 'b1', 'b2', 'c1')]) {
      const zones = outcome(free, { nodes: shards(3), request: { zones: 3 } })
        .split(' ')
        .map((id) => id[0]);
      expect([0, 2, 4].map((at) => zones[at] !== zones[at + 1])).toEqual([true, true, true]);
      expect(new Set([zones[0], zones[2], zones[4]]).size).toBe(3);
    }
    expect(outcome(zoned('a1', 'a2', 'a3', 'a4', 'b1', 'b2'), { nodes: shards(3), request: { zones: 2 } })).toContain(
      'the nodes of shard 3 would be in 1 zone (a)',
    );
  });
  it('have the labels that are asked for', () => {
    const free = [host('a', 8), host('b', 2, { labels: { disk: 'nvme' } }), host('c', 2, { labels: { disk: 'hdd' } })];
    expect(outcome(free, { nodes: nodes(1), request: { hostLabels: { disk: 'nvme' } } })).toBe('b');
    expect(outcome(free, { nodes: nodes(1), rules: { hostLabels: { disk: 'hdd' } }, request: { hostLabels: {} } })).toBe('c');
    expect(outcome(free, { request: { hostLabels: { disk: 'nvme' } } })).toMatch(/^not-enough-machines: 3 machines .*disk=nvme.*missing on 2 /);
    expect(outcome(free, { endpointId: 'e' })).toMatch(/^not-enough-machines: 4 machines .* Add a host\.$/);
  });
  it('are counted by their labels and names', () => {
    const supply = { free: 3, hosts: { free: [host('a'), host('b', 2, { labels: { disk: 'nvme' } }), host('c')], inUse: [] } };
    expect([freeMachinesFor({}, { free: 7 }), freeMachinesFor({}, supply), freeMachinesFor({ hosts: ['c'], hostLabels: { disk: 'nvme' } }, supply)]).toEqual([
      7, 3, 2,
    ]);
  });
  it('are those that are named, in their order', () => {
    const free = [host('db1-22', 1), host('b', 8), host('c', 4), host('d', 2)];
    expect(outcome(free, { nodes: nodes(2), endpointId: 'e', request: { hosts: ['DB1'] } })).toBe('db1-22 b d');
    expect(outcome(free, { nodes: nodes(1), endpointId: 'e', request: { hosts: ['d', 'b'] } })).toBe('d b');
  });
  it.each([
    [['nobody'], /unknown-host: .*nobody/],
    [['down'], /host-refused: .*down-22.*It is down/],
    [['used1'], /host-in-use: .*used1/],
    [['a1', 'a1'], 'host-named-twice'],
  ])('cannot be %j', (hosts, refusal) => {
    expect(outcome(zoned('a1', 'b1', 'c1'), { request: { hosts } }, { inUse: usedIn('a') })).toMatch(refusal);
  });
});

describe('the host of a later node', () => {
  const later = { nodes: nodes(1, 3), staying: nodes(2), rules: { zones: 3 } };
  it('is in the zone that the cluster lacks', () => {
    expect(outcome([host('a2', 8, { zone: 'a' }), ...zoned('c1')], later, { inUse: usedIn('a', 'b') })).toBe('c1');
    expect(outcome(zoned('a2'), later, { inUse: usedIn('a', 'b') })).toMatch(/^not-enough-zones/);
    // One node can add only one zone.
    expect(outcome(zoned('b1'), later, { inUse: usedIn('a') })).toBe('b1');
  });
  it('may be named in another zone, with a warning', () => {
    const placed = place(zoned('a2'), { ...later, request: { hosts: ['a2'] } }, { inUse: usedIn('a', 'b') });
    expect(placed).toMatchObject({ hosts: [{ hostId: 'a2' }], warnings: [expect.stringContaining('asks for 3 zones')] });
  });
  it('has room for the data', () => {
    const free = [host('a', 8), host('b', 2, { diskFreeBytes: 200 * GIB })];
    const data = (gib: number, isInMemory = false): Partial<HostOffer> => ({ data: { bytes: gib * GIB, isInMemory } });
    const one = { nodes: nodes(1) };
    expect(outcome(free, one, data(100))).toBe('b');
    expect(outcome(free, { ...one, request: { hosts: ['a'] } }, data(100))).toMatch(/^host-too-small: .* a has 50\.0 GiB.*disk.* 105\.0 GiB/);
    expect(outcome(free, { nodes: nodes(2) }, data(4, true))).toMatch(/b has 2\.0 GiB of memory.* 4\.0 GiB/);
    expect(outcome(free, { ...one, endpointId: 'e', request: { hosts: ['b', 'a'] } }, data(100))).toBe('b a');
    expect(outcome(free, { ...one, whyTooLittleMemory: () => 'Its pool is larger.' })).toContain('a: Its pool is larger.');
  });
});

describe('the placement fields of a request', () => {
  const codes = (request: PlacementOrder['request'], hasHosts = true, endpointId?: string): string[] =>
    placementFaults(orderOf({ request, endpointId }), hasHosts).map(({ code }) => code);
  it('are checked', () => {
    expect(codes({}, false)).toEqual([]);
    expect(codes({ zones: 2 }, false)).toEqual(['provider-without-hosts']);
    expect(placementFaults(orderOf({ request: { hostLabels: { env: 'prod' } } }), false)[0]?.detail).toContain('--cluster-label');
    for (const zones of [0, 1.5, 4]) expect(codes({ zones })).toEqual(['invalid-zone-count']);
    expect(codes({ zones: 3, hosts: ['a', 'b', 'c', 'd'] }, true, 'e')).toEqual([]);
    expect(codes({ hosts: ['a', 'b', 'c', 'd'], hostLabels: { 'a b': 'c' } })).toEqual(['invalid-label', 'too-many-hosts']);
  });
});

describe('the data that a new node gets', () => {
  const files = { directory: 'data', except: [], isInMemory: true };
  const spec = { traits: { dataFiles: files } } as unknown as EngineSpec;
  it('is that of the other nodes of its shard', () => {
    const cluster = existing(...servingCluster({ mode: 'sharded', nodes: 6, shards: 3, replicasPerShard: 1 }));
    expect(scopeOfAddition(spec, cluster, { replace: node(4).name }).copies).toEqual({ machineIds: [node(3).nodeId], files });
    expect(scopeOfAddition(spec, cluster, { shard: 1 }).copies?.machineIds).toEqual([node(1).nodeId, node(2).nodeId]);
    expect(scopeOfAddition(spec, { ...cluster, endpointOnNodes: { address: '10.0.0.9' } }, { newShard: true })).toEqual({ address: '10.0.0.9' });
  });
  it('may go to a host that is kept for the cluster', () => {
    const cluster = { ...existing(...servingCluster()), borrowing: { nodes: 4, servers: [] } };
    expect(scopeOfAddition(spec, cluster, {}).borrowerId).toBe(cluster.id);
  });
  it('must fit every server of a cluster that borrows them', () => {
    const cluster = existing(...servingCluster());
    expect([scopeOfBorrowing(cluster, {}), scopeOfBorrowing(cluster, { borrowServers: true }).borrows?.length]).toEqual([{}, 3]);
    const hosts = { free: [], inUse: [], data: { bytes: 10 * GIB, isInMemory: false } };
    const refusalFor = (offer: Partial<HostOffer>) => borrowedHostsRefusal(orderOf({}), { hosts: { ...hosts, ...offer } } as never)?.refusal;
    expect([refusalFor({}), refusalFor({ borrowed: [host('a')] })]).toEqual([undefined, undefined]);
    expect(refusalFor({ borrowed: [host('a'), host('b', 2, { diskFreeBytes: GIB })] })?.detail).toContain('b has 1.0 GiB');
  });
  it('is the largest part of a backup', () => {
    const backup = { parts: [{ dataBytes: 5 }, { dataBytes: 9 }] } as never;
    expect(scopeOfRestore(spec, backup)).toEqual({ restores: { bytes: 9, isInMemory: true } });
    expect(scopeOfRestore({ traits: {} } as EngineSpec, backup).restores?.isInMemory).toBe(false);
  });
});

it('passes over a host whose release cannot load the data', () => {
  const old = host('old', 8, { whyUnfit: 'It is too old.' });
  expect(outcome([old, host('new')], { nodes: nodes(1), endpointId: 'e' })).toBe('new old');
  expect(outcome([old], { nodes: nodes(1) })).toMatch(/^host-refused: .*old: It is too old/);
});

it('asks for hosts that can load the data of the primary or the backup, except for an upgrade', () => {
  const [spec, cluster] = [{ id: 'base', traits: { oldestReaderOf: String } }, existing(...servingCluster())];
  expect(scopeOfAddition(spec, cluster, {}).loads).toMatchObject({ software: 'base', from: { machineIds: [node(1).nodeId] } });
  expect(scopeOfAddition(spec, cluster, { version: '99' }).loads).toBeUndefined();
  const backup = { shape: { mode: 'single', version: '8' }, parts: [{ serverVersion: '8.6.1' }, {}] } as never;
  expect(scopeOfRestore(spec, backup).loads).toMatchObject({ version: '8', from: { versions: ['8.6.1'] } });
});
