// The consent to extensions that may let a user become a superuser, and the list of what can be added. The worker that asks the nodes is a fake.
import { randomUUID } from 'node:crypto';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, jest } from '@jest/globals';
import { PROPOSE_ONLY } from '@holdfast/domain';
import { ApiHarness, type Reply } from './api.harness.js';
import { join, tokenOf, type Headers } from './api.people-support.js';

const REPACK = { extensions: ['repack'], allowSuperuser: true };
let api: ApiHarness;
let [owner, admin, operator]: [Headers, Headers, Headers] = [{}, {}, {}];
let clusterId: string;

const add = (body: object, by: Headers): Promise<Reply> => api.post('/clusters/shop/extensions', body, by);
const outcomeOf = ({ status, body }: Reply): string => `${status} ${body.errors?.[0]?.code ?? body.code ?? 'accepted'}`;

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
}, 60_000);
beforeEach(async () => {
  const project = `p-${randomUUID().slice(0, 8)}`;
  await api.post('/projects', { name: project });
  [owner, admin, operator] = [await join(api, project, 'ana', 'owner'), await join(api, project, 'bob', 'admin'), await join(api, project, 'eve', 'operator')];
  clusterId = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 2 }, admin)).body.operation.cluster.id;
  await api.facts.deployed(clusterId);
});
afterEach(() => void jest.restoreAllMocks());
afterAll(() => api.close());

it('an operator adds what needs no consent', async () => {
  const extensions = ['auto_explain', 'pg_cron', 'pgaudit', 'postgis', 'pgvector', 'partman', 'hypopg'];
  expect(outcomeOf(await add({ extensions }, operator))).toBe('202 accepted');
});

it('the others need the explicit consent of an administrator, which the plan and the audit show', async () => {
  expect(outcomeOf(await add({ extensions: ['pg_repack'] }, admin))).toBe('422 superuser-consent-required');
  expect(outcomeOf(await add({ extensions: ['pg_squeeze'] }, admin))).toBe('422 unknown-extension');
  expect(outcomeOf(await add(REPACK, operator))).toBe('403 forbidden');
  const { body } = await add(REPACK, admin);
  expect(body.warnings[0]).toMatch(/^pg_repack runs statements of its users as the superuser\. You consent/);
  const { items } = (await api.get(`/audit?minPosition=${body.position}`, admin)).body;
  expect(JSON.stringify(items)).toContain('"allowSuperuser":true');
});

it('so does a deployment', async () => {
  const deploy = (more: object, by = admin): Promise<Reply> => api.post('/clusters', { name: 'maps', engine: 'postgresql', ...more }, by);
  expect(outcomeOf(await deploy({ extensions: ['plsh'] }))).toBe('422 superuser-consent-required');
  expect(outcomeOf(await deploy(REPACK, await tokenOf(api, admin, { name: 'ci', permissions: ['cluster.create'] })))).toBe('403 forbidden');
  expect((await deploy(REPACK)).body.warnings[0]).toContain('You consent');
});

it('a proposing token can only ask for it, and an operator cannot approve', async () => {
  await api.post('/service-accounts', { name: 'robot', role: 'admin' }, owner);
  const agent = await tokenOf(api, owner, { name: 'agent', serviceAccount: 'robot', permissions: PROPOSE_ONLY });
  expect(outcomeOf(await add(REPACK, agent))).toBe('403 forbidden');
  const { id, planHash } = (await api.post('/proposals', { operation: 'add-extensions', cluster: 'shop', input: REPACK }, agent)).body;
  const approve = async (by: Headers): Promise<string> => outcomeOf(await api.post(`/proposals/${id}/approve`, { planHash }, by));
  expect([await approve(agent), await approve(operator), await approve(admin)]).toEqual(['403 forbidden', '403 forbidden', '202 accepted']);
});

it('a project with four eyes needs a second person for it', async () => {
  await api.request('PUT', '/four-eyes', { enabled: true }, owner);
  expect(outcomeOf(await add(REPACK, admin))).toBe('403 approval-required');
});

it('a file needs it for the run that adds the extension, and a lesser role does not get it', async () => {
  const compare = async (extensions: string[], allow: string[]): Promise<string> =>
    JSON.stringify((await api.post('/comparisons', { clusters: [{ name: 'shop', extensions }], allow }, operator)).body);
  expect(await compare(['pg_repack'], [])).toContain('"consent":"superuser"');
  expect(await compare(['pg_repack'], ['superuser'])).toContain('it lacks extension.allow-superuser');
  await add(REPACK, admin);
  await api.facts.succeeded(clusterId, { type: 'ExtensionsChanged', data: { clusterId, extensions: ['pg_repack'] } });
  expect(await compare(['pg_repack', 'hypopg'], ['superuser'])).toMatch(/^(?!.*uperuser).*Install hypopg/s);
});

it('the list has what the nodes’ sources have', async () => {
  const answers: Record<string, unknown> = {
    readExtensions: {},
    readExtensionPackages: [
      { name: 'hypopg', package: 'postgresql-18-hypopg', description: 'HypoPG' },
      { name: 'squeeze', package: 'postgresql-18-squeeze', description: 'Removes bloat' },
    ],
  };
  jest.spyOn(api.dependencies.nodes.workers, 'call').mockImplementation(async (name) => answers[name] as never);
  const { items } = (await api.get('/clusters/shop/extensions', operator)).body;
  expect(Object.fromEntries(items.map((item: { name: string }) => [item.name, item]))).toMatchObject({
    hypopg: { status: 'available', package: 'postgresql-18-hypopg', isInSources: true, needsConsent: false },
    squeeze: { description: 'Removes bloat', isInSources: true, needsConsent: true },
    pg_repack: { isInSources: false, needsConsent: true, risk: expect.stringContaining('superuser') },
  });
});
