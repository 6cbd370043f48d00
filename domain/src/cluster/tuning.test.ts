import { specOf } from '@holdfast/engines/specs';
import { defaultPlanOf, HOST_PLAN, sizeInWords } from '../catalogue/providers.js';
import type { MachineSize, TunedFor } from '../catalogue/tuning-spec.js';
import { cleanPlan } from '../grammar/names.js';
import type { ClusterEvent } from './cluster.events.js';
import type { ServerParameters } from './cluster.shape.js';
import type { ExistingCluster } from './cluster.state.js';
import { CLUSTER_ID, existing, node, requestedCluster, servingCluster } from './cluster.test-support.js';
import { planFaults } from './deployment.rules.js';
import { firstTuning, machineSizeOf, retuningOf, serverSizeOf, tunedSettingsOf, whyParametersDoNotFit, whyTooSmallToJoin } from './tuning.js';

const GIB = 1024 ** 3;
const VALKEY = specOf('valkey');
const UNTUNED = { ...VALKEY, traits: Object.fromEntries(Object.entries(VALKEY.traits).filter(([name]) => name !== 'tuning')) } as typeof VALKEY;

const host = (gib: number, cpuCount = 4): MachineSize => ({ memoryBytes: gib * GIB, cpuCount, diskBytes: 100 * GIB });
const tunedFor = (gib: number, least = gib): TunedFor => ({ ...host(gib), leastMemoryBytes: least * GIB, mostCpuCount: 4 });
const tuned = (ordinal: number, size: TunedFor): ClusterEvent => ({
  type: 'NodeTuned',
  data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, plan: HOST_PLAN, tunedFor: size },
});
const ON_PLAN = servingCluster({ engine: 'valkey', version: '9', provider: 'ssh', nodes: 2 });
const onHosts = (parameters?: ServerParameters): ExistingCluster => ({
  ...existing(...ON_PLAN, tuned(1, tunedFor(64, 32)), tuned(2, tunedFor(32))),
  ...(parameters && { parameters }),
});

describe('the plan HOST', () => {
  it('is the default on hosts, and exists only there', () => {
    expect(['ssh', 'docker', 'nowhere'].map(defaultPlanOf)).toEqual(['HOST', 'SMALL-1C-1G', 'SMALL-1C-1G']);
    expect([planFaults('plan', cleanPlan(' host'), 'ssh'), planFaults('plan', 'LARGE-4C-8G', 'ssh')]).toEqual([[], []]);
    expect(planFaults('plan', 'HOST', 'local')).toMatchObject([{ code: 'unknown-plan' }]);
    expect(['HOST', 'SMALL-1C-1G'].map(sizeInWords)).toEqual(['with the size of the host', 'of size SMALL-1C-1G']);
  });

  it('is recorded for each node, can be taken back, and becomes the cluster’s', () => {
    expect(onHosts().nodes.map(serverSizeOf)).toMatchObject([{ tunedFor: tunedFor(64, 32) }, { tunedFor: tunedFor(32) }]);
    const back: ClusterEvent = { type: 'NodeTuned', data: { clusterId: CLUSTER_ID, nodeId: node(1).nodeId, plan: 'SMALL-1C-1G' } };
    expect(existing(...ON_PLAN, tuned(1, tunedFor(64)), back)).toEqual(existing(...ON_PLAN));
    expect(existing(...ON_PLAN, { type: 'ClusterRetuned', data: { clusterId: CLUSTER_ID, plan: HOST_PLAN } }).plan).toBe('HOST');
    expect([{ plan: 'MEDIUM-2C-4G' }, { plan: HOST_PLAN }].map(serverSizeOf)).toEqual([{ memoryBytes: 4 * GIB }, { memoryBytes: GIB }]);
  });

  it('counts a nearly full disk as a smaller one', () => {
    const metrics = { memoryTotalBytes: GIB, memoryAvailableBytes: 0, cpuCount: 2, loadAverage1m: 0, diskTotalBytes: 1000.5 * GIB };
    expect([500, 5].map((free) => machineSizeOf({ ...metrics, diskFreeBytes: free * GIB }).diskBytes / GIB)).toEqual([1000, 32]);
  });
});

