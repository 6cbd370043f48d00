import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from '@jest/globals';
import { endpointMachineId, primaryOf } from '@holdfast/domain';
import { NOBODY } from '@holdfast/workflows/contracts';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { clusterOf, run } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const TEST_MS = 90_000;

/** A synchronous cluster of three whose lock is held by an operation of this kind. */
const during = async (kind: string): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await scene.serving('sync');
  await scene.run((all, context, id) => all.applySyncPolicy(context, [id(1), id(2), id(3)]));
  await scene.nextOperation(kind);
  return scene;
};

/** Makes the next call that begins with `prefix` fail, after `meanwhile`. */
const failOnce = ({ world }: Scene, prefix: string, meanwhile?: () => void): void => {
  world.gate = async (call) => {
    if (!call.startsWith(prefix)) return;
    world.gate = undefined;
    meanwhile?.();
    throw new Error(`${call} fails.`);
  };
};

describe('an undone add-node', () => {
  it('keeps a new replica that fell silent with its primary, and a failover waits for it', async () => {
    const scene = await during('add-node');
    const { world } = scene;
    failOnce(scene, 'catch up', () => {
      world.machines.delete(scene.id(1));
      world.lost.set(scene.id(4), 'machine');
    });
    expect(await run(scene, 'add-node', {})).toBe('undone');
    await scene.nextOperation('fail-over-cluster');
    expect(await run(scene, 'fail-over-cluster', {})).toBe('undone');
    expect(await scene.facts()).toContainEqual(expect.objectContaining({ type: 'FailoverRefused', data: expect.objectContaining({ code: 'data-at-risk' }) }));
    world.lost.clear();
    world.server(String((await clusterOf(scene)).nodes[3]?.name)).isAhead = true;
    await scene.nextOperation('fail-over-cluster');
    await run(scene, 'fail-over-cluster', {});
    expect(primaryOf(await clusterOf(scene))?.id).toBe(scene.id(4));
  }, TEST_MS);

  it('destroys a silent new replica once another one has its commits', async () => {
    const scene = await during('add-node');
    failOnce(scene, 'catch up', () => scene.world.lost.set(scene.id(4), 'server'));
    expect(await run(scene, 'add-node', {})).toBe('undone');
    expect(scene.world.calls.slice(-3)).toEqual([`catch up ${SECOND.name}`, expect.stringMatching(/^release /), `destroy ${scene.id(4)}`]);
    expect((await clusterOf(scene)).nodes).toHaveLength(3);
  }, TEST_MS);

  it.each(['are dead', 'never catch up'])('ends, and lets the new replica confirm commits, when the others %s', async (how) => {
    const scene = await during('add-node');
    const { world } = scene;
    failOnce(scene, `sync ${FIRST.name}`, () => {
      if (how === 'are dead') for (const { name } of [SECOND, THIRD]) world.server(name).state = 'stopped';
      else world.gate = async (call, signal) => (call.startsWith('catch up') ? delay(TEST_MS, undefined, { signal }) : undefined);
    });
    expect(await run(scene, 'add-node', {})).toBe('undone');
    const { nodes } = await clusterOf(scene);
    expect(nodes[3]).toMatchObject({ status: 'fenced', returning: true });
    expect(world.server(FIRST.name).sync).toBe(`1 of ${nodes.map(({ name }) => name).sort().join()}`);
    expect(world.calls.findLast((call) => call.startsWith('confirming'))).toBe(`confirming ${nodes[3]?.name} true`);
  }, TEST_MS);
});

