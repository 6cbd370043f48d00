import { describe, expect, it } from '@jest/globals';
import { secretReference, type EngineNode } from '@holdfast/domain';
import type { AllActivities } from '@holdfast/activities';
import { resumedKey } from '@holdfast/workflows/contracts';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { deploying, end, fenced, installed, serving, syncServing, type Call } from './activities.stages.js';
import { keys, store } from './activities.store.js';

describe('passwords of a cluster', () => {
  it('that runs are never created anew: the failure says what to restore, and the step goes on afterwards', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const [reference, password] = [...scene.world.passwords].find(([name]) => name.endsWith('/replication')) ?? ['', ''];
    scene.world.passwords.delete(reference);
    const stop: Call = (a, c, id) => a.stopNode(c, id(3));
    const failure = await scene.failureOf(stop);
    expect([failure.type, failure.nonRetryable]).toEqual(['password-missing', false]);
    expect(failure.message).toContain(`its secret ${reference} is not in Holdfast's database`);
    expect(scene.world.passwords.has(reference)).toBe(false);
    expect(scene.world.calls).toEqual([]);
    scene.world.passwords.set(reference, password);
    await scene.run(stop);
  });
});

describe('what people have set', () => {
  const parameters = { work_mem: '8MB', jit: null };
  const changed = async (): Promise<Scene> => {
    const scene = new Scene(store, keys);
    await serving(scene);
    await scene.run((a, c) => a.recordFacts(c, [{ type: 'ParametersChanged', data: { clusterId: c.clusterId, parameters } }]));
    return scene;
  };
  it('is on a node that is configured, joins, or comes back, with the changes that are asked for', async () => {
    const scene = await changed();
    await scene.run((a, c, id) => a.configureNode(c, id(1), { parameters: { jit: 'off' } }));
    await scene.run((a, c, id) => a.startReplica(c, id(2), id(1)));
    await scene.run((a, c, id) => a.mendReplicas(c, id(1), [id(3)]));
    expect([FIRST, SECOND, THIRD].map(({ name }) => scene.world.server(name).parameters)).toEqual([{ ...parameters, jit: 'off' }, parameters, parameters]);
    await scene.run((a, c, id) => a.rejoinAsReplica(c, id(1), id(2)));
    expect(scene.world.server(FIRST.name).parameters).toEqual(parameters);
  });
  it('is refused for good where the server does not take it', async () => {
    const scene = await changed();
    expect(await scene.failureOf((a, c, id) => a.configureNode(c, id(1), { parameters: { closed: '1' } }))).toMatchObject({ type: 'parameter-refused', nonRetryable: true, details: [{ node: FIRST.name }] });
    // A refusal must not keep the change from being undone.
    await scene.run((a, c, id) => a.restoreParameters(c, id(1), { closed: null, work_mem: '4MB' }));
    expect(scene.world.server(FIRST.name).parameters).toEqual({ ...parameters, work_mem: '4MB' });
    expect(await scene.failureOf((a, c, id) => a.restoreParameters(c, id(1), { closed: '1' }))).toMatchObject({ type: 'parameter-refused' });
  });
  it('gives a user who gets a new password the same one on each node, and shows it last', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const shown = (): (string | undefined)[] => (['application', 'administrator'] as const).map((login) => scene.world.passwords.get(secretReference(scene.clusterId, login)));
    const former = shown();
    for (const at of [1, 1, 2]) await scene.run((a, c, id) => a.configureNode(c, id(at), { resetPasswords: ['application'] }));
    expect(shown()).toEqual(former);
    const [given] = [FIRST, SECOND].map(({ name }) => scene.world.server(name).passwords?.['application']);
    expect(former).not.toContain(given);
    for (const repeated of [1, 2]) {
      await scene.run((a, c) => a.activatePasswords(c, ['application']));
      expect([repeated, ...shown()]).toEqual([repeated, given, former[1]]);
    }
    expect(scene.world.server(SECOND.name).passwords).toEqual({ application: given });
  });
  it('brings an administrator to a cluster of an earlier version, which works without one until then', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const reference = secretReference(scene.clusterId, 'administrator');
    scene.world.passwords.delete(reference);
    await scene.run((a, c, id) => a.stopNode(c, id(3)));
    expect(scene.world.passwords.has(reference)).toBe(false);
    await scene.run((a, c, id) => a.configureNode(c, id(1), {}));
    expect(scene.world.passwords.has(reference)).toBe(true);
    expect(scene.world.calls.at(-1)).toBe(`configure ${FIRST.name}`);
  });
});

