import { AnswerRefused } from '@holdfast/api';
import { clusterStream, type ClusterEvent, type RecordedFact } from '@holdfast/domain';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { digestOf } from '@holdfast/infra/digest';
import type { OperationWorkflowInput, OperatorAnswer } from '@holdfast/workflows/contracts';
import { eventually } from '../../support/api-client.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';

let api: ApiHarness;
const answers: OperatorAnswer[] = [];
/** An answer with this reason arrives after its operation has succeeded. */
const TOO_LATE = 'too late';
/** The first answer with this reason arrives before its workflow has started. */
const TOO_EARLY = 'too early';
beforeAll(async () => {
  // A cancelled operation ends at once.
  const answer = async (given: OperatorAnswer): Promise<void> => {
    answers.push(given);
    const { clusterId, kind } = api.started.find(({ operationId }) => operationId === given.operationId) as OperationWorkflowInput;
    if (answers.find(({ reason }) => reason === TOO_EARLY) === given) throw new AnswerRefused('operation-not-started', 'It is not running in Temporal.');
    if (given.reason === TOO_LATE) {
      await api.facts.succeeded(clusterId);
      throw new AnswerRefused('operation-not-started', 'It is not running in Temporal.');
    }
    await api.facts.append(clusterId, { type: 'OperationCancelled', data: { clusterId, kind, operationId: given.operationId, step: given.step, undone: [], durationMs: 1 } });
  };
  api = await ApiHarness.open({ temporal: { answer, check: async () => undefined,
    runOf: async () => undefined, decode: async () => [], encode: async () => [] } });
}, 60_000);
afterAll(() => api.close());

const DEPLOYMENT = { engine: 'postgresql', version: '18', nodes: 3 };
const deploy = async (name: string, body: object = {}): Promise<string> => {
  const reply = await api.post('/clusters', { name, ...DEPLOYMENT, ...body });
  expect(reply.status).toBe(202);
  return String(reply.body.operation.cluster.id);
};
const factsOf = async (clusterId: string): Promise<RecordedFact<ClusterEvent>[]> => (await api.store.readStream(clusterStream(clusterId))) as RecordedFact<ClusterEvent>[];

