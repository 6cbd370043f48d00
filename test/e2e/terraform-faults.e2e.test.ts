// What goes wrong around OpenTofu must never replace a cluster, or make it look gone.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { eventually, type Json } from '../support/api-client.js';
import { GO_MS } from '../support/go-module.js';
import { OpenTofu, type Workspace } from '../support/opentofu.js';
import { BUCKET, startS3, type S3Server } from '../support/s3-server.js';
import { TestStack } from '../support/test-stack.js';

jest.setTimeout(600_000);

const CLUSTER = 'holdfast_cluster.own';
const cluster = (name: string, more = ''): string => `
  resource "holdfast_cluster" "own" {
    name       = "${name}"
    engine     = "postgresql"
    nodes      = 1
    parameters = { work_mem = "8MB" }
    ${more}
  }`;
const USER = `
  resource "holdfast_user" "own" {
    cluster_id = holdfast_cluster.own.id
    name       = "reports"
  }`;

let stack: TestStack;
let tofu: OpenTofu;
let s3: S3Server;
let late: Workspace;
let halted: Workspace;

const get = async (path: string): Promise<Json> => (await stack.api.get(`/clusters/${path}`)).body;
const operate = async (method: string, path: string, body: object = {}): Promise<void> =>
  stack.succeeded(await stack.api.accepted(method, `/clusters/${path}`, body));
const expectStoredAndUntainted = async (workspace: Workspace, name: string): Promise<void> => {
  expect(workspace.instance(CLUSTER)?.['attributes']?.['id']).toEqual(expect.stringMatching(/^cl-/));
  expect(workspace.instance(CLUSTER)?.['attributes']?.['id']).toBe((await get(name))['id']);
  expect(workspace.instance(CLUSTER)).not.toHaveProperty('status');
};

beforeAll(async () => {
  tofu = await OpenTofu.install();
  [stack, s3] = await Promise.all([TestStack.start(), startS3()]);
  [late, halted] = await Promise.all([tofu.workspace('late', stack), tofu.workspace('halted', stack)]);
}, GO_MS);
afterAll(async () => {
  await Promise.all([stack?.stop(), s3?.stop()]);
  tofu?.remove();
});

describe('a creation that does not end', () => {
  // Without a worker, deployments are accepted and do not proceed.
  beforeAll(() => stack.stopPart('worker'));

  it('stores the cluster with a warning after a time-out', async () => {
    late.write(`provider "holdfast" { timeout = "15s" }${cluster('late')}`);
    expect(await late.succeeds('apply', '-auto-approve')).toMatch(/Warning: [^.]*late .*timeout/);
    await expectStoredAndUntainted(late, 'late');
  });

  it('stores the cluster with a warning after an interrupt', async () => {
    halted.write(cluster('halted'));
    const run = halted.start(['apply', '-auto-approve']);
    await eventually('the deployment is accepted', 120_000, async () => (await get('halted'))['id']);
    run.interrupt();
    expect((await run.ended).said).toMatch(/Warning: [^.]*halted .*interrupted/);
    await expectStoredAndUntainted(halted, 'halted');
  });

  it('is finished in place by the next apply', async () => {
    await stack.startPart('worker');
    late.write(cluster('late') + USER);
    const plans = await Promise.all([late.converge(), halted.converge()]);
    expect(plans).toEqual([expect.stringContaining('1 to add, 1 to change, 0 to destroy'), expect.stringContaining('0 to add, 1 to change, 0 to destroy')]);
    for (const name of ['late', 'halted']) expect(await get(name)).toMatchObject({ generation: 1, parameters: { work_mem: '8MB' } });
    expect(late.instance(CLUSTER)?.['attributes']?.['port']).toBe((await get('late'))['endpoint']?.['readWritePort']);
  });
});

