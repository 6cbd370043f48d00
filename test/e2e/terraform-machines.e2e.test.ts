// Hosts and cloud accounts under real OpenTofu: a real sshd and the test cloud, both on loopback.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { startTestCloud } from '../clouds/server/index.js';
import type { TestCloud } from '../clouds/server/types.js';
import type { Json } from '../support/api-client.js';
import { GO_MS } from '../support/go-module.js';
import { OpenTofu, type Workspace } from '../support/opentofu.js';
import { startSshd, type Sshd } from '../support/sshd.js';
import { TestStack } from '../support/test-stack.js';

jest.setTimeout(300_000);

let stack: TestStack;
let staging: TestStack;
let tofu: OpenTofu;
let sshd: Sshd;
let cloud: TestCloud;

const listed = async (path: string): Promise<Json> => (await stack.api.get(path)).body['items'];

const expectImport = async (type: string, id: string, matching: string): Promise<void> => {
  const block = `import {\n  to = ${type}.own\n  id = "${id}"\n}\n`;
  const [written, generated] = await Promise.all([tofu.workspace(`${type}-matching`, stack), tofu.workspace(`${type}-generated`, stack)]);
  written.write(`${block}resource "${type}" "own" {\n${matching}\n}`);
  generated.write(block);
  await generated.succeeds('plan', '-generate-config-out=generated.tf');
  for (const workspace of [written, generated]) expect(await workspace.converge()).toContain('1 to import, 0 to add, 0 to change, 0 to destroy');
};

const expectKeptElsewhere = async (workspace: Workspace, address: string): Promise<void> => {
  const env = { HOLDFAST_API_URL: staging.api.url, HOLDFAST_TOKEN_FILE: staging.configuration.tokenFile };
  expect((await workspace.exits(1, ['apply', '-auto-approve'], env)).said).toContain('another installation');
  expect(workspace.instance(address)).toBeDefined();
};

beforeAll(async () => {
  tofu = await OpenTofu.install();
  [sshd, cloud] = await Promise.all([startSshd(), startTestCloud('hetzner', { machines: 'records', speed: 100 })]);
  stack = await TestStack.start(cloud.env);
  staging = await TestStack.start(cloud.env);
}, GO_MS);
afterAll(async () => {
  await Promise.all([stack?.stop(), staging?.stop()]);
  await Promise.all([sshd?.stop(), cloud?.stop()]);
  tofu?.remove();
});

describe('a host', () => {
  let hosts: Workspace;
  const configuration = (): string => `
    variable "key" { ephemeral = true }
    resource "holdfast_host" "own" {
      address            = "${sshd.address}"
      port               = ${sshd.port}
      data_directory     = "/var/lib/"
      zone               = "rack-1"
      labels             = { disk = "ssd", room = "a" }
      private_key_wo     = var.key
      secrets_wo_version = 1
    }`;
  beforeAll(async () => {
    hosts = await tofu.workspace('hosts', stack, { TF_VAR_key: sshd.privateKey });
  });

  it('can be planned together with a cluster that needs it', async () => {
    hosts.write(`${configuration()}
      resource "holdfast_cluster" "own" {
        name          = "hosted"
        engine        = "postgresql"
        provider_name = "ssh"
        depends_on    = [holdfast_host.own]
      }`);
    expect((await hosts.plan()).said).toMatch(/2 to add.* Warning: [^.]*refuse[^.]*hosted/);
  });

  it('is not kept if its check fails', async () => {
    hosts.write(configuration());
    expect((await hosts.exits(1, ['apply', '-auto-approve'], { TF_VAR_key: sshd.otherPrivateKey })).said).toContain('host-login-refused');
    expect([await listed('/hosts'), hosts.instance('holdfast_host.own')]).toEqual([[], undefined]);
  });

  it('is registered and checked', async () => {
    await hosts.converge();
    expect(await listed('/hosts')).toMatchObject([{ status: 'free', dataDirectory: '/var/lib' }]);
    expect(hosts.instance('holdfast_host.own')?.['attributes']?.['fingerprint']).toBe(sshd.fingerprint());
  });

  it('changes its zone and labels in place, also after drift, but not its port', async () => {
    const id = String((await listed('/hosts'))?.[0]?.['id']);
    await stack.api.request('PUT', `/hosts/${id}/settings`, { labels: { added: 'by-hand' } });
    hosts.edit(/zone .*\s*labels .*/, 'labels = { disk = "nvme" }');
    expect(await hosts.converge()).toContain('0 to add, 1 to change, 0 to destroy');
    const { zone, labels } = (await listed('/hosts'))[0];
    expect([zone, labels]).toEqual([undefined, { disk: 'nvme' }]);
    await expectImport('holdfast_host', id, `address = "${sshd.address}"\nport = ${sshd.port}\ndata_directory = "/var/lib/"\nlabels = { disk = "nvme" }`);
    hosts.edit(/port +=.*/, 'port = 0');
    expect(await hosts.fails('plan')).toContain('Cannot change port');
    hosts.edit('port = 0', `port = ${sshd.port}`);
  });

  it('gets its key again with a new version, and stays registered if that is no key', async () => {
    hosts.edit('secrets_wo_version = 1', 'secrets_wo_version = 2');
    expect((await hosts.exits(1, ['apply', '-auto-approve'], { TF_VAR_key: 'no key' })).said).toContain('invalid-host-key');
    expect(await listed('/hosts')).toMatchObject([{ status: 'free' }]);
    expect((await hosts.exits(1, ['apply', '-auto-approve'], { TF_VAR_key: sshd.otherPrivateKey })).said).toContain('host-login-refused');
    await hosts.converge();
    expect(await listed('/hosts')).toMatchObject([{ status: 'free', fingerprint: sshd.fingerprint(), labels: { disk: 'nvme' } }]);
  });

  it('is not taken to be gone in another installation, but is added again after somebody has removed it', async () => {
    await expectKeptElsewhere(hosts, 'holdfast_host.own');
    await stack.api.request('DELETE', `/hosts/${String((await listed('/hosts'))?.[0]?.['id'])}`);
    expect(await hosts.converge()).toContain('1 to add, 0 to change, 0 to destroy');
  });

  it('is removed, and its keys were in no state, plan or log', async () => {
    await hosts.succeeds('destroy', '-auto-approve');
    expect(await listed('/hosts')).toEqual([]);
    expect(hosts.placesOf('holdfast_host')).toEqual(['output', 'log', 'state', 'plan']);
    // The fifth line lies in the private part of the key.
    expect([sshd.privateKey, sshd.otherPrivateKey].flatMap((key) => hosts.placesOf(key.split('\n')[4]!))).toEqual([]);
  });
});

