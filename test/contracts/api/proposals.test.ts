// Propose and approve, through the API and the command line. The facts that a worker would record are written by the test.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join as joinPath } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { EventStoreUnavailable, OPEN_PER_PROPOSER_MAX, PROPOSAL_VALID_MS, PROPOSE_ONLY } from '@holdfast/domain';
import { runCommandLine } from '../../support/command-line.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import { bearer, browserAfter, inProject, join, OWN_PAGE, secretInLink, tokenOf, type Headers } from './api.people-support.js';

let api: ApiHarness;
let home: string;
/** Each test has a project with the cluster shop, the owners ana and bob, and a proposing token that ana has made for a service account. */
let project: string;
let [ana, bob, agent]: [Headers, Headers, Headers] = [{}, {}, {}];
let clusterId: string;
let nodes: { id: string; name: string }[];

const deploy = async (): Promise<void> => {
  clusterId = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 3 }, ana)).body.operation.cluster.id;
  ({ nodes } = await api.facts.deployed(clusterId));
};

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
  await api.app.listen(0, '127.0.0.1');
  home = mkdtempSync(joinPath(tmpdir(), 'holdfast-proposals-'));
}, 60_000);
beforeEach(async () => {
  project = `p-${randomUUID().slice(0, 8)}`;
  await api.post('/projects', { name: project });
  [ana, bob] = [await join(api, project, 'ana', 'owner'), await join(api, project, 'bob', 'owner')];
  await api.post('/service-accounts', { name: 'robot', role: 'admin' }, ana);
  agent = await tokenOf(api, ana, { name: 'agent', serviceAccount: 'robot', permissions: PROPOSE_ONLY });
  await deploy();
});
afterEach(() => void jest.restoreAllMocks());
afterAll(async () => {
  await api.close();
  rmSync(home, { recursive: true });
});

type Proposal = Reply['body'];
const STOP = { operation: 'stop-cluster', cluster: 'shop', reason: 'to save money' };
const propose = async (by = agent, wish: object = STOP): Promise<Proposal> => {
  const { status, body } = await api.post('/proposals', wish, by);
  expect({ status, body }).toMatchObject({ status: 201 });
  return body;
};
const approve = ({ id, planHash, nameToType: confirm }: Proposal, by: Headers): Promise<Reply> => api.post(`/proposals/${id}/approve`, { planHash, confirm }, by);
const show = async ({ id }: Proposal, by = bob): Promise<Proposal> => (await api.get(`/proposals/${id}`, by)).body;
/** The operations of the cluster after its deployment. */
const accepted = async () => (await api.store.readStream(`cluster-${clusterId}`)).filter(({ type }) => type === 'OperationAccepted').slice(1);
const removeNode = (): Promise<void> => api.facts.append(clusterId, { type: 'NodeRemoved', data: { clusterId, nodeId: nodes[2]!.id } });
const setFourEyes = async (enabled: boolean, by: Headers) => (await api.request('PUT', '/four-eyes', { enabled }, by)).body;