describe('a deployment', () => {
  it('is answered with the operation and where to follow it, and stands in the facts with actor and reason', async () => {
    const reply = await api.post('/clusters', { name: 'orders', ...DEPLOYMENT, reason: 'shop opens' });
    expect(reply.status).toBe(202);
    const { operation, position } = reply.body;
    expect(operation).toEqual({
      id: expect.stringMatching(/^deploy-cluster\.orders\.[0-9a-f]{16}$/),
      kind: 'deploy-cluster',
      state: 'accepted',
      cluster: { id: expect.stringMatching(/^cl-[0-9a-f]{16}$/), name: 'orders' },
      planHash: expect.stringMatching(/^[0-9a-f]{64}$/),
    });
    expect(reply.headers['location']).toBe(`/v1/operations/${operation.id}`);
    const facts = await factsOf(operation.cluster.id);
    expect(facts.map((fact) => fact.type)).toEqual(['ClusterRequested', 'OperationAccepted']);
    expect(facts[1]?.position).toBe(position);
    expect(facts.map((fact) => fact.meta)).toEqual(Array(2).fill({ actor: 'token:admin', reason: 'shop opens', correlationId: operation.id }));
    expect(facts[1]?.data).toMatchObject({ operationId: operation.id, planHash: operation.planHash, input: { name: 'orders', mode: 'primary-replica', replication: 'async' } });
  });

  it('is handed to Temporal after its answer, with the plan that was accepted', async () => {
    const { operation } = (await api.post('/clusters', { name: 'handed', ...DEPLOYMENT })).body;
    const handed = await eventually('it is handed over', 30_000, async () => api.started.find((input) => input.operationId === operation.id));
    expect(handed).toMatchObject({
      clusterId: operation.cluster.id,
      clusterName: 'handed',
      kind: 'deploy-cluster',
      actor: 'token:admin',
      cluster: { name: 'handed', nodes: [] },
      acceptedVersion: 1,
      plan: { kind: 'deploy-cluster' },
    });
  });

  it('has subjects in its plan, which leave the hash as it was without them', async () => {
    const { plan, planHash } = (await api.post('/plans', { operation: 'deploy-cluster', input: { name: 'subjects', ...DEPLOYMENT } })).body;
    const { subjects, changes, dangers, notes, ...hashed } = plan;
    expect(subjects).toMatchObject([{ ordinal: 1, role: 'primary', target: true }, { ordinal: 2 }, { ordinal: 3 }]);
    expect(planHash).toBe(digestOf(hashed));
    const { operation } = (await api.post('/clusters', { name: 'subjects', ...DEPLOYMENT, planHash })).body;
    const { data } = (await factsOf(operation.cluster.id))[1] as Extract<ClusterEvent, { type: 'OperationAccepted' }>;
    expect(data.plan).toEqual(plan);
    // As a worker accepts an operation, and as release b7a1cc57 did.
    const operationId = 'deploy-cluster.subjects.0000000000000001';
    await api.facts.append(operation.cluster.id, { type: 'OperationAccepted', data: { ...data, operationId, plan: hashed } });
    expect((await api.get(`/operations/${operation.id}`)).body.plan).toEqual({ ...hashed, subjects, changes, dangers, notes });
    expect((await api.get(`/operations/${operationId}`)).body.plan).toEqual({ ...hashed, subjects });
  });

  it('of a name in use is refused, with the operation that runs', async () => {
    const first = await api.post('/clusters', { name: 'in-use', ...DEPLOYMENT });
    const problem = expectProblem(await api.post('/clusters', { name: 'in-use', ...DEPLOYMENT }), 409, 'name-in-use');
    expect(problem.operationId).toBe(first.body.operation.id);
  });

  it('of one name by twenty at once is accepted once', async () => {
    const replies = await Promise.all(Array.from({ length: 20 }, () => api.post('/clusters', { name: 'raced', ...DEPLOYMENT })));
    expect(replies.map((reply) => reply.status).sort()).toEqual([202, ...Array(19).fill(409)]);
  });

  it('takes a name again once its cluster is deleted, as a cluster of its own', async () => {
    const ids: string[] = [];
    for (let generation = 1; generation <= 6; generation += 1) {
      const id = await deploy('again');
      ids.push(id);
      await api.facts.deployed(id);
      expect((await api.request('DELETE', '/clusters/again', { confirm: 'again' })).body.operation.cluster.id).toBe(id);
      await api.facts.deleted(id);
      expect((await api.get('/clusters/again')).body).toMatchObject({ id, generation, status: 'deleted' });
    }
    expect(new Set(ids).size).toBe(6);
  });
});

