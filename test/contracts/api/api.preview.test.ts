// Previews through the API. The catalogue need not have one, so tests take the evidence of PostgreSQL away.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { defaultPlanFor, MANIFEST } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';

const backups = new FakeBackups(new FakeWorld(), () => new Date());
const SHAPE = { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 };
const ORDER = { name: 'shop', engine: 'postgresql', ...SHAPE };
const UNTESTED = expect.stringMatching(/^Preview, not tested on a real server of PostgreSQL 18: mode primary-replica, .*point-in-time recovery/);
let api: ApiHarness;

const withoutEvidence = (): void => void jest.replaceProperty(specOf('postgresql'), 'tested', []);
const plan = (changes: object): Promise<Reply> => api.post('/plans', { operation: 'deploy-cluster', input: { ...ORDER, ...changes } });
const listed = async (): Promise<Reply['body']> => (await api.get('/catalogue/engines?search=postgresql')).body.items[0];

const manifestOf = (cluster: object, shape: object = {}): string => {
  const at = new Date().toISOString();
  const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }];
  return JSON.stringify({
    cluster: { ...ORDER, name: 'imported', replication: 'async', provider: 'local', region: 'local', plan: 'SMALL-1C-1G', ...cluster },
    backup: { id: 'b-1', origin: 'last', startedAt: at, durationMs: 1, shape: { ...SHAPE, ...shape }, parts },
  });
};
const importManifest = (manifest: string): Promise<Reply> => {
  backups.objects.set(`old/base/b-1/${MANIFEST}`, manifest);
  return api.post('/backups/import', { cluster: 'imported', key: 'key', repositories: [{ id: 'old', location: { kind: 's3', url: 's3://bucket' } }] });
};

beforeAll(async () => {
  api = await ApiHarness.open({ backups: backups.ports, secrets: { put: async () => undefined, get: async () => '{}', ensure: async () => 'key' } });
  api.project();
}, 60_000);
afterEach(() => void jest.restoreAllMocks());
afterAll(() => api.close());

it('the catalogue says works only with evidence, and lists as modes only what deploys without the flag', async () => {
  expect(await listed()).toMatchObject({
    modes: ['single', 'primary-replica'],
    capabilities: { '18': { modes: { single: 'works' } } },
    support: { '18': { needsPreview: [], testedOn: expect.arrayContaining(['local']) }, '14': { unmaintained: { instead: expect.any(String) } } },
  });
  withoutEvidence();
  expect(await listed()).toMatchObject({
    ...{ modes: [], replication: ['async'] },
    capabilities: { '18': { modes: { single: 'preview', sharded: 'not-in-engine' }, pool: 'preview' } },
    support: { '18': { needsPreview: ['single', 'primary-replica', 'sync'], untested: expect.arrayContaining(['mode single']), testedOn: [] } },
  });
});

it('a preview is refused without the flag; with it, the plans say what was not tested', async () => {
  withoutEvidence();
  const facts = await api.factCount();
  for (const reply of [await plan({}), await api.post('/clusters', ORDER)]) {
    const { errors } = expectProblem(reply, 422, 'preview-required');
    expect(errors).toEqual([{ field: 'preview', code: 'preview-required', detail: expect.stringMatching(/mode primary-replica.*--preview/) }]);
  }
  expect(await api.factCount()).toBe(facts);
  expect((await plan({ preview: true })).body.plan.warnings).toContainEqual(UNTESTED);
  await api.facts.deployed((await api.post('/clusters', { ...ORDER, preview: true })).body.operation.cluster.id);
  const pool = await api.post('/clusters/shop/plans', { operation: 'enable-pool', input: {} });
  expect(pool.body.plan.warnings).toContainEqual(expect.stringMatching(/^Preview.*PostgreSQL 18: the connection pool\.$/));
});

it('the backups of a preview are imported, restored and undeleted without the flag', async () => {
  withoutEvidence();
  const { id } = (await importManifest(manifestOf({}))).body.cluster;
  for (const [operation, input] of [
    ['restore-backup', { name: 'copy' }],
    ['undelete-cluster', {}],
  ] as const) {
    const { body } = await api.post(`/clusters/${id}/plans`, { operation, input });
    expect(body).toMatchObject({ plan: { kind: operation, warnings: expect.arrayContaining([UNTESTED]) } });
  }
});

const withBelongings = (belongings: object): string => JSON.stringify({ ...JSON.parse(manifestOf({})), belongings });

it('imported backups are restored with the parameters, pool and window of their manifest', async () => {
  const window = { day: 'sunday', time: '03:00', timeZone: 'Europe/Oslo', lengthMs: 3_600_000, autoUpdate: 'off' };
  const { id } = (await importManifest(withBelongings({ settings: {}, pool: {}, window, parameters: { work_mem: '8MB' } }))).body.cluster;
  const { steps } = (await api.post(`/clusters/${id}/plans`, { operation: 'restore-backup', input: { name: 'copy' } })).body.plan;
  expect(steps.map(({ name }) => name)).toEqual(expect.arrayContaining(['set-parameters', 'open-pool', 'inherit-settings']));
});

it.each([
  ['an unknown mode of its pool', withBelongings({ pool: { mode: 'statement' } })],
  ['an unknown mode', manifestOf({ mode: 'ring' })],
  ['an unknown mode of its backup', manifestOf({}, { mode: 'ring' })],
  ['an unknown replication', manifestOf({ replication: 'quorum' })],
  ['broken JSON', '{"cluster":'],
])('a manifest with %s is refused, and nothing is imported', async (_, manifest) => {
  const facts = await api.factCount();
  expect(expectProblem(await importManifest(manifest), 422, 'unknown-manifest').detail).toContain(MANIFEST);
  expect(await api.factCount()).toBe(facts);
});

it('the plan refuses a version that no source has, with the versions that exist', async () => {
  expect(expectProblem(await plan({ version: '17' }), 422, 'version-not-available').detail).toContain('Available: 18, 15.');
  expect(expectProblem(await plan({ version: '9.6' }), 422, 'unknown-version').detail).toContain(specOf('postgresql').versions.join(', '));
});

it('the backups of a cluster with its data in a bucket are imported, although they name no bucket', async () => {
  const shape = { version: '26', mode: 'single', nodes: 1 };
  const { body } = await importManifest(
    manifestOf({ ...shape, name: 'tables', engine: 'clickhouse-s3', plan: defaultPlanFor(specOf('clickhouse-s3'), 'local') }, shape),
  );
  expect(body).toMatchObject({ cluster: { name: 'tables' } });
});