describe('a proposal', () => {
  it('changes nothing until it is approved, and then runs in the name of the approver', async () => {
    const proposal = await propose();
    expect([proposal, await accepted()]).toMatchObject([{ state: 'open', actor: `token:${project}/agent`, cluster: { id: clusterId }, nameToType: 'shop', isYours: true }, []]);
    expectProblem(await approve({ ...proposal, nameToType: undefined }, ana), 422, 'wrong-confirmation');
    const { operation, position } = (await approve(proposal, ana)).body;
    const meta = { actor: `person:${project}/ana`, reason: `Proposal ${proposal.id} of token:${project}/agent: to save money` };
    expect(await accepted()).toMatchObject([{ data: { operationId: operation.id, plan: proposal.plan }, meta }]);
    expect(await show(proposal)).toMatchObject({ state: 'approved', decision: { actor: `person:${project}/ana`, operationId: operation.id } });
    await api.getSeen(`/audit?minPosition=${position}`);
    expect((await api.get(`/audit?text=${proposal.id}&cluster=shop`, ana)).body.items.map(({ type }: Proposal) => type)).toEqual(['OperationAccepted', 'ProposalApproved', 'ProposalMade']);
    expect((await api.get(`/audit?text=${proposal.id}`)).body.items).toEqual([]);
  });

  it('may be of a deployment or a node, and is refused as its plan would be', async () => {
    const deployment = await propose(agent, { operation: 'deploy-cluster', input: { name: 'other', engine: 'postgresql', version: '18' } });
    expect((await approve(deployment, ana)).body.operation).toMatchObject({ cluster: { name: 'other' }, planHash: deployment.planHash });
    const promotion = await propose(agent, { operation: 'promote-node', cluster: 'shop', input: { node: nodes[1]!.name } });
    expect([promotion.nameToType, (await approve(promotion, ana)).status]).toEqual([nodes[1]!.name, 202]);
    expectProblem(await api.post('/proposals', { operation: 'promote-node', cluster: 'shop', input: { node: 'nobody' } }, agent), 404, 'unknown-node');
    expectProblem(await api.post('/proposals', { operation: 'stop-cluster' }, agent), 400, 'malformed-request');
    expectProblem(await api.post('/proposals', { ...STOP, input: { password: 'x' } }, agent), 400, 'malformed-request');
    expectProblem(await api.post('/proposals', { ...STOP, planHash: '0'.repeat(64) }, agent), 412, 'plan-changed');
  });

  it('shows the new plan beside the old one when the cluster has changed, and only the new one can be approved', async () => {
    const proposal = await propose();
    await removeNode();
    const { plan, newPlan } = await show(proposal);
    expect([plan.nodesTouched.length, newPlan.plan.nodesTouched.length]).toEqual([3, 2]);
    expect(expectProblem(await approve(proposal, ana), 412, 'plan-changed')).toMatchObject(newPlan);
    expect((await approve({ ...proposal, planHash: newPlan.planHash }, ana)).status).toBe(202);
    expect(await show(proposal)).toMatchObject({ planHash: proposal.planHash, decision: { planHash: newPlan.planHash } });
  });

  it('does not hit a later cluster of the same name', async () => {
    const proposal = await propose();
    await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    await deploy();
    expect((await show(proposal)).whyNot).toContain('shop is deleted');
    expectProblem(await approve(proposal, ana), 409, 'cluster-deleted');
  });

  it('is decided once, also by several at the same time, and also after its operation has ended', async () => {
    const proposal = await propose(agent, { operation: 'reboot-node', cluster: 'shop', input: { node: nodes[1]!.name } });
    const replies = await Promise.all([ana, ana, bob, bob].map((by) => approve(proposal, by)));
    expect(replies.map(({ body }) => body.code ?? 'accepted').sort()).toEqual(['accepted', 'proposal-decided', 'proposal-decided', 'proposal-decided']);
    await api.facts.succeeded(clusterId);
    expectProblem(await approve(proposal, ana), 409, 'proposal-decided');
    const second = await propose();
    const [approval, rejection] = await Promise.all([approve(second, ana), api.post(`/proposals/${second.id}/reject`, {}, bob)]);
    expect([approval.status, rejection.status, (await accepted()).length]).toEqual(approval.status === 202 ? [202, 409, 2] : [409, 200, 1]);
  });

  it('is open again when the cluster changes between the approval and the acceptance', async () => {
    const proposal = await propose();
    const append = api.store.append.bind(api.store);
    jest.spyOn(api.store, 'append').mockImplementationOnce(async (...args) => (await removeNode(), append(...args)));
    expectProblem(await approve(proposal, ana), 412, 'plan-changed');
    expect([await show(proposal), await accepted()]).toMatchObject([{ state: 'open', newPlan: {} }, []]);
  });

  it('is spent, and says so, when the event store fails between the two', async () => {
    const proposal = await propose();
    const append = api.store.append.bind(api.store);
    jest.spyOn(api.store, 'append').mockImplementationOnce(append).mockRejectedValueOnce(new EventStoreUnavailable('It is away.'));
    expect((await approve(proposal, ana)).status).toBe(503);
    jest.spyOn(api.store, 'now').mockResolvedValue(new Date(Date.now() + 600_000));
    expect([(await show(proposal)).state, (await approve(proposal, ana)).status, await accepted()]).toEqual(['interrupted', 409, []]);
  });

  it('expires, is made once for a key, and is one of a bounded number', async () => {
    const keyed = { ...agent, 'idempotency-key': 'k' };
    const [first, again] = await Promise.all([propose(keyed), propose(keyed)]);
    expect(again.id).toBe(first.id);
    expectProblem(await api.post('/proposals', { operation: 'add-node', cluster: 'shop' }, keyed), 409, 'idempotency-key-reused');
    const replies = await Promise.all(Array.from({ length: OPEN_PER_PROPOSER_MAX }, () => api.post('/proposals', STOP, agent)));
    expect(replies.flatMap(({ body }) => body.code ?? [])).toEqual(['too-many-proposals']);
    jest.spyOn(api.store, 'now').mockResolvedValue(new Date(Date.now() + PROPOSAL_VALID_MS + 1_000));
    expectProblem(await approve(first, ana), 409, 'proposal-expired');
    expect((await api.get('/proposals?state=expired', ana)).body.items).toHaveLength(OPEN_PER_PROPOSER_MAX);
    await propose();
  });

  it('does not exist for another project', async () => {
    const { id, planHash } = await propose();
    expectProblem(await api.get(`/proposals/${id}`), 404, 'unknown-proposal');
    for (const verb of ['approve', 'reject', 'withdraw']) expectProblem(await api.post(`/proposals/${id}/${verb}`, verb === 'approve' ? { planHash } : {}), 404, 'unknown-proposal');
    expectProblem(await api.post('/proposals', { ...STOP, cluster: clusterId }), 404, 'unknown-cluster');
    expectProblem(await api.get(`/facts/proposals-${project}`), 404, 'unknown-stream');
  });

  it('is refused with a secret in its input, which reaches no fact, answer or log', async () => {
    const input = { host: 'db.example.org', port: 5432, user: 'app', password: 'hunter2-of-a-proposal' };
    const problem = expectProblem(await api.post('/proposals', { operation: 'configure-migration', cluster: 'shop', input }, agent), 422, 'secret-in-proposal');
    expect(JSON.stringify([problem, api.log, await api.store.readStream(`proposals-${project}`)])).not.toContain(input.password);
  });
});