describe('a repeated request', () => {
  const key = { 'idempotency-key': 'k-1' };

  it('with the same key and body is answered the same, also long after its end', async () => {
    const body = { name: 'repeated', ...DEPLOYMENT };
    const first = await api.post('/clusters', body, key);
    const before = await api.factCount();
    expect(await api.post('/clusters', { ...DEPLOYMENT, name: 'repeated' }, key)).toMatchObject({ status: 202, body: first.body });
    expect(await api.factCount()).toBe(before);
    const id = first.body.operation.cluster.id;
    await api.facts.deployed(id);
    await api.request('DELETE', '/clusters/repeated', { confirm: 'repeated' });
    await api.facts.deleted(id);
    const late = await api.post('/clusters', body, key);
    expect(late).toMatchObject({ status: 202, body: first.body });
    expect(late.headers['location']).toBe(`/v1/operations/${first.body.operation.id}`);
  });

  it('is recognised when the name belongs to a newer cluster, and does not touch that', async () => {
    const body = { name: 'reborn', ...DEPLOYMENT };
    const first = await api.post('/clusters', body, { 'idempotency-key': 'first life' });
    await api.facts.deployed(first.body.operation.cluster.id);
    const end = await api.request('DELETE', '/clusters/reborn', { confirm: 'reborn' }, { 'idempotency-key': 'end' });
    await api.facts.deleted(first.body.operation.cluster.id);
    const second = await deploy('reborn');
    expect(second).not.toBe(first.body.operation.cluster.id);
    // The second life is busy with its deployment, then serves: neither is touched.
    expect(await api.post('/clusters', body, { 'idempotency-key': 'first life' })).toMatchObject({ status: 202, body: first.body });
    await api.facts.deployed(second);
    const before = await api.factCount();
    expect(await api.post('/clusters', body, { 'idempotency-key': 'first life' })).toMatchObject({ status: 202, body: first.body });
    expect(await api.request('DELETE', '/clusters/reborn', { confirm: 'reborn' }, { 'idempotency-key': 'end' })).toMatchObject({ status: 202, body: end.body });
    expect(await api.factCount()).toBe(before);
    expect((await api.get('/clusters/reborn')).body).toMatchObject({ id: second, status: 'running' });
  });

  it('with the same key and another body is refused', async () => {
    await api.post('/clusters', { name: 'twofold', ...DEPLOYMENT }, { 'idempotency-key': 'k-2' });
    expectProblem(await api.post('/clusters', { name: 'twofold', ...DEPLOYMENT, nodes: 2 }, { 'idempotency-key': 'k-2' }), 409, 'idempotency-key-reused');
    expectProblem(await api.post('/clusters', { name: 'twofold', ...DEPLOYMENT, reason: 'other' }, { 'idempotency-key': 'k-2' }), 409, 'idempotency-key-reused');
  });

  it('with another key is another request', async () => {
    await api.post('/clusters', { name: 'keyed', ...DEPLOYMENT }, { 'idempotency-key': 'k-3' });
    expectProblem(await api.post('/clusters', { name: 'keyed', ...DEPLOYMENT }, { 'idempotency-key': 'k-4' }), 409, 'name-in-use');
  });

  it('sent twice at once is accepted once, and both get the answer', async () => {
    const body = { name: 'doubled', ...DEPLOYMENT };
    const [one, other] = await Promise.all([api.post('/clusters', body, { 'idempotency-key': 'k-5' }), api.post('/clusters', body, { 'idempotency-key': 'k-5' })]);
    expect(one).toMatchObject({ status: 202, body: other.body });
    expect(await factsOf(one.body.operation.cluster.id)).toHaveLength(2);
  });

  it('sent at once with another body is accepted once, and the other is refused', async () => {
    for (let round = 0; round < 10; round += 1) {
      const send = (nodes: number) => api.post('/clusters', { name: `torn-${round}`, ...DEPLOYMENT, nodes }, { 'idempotency-key': `torn ${round}` });
      const replies = await Promise.all([send(1), send(2), send(3)]);
      expect(replies.map((reply) => reply.status).sort()).toEqual([202, 409, 409]);
      for (const reply of replies.filter(({ status }) => status === 409)) expectProblem(reply, 409, 'idempotency-key-reused');
    }
  });

  it('by another token is another request', async () => {
    const { token } = await api.newToken();
    await api.post('/clusters', { name: 'whose', ...DEPLOYMENT }, { 'idempotency-key': 'k-6' });
    expectProblem(await api.post('/clusters', { name: 'whose', ...DEPLOYMENT }, { 'idempotency-key': 'k-6', authorization: `Bearer ${token}` }), 409, 'name-in-use');
  });
});

