// How the confinement of nodes is set, kept, shown and required. test/contracts/repositories shows what it does.
import { afterAll, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { expectProblem } from './api.harness.js';
import { GOOD, PolicyScene } from './policies.scene.js';

const scene = new PolicyScene();
const { post, put, get, turn, deploy, run } = scene;
beforeAll(() => scene.open(), 180_000);
beforeEach(() => scene.begin(), 60_000);
afterAll(() => scene.close(), 60_000);

const POLICY = 'require-confined-nodes';
const bucket = (login: object = {}): object => ({ kind: 's3', url: 's3://b/p', login: { accessKeyId: 'k', secretAccessKey: 's', ...login } });
const CONFINED = bucket({ confineNodes: true });
const statusOf = async (name: string): Promise<unknown[]> => {
  const { areNodesConfined, repositories } = await get(`/clusters/${name}/backups`);
  return [areNodesConfined, ...repositories.map(({ nodeAccess }: { nodeAccess: string }) => nodeAccess)];
};

it.each(['/clusters/shop/backup-repository', '/default-repositories/project'])('%s confines the nodes until a request ends that', async (path) => {
  await put('/default-repositories/project', bucket());
  await deploy('shop');
  await post('/clusters/shop/backup-repository/default');
  const seen = [await statusOf('shop')];
  for (const body of [CONFINED, bucket({ accessKeyId: 'other' }), bucket({ confineNodes: false })]) {
    expect((await put(path, body)).status).toBe(200);
    seen.push(await statusOf('shop'));
  }
  expect(seen).toEqual([
    [false, 'shared'],
    [true, 'append-only'],
    [true, 'append-only'],
    [false, 'shared'],
  ]);
});

it('a default takes no key for nodes', async () => {
  expectProblem(await put('/default-repositories/project', bucket({ nodeAccessKeyId: 'n', nodeSecretAccessKey: 's' })), 422, 'repository-refused');
});

it('a cluster file confines the nodes, and keeps them so if it is silent', async () => {
  await deploy('shop', { noBackups: true });
  await put('/clusters/shop/backup-repository', bucket());
  const resultOf = async (login: object): Promise<string> => {
    const repositories = [{ ...bucket(), login: { accessKeyId: { env: 'A' }, secretAccessKey: { env: 'B' }, ...login } }];
    return (await post('/comparisons', { clusters: [{ name: 'shop', backups: { repositories } }] })).body.items[0].result;
  };
  const [same, differing] = [await resultOf({}), await resultOf({ confineNodes: true })];
  await put('/clusters/shop/backup-repository', CONFINED);
  expect([same === differing, await resultOf({}), await resultOf({ confineNodes: true })]).toEqual([false, same, same]);
  expect((await run('clusters', 'export', 'shop')).out).toContain('confineNodes: true');
  expect((await run('backups', 'show', 'shop')).out).toContain('cannot destroy them');
});

it('the policy refuses every way to a repository in which nodes could destroy backups', async () => {
  await put('/default-repositories/project', bucket());
  await deploy('old');
  await post('/clusters/old/backup-repository/default');
  expect((await turn(POLICY, true)).body.violations).toMatchObject([{ cluster: { name: 'old' } }]);
  const borg = { kind: 'borg', url: 'ssh://u@h/p', login: { sshPrivateKey: 'key', confineNodes: true } };
  for (const request of [
    () => post('/clusters', { name: 'shop', ...GOOD }),
    () => post('/clusters/old/backup-repository/default'),
    () => put('/clusters/old/backup-repository', { ...bucket(), url: 's3://other' }),
    () => put('/clusters/old/backup-repository', borg),
    () => put('/default-repositories/project', bucket()),
  ]) {
    expectProblem(await request(), 422, 'policy-violated');
  }
  expect((await put('/default-repositories/project', CONFINED)).status).toBe(200);
  expect([(await post('/clusters', { name: 'shop', ...GOOD })).status, (await turn(POLICY, true)).body.violations]).toEqual([202, []]);
  expectProblem(await put('/clusters/old/backup-repository', bucket({ confineNodes: false })), 422, 'policy-violated');
});

it("the policy also refuses an import, and a login for the installation's default, that would free the nodes", async () => {
  const setDefault = (body: object) => scene.api.request('PUT', '/default-repositories/installation', body);
  await setDefault(CONFINED);
  await deploy('shop');
  await post('/clusters/shop/backup-repository/default');
  const { body: file } = await post('/clusters/shop/recovery-file');
  await turn(POLICY, true);
  const [freed, imported] = [await setDefault(bucket({ confineNodes: false })), await post('/backups/import', file, { 'holdfast-project': scene.project })];
  await scene.api.request('DELETE', '/default-repositories/installation');
  expectProblem(freed, 422, 'policy-violated');
  expectProblem(imported, 422, 'policy-violated');
  expect(await statusOf('shop')).toEqual([true, 'append-only']);
});

it("an import does not confine nodes over SSH, which would lock the original's out", async () => {
  await deploy('shop', { noBackups: true });
  await put('/clusters/shop/backup-repository', { kind: 'borg', url: 'ssh://u@h/p', login: { sshPrivateKey: 'key' } });
  const { body: file } = await post('/clusters/shop/recovery-file');
  const repositories = file.repositories.map((each: object) => ({ ...each, login: { sshPrivateKey: 'other', confineNodes: true } }));
  expect((await post('/backups/import', { ...file, repositories }, {})).body.detail).toContain('cannot confine nodes');
});