describe('a rotation of credentials', () => {
  const rotation = { login: 'application', user: 'app_alt', graceMs: 60_000 } as const;
  it('promises no grace period for a password that its owner has changed, and needs an administrator to rotate one', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.server(FIRST.name).logins = 'changed';
    expect(await scene.failureOf((a, c) => a.preflightRotation(c, rotation))).toMatchObject({ type: 'password-changed', nonRetryable: true });
    await scene.run((a, c) => a.preflightRotation(c, { ...rotation, graceMs: 0 }));
    scene.world.passwords.delete(secretReference(scene.clusterId, 'administrator'));
    expect(await scene.failureOf((a, c) => a.preflightRotation(c, { ...rotation, login: 'administrator' }))).toMatchObject({ type: 'no-administrator' });
  });
  it('removes a password from the other nodes while one is away, and names that one', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.machines.delete(scene.id(1));
    expect(await scene.failureOf((a, c) => a.addPassword(c, rotation))).toMatchObject({ type: 'password-not-added', nonRetryable: true });
    expect(scene.world.server(THIRD.name).logins).toBe('app_alt,app');
    expect(await scene.failureOf((a, c) => a.removeFormerPassword(c, 'application'))).toMatchObject({ type: 'password-not-retired', message: expect.stringContaining(FIRST.name) });
    expect(scene.world.server(THIRD.name).logins).toBe('app');
  });
});

describe('facts of an operation', () => {
  it('carry who, why, and which step', async () => {
    const scene = new Scene(store, keys);
    await deploying(scene);
    await scene.run((a, c, id) => a.provisionNode(c, id(1)), 'provision-machines');
    expect((await scene.facts()).at(-1)).toMatchObject({
      type: 'NodeProvisioned',
      data: { clusterId: scene.clusterId, nodeId: scene.id(1), address: '127.1.0.1', port: 5432 },
      meta: { actor: 'token:admin', reason: 'A test.', correlationId: scene.operationId, step: 'provision-machines' },
    });
  });
  it('tell again what was undone and done again in the same step', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const stop = (): Promise<unknown> => scene.run((a, c, id) => a.fencePrimary(c, id(1)), 'fence-primary');
    const resume = (): Promise<unknown> => scene.run((a, c, id) => a.unfencePrimary(c, id(1)), 'fence-primary');
    for (const act of [stop, stop, resume, resume, stop, stop]) await act();
    expect(await scene.recorded()).toEqual(['NodeFenced', 'NodeUnfenced', 'NodeFenced']);
  });
  it('are written beside a change of settings that comes in between', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const settings = async (): Promise<void> => {
      for (const terminationProtection of [true, false, true]) await scene.write([{ type: 'SettingsChanged', data: { clusterId: scene.clusterId, terminationProtection } }]);
    };
    scene.beforeNextWrite(settings);
    await scene.run((a, c, id) => a.fencePrimary(c, id(1)));
    expect((await scene.facts()).slice(-4).map((fact) => fact.type)).toEqual(['SettingsChanged', 'SettingsChanged', 'SettingsChanged', 'NodeFenced']);
  });
  it('give up on a stream that does not stand still, and are tried again later', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const disturb = async (): Promise<void> => {
      await scene.write([{ type: 'SettingsChanged', data: { clusterId: scene.clusterId, terminationProtection: true } }]);
      scene.beforeNextWrite(disturb);
    };
    scene.beforeNextWrite(disturb);
    expect(await scene.failureOf((a, c, id) => a.fencePrimary(c, id(1)))).toMatchObject({ type: 'cluster-in-motion', nonRetryable: false });
    expect(await scene.recorded()).toEqual([]);
  });
  it('never make a second primary, nor speak of a node that is not there', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const second = await scene.failureOf((a, c, id) => a.recordFacts(c, [{ type: 'NodePromoted', data: { clusterId: c.clusterId, nodeId: id(2), demotedId: id(3) } }]));
    expect(second).toMatchObject({ type: 'second-primary', nonRetryable: true });
    const unknown = await scene.failureOf((a, c, id) => a.installEngine(c, id(9)));
    expect(unknown).toMatchObject({ type: 'unknown-node', nonRetryable: true });
  });
  it('hold no password', async () => {
    const scene = new Scene(store, keys);
    await installed(scene);
    await scene.run((a, c, id) => a.startPrimary(c, id(1)));
    scene.world.engineError = new Error("ALTER ROLE app PASSWORD 'canary-1'");
    const failure = await scene.failureOf((a, c, id) => a.cloneReplica(c, id(2), id(1)));
    expect(JSON.stringify([await scene.facts(), failure.message, failure.details, failure.cause?.stack])).not.toContain('canary-');
    expect(scene.world.passwords.size).toBe(6);
  });
});