describe('a change of a cluster', () => {
  it('is accepted by id and by name, one at a time, and the other is told which runs', async () => {
    const id = await deploy('changing');
    expectProblem(await api.post('/clusters/changing/nodes', {}), 409, 'cluster-not-running');
    await api.facts.deployed(id);
    const first = await api.post(`/clusters/${id}/nodes`, {});
    expect(first).toMatchObject({ status: 202, body: { operation: { kind: 'add-node', cluster: { id, name: 'changing' } } } });
    const busy = expectProblem(await api.post('/clusters/changing/nodes', {}), 409, 'cluster-busy');
    expect(busy.operationId).toBe(first.body.operation.id);
    await api.facts.succeeded(id);
    expect((await api.request('POST', '/clusters/changing/nodes')).status).toBe(202);
  });

  it('that replaces a lost primary cancels the one that runs, unless that can only go forward, or does the same', async () => {
    const id = await deploy('losing');
    await api.facts.deployed(id);
    const failOver = (): Promise<Reply> => api.post('/clusters/losing/fail-over', { confirm: 'losing', reason: 'it burns' });
    const add = async (): Promise<string> => {
      const { operation } = (await api.post('/clusters/losing/nodes', {})).body;
      return eventually('it is handed over', 30_000, async () => api.started.find(({ operationId }) => operationId === operation.id)?.operationId);
    };
    const forward = await add();
    await api.facts.journal(forward, { type: 'PointOfNoReturnPassed', data: { operationId: forward, clusterId: id, step: 'publish' } });
    expect(expectProblem(await failOver(), 409, 'cluster-busy').detail).toContain('point of no return');
    await api.facts.succeeded(id);
    const adding = await add();
    expectProblem(await api.post('/clusters/losing/fail-over', { confirm: 'losing', planHash: '0'.repeat(64) }), 412, 'plan-changed');
    expect(answers).toEqual([]);
    expect(await failOver()).toMatchObject({ status: 202, body: { operation: { kind: 'fail-over-cluster' } } });
    expect(answers).toMatchObject([{ operationId: adding, verb: 'cancel', actor: 'token:admin', reason: 'it burns' }]);
    expect(expectProblem(await failOver(), 409, 'cluster-busy').detail).toContain('busy with fail-over-cluster');
    expect(answers).toHaveLength(1);
  });

  it('that refuses its cancellation at first holds up no failover', async () => {
    await api.facts.deployed(await deploy('starting'));
    const { operation } = (await api.post('/clusters/starting/nodes', {})).body;
    await eventually('it is handed over', 30_000, async () => api.started.find(({ operationId }) => operationId === operation.id));
    expect((await api.post('/clusters/starting/fail-over', { confirm: 'starting', reason: TOO_EARLY })).status).toBe(202);
  });

  it('that ends while its cancellation is on the way is reported as ended, and holds up no failover', async () => {
    await api.facts.deployed(await deploy('ending'));
    const add = async (): Promise<string> => {
      const { operation } = (await api.post('/clusters/ending/nodes', {})).body;
      return eventually('it is handed over', 30_000, async () => api.started.find(({ operationId }) => operationId === operation.id)?.operationId);
    };
    const cancelled = await api.post(`/operations/${await add()}/cancel`, { reason: TOO_LATE });
    await add();
    const failedOver = await api.post('/clusters/ending/fail-over', { confirm: 'ending', reason: TOO_LATE });
    expect([cancelled.body.code, failedOver.status]).toEqual(['operation-ended', 202]);
  });

  it('by twenty at once is accepted once', async () => {
    const id = await deploy('contended');
    await api.facts.deployed(id);
    const replies = await Promise.all(Array.from({ length: 20 }, () => api.post('/clusters/contended/nodes', {})));
    expect(replies.filter((reply) => reply.status === 202)).toHaveLength(1);
    for (const reply of replies.filter(({ status }) => status !== 202)) expect(['cluster-busy', 'concurrent-changes']).toContain(expectProblem(reply, 409, reply.body.code).code);
  });

  it('names nodes by id in its facts, however they were given', async () => {
    const id = await deploy('named');
    const { nodes } = await api.facts.deployed(id);
    const { operation } = (await api.post(`/clusters/named/nodes/${nodes[1]?.name}/promote`, { confirm: nodes[1]?.name, reason: 'maintenance' })).body;
    expect(operation.kind).toBe('promote-node');
    const accepted = (await factsOf(id)).findLast((fact) => fact.type === 'OperationAccepted');
    expect(accepted?.data).toMatchObject({ input: { nodeId: nodes[1]?.id, confirm: nodes[1]?.name } });
    expect(accepted?.meta.reason).toBe('maintenance');
  });

  it('is confirmed in the body or in the query of DELETE', async () => {
    const id = await deploy('confirmed');
    const { nodes } = await api.facts.deployed(id);
    expect((await api.request('DELETE', `/clusters/confirmed/nodes/${nodes[2]?.id}?confirm=${nodes[2]?.name}`)).status).toBe(202);
    await api.facts.succeeded(id);
    expect((await api.request('DELETE', '/clusters/confirmed', { confirm: 'confirmed', reason: 'over' })).status).toBe(202);
  });
});

