import { describe, expect, it } from '@jest/globals';
import { endpointMachineId, primaryOf, type ClusterEvent, type NodeCondition, type NodeReading } from '@holdfast/domain';
import { operationNamed } from '@holdfast/workflows/operations';
import { acceptedOperation } from '../../../domain/src/cluster/cluster.test-support.js';
import { givenOf, readRunbook, type ListedStep } from '../../../workflows/src/lib/plan-operation.js';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { clusterOf, primaryLost, run, syncServing, type Call } from './activities.stages.js';
import { keys, store } from './activities.store.js';

/** Many cases at once, since each waits now and then until a silence counts as a loss; more would be too many for one event store. */
const AT_ONCE = 8;
const ALL_MS = 600_000;

const stepsOf = async (kind: string, input: (scene: Scene) => object): Promise<string[]> => {
  const scene = new Scene(store, keys);
  await scene.serving('sync');
  const operation = operationNamed(kind);
  return readRunbook(operation, givenOf(operation, await clusterOf(scene), input(scene))).steps.map(({ planned }) => planned.name);
};

describe('a primary that is lost in the middle of another operation', () => {
  const promotion = (scene: Scene): object => ({ nodeId: scene.id(2) });
  const addition = (): object => ({});

  /** Loses the node that is the primary when the step begins, and fails over where the operation leaves the cluster without one. */
  const outcomeOf = async (kind: string, input: (scene: Scene) => object, step: string, what: 'machine' | 'server'): Promise<unknown> => {
    const scene = new Scene(store, keys);
    await scene.serving('sync');
    await scene.run((all, context, id) => all.applySyncPolicy(context, [id(1), id(2), id(3)]));
    await scene.nextOperation(kind);
    const lose = async (): Promise<void> => void scene.world.lost.set(primaryOf(await clusterOf(scene))?.id ?? '', what);
    await run(scene, kind, input(scene), async ({ planned }) => (planned.name === step ? lose() : undefined));
    const { world } = scene;
    const isLost = world.lost.has(primaryOf(await clusterOf(scene))?.id ?? '');
    await scene.nextOperation('fail-over-cluster');
    if (isLost) expect(await run(scene, 'fail-over-cluster', { primaryIsOff: what === 'machine' })).toBe('succeeded');
    const primary = primaryOf(await clusterOf(scene));
    return [step, what, { role: world.server(primary?.name ?? '').role, isLost: world.lost.has(primary?.id ?? ''), writesTo: world.endpoint.routing?.readWrite?.name === primary?.name }];
  };

  it.each([['promote-node', promotion], ['add-node', addition], ['resync-cluster', ({ id }: Scene): object => ({ node: id(2), copy: true })]] as const)('is replaced, whichever step of %s it was', async (kind, input) => {
    const steps = await stepsOf(kind, input);
    const cases = steps.flatMap((step) => (['machine', 'server'] as const).map((what) => [step, what] as const));
    const outcomes: unknown[] = [];
    for (let from = 0; from < cases.length; from += AT_ONCE) {
      const some = cases.slice(from, from + AT_ONCE);
      outcomes.push(...(await Promise.all(some.map(([step, what]) => outcomeOf(kind, input, step, what).catch((error: unknown) => [step, what, String(error)])))));
    }
    expect(outcomes).toEqual(cases.map(([step, what]) => [step, what, { role: 'primary', isLost: false, writesTo: true }]));
  }, ALL_MS);

  it('and was replaced by a switchover a moment before is left to a repair, which makes it a replica', async () => {
    const scene = new Scene(store, keys);
    await scene.serving();
    const old = scene.id(1);
    expect(await run(scene, 'promote-node', promotion(scene), async ({ planned }) => void (planned.name === 'rejoin-old-primary' && scene.world.lost.set(old, 'machine')))).toBe('succeeded');
    expect((await clusterOf(scene)).nodes.map(({ role, status }) => [role, status])).toEqual([['replica', 'fenced'], ['primary', 'active'], ['replica', 'active']]);
    scene.world.lost.clear();
    await scene.nextOperation('repair-cluster');
    await run(scene, 'repair-cluster', {});
    expect((await clusterOf(scene)).nodes.map(({ role, status }) => [role, status])).toEqual([['replica', 'active'], ['primary', 'active'], ['replica', 'active']]);
  }, ALL_MS);
});

