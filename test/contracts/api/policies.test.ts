// The policies of a project, on every way by which a cluster is made or changed.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { expectProblem, type Reply } from './api.harness.js';
import { inProject, join, tokenOf } from './api.people-support.js';
import { GOOD, PolicyScene } from './policies.scene.js';

const scene = new PolicyScene();
const { post, put, get, turn, deploy, backUp, run } = scene;
beforeAll(() => scene.open(), 180_000);
beforeEach(() => scene.begin(), 60_000);
afterAll(() => scene.close(), 60_000);

const ALL = ['require-allowlist', 'require-backups', 'require-sync'];
const BAD = { allow: [], replication: 'async', noBackups: true };
const turnAllOn = async (): Promise<void> => {
  for (const policy of ALL) expect((await turn(policy, true)).body).toMatchObject({ name: policy, enabled: true });
};
const expectViolation = async (request: () => Promise<Reply>, ...policies: string[]): Promise<void> => {
  const before = await scene.api.factCount();
  const { detail } = expectProblem(await request(), 422, 'policy-violated');
  expect([ALL.filter((policy) => detail.includes(`has the policy ${policy}.`)), await scene.api.factCount()]).toEqual([policies, before]);
};
const violators = async (by = scene.ana): Promise<string[][]> =>
  (await get('/policies', by)).items.slice(0, ALL.length).map(({ violations }: Reply['body']) => violations.map(({ cluster }: Reply['body']) => cluster.name));

describe('a new cluster that breaks a policy', () => {
  it('is refused as a deployment, a plan and a proposal, in that project only', async () => {
    await turnAllOn();
    const input = { name: 'shop', ...GOOD, ...BAD };
    await expectViolation(() => post('/clusters', input), ...ALL);
    await expectViolation(() => post('/clusters', input, inProject(scene.project)), ...ALL);
    for (const path of ['/plans', '/proposals']) await expectViolation(() => post(path, { operation: 'deploy-cluster', input }), ...ALL);
    await expectViolation(() => post('/clusters', { ...input, ...GOOD, noBackups: undefined, allow: ['0.0.0.0/1', '128.0.0.0/1'] }), 'require-allowlist');
    expect([(await post('/clusters', input, {})).status, (await post('/clusters', { name: 'shop', ...GOOD })).status]).toEqual([202, 202]);
  });

  it('is refused as a clone, a restore and an undeletion', async () => {
    const [good, bad] = [await deploy('good'), await deploy('bad', { allow: [], replication: 'async' })];
    for (const id of [good, bad]) await backUp(id);
    await turnAllOn();
    const stricter = { allow: ['198.51.100.0/24'], replication: 'sync' };
    for (const [path, copy] of [['clones', { name: 'clone' }] as const, ['restores', { name: 'restored', backup: 'b-1' }] as const]) {
      await expectViolation(() => post(`/clusters/bad/${path}`, copy), 'require-allowlist', 'require-sync');
      await expectViolation(() => post(`/clusters/good/${path}`, { ...copy, nodes: 1, noBackups: true }), 'require-backups', 'require-sync');
      expect((await post(`/clusters/good/${path}`, { ...copy, ...stricter })).body.code).toBe('allowlist-is-inherited');
      expect((await post(`/clusters/good/${path}`, copy)).status).toBe(202);
      expect((await post(`/clusters/bad/${path}`, { ...copy, name: `${copy.name}-strict`, ...stricter })).status).toBe(202);
    }
    for (const id of [good, bad]) {
      expect((await put(`/clusters/${id}/backup-repository`, { kind: 's3', url: 's3://b/p', login: { accessKeyId: 'k', secretAccessKey: 's' } })).status).toBe(
        200,
      );
      await scene.api.facts.append(id, { type: 'ClusterDeleted', data: { clusterId: id } });
    }
    await expectViolation(() => post('/clusters/bad/undelete'), 'require-allowlist', 'require-sync');
    await expectViolation(() => post('/clusters/good/undelete', { noBackups: true }), 'require-backups');
    expect((await post('/clusters/good/undelete')).status).toBe(202);
    expect((await post('/clusters/bad/undelete', stricter)).status).toBe(202);
  });
});

