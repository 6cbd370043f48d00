// Who may connect to a cluster, as it is asked for and told.
import { clusterStream } from '@holdfast/domain';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';

let api: ApiHarness;
let clusterId: string;
beforeAll(async () => {
  api = await ApiHarness.open();
  clusterId = (await api.post('/clusters', { name: 'listed', engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster.id;
  await api.facts.deployed(clusterId);
}, 60_000);
afterAll(() => api.close());

const put = (allow: unknown, more: object = {}): Promise<Reply> => api.request('PUT', '/clusters/listed/allowlist', { allow, ...more });
const change = (allowlist: readonly string[]): Promise<unknown> => api.facts.succeeded(clusterId, { type: 'AllowlistChanged', data: { clusterId, allowlist } });
/** Requests of these tests come from here, and so would clients. */
const ME = '127.0.0.1';

describe('a list of who may connect', () => {
  it('is accepted in canonical form, and shown once it is in force', async () => {
    expect((await api.get('/clusters/listed/allowlist')).body).toEqual({ allow: [], you: ME, youMayConnect: true, notYetOn: [] });
    const reply = await put([`::ffff:${ME}`, '203.0.113.0/24', '203.0.113.7', '2001:DB8::/32', '203.0.113.0/24'], { reason: 'the office' });
    expect(reply.status).toBe(202);
    const allow = [ME, '203.0.113.0/24', '2001:db8::/32'];
    expect((await api.get(`/operations/${reply.body.operation.id}`)).body.input).toEqual({ allow });
    await change(allow);
    expect((await api.get('/clusters/listed/allowlist')).body).toEqual({ allow, you: ME, youMayConnect: true, notYetOn: [] });
    expect((await api.store.readStream(clusterStream(clusterId))).filter(({ type }) => type === 'AllowlistChanged')).toHaveLength(1);
  });
  it('is refused with everything that is wrong in it', async () => {
    const problem = expectProblem(await put(['10.0.0.300', ME, '10.0.0.5/24', 'example.org', '::1/129']), 400, 'malformed-request');
    expect(problem.errors.map(({ field, code }: { field: string; code: string }) => `${field} ${code}`)).toEqual(['allow.0 not-a-network', 'allow.2 host-bits-set', 'allow.3 not-a-network', 'allow.4 not-a-network']);
    expect(problem.detail).toContain('10.0.0.0/24');
    expectProblem(await put(10), 400, 'malformed-request');
    expectProblem(await api.request('PUT', '/clusters/listed/allowlist', {}), 400, 'malformed-request');
  });
  it('is refused when it locks out who gives it, in a plan, too, unless they agree', async () => {
    expect(expectProblem(await put(['203.0.113.0/24']), 422, 'locks-you-out').detail).toContain(ME);
    const planned = (input: object): Promise<Reply> => api.post('/clusters/listed/plans', { operation: 'restrict-access', input });
    expectProblem(await planned({ allow: ['203.0.113.0/24'] }), 422, 'locks-you-out');
    expect((await planned({ allow: ['203.0.113.0/24'], allowLockout: true })).body.plan.warnings).toEqual(
      [`Removed from the allowlist: ${ME}, 2001:db8::/32.`, 'are closed', 'read-write and read-only addresses only'].map((words) => expect.stringContaining(words)),
    );
  });
  it('means everybody when it is empty, and the plan says so; never by the way', async () => {
    const { plan } = (await api.post('/clusters/listed/plans', { operation: 'restrict-access', input: { allow: [] } })).body;
    expect(plan.steps[0].title).toContain('Allow any address');
    expect(plan.warnings).toEqual([expect.stringContaining('Removed from the allowlist'), expect.stringContaining('The cluster is open')]);
    expect(expectProblem(await put([ME, '0.0.0.0/0']), 422, 'means-everybody').detail).toContain('access open');
    expect(expectProblem(await put(['::/0', '0.0.0.0/0']), 422, 'invalid-request').errors).toHaveLength(2);
  });
  it('has at most ten thousand entries', async () => {
    const many = Array.from({ length: 10_001 }, (_, at) => `2001:db8:${at.toString(16)}:1234:5678:9abc:def0:0/112`);
    const input = (allow: readonly string[]) => ({ operation: 'restrict-access', input: { allow, allowLockout: true } });
    expect((await api.post('/clusters/listed/plans', input(many.slice(1)))).body.plan.steps[0].title).toContain('the 10000 listed');
    expect(expectProblem(await api.post('/clusters/listed/plans', input(many)), 400, 'malformed-request').detail).toContain('at most 10000');
  });
  it('may be given with a deployment', async () => {
    const body = { name: 'born-shut', engine: 'postgresql', version: '18', nodes: 1 };
    expectProblem(await api.post('/clusters', { ...body, allow: ['203.0.113.0/24'] }), 422, 'locks-you-out');
    const reply = await api.post('/clusters', { ...body, allow: ['203.0.113.0/24'], allowLockout: true });
    const [requested] = await api.store.readStream(clusterStream(reply.body.operation.cluster.id));
    expect(requested?.data).toMatchObject({ allowlist: ['203.0.113.0/24'] });
    expect(requested?.data).not.toHaveProperty('allowLockout');
    expect((await api.get('/clusters/born-shut/allowlist')).body).toMatchObject({ allow: ['203.0.113.0/24'] });
  });
});

it('the own address is told', async () => expect((await api.get('/me/address')).body).toEqual({ address: ME }));