describe('an approval is refused', () => {
  it('from the proposer and from their tokens, whichever of them has proposed', async () => {
    const ofAna = await tokenOf(api, ana, { name: 'laptop' });
    for (const proposer of [ana, ofAna]) {
      const proposal = await propose(proposer);
      for (const approver of [ana, ofAna]) expectProblem(await approve(proposal, approver), 403, 'own-proposal');
    }
    const parent = bearer((await api.newToken()).token);
    const grandchild = await tokenOf(api, await tokenOf(api, parent, { name: `child-${project}` }), { name: `grandchild-${project}` });
    expectProblem(await approve(await propose({ ...parent, ...inProject(project) }), { ...grandchild, ...inProject(project) }), 403, 'own-proposal');
  });

  it('from a service account', async () => {
    const proposal = await propose(bob);
    const robot = await tokenOf(api, ana, { name: 'mighty', serviceAccount: 'robot' });
    expectProblem(await approve(proposal, robot), 403, 'person-required');
    expectProblem(await api.post(`/proposals/${proposal.id}/reject`, {}, robot), 403, 'person-required');
  });

  it("from somebody who lacks one of the operation's permissions at that moment", async () => {
    const [stop, rotation] = [await propose(), await propose(agent, { operation: 'rotate-credentials', cluster: 'shop', input: { login: 'administrator' } })];
    expect((await show(stop)).whyNot).toBeUndefined();
    await api.request('PUT', '/members/bob', { role: 'operator' }, ana);
    expect(expectProblem(await approve(stop, bob), 403, 'forbidden').detail).toContain('cluster.stop');
    expect(expectProblem(await approve(rotation, bob), 403, 'forbidden').detail).toContain('credentials.administrator');
    expect([(await show(stop)).whyNot, await accepted()]).toEqual([expect.stringContaining('cluster.stop'), []]);
  });
});