describe('what activities refuse and tolerate', () => {
  it('a promotion of a replica that lags, does not stream, or has no disk is refused for good', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const preflight: Call = (a, c, id) => a.preflightPromotion(c, id(2), id(1));
    scene.world.lagBytes = 17 * 1024 * 1024;
    expect(await scene.failureOf(preflight)).toMatchObject({ type: 'replica-behind', nonRetryable: true, details: [{ node: SECOND.name }] });
    scene.world.lagBytes = 0;
    scene.world.metrics = { diskFreeBytes: 200 * 1024 * 1024, diskTotalBytes: 100 * 1024 ** 3 };
    expect(await scene.failureOf(preflight)).toMatchObject({ type: 'disk-full', nonRetryable: true });
    scene.world.metrics = { diskFreeBytes: 256 * 1024 * 1024, diskTotalBytes: 100 * 1024 ** 3 };
    await scene.run(preflight);
    scene.world.metrics = { diskFreeBytes: 60, diskTotalBytes: 1_000 };
    await scene.run(preflight);
    delete scene.world.server(SECOND.name).upstream;
    expect(await scene.failureOf(preflight)).toMatchObject({ type: 'replica-not-streaming', nonRetryable: true });
    scene.world.server(SECOND.name).state = 'stopped';
    expect(await scene.failureOf(preflight)).toMatchObject({ type: 'replica-not-streaming', nonRetryable: true });
    scene.world.server(FIRST.name).state = 'stopped';
    expect(await scene.failureOf(preflight)).toMatchObject({ type: 'primary-not-answering', nonRetryable: false });
  }, 60_000);

  it('a promotion that empties tables is refused with their names, unless somebody accepts that', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.localTables = [{ name: 'app.public.cache', bytes: 8192 }];
    const preflight = (allowed?: { dataLoss: boolean }): Call => (a, c, id) => a.preflightPromotion(c, id(2), id(1), allowed);
    const failure = await scene.failureOf(preflight({ dataLoss: false }));
    expect(failure).toMatchObject({ type: 'local-tables', nonRetryable: true, details: [{ node: FIRST.name }] });
    expect(failure.message).toContain('app.public.cache (8 KiB)');
    await scene.run(preflight({ dataLoss: true }));
    // As operations of earlier versions call it.
    await scene.run(preflight());
    scene.world.localTables = [];
    await scene.run(preflight({ dataLoss: false }));
  });

  it('a replication that is not as it must be is told with the node, after it had time to become so', async () => {
    const [split, slow] = [new Scene(store, keys), new Scene(store, keys)];
    await Promise.all([serving(split), syncServing(slow)]);
    const verify: Call = (a, c, id) => a.verifyReplication(c, id(1), [id(2), id(3)]);
    split.world.server(SECOND.name).role = 'primary';
    const [writable, unconfirmed] = await Promise.all([split.failureOf(verify), slow.failureOf(verify)]);
    expect(writable).toMatchObject({ type: 'verification-failed', nonRetryable: false, details: [{ node: SECOND.name }] });
    expect(writable.message).toMatch(new RegExp(`^${SECOND.name} is writable.*replica of ${FIRST.name}`));
    expect(unconfirmed.message).toMatch(new RegExp(`^0 replicas.*${FIRST.name}.*required: 1`));
    await slow.run((a, c, id) => a.applySyncPolicy(c, [id(1), id(2), id(3)]));
    await slow.run(verify);
  }, 60_000);

  it('a stop that took too long is not tried again', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.engineError = Object.assign(new Error('it serves again'), { name: 'StopTimedOut', nodeName: FIRST.name, logTail: ['waiting'] });
    expect(await scene.failureOf((a, c, id) => a.fencePrimary(c, id(1)))).toMatchObject({
      type: 'stop-timed-out',
      nonRetryable: true,
      details: [{ node: FIRST.name, outputTail: 'waiting' }],
    });
    expect(await scene.recorded()).toEqual([]);
  });

  it('a candidate that left recovery is stopped, one that did not stays', async () => {
    const scene = new Scene(store, keys);
    await fenced(scene);
    const retreat: Call = (a, c, id) => a.retreatFromPromotion(c, id(2));
    await scene.run(retreat);
    expect(scene.world.server(SECOND.name).state).toBe('running');
    scene.world.server(SECOND.name).role = 'primary';
    await scene.run(retreat);
    expect(scene.world.server(SECOND.name).state).toBe('stopped');
    scene.world.machines.delete(scene.id(2));
    await scene.run(retreat);
  });

  it('a candidate that is still a replica is claimed, so that a paused worker cannot promote it after the undo', async () => {
    const scene = new Scene(store, keys);
    await fenced(scene);
    scene.world.overtaken.add(scene.id(2));
    expect(await scene.failureOf((a, c, id) => a.retreatFromPromotion(c, id(2)))).toMatchObject({ type: 'stale-fencing-token' });
  });

  it('a candidate whose data was rewound is told', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.server(SECOND.name).role = 'primary';
    await scene.run((a, c, id) => a.restoreCandidate(c, id(2), id(1), []));
    expect((await scene.facts()).at(-1)).toMatchObject({ type: 'NodeRejoined', data: { way: 'rewind', upstreamId: scene.id(1) } });
  });

  it('what is gone keeps nothing for replicas and need not be stopped', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.machines.delete(scene.id(1));
    await scene.run((a, c, id) => a.releaseReplicas(c, id(1), [id(2)]));
    await scene.run((a, c, id) => a.stopNode(c, id(1)));
    scene.world.machines.delete(`${scene.clusterId}-endpoint`);
    await scene.run((a, c) => a.closeEndpoint(c));
    expect(scene.world.calls).toEqual([]);
  });

  it('log is dropped by a repair where the disk is nearly full, and every node could be asked what it has', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const repair: Call = (a, c, id) => a.mendReplicas(c, id(1), [id(2), id(3)]);
    const dropped = (): string[] => scene.world.calls.filter((call) => call.startsWith('drop'));
    await scene.run(repair);
    scene.world.metrics = { diskFreeBytes: 1, diskTotalBytes: 100 };
    scene.world.lost.set(scene.id(3), 'machine');
    await scene.run(repair);
    expect(dropped()).toEqual([]);
    scene.world.lost.clear();
    await scene.run(repair);
    expect(dropped()).toEqual([[FIRST, SECOND, THIRD], [SECOND, FIRST, THIRD], [THIRD, FIRST, SECOND]].map(([at, ...others]) => `drop log of ${at?.name} that is on ${others.map(({ name }) => name).join()}`));
  });

  it('a machine that has seen a newer operation keeps its room for replicas as it is', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.overtaken.add(scene.id(1));
    for (const call of [(a, c, id) => a.reserveReplicas(c, id(1), [id(1)]), (a, c, id) => a.releaseReplicas(c, id(1), [id(2)])] satisfies Call[]) {
      expect(await scene.failureOf(call)).toMatchObject({ type: 'stale-fencing-token', nonRetryable: true });
    }
    expect([...scene.world.server(FIRST.name).reservations].sort()).toEqual([SECOND.name, THIRD.name].sort());
  });

  it('an upstream that serves must give back what it keeps', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.world.engineError = Object.assign(new Error('no answer'), { name: 'NodeNotAnswering', nodeName: FIRST.name, logTail: [] });
    expect(await scene.failureOf((a, c, id) => a.releaseReplicas(c, id(1), [id(2)]))).toMatchObject({ type: 'node-not-answering', nonRetryable: false });
  });

  it('a node gets the version that was recorded for it, not that of its cluster', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    await scene.write([{ type: 'NodeReserved', data: { clusterId: scene.clusterId, nodeId: scene.id(4), name: 'pg-000004', ordinal: 4, role: 'replica', plan: 'SMALL-1C-1G', version: '17' } }]);
    const versions: string[] = [];
    Object.assign(scene.driver().server, { install: async ({ engineVersion }: EngineNode) => void versions.push(engineVersion) });
    await scene.run((a, c, id) => a.provisionNode(c, id(4)).then(() => a.installEngine(c, id(4))));
    expect(versions).toEqual(['17']);
  });

  it('an engine and a provider that this worker does not have are refused by name', async () => {
    const scene = new Scene(store, keys);
    await scene.write(JSON.parse(JSON.stringify(await factsOf(scene)).replace('"postgresql"', '"mysql"')));
    expect(await scene.failureOf((a, c, id) => a.installEngine(c, id(1)))).toMatchObject({ type: 'engine-not-built', nonRetryable: true });
  });

  const factsOf = async (scene: Scene): Promise<unknown> => {
    const model = new Scene(store, keys);
    await model.requested();
    return JSON.parse(JSON.stringify((await model.facts()).map(({ type, data }) => ({ type, data }))).replaceAll(model.clusterId, scene.clusterId).replaceAll(model.operationId, scene.operationId));
  };
});

