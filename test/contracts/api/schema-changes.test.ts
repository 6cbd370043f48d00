// What holds a schema change to the file that was agreed to, on the real API. test/e2e/schema-change.e2e.test.ts has real servers.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { clusterStream, type SchemaReport } from '@holdfast/domain';
import { REHEARSED } from '../../../domain/src/schema/schema-change.test-support.js';
import { ApiHarness, expectProblem } from './api.harness.js';
import { bearer, join } from './api.people-support.js';

const TEXT = `alter table users add password text default 'none'`;
const REPORT: SchemaReport = {
  rehearsal: REHEARSED,
  at: '2027-01-01T00:00:00.000Z',
  units: [{ statements: [{ line: 1, text: TEXT }] }],
  fingerprints: [],
  queries: [],
};
let api: ApiHarness;
let clusterId: string;

const rehearsed = (id: string): Promise<unknown> => {
  const [data, meta] = [
    { clusterId, rehearsal: { ...REHEARSED, id } },
    { actor: 'system:test', correlationId: id },
  ];
  return api.store.append(clusterStream(clusterId), 'any', [{ id: crypto.randomUUID(), type: 'SchemaChangeRehearsed', schemaVersion: 1, data, meta }]);
};

beforeAll(async () => {
  api = await ApiHarness.open({ secrets: { put: async () => undefined, get: async () => JSON.stringify(REPORT), ensure: async () => '' } });
  clusterId = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster.id;
  await api.facts.deployed(clusterId);
  await rehearsed('first');
}, 60_000);
afterAll(() => api.close());

it('shows the whole file only to those who may see passwords', async () => {
  const textFor = async (...permissions: string[]): Promise<unknown> => {
    const { token } = await api.newToken({ permissions: ['query.read', ...permissions] });
    return (await api.get('/clusters/shop/schema/rehearsal', bearer(token))).body.statements[0].text;
  };
  expect(await textFor()).toBeUndefined();
  expect(await textFor('query.text')).toMatch(/default \[hidden]$/);
  expect(await textFor('query.text', 'credentials.administrator')).toBe(TEXT);
});

it('takes a request without an option for no repeat of a proposal with it', async () => {
  const propose = (input: object) => api.post('/proposals', { operation: 'change-schema', cluster: 'shop', input }, { 'idempotency-key': 'with-an-option' });
  const { id } = (await propose({ again: true })).body;
  expect((await propose({ again: true })).body.id).toBe(id);
  expectProblem(await propose({}), 409, 'idempotency-key-reused');
});

it('keeps a proposal and a scheduled change to their rehearsal', async () => {
  const propose = () => api.post('/proposals', { operation: 'change-schema', cluster: 'shop' }, { 'idempotency-key': 'the-same-request' });
  const { id, input } = (await propose()).body;
  expect([input, (await propose()).body.id]).toEqual([{ rehearsalId: 'first' }, id]);
  const day = new Date(Date.now() + 3 * 86_400_000).toLocaleDateString('en', { weekday: 'long', timeZone: 'UTC' }).toLowerCase();
  await api.request('PUT', '/clusters/shop/window', { day, time: '03:00' });
  expect((await api.post('/clusters/shop/schema/changes', { confirm: 'shop', inWindow: true })).status).toBe(202);
  expect((await api.store.readStream(clusterStream(clusterId))).at(-1)?.data).toMatchObject({ order: { request: { input: { rehearsalId: 'first' } } } });

  await rehearsed('second');
  const { planHash } = (await api.post('/clusters/shop/plans', { operation: 'change-schema' })).body;
  const approval = await api.post(`/proposals/${id}/approve`, { planHash, confirm: 'shop' }, await join(api, 'default', 'bob', 'admin'));
  expectProblem(approval, 409, 'rehearsal-replaced');
});
