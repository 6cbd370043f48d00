import { CloudRefused, type EventStore, type ExistingCluster, type NodeCondition, type OperationAcceptedData, type Provider } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { Remedies } from './remedies.js';

const SINGLE = { mode: 'single', nodes: 1 } as const;

/** The last node is recorded at `old`, and its machine is at `new`. */
const watch = (shape: Parameters<typeof servingCluster>[0], provider = 'aws', locate = async () => 'new') => {
  const serving = existing(...servingCluster(shape));
  const at = (address: string): ExistingCluster => ({ ...serving, provider, nodes: serving.nodes.map((node) => ({ ...node, address })) });
  const scene = { cluster: at('old'), at, nowMs: 0, asked: 0, begun: [] as string[], last: {} as OperationAcceptedData };
  const store = {
    readStream: async () => [],
    readState: async () => ({ state: scene.cluster, last: { version: 7 } }),
    append: async (_: string, __: number, [fact]: { data: OperationAcceptedData }[]) => {
      scene.last = fact!.data;
      scene.begun.push(scene.last.plan.steps.map(({ name }) => name).join());
    },
  } as unknown as EventStore;
  const remedies = new Remedies({
    store,
    providers: { [provider]: { locate: async () => ((scene.asked += 1), locate()) } as unknown as Provider },
    operations: {} as never,
    direct: { isTemporalAway: true, consider: () => undefined, stop: async () => undefined },
    clock: { now: () => new Date(scene.nowMs) },
    logger: { info: () => undefined, warn: () => undefined },
  });
  const look = async (last: NodeCondition): Promise<void> => {
    const reading = { evidence: '', since: new Date(0).toISOString() };
    const readings = serving.nodes.map((node) => ({ ...reading, nodeId: node.id, condition: node === serving.nodes.at(-1) ? last : 'healthy' }));
    for (let round = 0; round < 3; round += 1, scene.nowMs += 1_000) await remedies.beginIfNeeded(CLUSTER_ID, scene.cluster, readings);
  };
  return Object.assign(scene, { look, evidence: () => remedies.addresses.explain(serving.nodes.at(-1)!.id, 'Silent.') });
};

describe('a machine with a new address', () => {
  it.each([SINGLE, {}, { engine: 'mariadb', mode: 'multi-primary' }, { engine: 'valkey', mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 }] as const)(
    'is looked for once it is unreachable, and gets one repair: %j',
    async (shape) => {
      const scene = watch(shape);
      await scene.look('healthy');
      expect(scene.asked).toBe(0);
      await scene.look('unreachable');
      expect(scene).toMatchObject({ asked: 1, begun: ['update-addresses'] });
      Object.assign(scene, { cluster: scene.at('new'), nowMs: 3_600_000 });
      await scene.look('healthy');
      expect(scene).toMatchObject({ asked: 1, begun: ['update-addresses'] });
    },
  );

  it('gets a whole repair right afterwards if it needs one', async () => {
    const scene = watch(SINGLE);
    await scene.look('unreachable');
    scene.cluster = { ...scene.cluster, busyWith: { operationId: 'first', kind: 'repair-cluster' } };
    await scene.look('unreachable');
    scene.cluster = scene.at('new');
    await scene.look('closed');
    expect(scene.begun).toEqual(['update-addresses', 'update-addresses,start-primary,open-endpoint']);
  });

  it('gets the allowlist from repairs that wait for no lost node of a shard', async () => {
    const scene = watch({ engine: 'valkey', mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 });
    scene.cluster = { ...scene.cluster, allowlist: ['192.0.2.0/24'] };
    await scene.look('unreachable');
    expect(scene.begun).toEqual(['update-addresses,restrict-access']);
    scene.cluster = { ...scene.at('new'), withFormerRules: scene.cluster.nodes.map(({ id }) => id) };
    await scene.look('unreachable');
    expect(JSON.stringify(scene.last)).toContain('"withoutSilent":true');
  });

  it('gets a whole repair first and on time while its certificate cannot be renewed', async () => {
    const scene = watch(SINGLE);
    const idle = { ...scene.cluster, nodes: scene.at('new').nodes.map((node) => ({ ...node, certificate: { names: ['old'] } as never })) };
    scene.cluster = idle;
    await scene.look('closed');
    expect(scene.begun.slice(0, 2)).toEqual(['update-addresses,start-primary,open-endpoint', 'update-addresses']);
    scene.nowMs = 200_000;
    await scene.look('closed');
    scene.cluster = { ...idle, busyWith: { operationId: scene.last.operationId, kind: 'repair-cluster' } };
    await scene.look('closed');
    Object.assign(scene, { cluster: idle, nowMs: 310_000, begun: [] });
    await scene.look('closed');
    expect(scene.begun[0]).toContain('start-primary');
  });

  it('has the cloud’s refusal in its evidence until it is healthy', async () => {
    const scene = watch(SINGLE, 'aws', () => Promise.reject(new CloudRefused('cloud-request-refused', 'It has no public address.')));
    await scene.look('unreachable');
    expect(scene.evidence()).toBe('Silent. It has no public address.');
    await scene.look('healthy');
    expect(scene.evidence()).toBe('Silent.');
  });

  it('is no concern of another cloud', async () => {
    const scene = watch(SINGLE, 'hetzner');
    await scene.look('closed');
    expect(scene).toMatchObject({ asked: 0, begun: ['start-primary,open-endpoint'] });
  });
});