describe('the journal', () => {
  const started = (scene: Scene, step: string) => ({ type: 'StepStarted' as const, data: { operationId: scene.operationId, clusterId: scene.clusterId, step, attempt: 1 } });

  it('keeps each entry once, by its key, also when a call is repeated in part', async () => {
    const scene = new Scene(store, keys);
    const [a, b] = [{ key: 'one', event: started(scene, 'one') }, { key: 'two', event: started(scene, 'two') }];
    await scene.run((activities, context) => activities.appendJournal(context, [a]));
    await scene.run((activities, context) => activities.appendJournal(context, [a]));
    await scene.run((activities, context) => activities.appendJournal(context, [a, b]));
    await scene.run((activities, context) => activities.appendJournal(context, []));
    expect((await scene.journal()).map((fact) => [fact.type, fact.meta.step])).toEqual([['StepStarted', 'one'], ['StepStarted', 'two']]);
  });
  it('lets a chain go on only directly after its own entry', async () => {
    const scene = new Scene(store, keys);
    const entry = (key: string): { key: string; event: ReturnType<typeof started> } => ({ key, event: started(scene, key) });
    const goOn = (after: string, key: string): Promise<unknown> => scene.run((a, c) => a.continueJournal(c, after, [entry(key)]));
    await scene.run((a, c) => a.appendJournal(c, [entry('one')]));
    expect([await goOn('none', 'two'), await goOn('one', 'two'), await goOn('one', 'two')]).toEqual([false, true, true]);
    await scene.run((a, c) => a.appendJournal(c, [entry('other'), entry('three')]));
    expect([await goOn('two', 'three'), await goOn('two', 'four')]).toEqual([false, false]);
    expect(await scene.run((a, c) => a.readJournal(c))).toMatchObject({ steps: ['one', 'two', 'other', 'three'].map((name) => ({ name })) });
  });
  it('names the person who answered as the actor', async () => {
    const scene = new Scene(store, keys);
    const data = { operationId: scene.operationId, clusterId: scene.clusterId, step: 'one', verb: 'retry' as const, actor: 'token:ann' };
    await scene.run((activities, context) => activities.appendJournal(context, [{ key: 'answer', event: { type: 'OperatorAnswered', data } }]));
    expect((await scene.journal())[0]?.meta.actor).toBe('token:ann');
  });
  it('lets only the newest run of the operation that holds the lock go above a fencing token', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const raise = (above: number, runId: string): Call => (a, c) => a.raiseFencingToken(c, above, runId);
    await scene.run(raise(7, 'first'));
    const { operationId, clusterId } = scene;
    const resumed = { type: 'OperationResumed' as const, data: { operationId, clusterId, direction: 'forward' as const, cause: 'It was lost.' } };
    await scene.run((a, c) => a.appendJournal(c, [{ key: resumedKey('second'), event: resumed }]));
    expect(await scene.failureOf(raise(8, 'first'))).toMatchObject({ type: 'lock-not-held', nonRetryable: true });
    await scene.run(raise(9, 'second'));
    expect((await scene.journal()).flatMap(({ data }) => ('above' in data ? [data.above] : []))).toEqual([7, 9]);
    await scene.run((a, c) => a.endOperation(c, { type: 'OperationSucceeded', data: end(c) }));
    expect(await scene.failureOf(raise(10, 'second'))).toMatchObject({ type: 'lock-not-held', nonRetryable: true });
  });
  it('takes a second end for the first', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    await scene.run((a, c) => a.endOperation(c, { type: 'OperationSucceeded', data: end(c) }));
    await scene.run((a, c) => a.endOperation(c, { type: 'OperationUndone', data: { ...end(c), step: 's', cause: 'c', undone: [] } }), 'another-step');
    expect(await scene.recorded()).toEqual(['OperationSucceeded']);
  });
});