describe('a cloud account', () => {
  let accounts: Workspace;
  const tokenOf = (which: 'first' | 'second' | 'wrong'): string => (cloud.front.credentials[which] as { token: string }).token;
  const ACCOUNT = `
    variable "token" { ephemeral = true }
    resource "holdfast_cloud_account" "own" {
      name               = "Main"
      provider_name      = "hetzner"
      token_wo           = var.token
      secrets_wo_version = 1
    }`;
  const clusterIn = (account: string): string => `
    resource "holdfast_cluster" "own" {
      name          = "clouded"
      engine        = "postgresql"
      provider_name = "hetzner"
      version       = "17"
      region        = "${cloud.front.example.region}"
      account       = ${account}
    }`;
  beforeAll(async () => {
    accounts = await tofu.workspace('accounts', stack, { TF_VAR_token: tokenOf('first') });
  });

  it('can be planned together with a cluster that needs it, by its name or its unknown id', async () => {
    for (const attribute of ['name', 'id']) {
      accounts.write(ACCOUNT + clusterIn(`holdfast_cloud_account.own.${attribute}`));
      expect((await accounts.plan()).said).toMatch(/2 to add.* Warning: [^.]*refuse[^.]*clouded/);
    }
  });

  it('is added, and then a plan shows the price of a cluster', async () => {
    accounts.write(ACCOUNT);
    await accounts.converge();
    expect(await listed('/cloud-accounts')).toMatchObject([{ name: 'main', provider: 'hetzner' }]);
    accounts.write(ACCOUNT + clusterIn('holdfast_cloud_account.own.name'));
    expect((await accounts.plan()).said).toMatch(/Cost: \+\d+\.\d\d EUR a month/);
  });

  it('is imported', async () => {
    await expectImport('holdfast_cloud_account', 'main', 'name = "Main"\nprovider_name = "hetzner"');
  });

  it('is not taken to be gone in another project, and keeps its name', async () => {
    accounts.write(ACCOUNT);
    expect((await stack.api.post('/projects', { name: 'other' })).status).toBe(201);
    expect((await accounts.exits(1, ['plan'], { HOLDFAST_PROJECT: 'other' })).said).toContain('project "other"');
    accounts.write(ACCOUNT.replace('Main', 'second'));
    expect(await accounts.fails('plan')).toContain('Cannot change name');
  });

  it('is not taken to be gone in another installation', async () => {
    accounts.write(ACCOUNT);
    await expectKeptElsewhere(accounts, 'holdfast_cloud_account.own');
  });

  it('gets new credentials with a new version', async () => {
    accounts.write(ACCOUNT.replace('version = 1', 'version = 2'));
    await accounts.exits(1, ['apply', '-auto-approve'], { TF_VAR_token: tokenOf('wrong') });
    expect((await listed('/cloud-accounts'))?.[0]).not.toHaveProperty('rotatedAt');
    await accounts.converge({ TF_VAR_token: tokenOf('second') });
    expect((await listed('/cloud-accounts'))?.[0]).toHaveProperty('rotatedAt');
  });

  it('is added again after somebody has removed it', async () => {
    await stack.api.request('DELETE', '/cloud-accounts/main');
    expect(await accounts.converge()).toContain('1 to add, 0 to change, 0 to destroy');
  });

  it('is removed, and its tokens were in no state, plan or log', async () => {
    await accounts.succeeds('destroy', '-auto-approve');
    expect(await listed('/cloud-accounts')).toEqual([]);
    expect(accounts.placesOf('holdfast_cloud_account')).toEqual(['output', 'log', 'state', 'plan']);
    expect((['first', 'second', 'wrong'] as const).flatMap((which) => accounts.placesOf(tokenOf(which)))).toEqual([]);
  });
});

describe('one apply', () => {
  it('adds a cloud account, and has a cluster in it accepted', async () => {
    // The cloud's machines are only records. Without a worker, none is ordered.
    await stack.stopPart('worker');
    const together = await tofu.workspace('together', stack, { TF_VAR_token: (cloud.front.credentials.first as { token: string }).token });
    together.write(`
      provider "holdfast" { timeout = "20s" }
      variable "token" { ephemeral = true }
      resource "holdfast_cloud_account" "own" {
        name          = "main"
        provider_name = "hetzner"
        token_wo      = var.token
      }
      resource "holdfast_cluster" "own" {
        name          = "clouded"
        engine        = "postgresql"
        version       = "17"
        provider_name = "hetzner"
        account       = holdfast_cloud_account.own.name
      }`);
    expect(await together.succeeds('apply', (await together.plan()).file)).toContain('2 added');
    const id = together.instance('holdfast_cluster.own')?.['attributes']?.['id'];
    expect((await stack.api.get('/clusters/clouded')).body).toMatchObject({ id, provider: 'hetzner', status: 'deploying' });
  });
});
