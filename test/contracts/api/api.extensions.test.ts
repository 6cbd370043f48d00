// The consent to extensions that may let a user become a superuser, and the list of what can be added. The worker that asks the nodes is a fake.
import { randomBytes, randomUUID } from 'node:crypto';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { PROPOSE_ONLY, recordBackups, type Secrets } from '@holdfast/domain';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, type Reply } from './api.harness.js';
import { inProject, join, tokenOf, type Headers } from './api.people-support.js';

const REPACK = { extensions: ['repack'], allowSuperuser: true };
let api: ApiHarness;
let [owner, admin, operator]: [Headers, Headers, Headers] = [{}, {}, {}];
let clusterId: string;
let installation: Headers;

const add = (body: object, by: Headers): Promise<Reply> => api.post('/clusters/shop/extensions', body, by);
const outcomeOf = ({ status, body }: Reply): string => `${status} ${body.errors?.[0]?.code ?? body.code ?? 'accepted'}`;

const request = (name: string, more: object, by: Headers): Promise<Reply> =>
  api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 2, provider: 'docker', noBackups: true, ...more }, by);
const deploy = async (name: string, more: object, by: Headers): Promise<string> => {
  const { id } = (await request(name, more, by)).body.operation.cluster;
  await api.facts.deployed(id);
  return id;
};

beforeAll(async () => {
  const versions = async (): Promise<string[]> => ['18'];
  api = await ApiHarness.open({
    backsUpByDefault: true,
    backups: new FakeBackups(new FakeWorld(), () => new Date()).ports,
    versionSources: { local: versions, docker: versions },
    secrets: { get: (...given) => secrets.get(...given), put: (...given) => secrets.put(...given), ensure: (...given) => secrets.ensure(...given) },
  });
  const secrets: Secrets = new PostgresSecrets(api.store.pool, randomBytes(32));
  api.project();
}, 60_000);
beforeEach(async () => {
  const project = `p-${randomUUID().slice(0, 8)}`;
  await api.post('/projects', { name: project });
  [owner, admin, operator] = [await join(api, project, 'ana', 'owner'), await join(api, project, 'bob', 'admin'), await join(api, project, 'eve', 'operator')];
  [installation, clusterId] = [inProject(project), await deploy('shop', {}, admin)];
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
  expect(outcomeOf(await request('maps', { extensions: ['plsh'] }, admin))).toBe('422 superuser-consent-required');
  expect(outcomeOf(await request('maps', REPACK, await tokenOf(api, admin, { name: 'ci', permissions: ['cluster.create'] })))).toBe('403 forbidden');
  expect((await request('maps', REPACK, admin)).body.warnings[0]).toContain('You consent');
});

describe('a member cannot give it where a superuser reaches other projects', () => {
  const REFUSED = { status: 403, body: { detail: expect.stringContaining('installation token') } };
  const useDefault = (name: string, by: Headers): Promise<Reply> => api.post(`/clusters/${name}/backup-repository/default`, {}, by);
  const restore = (name: string, more: object): Promise<Reply> => api.post('/clusters/maps/restores', { name, backup: 'b-1', ...more }, owner);
  const setDefault = async (scope: string, by: Headers): Promise<void> => {
    const repository = { kind: 's3', url: `s3://${scope}`, login: { accessKeyId: scope, secretAccessKey: scope } };
    expect((await api.request('PUT', `/default-repositories/${scope}`, repository, by)).status).toBe(200);
  };
  const recordBackup = (id: string): Promise<unknown> =>
    recordBackups(api.store, { clusterId: id, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, ({ repositories }) => {
      const [at, shape] = [new Date().toISOString(), { version: '18', mode: 'primary-replica', nodes: 2, supportLevel: 1 } as const];
      const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }] as const;
      const backup = { id: 'b-1', repositoryId: String(repositories[0]?.id), origin: 'last', startedAt: at, durationMs: 1, shape, parts } as const;
      return [{ type: 'BackupTaken', data: { backup } }];
    });
  beforeAll(() => setDefault('installation', {}));

  it('on a provider without terminals, also by approving a proposal', async () => {
    expect(await request('maps', { ...REPACK, provider: 'local' }, owner)).toMatchObject(REFUSED);
    await deploy('maps', { provider: 'local' }, owner);
    expect(await api.post('/clusters/maps/extensions', REPACK, owner)).toMatchObject(REFUSED);
    const { id, planHash } = (await api.post('/proposals', { operation: 'add-extensions', cluster: 'maps', input: REPACK }, operator)).body;
    expect(await api.post(`/proposals/${id}/approve`, { planHash }, owner)).toMatchObject(REFUSED);
    expect(outcomeOf(await api.post('/clusters/maps/extensions', REPACK, installation))).toBe('202 accepted');
  });

  it('beside the login of the installation’s default repository, whichever comes first', async () => {
    expect(await request('maps', { ...REPACK, noBackups: undefined }, owner)).toMatchObject(REFUSED);
    expect((await useDefault('shop', owner)).status).toBe(200);
    expect(await add(REPACK, owner)).toMatchObject(REFUSED);
    await deploy('maps', REPACK, owner);
    expect(await useDefault('maps', owner)).toMatchObject(REFUSED);
    await deploy('stock', {}, owner);
    expect(outcomeOf(await api.post('/clusters/stock/extensions', REPACK, owner))).toBe('202 accepted');
    expect(await useDefault('stock', owner)).toMatchObject(REFUSED);
  });

  it('by copying a cluster that has it', async () => {
    await setDefault('project', owner);
    const id = await deploy('maps', REPACK, owner);
    expect((await useDefault('maps', owner)).status).toBe(200);
    await recordBackup(id);
    expect(outcomeOf(await restore('own', {}))).toBe('202 accepted');
    expect(await restore('here', { provider: 'local' })).toMatchObject(REFUSED);
    await api.request('DELETE', '/default-repositories/project', {}, owner);
    expect(await restore('shared', {})).toMatchObject(REFUSED);
  });

  it('but can restore a cluster to which the installation has consented', async () => {
    const id = await deploy('maps', { ...REPACK, provider: 'local' }, installation);
    expect((await useDefault('maps', installation)).status).toBe(200);
    await recordBackup(id);
    expect(outcomeOf(await restore('again', {}))).toBe('202 accepted');
  });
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