describe('answers', () => {
  const answer = (scene: Scene) => ({
    operationId: scene.operationId,
    step: 'clone-data',
    verb: 'retry' as const,
    actor: 'token:admin',
    expiresAt: new Date(Date.now() + 60_000).toISOString(),
    nonce: 'n-1',
  });
  const check = (scene: Scene, signed: Parameters<AllActivities['verifyAnswer']>[1]) => scene.failureOf((a, c) => a.verifyAnswer(c, signed));

  it('count when the API signed them for this operation, in time', async () => {
    const scene = new Scene(store, keys);
    await scene.run((a, c) => a.verifyAnswer(c, keys.signer.sign(answer(scene))));
  });
  it('are refused otherwise', async () => {
    const scene = new Scene(store, keys);
    const refused = { type: 'answer-not-signed', nonRetryable: true };
    expect(await check(scene, { ...keys.signer.sign(answer(scene)), answer: { ...answer(scene), verb: 'skip' } })).toMatchObject(refused);
    expect(await check(scene, { answer: answer(scene), signature: '' })).toMatchObject(refused);
    expect(await check(scene, keys.signer.sign({ ...answer(scene), operationId: 'op-other' }))).toMatchObject(refused);
    expect(await check(scene, keys.signer.sign({ ...answer(scene), expiresAt: new Date(Date.now() - 1).toISOString() }))).toMatchObject(refused);
    expect(await check(scene, keys.signer.sign({ ...answer(scene), expiresAt: 'never' }))).toMatchObject(refused);
  });
});
