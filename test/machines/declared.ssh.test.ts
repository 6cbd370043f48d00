// One cluster on servers over SSH, under OpenTofu and under `holdfast apply`. The tests build on each other.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { applyFile, converge, expectExit, fileWith, outcomeOf } from '../e2e/apply.scene.js';
import { eventually } from '../support/api-client.js';
import { GO_MS } from '../support/go-module.js';
import { OpenTofu, type Workspace } from '../support/opentofu.js';
import { startSshHosts, type SshHosts } from '../support/ssh-cluster.js';
import { readCluster } from '../support/truth.js';

const PATIENCE_MS = 600_000;
jest.setTimeout(PATIENCE_MS);

const configurationOf = (servers: readonly string[], address: string): string => `
  variable "key" { ephemeral = true }

  resource "holdfast_host" "server" {
    for_each           = toset(${JSON.stringify(servers)})
    address            = each.key
    private_key_wo     = var.key
    secrets_wo_version = 1
  }

  resource "holdfast_cluster" "shop" {
    name          = "shop"
    engine        = "postgresql"
    version       = "15"
    provider_name = "ssh"
    address       = "${address}"
    nodes         = 2
    parameters    = { work_mem = "8MB", max_connections = "80" }
    depends_on    = [holdfast_host.server]
  }

  resource "holdfast_database" "orders" {
    cluster_id = holdfast_cluster.shop.id
    name       = "orders"
  }`;

let hosts: SshHosts;
let tofu: OpenTofu;
let shop: Workspace;

const exported = async (): Promise<string> => (await hosts.stack.cli('clusters', 'export', 'shop')).stdout;

beforeAll(async () => {
  tofu = await OpenTofu.install();
  hosts = await startSshHosts({ hosts: 0 });
  const { stack, containers } = hosts;
  const servers: string[] = [];
  while (servers.length < 3) servers.push((await containers.start({ preinstalled: 'postgresql' })).address);
  shop = await tofu.workspace('shop', stack, { TF_VAR_key: containers.privateKey });
  shop.write(configurationOf(servers, containers.spareAddress()));
}, GO_MS);
afterAll(async () => {
  await hosts?.stop();
  tofu?.remove();
});

it('registers hosts and deploys a cluster on them in one run, whose export has no difference', async () => {
  await shop.converge();
  expect(await exported()).toMatch(/provider: ssh\n[^]*name: orders\b/);
  expect(outcomeOf(await converge(hosts.stack, await exported()))).toEqual([]);
});

it('refuses more nodes than there are hosts before it adds any', async () => {
  const file = fileWith(hosts.stack, 'clusters: [{ name: shop, nodes: 4 }]');
  expect(expectExit(await applyFile(hosts.stack, file), 2).output).toContain('host');
  expect((await readCluster(hosts.stack, 'shop')).nodes).toHaveLength(2);
});

it('grows by a file, which OpenTofu sees as drift', async () => {
  const applied = await converge(hosts.stack, 'clusters: [{ name: shop, nodes: 3, replication: sync }]');
  expect(outcomeOf(applied)).toEqual(['nodes:3 done', 'replication:sync done']);
  expect((await shop.plan()).said).toContain('Remove the node shop-3');
  shop.edit(/nodes += 2/, 'nodes = 3');
  await shop.plansNothing();
});

it('finds no difference after the server of the primary has lost power', async () => {
  const { stack, containers } = hosts;
  const file = fileWith(stack, await exported());
  const lost = servingPrimaryOf(await readCluster(stack, 'shop'));
  await eventually(
    'the cluster is protected',
    PATIENCE_MS,
    async () => (await stack.api.get('/clusters/shop')).body['health']?.state === 'healthy' || undefined,
  );
  await containers.kill(String(lost.address));
  await eventually('another node serves', PATIENCE_MS, async () => servingPrimaryOf(await readCluster(stack, 'shop')).id !== lost.id || undefined);
  expect(outcomeOf(expectExit(await applyFile(stack, file), 0))).toEqual([]);
  await shop.plansNothing();
});