describe('a plan', () => {
  it('does not drop a user whose block was renamed', async () => {
    const renamed = cluster('late') + USER.replace('"own"', '"renamed"');
    late.write(renamed);
    expect(await late.fails('apply', '-auto-approve')).toContain('add a moved block');
    expect((await get('late/users'))['items']).toContainEqual(expect.objectContaining({ name: 'reports' }));
    late.write(`${renamed}\nmoved {\n  from = holdfast_user.own\n  to = holdfast_user.renamed\n}`);
    expect((await late.plan()).said).toContain('0 to add, 0 to change, 0 to destroy');
    late.write(cluster('late') + USER);
  });

  it('must show a removal before a node is removed', async () => {
    const withNodes = (nodes: string): string => cluster('halted').replace(/nodes +=.*/, `nodes = ${nodes}`);
    halted.write(withNodes('2'));
    await halted.converge();
    halted.write(`${withNodes('terraform_data.nodes.output')}\nresource "terraform_data" "nodes" { input = 1 }`);
    expect(await halted.fails('apply', '-auto-approve')).toMatch(/inconsistent final plan .*planned_removals/);
    expect((await get('halted'))['nodes']).toHaveLength(2);
    expect(await halted.converge()).toMatch(/planned_removals = \[.*It destroys the node/);
    expect((await get('halted'))['nodes']).toHaveLength(1);
  });
});

describe('a refresh', () => {
  it('fails in another project', async () => {
    expect((await stack.api.post('/projects', { name: 'other' })).status).toBe(201);
    const { said } = await late.exits(1, ['apply', '-refresh-only', '-auto-approve'], { HOLDFAST_PROJECT: 'other' });
    expect(said).toContain("Check the provider's url, token and project");
    await expectStoredAndUntainted(late, 'late');
  });

  it('fails while the API is down', async () => {
    await stack.stopPart('api');
    const said = await late.fails('apply', '-refresh-only', '-auto-approve').finally(() => stack.startPart('api'));
    expect(said).toContain('cannot be reached');
    await expectStoredAndUntainted(late, 'late');
  });

  it('keeps a stopped cluster and its users', async () => {
    await operate('POST', 'late/stop', { confirm: 'late' });
    expect(await late.plansNothing()).toContain('It is taken to be unchanged');
    await operate('POST', 'late/start');
  });

  it('notices a user that was dropped', async () => {
    await operate('POST', 'late/users/drop', { user: 'reports', confirm: 'reports' });
    expect(await late.converge()).toContain('1 to add, 0 to change, 0 to destroy');
  });

  it('notices a deleted cluster, and does not take a new one of its name for it', async () => {
    await operate('DELETE', 'halted', { confirm: 'halted', noBackup: true });
    expect((await halted.plan()).said).toContain('1 to add, 0 to change, 0 to destroy');
    await stack.deploy('halted', { mode: 'single', nodes: 1 });
    expect(await halted.fails('apply', '-auto-approve')).toContain('tofu import ADDRESS halted');
    await operate('DELETE', 'halted', { confirm: 'halted', noBackup: true });
  });
});

describe('a repository with a secret login', () => {
  const WRONG = 'not-the-secret-of-this-bucket';
  let saved: Workspace;
  const configuration = (version: number): string => `
    variable "secret" { ephemeral = true }
    ${cluster(
      'saved',
      `backups = { repositories = [{ kind = "s3", url = "s3://${BUCKET}/saved", endpoint = "${s3.location.endpoint}", path_style = true, every = "24h" }] }
       backup_logins_wo   = { s3 = { access_key_id = "${s3.login.accessKeyId}", secret_access_key = var.secret } }
       secrets_wo_version = ${version}`,
    )}`;

  it('leaves a new cluster untainted when its step fails, and is configured by the next apply', async () => {
    saved = await tofu.workspace('saved', stack, { TF_VAR_secret: s3.login.secretAccessKey! });
    saved.write(configuration(1));
    expect((await saved.exits(0, ['apply', '-auto-approve'], { TF_VAR_secret: WRONG })).said).toMatch(/Warning: [^.]*saved/);
    await expectStoredAndUntainted(saved, 'saved');
    expect(await saved.converge()).toContain('0 to add, 1 to change, 0 to destroy');
    expect((await get('saved/backups'))['repositories']).toMatchObject([{ kind: 's3' }]);
  });

  it('gets its login again only with a new version', async () => {
    await saved.plansNothing({ TF_VAR_secret: WRONG });
    saved.write(configuration(2));
    expect((await saved.exits(1, ['apply', '-auto-approve'], { TF_VAR_secret: WRONG })).said).toContain('Cannot change the cluster saved');
    expect(await saved.converge()).toContain('"login:s3"');
    expect(saved.placesOf('saved')).toEqual(['output', 'log', 'state', 'plan']);
    expect([WRONG, s3.login.secretAccessKey!].flatMap((secret) => saved.placesOf(secret))).toEqual([]);
  });
});

describe('an operation that needs approval', () => {
  it('ends the run with the id of a proposal, and the same one the next time', async () => {
    for (const name of ['ann', 'bob']) await stack.api.post('/members', { name, role: 'owner' });
    expect((await stack.api.request('PUT', '/four-eyes', { enabled: true })).status).toBe(200);
    const said = [await late.fails('destroy', '-auto-approve'), await late.fails('destroy', '-auto-approve')];
    const { items = [] } = (await stack.api.get('/proposals?state=open')).body;
    expect(items).toMatchObject([{ kind: 'drop-user' }]);
    for (const each of said) expect(each).toContain(`holdfast proposals approve ${String(items[0]?.['id'])}`);
    await late.succeeds('state', 'rm', 'holdfast_user.own');
    late.write(cluster('late'));
    expect(await late.fails('destroy', '-auto-approve')).toMatch(/delete-cluster [^.]*approval/);
    await expectStoredAndUntainted(late, 'late');
  });
});