it('a switchover is undone when its candidate lacks the end of the log', async () => {
  const scene = new Scene(store, keys);
  await scene.serving();
  scene.world.gate = (call) => (call === `wait ${SECOND.name}` ? Promise.reject(new Error('It lags.')) : Promise.resolve());
  expect(await run(scene, 'promote-node', { nodeId: scene.id(2) })).toBe('undone');
  expect(scene.world.server(FIRST.name)).toMatchObject({ role: 'primary', state: 'running' });
});

it.each([['promote-node', 'fails', `stop ${FIRST.name}`], ['fail-over-cluster', 'hangs', `promote ${SECOND.name}`]])('%s ends a backup on the replicas first, and goes on if that %s', async (kind, how, next) => {
  const scene = new Scene(store, keys);
  await scene.serving('async', { engine: 'mariadb' });
  await scene.write([acceptedOperation(`backup-${scene.clusterId}`, 'back-up-cluster')]);
  if (kind === 'fail-over-cluster') scene.world.machines.delete(scene.id(1));
  const calls: string[] = [];
  scene.world.gate = async (call) => {
    calls.push(call);
    if (call.startsWith('end backup')) await (how === 'hangs' ? new Promise(() => undefined) : Promise.reject(new Error('It does not end.')));
  };
  expect(await run(scene, kind, kind === 'promote-node' ? { nodeId: scene.id(2) } : {})).toBe('succeeded');
  expect(calls.filter((call) => call === next || call.startsWith('end backup'))).toEqual([`end backup on ${SECOND.name}`, `end backup on ${THIRD.name}`, next]);
});

describe('a resync of a synchronous cluster', () => {
  const serving = async (): Promise<Scene> => {
    const scene = new Scene(store, keys);
    await scene.serving('sync');
    return scene;
  };

  it('does not fence a replica whose commits no other has, and lets it serve', async () => {
    const scene = await serving();
    scene.world.server(THIRD.name).state = 'stopped';
    expect(await scene.failureOf((all, context, id) => all.withdrawReplica(context, id(2), id(1), true))).toMatchObject({ type: 'last-replica' });
    await scene.run((all, context, id) => all.settleReplicas(context, [id(2)]));
    expect((await clusterOf(scene)).nodes[1]?.status).toBe('active');
    expect(scene.world.server(SECOND.name)).toMatchObject({ state: 'running', hasData: true });
  });

  it('keeps a replica running until another has what it confirmed, and lets it confirm again in the undo', async () => {
    const scene = await serving();
    scene.world.gate = (call) => (call.startsWith('catch up') ? Promise.reject(new Error('It lags.')) : Promise.resolve());
    expect(await run(scene, 'resync-cluster', { node: scene.id(2), copy: true })).toBe('undone');
    expect(scene.world.calls.slice(-3)).toEqual([`confirming ${SECOND.name} false`, `catch up ${THIRD.name}`, `confirming ${SECOND.name} true`]);
  });

  it('leaves a replica in service whose copy would not fit', async () => {
    const scene = await serving();
    scene.world.gate = (call) => (call.startsWith('room on') ? Promise.reject(new Error('No space left on device')) : Promise.resolve());
    expect(await run(scene, 'resync-cluster', { copy: true })).toBe('undone');
    expect(scene.world.server(SECOND.name)).toMatchObject({ state: 'running', hasData: true });
  });

  it('does not give up synchronous commits unasked while all replicas are silent', async () => {
    const scene = await serving();
    for (const { name } of [SECOND, THIRD]) scene.world.server(name).state = 'stopped';
    expect(await scene.failureOf((all, context, id) => all.prepareWithdrawal(context, id(2), id(1), false, false))).toMatchObject({ type: 'last-replica' });
  });

  it('is undone without the machine of the endpoint', async () => {
    const scene = await serving();
    const lose = async ({ planned }: ListedStep): Promise<void> => void (planned.name === 'align-replica-1' && scene.world.silent.add(endpointMachineId(scene.clusterId)));
    expect(await run(scene, 'resync-cluster', { copy: true }, lose)).toBe('undone');
  }, ALL_MS);

  it('aligns a broken replica before the one that serves', async () => {
    const scene = await serving();
    scene.world.server(THIRD.name).state = 'stopped';
    expect(await run(scene, 'resync-cluster', { copy: true })).toBe('succeeded');
    expect((await scene.facts()).filter(({ type }) => type === 'NodeFenced')).toMatchObject([{ data: { nodeId: scene.id(3) } }, { data: { nodeId: scene.id(2) } }]);
  });
});