describe('a plan', () => {
  it('is told before, and its hash agrees to exactly it', async () => {
    const input = { name: 'planned', ...DEPLOYMENT };
    const before = await api.factCount();
    const { status, body } = await api.post('/plans', { operation: 'deploy-cluster', input });
    expect(status).toBe(200);
    expect(body.plan).toMatchObject({ kind: 'deploy-cluster', expectedWritePauseMs: 0, steps: expect.arrayContaining([expect.objectContaining({ name: 'join-replicas' })]) });
    expect(await api.factCount()).toBe(before);
    const reply = await api.post('/clusters', { ...input, planHash: body.planHash });
    expect(reply).toMatchObject({ status: 202, body: { operation: { planHash: body.planHash, cluster: body.cluster } } });
  });

  it('that would differ now is refused with the new one', async () => {
    const id = await deploy('moved');
    await api.facts.deployed(id);
    const old = (await api.post('/clusters/moved/plans', { operation: 'add-node' })).body;
    await api.post('/clusters/moved/nodes', {});
    await api.facts.succeeded(id, { type: 'NodeReserved', data: { clusterId: id, nodeId: `${id}-n4`, name: 'pg-444444', ordinal: 4, role: 'replica', plan: 'SMALL-1C-1G' } });
    const problem = expectProblem(await api.post('/clusters/moved/nodes', { planHash: old.planHash }), 412, 'plan-changed');
    expect(problem.planHash).not.toBe(old.planHash);
    expect((await api.post('/clusters/moved/plans', { operation: 'add-node' })).body).toMatchObject({ plan: problem.plan, planHash: problem.planHash });
    expect((await api.post('/clusters/moved/nodes', { planHash: problem.planHash })).status).toBe(202);
  });

  it('of each change of a cluster needs no confirmation', async () => {
    const id = await deploy('previewed');
    const { nodes } = await api.facts.deployed(id);
    const orders = [
      { operation: 'add-node', input: {} },
      { operation: 'promote-node', input: { node: nodes[1]?.name } },
      { operation: 'remove-node', input: { node: nodes[2]?.id } },
      { operation: 'delete-cluster' },
    ];
    for (const order of orders) expect((await api.post('/clusters/previewed/plans', order)).body.plan.kind).toBe(order.operation);
    expectProblem(await api.post('/clusters/previewed/plans', { operation: 'promote-node', input: { node: nodes[0]?.name } }), 409, 'already-primary');
    expectProblem(await api.post('/clusters/none/plans', { operation: 'add-node' }), 404, 'unknown-cluster');
  });
});

describe('termination protection', () => {
  it('takes effect at once, is a fact, and refuses a deletion', async () => {
    const id = await deploy('protected');
    await api.facts.deployed(id);
    const on = await api.request('PUT', '/clusters/protected/settings', { terminationProtection: true, reason: 'live' });
    expect(on).toMatchObject({ status: 200, body: { terminationProtection: true } });
    expect((await factsOf(id)).at(-1)).toMatchObject({ type: 'SettingsChanged', meta: { actor: 'token:admin', reason: 'live', correlationId: on.headers['x-correlation-id'] } });
    expectProblem(await api.request('DELETE', '/clusters/protected', { confirm: 'protected' }), 409, 'termination-protected');
    const before = await api.factCount();
    await api.request('PUT', '/clusters/protected/settings', { terminationProtection: true });
    expect(await api.factCount()).toBe(before);
    await api.request('PUT', '/clusters/protected/settings', { terminationProtection: false });
    expect((await api.request('DELETE', '/clusters/protected', { confirm: 'protected' })).status).toBe(202);
  });
});