describe('a person’s own agent', () => {
  let own: Headers;
  beforeEach(async () => {
    own = await tokenOf(api, ana, { name: 'assistant', agent: true });
  });

  it('is marked as one, and that person approves what it proposes', async () => {
    const proposal = await propose(own);
    expect([proposal.byAgent, (await propose(agent)).byAgent, (await propose(ana)).byAgent]).toEqual([true, true, undefined]);
    expectProblem(await approve(proposal, own), 403, 'forbidden');
    expect((await approve(proposal, ana)).status).toBe(202);
  });

  it('is not a second person under four eyes', async () => {
    const proposal = await propose(own);
    await setFourEyes(true, ana);
    for (const by of [ana, await tokenOf(api, ana, { name: 'laptop' })]) expectProblem(await approve(proposal, by), 403, 'own-proposal');
    expect((await approve(proposal, bob)).status).toBe(202);
  });

  it('withdraws only its own proposals, as that person can', async () => {
    const withdraw = async (of: Headers, by: Headers): Promise<number> => (await api.post(`/proposals/${(await propose(of)).id}/withdraw`, {}, by)).status;
    expect([await withdraw(own, own), await withdraw(own, ana), await withdraw(ana, own), await withdraw(own, bob)]).toEqual([200, 200, 403, 403]);
  });

  it('reads what a diagnosis needs but no secret, also in a session', async () => {
    const code = secretInLink(await api.post('/sign-in-links', {}, own));
    for (const by of [own, browserAfter(await api.post('/session', { code }, OWN_PAGE))]) {
      for (const path of ['/clusters/shop', '/clusters/shop/metrics', '/alerts', '/audit']) expect([path, (await api.get(path, by)).status]).toEqual([path, 200]);
      for (const part of ['credentials', 'users/password', `nodes/${nodes[0]!.name}/logs`]) {
        expectProblem(await api.get(`/clusters/shop/${part}`, by), 403, 'forbidden');
      }
      expectProblem(await api.post('/tokens', { name: 'more' }, by), 403, 'forbidden');
      expect((await api.get('/session', by)).body.permissions).not.toContain('query.text');
    }
  });

  it('cannot be given other permissions, or be made by a viewer', async () => {
    expectProblem(await api.post('/tokens', { name: 'both', agent: true, permissions: ['node.add'] }, ana), 400, 'malformed-request');
    expectProblem(await api.post('/tokens', { name: 'more', agent: true }, await join(api, project, 'vic', 'viewer')), 403, 'beyond-own-permissions');
  });
});

it('with `reuse`, the same wish finds its open proposal, also at the same time and from somebody else', async () => {
  const wish = { operation: 'remove-node', cluster: 'shop', input: { node: nodes[2]!.name }, reuse: true };
  const [first, ...others] = await Promise.all([agent, agent, ana].map((by) => propose(by, wish)));
  expect(others.map(({ id }) => id)).toEqual([first.id, first.id]);
  expect((await propose(agent, { ...wish, input: { node: nodes[1]!.name } })).id).not.toBe(first.id);
  const blind = await tokenOf(api, bob, { name: 'blind', permissions: ['proposal.create'] });
  expect((await propose(blind, wish)).id).not.toBe(first.id);
  await api.post(`/proposals/${first.id}/reject`, {}, bob);
  expect((await propose(agent, wish)).state).toBe('open');
});

it('a proposing token changes nothing by any other route', async () => {
  agent = await tokenOf(api, ana, { name: 'assistant', agent: true });
  const { paths } = (await api.get('/openapi.json')).body as { paths: Record<string, Record<string, { 'x-permission': string }>> };
  const { operation } = (await api.post('/clusters/shop/nodes', {}, ana)).body;
  const ids: Record<string, string> = { cluster: 'shop', node: nodes[1]!.name, operation: operation.id, proposal: (await propose(ana)).id, token: 'agent' };
  const before = await api.factCount();
  const notRefused: string[] = [];
  for (const [path, methods] of Object.entries(paths)) {
    for (const [method, { 'x-permission': permission }] of Object.entries(methods)) {
      // Signing in and out concerns only the token's own sessions, which have its permissions.
      if (method === 'get' || (['public', 'signed-in'].includes(permission) && /^\/v1\/(?:session|sign-in|oidc|device-logins)/.test(path))) continue;
      const { status } = await api.request(method.toUpperCase() as 'POST', `/${path.replaceAll(/\{(\w+)\}/g, (_, name: string) => ids[name] ?? 'x')}`, path.endsWith('/settings') ? { autoFailover: false } : {}, agent);
      if (status !== 403) notRefused.push(`${method} ${path}`);
    }
  }
  const planning = ['clusters/{cluster}/backup-retention/plan', 'clusters/{cluster}/plans', 'comparisons', 'plans'];
  expect(notRefused.sort()).toEqual([...planning, 'proposals'].map((path) => `post /v1/${path}`));
  expect([await api.factCount(), (await api.get('/clusters/shop/credentials', agent)).status]).toEqual([before, 403]);
});