describe('a failover of a synchronous cluster loses no commit unasked', () => {
  /** Returns the name of the new primary, or the code of the refusal. */
  const failOver = async (scene: Scene, input = {}): Promise<string | undefined> => {
    scene.world.machines.delete(primaryOf(await clusterOf(scene))?.id ?? '');
    await scene.nextOperation('fail-over-cluster');
    if ((await run(scene, 'fail-over-cluster', input)) === 'succeeded') return primaryOf(await clusterOf(scene))?.name;
    return ((await scene.facts()) as unknown as ClusterEvent[]).findLast((fact) => fact.type === 'FailoverRefused')?.data.code;
  };

  it.each([
    ['has the last commits', { isAhead: true }, SECOND.name],
    ['has nothing more', {}, THIRD.name],
    ['is half copied', { isAhead: true, hasData: false }, THIRD.name],
    ['has crashed', { state: 'stopped' }, 'data-at-risk'],
  ])('when a replica that was returning %s', async (_, found, outcome) => {
    const scene = new Scene(store, keys);
    await syncServing(scene);
    await scene.run((all, context, id) => all.withdrawReplica(context, id(2), id(1), true));
    scene.world.gate = (call) => (call.startsWith('sync') ? Promise.reject(new Error('The worker dies.')) : Promise.resolve());
    await scene.failureOf((all, context, id) => all.mendReplicas(context, id(1), [id(2)]));
    scene.world.gate = undefined;
    await scene.run((all, context, id) => all.settleReplicas(context, [id(2)]));
    expect((await clusterOf(scene)).nodes[1]?.status).toBe('fenced');
    Object.assign(scene.world.server(SECOND.name), found);
    expect(await failOver(scene)).toBe(outcome);
    expect(scene.world.endpoint.routing?.readWrite?.name ?? 'data-at-risk').toBe(outcome);
  }, ALL_MS);

  it('when the disk of a replica that was returning is missing', async () => {
    const scene = new Scene(store, keys);
    await syncServing(scene);
    await scene.run((all, context, id) => all.withdrawReplica(context, id(2), id(1), true));
    await scene.write([{ type: 'NodeReturning', data: { clusterId: scene.clusterId, nodeId: scene.id(2) } }]);
    scene.world.server(SECOND.name).state = 'stopped';
    Object.assign(scene.driver().server, { hasCompleteData: () => Promise.reject(new Error("sh: can't cd to /var/lib/holdfast/data")) });
    expect(await failOver(scene)).toBe('data-at-risk');
    expect(await failOver(scene, { allowDataLoss: true })).toBe(THIRD.name);
  }, ALL_MS);

  it.each([[true, SECOND.name], [false, 'no-replica-answers']])('when its only replica was returning, with complete data: %s', async (hasData, outcome) => {
    const scene = new Scene(store, keys);
    const { clusterId } = scene;
    await scene.serving('sync', { nodes: 2 });
    await scene.write([{ type: 'SyncPolicyChanged', data: { clusterId, required: 0 } }, { type: 'NodeReturning', data: { clusterId, nodeId: scene.id(2) } }]);
    scene.world.server(SECOND.name).hasData = hasData;
    const [operation, cluster] = [operationNamed('fail-over-cluster'), await clusterOf(scene)];
    expect([false, true].map((allowDataLoss) => operation.refuse?.(Object.assign(givenOf(operation, cluster, { allowDataLoss }), { offer: {} as never, caller: undefined }))?.code)).toEqual(['data-at-risk', undefined]);
    expect(await failOver(scene, { allowDataLoss: true })).toBe(outcome);
  });

  it.each([['add-node', 'catch up', 3], ['add-node', 'sync', 3], ['remove-node', 'catch up', 2]])('when %s loses the primary at "%s", and its node has the last commits', async (kind, at, index) => {
    const scene = new Scene(store, keys);
    await syncServing(scene);
    await scene.run((all, context, id) => all.applySyncPolicy(context, [id(1), id(2), id(3)]));
    await scene.nextOperation(kind);
    scene.world.gate = async (call) => {
      if (call.startsWith(at) && scene.world.machines.delete(scene.id(1))) throw new Error('The primary is gone.');
    };
    expect(await run(scene, kind, kind === 'add-node' ? {} : { nodeId: scene.id(3) })).toBe('undone');
    const name = (await clusterOf(scene)).nodes[index]?.name ?? 'a destroyed node';
    scene.world.server(name).isAhead = true;
    expect(await failOver(scene)).toBe(name);
  });

  it.each([
    ['wrong rows', { wrongTables: ['orders'] }, THIRD.name],
    ['its own writes', { role: 'primary', upstream: undefined }, THIRD.name],
    ['wrong rows and the last commits', { wrongTables: ['orders'], isAhead: true }, 'data-at-risk'],
  ])('when a check has found a replica with %s', async (_, found, outcome) => {
    const scene = new Scene(store, keys);
    await syncServing(scene);
    Object.assign(scene.world.server(SECOND.name), found);
    for (const rows of [true, false]) await run(scene, 'resync-cluster', { checkOnly: true, rows });
    expect(await failOver(scene)).toBe(outcome);
    expect(await failOver(scene, { allowDataLoss: true })).toBe(outcome === THIRD.name ? SECOND.name : THIRD.name);
  }, ALL_MS);

  it.each([['repoint-replicas', 'data-at-risk'], ['no step', THIRD.name]])('when the successor of the last one was destroyed in %s', async (step, outcome) => {
    const scene = new Scene(store, keys);
    await syncServing(scene);
    scene.world.machines.delete(scene.id(1));
    await run(scene, 'fail-over-cluster', {}, async ({ planned }) => void (planned.name === step && scene.world.machines.delete(scene.id(2))));
    expect(await failOver(scene)).toBe(outcome);
  }, ALL_MS);
});