describe('a new node', () => {
  it('shares the least memory and the most cores with those that are made with it', () => {
    const found = firstTuning(existing(...requestedCluster()), host(8), [host(8), host(2, 1), host(16, 32)]);
    expect(found).toEqual({ ...host(8), leastMemoryBytes: 2 * GIB, mostCpuCount: 32 });
  });

  it('follows the nodes that serve, also those of a plan', () => {
    expect(firstTuning(onHosts(), host(128, 64), [])).toEqual({ ...host(128, 64), leastMemoryBytes: 32 * GIB, mostCpuCount: 4 });
    const fenced = existing(...ON_PLAN, { type: 'NodeFenced', data: { clusterId: CLUSTER_ID, nodeId: node(1).nodeId } });
    expect(firstTuning(fenced, host(128), [])).toMatchObject({ leastMemoryBytes: GIB, mostCpuCount: 1 });
  });

  it('is refused if it could not hold what its primary accepts', () => {
    expect(whyTooSmallToJoin(VALKEY, onHosts(), 16 * GIB)).toMatch(/^maxmemory is 23.3 GiB.* 16 GiB.*room for \d+ MiB.*larger/);
    expect(whyTooSmallToJoin(VALKEY, onHosts(), 31 * GIB)).toBeUndefined();
    expect(whyTooSmallToJoin(VALKEY, onHosts({ maxmemory: '8gb' }), 16 * GIB)).toBeUndefined();
    expect(whyTooSmallToJoin(UNTUNED, onHosts(), GIB)).toBeUndefined();
  });
});

describe('parameters', () => {
  it('must fit the smallest measured machine, also when they are unset', () => {
    expect(whyParametersDoNotFit(VALKEY, onHosts(), { maxmemory: '40gb' })).toMatch(new RegExp(`^${node(2).name}: maxmemory is 40 GiB`));
    expect(whyParametersDoNotFit(VALKEY, onHosts(), { maxmemory: '26gb' })).toBeUndefined();
    const joined = { ...existing(...ON_PLAN, tuned(2, tunedFor(0.5, 32))), parameters: { maxmemory: '200mb' } };
    expect(whyParametersDoNotFit(VALKEY, joined, { maxmemory: null })).toMatch(/23.3 GiB, and a machine with 512 MiB/);
    expect(whyParametersDoNotFit(VALKEY, joined, { hz: '20' })).toBeUndefined();
    expect(whyParametersDoNotFit(UNTUNED, onHosts(), { maxmemory: '40gb' })).toBeUndefined();
  });
});

describe('retuning', () => {
  const machines = (first: number, second: number): Record<string, MachineSize> => ({ [node(1).nodeId]: host(first), [node(2).nodeId]: host(second) });

  it('lists the values before and after, but not those that users have set', () => {
    const [first] = retuningOf(VALKEY, { ...existing(...ON_PLAN), parameters: { 'repl-backlog-size': '8mb' } }, machines(64, 32));
    expect(first?.tunedFor).toEqual(tunedFor(64, 32));
    expect(first?.changes).toEqual([
      { name: 'maxmemory', before: '805306368', after: '23892mb' },
      { name: 'client-output-buffer-limit', before: 'replica 256mb 0 0', after: 'replica 7996mb 0 0' },
    ]);
  });

  it('changes nothing for a few megabytes, or for a node that was not measured', () => {
    for (const found of [machines(63.9, 32.1), {}]) expect(retuningOf(VALKEY, onHosts(), found).map(({ changes }) => changes)).toEqual([[], []]);
    expect(retuningOf(VALKEY, existing(...ON_PLAN), {})[0]?.tunedFor.memoryBytes).toBe(GIB);
    expect([retuningOf(UNTUNED, onHosts(), machines(1, 1))[0]?.changes, tunedSettingsOf(UNTUNED, onHosts(), { plan: HOST_PLAN })]).toEqual([[], {}]);
  });

  it('names a machine that has become too small for a user’s value', () => {
    expect(retuningOf(VALKEY, onHosts({ maxmemory: '20gb' }), machines(64, 8)).map(({ misfit }) => misfit)).toEqual([
      undefined,
      expect.stringContaining('8 GiB'),
    ]);
  });
});