describe('four eyes', () => {
  it('make a dangerous operation wait for a second person, who is not behind the proposing token', async () => {
    expect(await setFourEyes(true, ana)).toEqual({ enabled: true });
    expectProblem(await api.post('/clusters/shop/stop', { confirm: 'shop' }, ana), 403, 'approval-required');
    expectProblem(await api.post('/clusters/shop/stop', { confirm: 'shop' }, inProject(project)), 403, 'approval-required');
    expectProblem(await api.post('/clusters/shop/nodes', { replace: nodes[2]!.name }, ana), 403, 'approval-required');
    const proposal = await propose();
    expectProblem(await approve(proposal, ana), 403, 'own-proposal');
    expect((await approve(proposal, bob)).status).toBe(202);
  });

  it('delay neither a failover nor what is safe', async () => {
    await setFourEyes(true, ana);
    expect((await api.post('/clusters/shop/fail-over', { confirm: 'shop' }, ana)).status).toBe(202);
    await api.facts.succeeded(clusterId);
    expect((await api.request('PUT', '/clusters/shop/settings', { terminationProtection: true }, ana)).status).toBe(200);
    expect((await api.post('/clusters/shop/migrations/current/roll-back', { confirm: 'shop' }, ana)).status).toBe(409);
    expect((await api.post('/clusters/shop/nodes', {}, ana)).status).toBe(202);
  });

  it('are not ended by one person', async () => {
    await setFourEyes(true, ana);
    for (const by of [ana, await tokenOf(api, ana, { name: 'laptop' })]) expect(await setFourEyes(false, by)).toMatchObject({ enabled: true, endedBy: `person:${project}/ana` });
    expectProblem(await api.post('/clusters/shop/stop', { confirm: 'shop' }, ana), 403, 'approval-required');
    expect(await setFourEyes(false, bob)).toEqual({ enabled: false });
    expect((await api.post('/clusters/shop/stop', { confirm: 'shop' }, ana)).status).toBe(202);
  });
});

it('the command line proposes, shows what has changed, and approves only a plan that was named', async () => {
  const as = (token: string) => async (...argv: string[]) => {
    writeFileSync(joinPath(home, 'admin-token'), token);
    return runCommandLine({ HOLDFAST_HOME: home, HOLDFAST_API_URL: await api.app.getUrl() }, ...argv);
  };
  const admin = as(api.token);
  clusterId = (await api.post('/clusters', { name: 'own', engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster.id;
  ({ nodes } = await api.facts.deployed(clusterId));
  const script = as((await admin('tokens', 'create', 'script', '--propose-only')).out);
  expect(await script('clusters', 'stop', 'own', '--confirm', 'own')).toMatchObject({ code: 2, err: expect.stringContaining('forbidden') });
  const assistant = as((await admin('tokens', 'create', 'assistant', '--agent')).out);
  const proposeStop = async (by = script): Promise<string> => (await by('clusters', 'stop', 'own', '--propose', '--reason', 'idle\u001b[2J')).out.trim();
  const [id, rejected, withdrawn] = [await proposeStop(assistant), await proposeStop(), await proposeStop()];
  expect((await admin('proposals', 'show', id)).out).toContain('Proposed by token:assistant (an agent)');
  await admin('proposals', 'reject', rejected);
  await script('proposals', 'withdraw', withdrawn);
  expect((await script('proposals', 'list')).out.trim().split('\n').map((line) => line.split('\t')[1])).toEqual(['withdrawn', 'rejected', 'open']);
  expect(await admin('proposals', 'approve', id, '--confirm', 'own')).toMatchObject({ code: 2, err: expect.stringContaining('confirmation-required') });
  await removeNode();
  const { code, err } = await admin('proposals', 'approve', id, '--confirm', 'own', '--yes');
  expect([code, err.includes('\u001b'), err, await accepted()]).toEqual([2, false, expect.stringMatching(new RegExp(`\\n- .*${nodes[2]!.name}[^]*Current plan:[^]*\\n\\+ `)), []]);
  const planHash = /--plan-hash (\w+)\n$/.exec(err)![1]!;
  expect(await admin('proposals', 'approve', id, '--confirm', 'own', '--plan-hash', planHash)).toMatchObject({ code: 0, out: expect.stringMatching(/^stop-cluster\.own\./) });
  expect([(await admin('proposals', 'four-eyes', 'on')).out, (await admin('proposals', 'four-eyes', 'off')).out]).toEqual([
      expect.stringMatching(/is on\.\n$/),
      expect.stringMatching(/^The four-eyes rule is on until /),
    ]);
});