describe('a machine that does not come back', () => {
  const away = async (kind: string, input: (scene: Scene) => object, step: string, at: number): Promise<{ scene: Scene; end: string }> => {
    const scene = new Scene(store, keys);
    await scene.serving('sync');
    await scene.run((all, context, id) => all.applySyncPolicy(context, [id(1), id(2), id(3)]));
    if (kind === 'reboot-node') {
      // The second is the only one that confirms commits.
      await scene.write([{ type: 'NodeFenced', data: { clusterId: scene.clusterId, nodeId: scene.id(3) } }]);
      scene.world.server(THIRD.name).state = 'stopped';
    }
    const end = await run(scene, kind, input(scene), async ({ planned }) => void (planned.name === step && scene.world.lost.set(scene.id(at), 'machine')));
    return { scene, end };
  };

  it('from its restart is left to a repair, and commits do not wait for it', async () => {
    const { scene, end } = await away('reboot-node', ({ id }) => ({ nodeId: id(2), allowDowntime: true }), 'restart-machine', 2);
    expect(end).toBe('succeeded');
    expect((await clusterOf(scene)).nodes.map(({ status }) => status)).toEqual(['active', 'fenced', 'fenced']);
    expect(scene.world.endpoint.routing?.readOnly).toEqual([]);
    expect(scene.world.server(FIRST.name).sync).toBe('0 of ');
  }, ALL_MS);

  it('while the cluster is stopped does not keep the others from stopping, nor from serving again, and can be replaced', async () => {
    const { scene, end } = await away('stop-cluster', () => ({}), 'stop-nodes', 1);
    expect(end).toBe('undone');
    expect(scene.world.calls.filter((call) => call.startsWith('stop '))).toEqual(expect.arrayContaining([`stop ${SECOND.name}`, `stop ${THIRD.name}`]));
    expect([SECOND, THIRD].map(({ name }) => scene.world.server(name).state)).toEqual(['running', 'running']);
    expect(scene.world.endpoint.open).toBe(true);
    await scene.nextOperation('fail-over-cluster');
    expect(await run(scene, 'fail-over-cluster', { primaryIsOff: true })).toBe('succeeded');
  }, ALL_MS);
});