describe('an undone add-node of a shard', () => {
  const sharded = async (): Promise<Scene> => {
    const scene = new Scene(store, keys);
    await scene.servingAs('sharded');
    return scene;
  };
  /** Undoes the addition of a replica to shard 1 when its copy is complete. */
  const undoneAfter = async (meanwhile: (scene: Scene, added: string) => void): Promise<Scene> => {
    const scene = await sharded();
    const outcome = await run(scene, 'add-node', { shard: 1 }, async (step) => {
      if (step.planned.name !== 'verify') return;
      meanwhile(scene, (await clusterOf(scene)).nodes[6]?.name ?? '');
      Object.assign(step, { do: () => Promise.reject(new Error('It is cancelled.')) });
    });
    expect(outcome).toBe('undone');
    return scene;
  };

  it('destroys the new replica while the primary serves', async () => {
    const scene = await undoneAfter(() => undefined);
    expect([(await clusterOf(scene)).nodes.length, scene.world.machines.has(scene.id(7))]).toEqual([6, false]);
  });

  it.each(['its primary is lost', 'it was elected, although its primary does not know yet'])('keeps the new replica if %s', async (how) => {
    const scene = await undoneAfter(({ world, id }, added) => {
      if (how === 'its primary is lost') world.machines.delete(id(1));
      else world.takesShard(added);
    });
    const added = (await clusterOf(scene)).nodes[6];
    expect([added?.status, scene.world.machines.has(scene.id(7)), scene.world.server(added?.name ?? '').hasData]).toEqual(['active', true, true]);
  });

  it('keeps the new replica if the undo that looks at its shard is skipped', async () => {
    const scene = await sharded();
    await run(scene, 'add-node', { shard: 1 }, async (step) => {
      if (step.planned.name === 'attach-replica') Object.assign(step, { undo: undefined });
      if (step.planned.name === 'verify') Object.assign(step, { do: () => Promise.reject(new Error('It is cancelled.')) });
    });
    expect([(await clusterOf(scene)).nodes[6]?.status, scene.world.machines.has(scene.id(7))]).toEqual(['active', true]);
  });

  it('destroys a replica whose copy failed while the primary serves', async () => {
    const scene = await sharded();
    failOnce(scene, 'attach');
    expect(await run(scene, 'add-node', { shard: 1 })).toBe('undone');
    expect([(await clusterOf(scene)).nodes.length, scene.world.machines.has(scene.id(7))]).toEqual([6, false]);
  });

  it.each(['runs', 'is skipped'])('keeps a replica fenced that took over before its copy was recorded as complete, if the undo of the copy %s', async (how) => {
    const scene = await sharded();
    scene.world.gate = async (call) => {
      if (!call.startsWith('attach')) return;
      scene.world.takesShard(call.slice('attach '.length), FIRST.name);
      scene.world.machines.delete(scene.id(1));
      throw new Error('The primary is lost.');
    };
    const outcome = await run(scene, 'add-node', { shard: 1 }, async (step) => {
      if (how === 'is skipped' && step.planned.name === 'attach-replica') Object.assign(step, { undo: undefined });
    });
    expect(outcome).toBe('undone');
    expect([(await clusterOf(scene)).nodes[6]?.status, scene.world.machines.has(scene.id(7))]).toEqual(['fenced', true]);
  });

  it('takes the slots of a new shard whose primary is gone from its replica, once that is elected', async () => {
    const scene = await sharded();
    const drain: Parameters<Scene['failureOf']>[0] = (a, c, id) => a.drainShard(c, id(1), [id(3), id(5)]);
    scene.world.machines.delete(scene.id(1));
    scene.world.server(SECOND.name).slots = 4000;
    expect(await scene.failureOf(drain)).toMatchObject({ type: 'not-the-primary', nonRetryable: false });
    scene.world.silent.add(scene.id(2));
    expect(await scene.failureOf(drain)).toMatchObject({ type: 'not-the-primary', nonRetryable: false });
    scene.world.silent.clear();
    scene.world.takesShard(SECOND.name);
    await scene.run(drain);
    expect(scene.world.server(SECOND.name).slots).toBe(0);
  });
});

it.each(['machine', 'server'] as const)('a synchronous switchover leaves out a replica whose %s is lost', async (what) => {
  const scene = new Scene(store, keys);
  await scene.serving('sync');
  scene.world.lost.set(scene.id(3), what);
  expect(await scene.run((a, c, id) => a.repointReplicas(c, id(2), [id(3)]))).toEqual({ leftOutIds: [scene.id(3)], notice: expect.stringContaining(THIRD.name) });
});