describe('automatic failover', () => {
  it('is switched by those alone who may fail a cluster over', async () => {
    const id = await deploy('guarded');
    await api.facts.deployed(id);
    const as = async (permissions: string[], body: object) => api.request('PUT', '/clusters/guarded/settings', body, { authorization: `Bearer ${(await api.newToken({ permissions })).token}` });
    for (const setting of [{ autoFailover: false }, { maxLossBytes: 0 }, { failoversPerHour: 1 }]) {
      expect(expectProblem(await as(['cluster.read', 'settings.protect'], setting), 403, 'forbidden').detail).toContain('cluster.fail-over');
    }
    expect(await as(['cluster.read', 'cluster.fail-over'], { autoFailover: false, maxLossBytes: 0, failoversPerHour: 5 })).toMatchObject({ status: 200, body: { autoFailover: false, maxLossBytes: 0, failoversPerHour: 5, terminationProtection: false } });
    expect((await factsOf(id)).at(-1)).toMatchObject({ type: 'SettingsChanged', data: { autoFailover: false, maxLossBytes: 0, failoversPerHour: 5 } });
    expect(expectProblem(await as(['cluster.read', 'cluster.fail-over'], { terminationProtection: true }), 403, 'forbidden').detail).toContain('settings.protect');
    expect((await as(['cluster.read', 'settings.protect'], { terminationProtection: true })).status).toBe(200);
  });
  it.each([{ maxLossBytes: -1 }, { maxLossBytes: 1.5 }, { failoversPerHour: 0 }, { failoversPerHour: 11 }, { failoversPerHour: '3' }])('has no limit such as %j', async (setting) => {
    expectProblem(await api.request('PUT', '/clusters/guarded/settings', setting), 400, 'malformed-request');
  });
});

describe('maintenance', () => {
  it('has an owner, a reason and an end, of a cluster and of a node', async () => {
    const id = await deploy('resting');
    const { nodes } = await api.facts.deployed(id);
    const maintain = (body: object) => api.request('PUT', '/clusters/resting/maintenance', body);
    expectProblem(await maintain({ forMs: 60_000 }), 400, 'malformed-request');
    expectProblem(await maintain({ forMs: 8 * 86_400_000, reason: 'x' }), 400, 'malformed-request');
    expectProblem(await maintain({ forMs: 60_000, reason: 'x', node: 'pg-000000' }), 404, 'unknown-node');
    const begun = Date.now();
    const { body } = await maintain({ forMs: 60_000, reason: 'new switch' });
    expect(body['maintenance']).toMatchObject({ by: 'token:admin', reason: 'new switch' });
    expect(Date.parse(String(body['maintenance']?.['until'])) - begun).toBeGreaterThanOrEqual(60_000);
    const ofNode = await maintain({ forMs: 60_000, reason: 'new disk', node: nodes[1]?.name });
    expect((ofNode.body['nodes'] as unknown as { maintenance?: { reason: string } }[]).map(({ maintenance }) => maintenance?.reason)).toEqual([undefined, 'new disk', undefined]);
    expect((await factsOf(id)).at(-1)).toMatchObject({ type: 'MaintenanceBegan', data: { subjectId: nodes[1]?.id }, meta: { actor: 'token:admin', reason: 'new disk' } });
    expect((await maintain({ forMs: 0 })).body).not.toHaveProperty('maintenance');
    expect((await api.get('/clusters/resting')).body['nodes']).toEqual(expect.arrayContaining([expect.objectContaining({ name: nodes[1]?.name, maintenance: expect.anything() })]));
  });
});

describe('names by which clients come', () => {
  it('are given with the cluster or later, are facts, and must be names', async () => {
    const id = await deploy('by-names', { alternativeNames: ['db.example.com'] });
    await api.facts.deployed(id);
    expect((await api.get('/clusters/by-names')).body.alternativeNames).toEqual(['db.example.com']);
    expectProblem(await api.request('PUT', '/clusters/by-names/settings', { alternativeNames: ['https://db'] }), 422, 'invalid-alternative-names');
    expect(await api.request('PUT', '/clusters/by-names/settings', { alternativeNames: ['203.0.113.10'] })).toMatchObject({ status: 200, body: { alternativeNames: ['203.0.113.10'] } });
    expect((await factsOf(id)).at(-1)).toMatchObject({ type: 'SettingsChanged', data: { alternativeNames: ['203.0.113.10'] } });
  });
});