describe('a stopped cluster that has lost the machine of its primary', () => {
  const stopped = async (): Promise<Scene> => {
    const scene = new Scene(store, keys);
    await scene.serving();
    await scene.nextOperation('stop-cluster');
    expect(await run(scene, 'stop-cluster', {})).toBe('succeeded');
    scene.world.lost.set(scene.id(1), 'machine');
    await scene.nextOperation('start-cluster');
    return scene;
  };

  it('is stopped again where somebody waits for that machine', async () => {
    const scene = await stopped();
    expect(await run(scene, 'start-cluster', {})).toBe('undone');
    expect((await clusterOf(scene)).status).toBe('stopped');
  }, ALL_MS);
  it('is started without it, and a replica takes over', async () => {
    const scene = await stopped();
    expect(await run(scene, 'start-cluster', { withoutSilent: true })).toBe('succeeded');
    await scene.nextOperation('fail-over-cluster');
    expect(await run(scene, 'fail-over-cluster', { primaryIsOff: true })).toBe('succeeded');
    const primary = primaryOf(await clusterOf(scene));
    expect([(await clusterOf(scene)).status, scene.world.server(primary?.name ?? '').role, scene.world.endpoint.routing?.readWrite?.name]).toEqual(['running', 'primary', primary?.name]);
    expect(primary?.id).not.toBe(scene.id(1));
  }, ALL_MS);
});