describe('an operation whose endpoint is lost frees its cluster:', () => {
  const lose = ({ world, clusterId }: Scene): void => void world.machines.delete(endpointMachineId(clusterId));

  it('the undo of a failover needs it neither for a lease nor to route to a primary that stays fenced', async () => {
    const scene = new Scene(store, keys);
    await scene.serving();
    scene.world.leases = { required: new Set(), grantedMsAgo: 0 };
    await scene.run((a, c) => a.routeEndpoint(c));
    await scene.write([{ type: 'NodeFenced', data: { clusterId: scene.clusterId, nodeId: scene.id(1) } }]);
    expect((await clusterOf(scene)).endpoint?.leasedNodeId).toBe(scene.id(1));
    lose(scene);
    expect(await scene.run((a, c, id) => a.unhaltPrimary(c, id(1)).then(() => a.routeEndpoint(c)))).toEqual({ notice: expect.stringContaining('is unreachable') });
    expect(await scene.failureOf((a, c) => a.routeEndpoint(c, { writesTo: NOBODY }))).toMatchObject({ type: 'machine-unreachable' });
  });

  it.each([
    ['add-node', 'catch-up', 'undone'],
    ['add-node', 'publish', 'succeeded'],
    ['remove-node', 'publish', 'succeeded'],
    ['promote-node', 'fence-primary', 'undone'],
    ['promote-node', 'switch-endpoint', 'succeeded'],
    ['stop-cluster', 'stop-nodes', 'undone'],
  ])('%s with an allowlist, in %s, is %s, and the facts say what the endpoint lacks', async (kind, at, outcome) => {
    const scene = await during(kind);
    await scene.write([{ type: 'AllowlistChanged', data: { clusterId: scene.clusterId, allowlist: ['203.0.113.0/24'] } }]);
    const ended = await run(scene, kind, { nodeId: scene.id(2) }, async (step) => {
      if (step.planned.name !== at) return;
      lose(scene);
      if (outcome === 'undone') Object.assign(step, { do: () => Promise.reject(new Error('It is cancelled.')) });
    });
    const cluster = await clusterOf(scene);
    expect([ended, cluster.endpoint?.isPending ?? cluster.withFormerRules?.includes(endpointMachineId(cluster.id))]).toEqual([outcome, true]);

    await scene.nextOperation('replace-endpoint');
    scene.world.machines.set(endpointMachineId(cluster.id), { address: '127.1.0.9', state: 'present' });
    await run(scene, 'replace-endpoint', {});
    const { endpoint, withFormerRules } = await clusterOf(scene);
    expect([endpoint?.isPending, withFormerRules, scene.world.endpoint.routing?.readWrite?.name]).toEqual([undefined, undefined, primaryOf(cluster)?.name]);
  }, TEST_MS);

  it('but no step takes clients for gone that the endpoint may still lead to a node', async () => {
    const scene = await during('promote-node');
    lose(scene);
    for (const change of [{ writesTo: NOBODY }, { without: [scene.id(2)] }]) expect(await scene.failureOf((a, c) => a.routeEndpoint(c, change))).toMatchObject({ type: 'machine-unreachable' });
  });

  it.each(['before', 'during'])('a cancelled resync leaves its member fenced if that happens %s the copy', async (when) => {
    const scene = new Scene(store, keys);
    await scene.servingAs('multi-primary');
    await scene.run((a, c, id) => a.fenceNode(c, id(3), true, false));
    const copies: (AbortSignal | undefined)[] = [];
    scene.world.gate = async (call, signal) => {
      if (!call.startsWith('join')) return;
      copies.push(signal);
      lose(scene);
      await delay(TEST_MS, undefined, { signal });
    };
    if (when === 'before') lose(scene);
    await scene.run((a, c, id) => a.returnNode(c, id(3), 'if-possible'));
    expect([(await clusterOf(scene)).nodes[2]?.status, copies.map((signal) => signal?.aborted)]).toEqual(['fenced', when === 'before' ? [] : [true]]);
  }, 30_000);
});

describe('an undone remove-node', () => {
  it('does not start a fenced node, which may be a former primary', async () => {
    const scene = await during('remove-node');
    await scene.write([{ type: 'NodeFenced', data: { clusterId: scene.clusterId, nodeId: scene.id(3) } }]);
    failOnce(scene, `stop ${THIRD.name}`);
    expect(await run(scene, 'remove-node', { nodeId: scene.id(3) })).toBe('undone');
    expect(scene.world.gate).toBeUndefined();
    expect(scene.world.calls).not.toContain(`start ${THIRD.name}`);
  }, TEST_MS);

  it('that could not reach its replica leaves it to a repair, which lets it confirm again', async () => {
    const scene = await during('remove-node');
    await scene.run((all, context, id) => all.handOverCommits(context, id(3), id(1)));
    await scene.nextOperation('repair-cluster');
    await run(scene, 'repair-cluster', {});
    expect(scene.world.calls.filter((call) => call.startsWith(`confirming ${THIRD.name}`))).toEqual([false, true].map((confirms) => `confirming ${THIRD.name} ${confirms}`));
  }, TEST_MS);
});

it('a restart leaves a fenced replica stopped, since it may be a former primary', async () => {
  const scene = await during('add-extensions');
  await scene.write([{ type: 'NodeFenced', data: { clusterId: scene.clusterId, nodeId: scene.id(3) } }]);
  const calls: string[] = [];
  scene.world.gate = async (call) => void calls.push(call);
  await scene.run((a, c, id) => a.startNode(c, id(3), 'unless-fenced').then(() => a.restartReplica(c, id(3))));
  expect(calls).toEqual([]);
});