describe('a change that breaks a policy', () => {
  it('is refused for the allowlist, however it is written', async () => {
    await deploy('shop');
    await turnAllOn();
    for (const body of [{ allow: [] }, { add: ['0.0.0.0/1', '128.0.0.0/1'] }, { add: ['2000::/3'] }, { add: ['::ffff:0:0/97'] }, { add: ['::/64'] }]) {
      await expectViolation(() => put('/clusters/shop/allowlist', body), 'require-allowlist');
    }
    for (const all of ['0.0.0.0/0', '::/0', '::ffff:0:0/96']) expectProblem(await put('/clusters/shop/allowlist', { add: [all] }), 422, 'means-everybody');
    expect((await put('/clusters/shop/allowlist', { add: ['10.0.0.0/8'] })).status).toBe(202);
  });

  it('is refused for the last schedule, also by way of the support level', async () => {
    await deploy('shop', { supportLevel: 2, noBackups: true });
    await put('/clusters/shop/backup-repository', { kind: 'local' });
    await turnAllOn();
    const endSchedule = (kind: string): Promise<Reply> => put('/clusters/shop/backup-schedule', { kind, everyMs: 0 });
    await expectViolation(() => endSchedule('local'), 'require-backups');
    await expectViolation(() => put('/clusters/shop/settings', { supportLevel: 1 }), 'require-backups');
    await put('/clusters/shop/backup-repository', { kind: 's3', url: 's3://b/p', login: { accessKeyId: 'k', secretAccessKey: 's' } });
    expect((await endSchedule('local')).status).toBe(200);
    await expectViolation(() => endSchedule('s3'), 'require-backups');
  });

  it('is refused when it is approved, although it was proposed earlier', async () => {
    await deploy('shop');
    const { id, planHash } = (await post('/proposals', { operation: 'set-replication', cluster: 'shop', input: { to: 'async' } })).body;
    await turnAllOn();
    await expectViolation(() => post('/clusters/shop/replication', { to: 'async' }), 'require-sync');
    await expectViolation(() => post(`/proposals/${id}/approve`, { planHash }, scene.bob), 'require-sync');
    expect(await get(`/proposals/${id}`, scene.bob)).toMatchObject({ state: 'open', whyNot: expect.stringContaining('require-sync') });
  });

  it('is refused in a cluster file, before anything is changed', async () => {
    await deploy('shop');
    await turnAllOn();
    const backups = { repositories: [{ kind: 'default', every: 'off' }] };
    const clusters = [
      { name: 'shop', allowlist: [], replication: 'async', backups },
      { name: 'new', engine: 'postgresql', version: '18', backups: { repositories: [] } },
      { name: 'later', engine: 'postgresql', version: '18', nodes: 3, replication: 'sync', allowlist: GOOD.allow, backups },
    ];
    const { items } = (await post('/comparisons', { clusters, allow: ['data-loss'] })).body;
    const refusals = (...fields: string[]): object => ({ result: 'refused', refusals: fields.map((field) => ({ field, code: 'policy-violated' })) });
    expect(items).toMatchObject([
      refusals('allowlist', 'backups.repositories.0.every', 'replication'),
      refusals('allowlist', 'backups', 'replication'),
      refusals('backups.repositories.0.every'),
    ]);
  });
});

it('a cluster that already breaks the policies is listed, keeps working, and can be brought into line', async () => {
  const clusterId = await deploy('old', BAD);
  await deploy('good');
  await turnAllOn();
  expect(await violators()).toEqual([['old'], ['old'], ['old']]);
  expect(await violators(await tokenOf(scene.api, scene.ana, { name: 'reader', permissions: ['cluster.read'] }))).toEqual([['old'], [], ['old']]);
  for (const [path, body] of Object.entries({ 'fail-over': { confirm: 'old' }, repair: {}, replication: { to: 'sync' } })) {
    expect([path, (await post(`/clusters/old/${path}`, body)).status]).toEqual([path, 202]);
    await scene.api.facts.succeeded(clusterId);
  }
  await scene.api.facts.append(clusterId, { type: 'ReplicationChanged', data: { clusterId, replication: 'sync' } });
  expect((await put('/clusters/old/allowlist', { allow: GOOD.allow })).status).toBe(202);
  await scene.api.facts.succeeded(clusterId, { type: 'AllowlistChanged', data: { clusterId, allowlist: GOOD.allow } });
  expect((await post('/clusters/old/backup-repository/default')).status).toBe(200);
  expect(await violators()).toEqual([[], [], []]);
});

describe('a policy', () => {
  it('is turned on by an admin and off by an owner, on the record', async () => {
    const [operator, admin] = [await join(scene.api, scene.project, 'otto', 'operator'), await join(scene.api, scene.project, 'adam', 'admin')];
    expectProblem(await turn('require-sync', true, operator), 403, 'forbidden');
    expectProblem(await turn('require-luck', true), 404, 'unknown-policy');
    expect((await turn('require-sync', true, admin)).body.enabled).toBe(true);
    expectProblem(await turn('require-sync', false, admin), 403, 'forbidden');
    expect((await turn('require-sync', false)).body.enabled).toBe(false);
    expect((await post('/clusters', { name: 'shop', ...GOOD, ...BAD })).status).toBe(202);
    expect(await scene.audited(/^Policy/)).toEqual([expect.stringMatching(/require-sync was turned on/), expect.stringMatching(/was turned off, effective/)]);
  });

  it('is not ended by one person under four eyes', async () => {
    await turn('require-sync', true);
    await put('/four-eyes', { enabled: true });
    for (const by of [scene.ana, await tokenOf(scene.api, scene.ana, { name: 'laptop' })]) {
      expect((await turn('require-sync', false, by)).body).toMatchObject({ enabled: true, endedBy: `person:${scene.project}/ana` });
    }
    await expectViolation(() => post('/clusters', { name: 'shop', ...GOOD, ...BAD }), 'require-sync');
    expect((await turn('require-sync', false, scene.bob)).body.enabled).toBe(false);
  });

  it('is shown and set on the command line', async () => {
    await deploy('old', { allow: [] });
    expect((await run('projects', 'policy', 'require-allowlist', 'on')).out).toMatch(/^The policy require-allowlist is on\.\n {2}old admits every address/);
    expect((await run('projects', 'policies')).out).toMatch(/^require-allowlist\ton\t.*\told\nrequire-backups\toff/);
    expect(JSON.parse((await run('projects', 'policy', 'require-sync', '--json')).out)).toMatchObject({ enabled: false, violations: [] });
    const refused = await run('clusters', 'deploy', 'shop', '--engine', 'postgresql', '--version', '18');
    expect(refused).toMatchObject({ code: 2, err: expect.stringContaining('--allow') });
  });
});