describe('a failover', () => {
  const ALLOWED = { primaryIsOff: false, dataLoss: false };
  const lost = async (): Promise<Scene> => {
    const scene = new Scene(store, keys);
    await primaryLost(scene);
    return scene;
  };
  const roles = ({ world }: Scene): string[] => [SECOND, THIRD].map(({ name }) => world.server(name).role);

  it('ends a primary only while it does not serve: it may have been paused', async () => {
    const scene = await lost();
    scene.world.server(FIRST.name).state = 'running';
    expect(await scene.failureOf((a, c, id) => a.haltPrimary(c, id(1), ALLOWED))).toMatchObject({ type: 'primary-serves', nonRetryable: true });
    expect(scene.world.server(FIRST.name).state).toBe('running');
  });
  it('promotes the one that was chosen, and no other one when its machine is gone', async () => {
    const scene = await lost();
    const promote: Call = (a, c, id) => a.promoteSuccessor(c, id(2), [id(3)]);
    // It may have been promoted, and its answer was lost.
    scene.world.engineError = new Error('The connection broke.');
    await scene.failureOf(promote);
    delete scene.world.engineError;
    await scene.run(promote);
    expect(roles(scene)).toEqual(['primary', 'replica']);
    const other = await lost();
    other.world.machines.delete(other.id(2));
    expect(await other.failureOf(promote)).toMatchObject({ type: 'successor-gone', nonRetryable: true });
    expect(roles(other)).toEqual(['replica', 'replica']);
  });
  it('does not hold the cluster when the new primary is lost before the others follow it', async () => {
    const scene = await lost();
    await scene.run((a, c, id) => a.recordFacts(c, [{ type: 'NodePromoted', data: { clusterId: c.clusterId, nodeId: id(2), demotedId: id(1) } }]));
    scene.world.machines.delete(scene.id(2));
    expect(await scene.failureOf((a, c, id) => a.attachFollowers(c, id(2), [id(3)]))).toMatchObject({ type: 'primary-lost' });
  });
  it('lets a synchronous replica follow at the promotion, and does not wait for one that hangs or fails', async () => {
    const scene = new Scene(store, keys);
    await scene.serving('sync');
    scene.world.server(FIRST.name).state = 'stopped';
    const promote: Call = (a, c, id) => a.promoteSuccessor(c, id(2), [id(3)]);
    await scene.run(promote);
    expect(scene.world.server(THIRD.name).upstream).toBe(SECOND.name);
    for (const followUpstream of [() => new Promise(() => undefined), () => Promise.reject(new Error('It cannot.'))]) {
      Object.assign(scene.driver().server, { followUpstream });
      expect(await scene.run(promote)).toEqual({ nodeId: scene.id(2) });
    }
  });
  it('hears a replica that answers late: it may have the most', async () => {
    const scene = await lost();
    scene.world.lost.set(scene.id(2), 'machine');
    const found = scene.run((a, c, id) => a.findSuccessors(c, id(1), [id(2), id(3)], ALLOWED));
    setTimeout(() => scene.world.lost.clear(), 2_000);
    expect(await found).toMatchObject({ successorId: scene.id(2) });
  });
  it('never chooses a replica that stopped replicating before, unless somebody accepts the loss', async () => {
    const scene = await lost();
    const reading = (at: number, condition: NodeCondition, since: string): NodeReading => ({ nodeId: scene.id(at), condition, evidence: '', since });
    scene.readings = [reading(1, 'unreachable', '2027-01-02T00:00:00Z'), reading(2, 'replication-broken', '2027-01-01T00:00:00Z'), reading(3, 'replication-broken', '2027-01-02T00:00:00Z')];
    const find = (dataLoss: boolean): Call => (a, c, id) => a.findSuccessors(c, id(1), [id(2), id(3)], { ...ALLOWED, dataLoss });
    expect(await scene.run(find(false))).toMatchObject({ successorId: scene.id(3) });
    scene.world.machines.delete(scene.id(3));
    expect(await scene.failureOf(find(false))).toMatchObject({ type: 'data-at-risk', message: expect.stringContaining('stopped replicating before') });
    expect(await scene.run(find(true))).toMatchObject({ successorId: scene.id(2) });
  });
  it('does not guess between replicas that cannot be compared: a synchronous cluster needs consent, and the report says so', async () => {
    const [careful, other] = [new Scene(store, keys), await lost()];
    await syncServing(careful);
    careful.world.server(FIRST.name).state = 'stopped';
    for (const { world } of [careful, other]) world.server(THIRD.name).isRestarted = true;
    const find = (dataLoss: boolean): Call => (a, c, id) => a.findSuccessors(c, id(1), [id(2), id(3)], { ...ALLOWED, dataLoss });
    const doubt = expect.stringContaining(`${THIRD.name} may have writes`);
    expect(await careful.failureOf(find(false))).toMatchObject({ type: 'data-at-risk', nonRetryable: true, message: doubt });
    expect([await careful.run(find(true)), await other.run(find(false))]).toMatchObject([{ successorId: careful.id(2), notice: doubt }, { successorId: other.id(2), notice: doubt }]);
  });
  it('of a synchronous cluster promises what it can: while no replica confirmed commits, a loss that is unknown or above the limit must be accepted', async () => {
    const scene = new Scene(store, keys);
    await syncServing(scene);
    const policies = async (): Promise<unknown[]> => (await scene.facts()).flatMap(({ type, data }) => (type === 'SyncPolicyChanged' && 'required' in data ? [data.required] : []));
    for (const { name } of [SECOND, THIRD]) delete scene.world.server(name).upstream;
    const confirm: Call = (a, c, id) => a.confirmByFollowers(c, id(1));
    expect(await scene.run(confirm)).toEqual({ confirming: [] });
    expect([await policies(), scene.world.server(FIRST.name).sync]).toEqual([[0], '0 of ']);
    scene.world.server(FIRST.name).state = 'stopped';
    scene.world.machines.delete(scene.id(3));
    const find: Call = (a, c, id) => a.findSuccessors(c, id(1), [id(2), id(3)], ALLOWED);
    const refused = { type: 'data-at-risk', nonRetryable: true, message: expect.stringContaining('--allow-data-loss') };
    expect(await scene.failureOf((a, c, id) => a.preflightFailover(c, id(1), [id(2), id(3)], ALLOWED))).toMatchObject(refused);
    expect((await scene.facts()).at(-1)).toMatchObject({ type: 'FailoverRefused', data: { findings: { candidates: [{ verdict: 'answers' }, { verdict: 'machine-silent' }] } } });
    expect(await scene.run((a, c, id) => a.findSuccessors(c, id(1), [id(2), id(3)], { ...ALLOWED, dataLoss: true }))).toMatchObject({ successorId: scene.id(2) });
    const aheadBy = (bytes: number): NodeReading[] => [{ nodeId: scene.id(1), condition: 'unreachable', evidence: '', since: '2027-01-01T00:00:00Z', logBytes: 0x42 + bytes }];
    scene.readings = aheadBy(16 * 1024 ** 2 + 1);
    expect(await scene.failureOf(find)).toMatchObject(refused);
    scene.readings = aheadBy(16 * 1024 ** 2);
    expect(await scene.run(find)).toMatchObject({ successorId: scene.id(2) });
    scene.world.server(FIRST.name).state = 'running';
    scene.world.server(SECOND.name).upstream = FIRST.name;
    expect(await scene.run(confirm)).toEqual({ confirming: [SECOND.name] });
    // The third counts again as soon as it follows.
    expect([await policies(), scene.world.server(FIRST.name).sync]).toEqual([[0, 1], `1 of ${[FIRST, SECOND, THIRD].map(({ name }) => name).sort().join()}`]);
    scene.world.server(FIRST.name).state = 'stopped';
    expect(await scene.failureOf(find)).toMatchObject({ type: 'data-at-risk' });
  }, 120_000);
  it('that is undone leaves the primary as it was', async () => {
    const scene = await lost();
    await scene.run((a, c, id) => a.haltPrimary(c, id(1), ALLOWED));
    await scene.run((a, c, id) => a.unhaltPrimary(c, id(1)));
    expect(scene.world.server(FIRST.name).state).toBe('running');
    scene.world.machines.delete(scene.id(1));
    await scene.run((a, c, id) => a.unhaltPrimary(c, id(1)));
  });
  it('that the facts do not know of, as after their restore, keeps a repair from starting the former primary', async () => {
    const scene = await lost();
    scene.world.server(SECOND.name).role = 'primary';
    const failure = await scene.failureOf((a, c, id) => a.startPrimaryAgain(c, id(1), [id(2), id(3)], false));
    expect(failure).toMatchObject({ type: 'another-primary', nonRetryable: true, message: expect.stringContaining(`${SECOND.name} accepts writes`) });
    expect(scene.world.server(FIRST.name).state).toBe('stopped');
  });
});
