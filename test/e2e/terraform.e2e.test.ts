// The life of a cluster, its databases and its users under real OpenTofu, beginning with the example.
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { eventually, type Json } from '../support/api-client.js';
import { GO_MS, PROVIDER_FOLDER } from '../support/go-module.js';
import { loseMachine } from '../support/lose-machine.js';
import { OpenTofu, type Workspace } from '../support/opentofu.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { queryAs } from './databases.scene.js';

jest.setTimeout(600_000);

const EXAMPLE = readFileSync(join(PROVIDER_FOLDER, 'example', 'main.tf'), 'utf8');
const imports = (ids: Readonly<Record<string, string>>): string =>
  Object.entries(ids)
    .map(([to, id]) => `import {\n  to = ${to}\n  id = "${id}"\n}\n`)
    .join('');

let stack: TestStack;
let tofu: OpenTofu;
let shop: Workspace;

const get = async (path = ''): Promise<Json> => (await stack.api.get(`/clusters/shop${path}`)).body;
const operate = async (path: string, body: object): Promise<void> => stack.succeeded(await stack.api.accepted('POST', `/clusters/shop${path}`, body));
const passwordOf = async (user: string): Promise<string> => String((await get(`/users/password?user=${user}`))['password']);
const readings = async (): Promise<number> => (await stack.api.get('/audit?type=UserPasswordRevealed,CredentialsRevealed')).body['items'].length;

beforeAll(async () => {
  tofu = await OpenTofu.install();
  stack = await TestStack.start({ HOLDFAST_DEFAULT_BACKUPS: 'yes' });
  const tokenFile = join(stack.configuration.home, 'tofu-token');
  writeFileSync(tokenFile, (await stack.cli('tokens', 'create', 'tofu')).stdout);
  shop = await tofu.workspace('shop', stack, { HOLDFAST_TOKEN_FILE: tokenFile });
}, GO_MS);
afterAll(async () => {
  await stack?.stop();
  if (stack) rmSync(`${stack.configuration.home}-second`, { recursive: true, force: true });
  tofu?.remove();
});

describe('a cluster under OpenTofu', () => {
  it('is created from the example with several users and databases at once, and then plans nothing', async () => {
    shop.write(execFileSync('unzip', ['-p', tofu.archive, 'main.tf'], { encoding: 'utf8' }));
    expect(await shop.converge()).toMatch(/1\. Deploy [^.]*postgresql[^.]*shop/);
    const { id, endpoint, ...cluster } = await get();
    expect(cluster).toMatchObject({ status: 'running', terminationProtection: true, parameters: { work_mem: '8MB' }, window: { day: 'sunday' } });
    const address = { host: endpoint?.['host'], port: endpoint?.['readWritePort'], read_only_port: endpoint?.['readOnlyPort'] };
    expect(shop.instance('holdfast_cluster.shop')?.['attributes']).toMatchObject({ id, ...address, window: { length: '120m' } });
    expect(await readings()).toBe(0);
    const login = { user: 'orders', password: await passwordOf('orders'), database: 'orders' };
    await queryAs(stack, login, 'create table kept (id int)');
  });

  it('refuses while planning what would need a replacement, and what the API refuses, each at its line', async () => {
    const refusal = (from: string, to: string): Promise<string> => {
      shop.write(EXAMPLE.replace(from, to));
      return shop.fails('plan');
    };
    expect(await refusal('"postgresql"', '"mariadb"')).toMatch(/engine = "mariadb" .*never replaces a cluster/);
    expect(await refusal('name    = "shop"', 'name = "store"')).toMatch(/Cannot change name .*name = "store" .*migrate or restore/);
    expect(await refusal('"sunday"', '"someday"')).toMatch(/refuses window\.day .*day = "someday"/);
    expect(await refusal('work_mem', 'listen_addresses')).toMatch(/refuses parameters .*listen_addresses/);
    expect(await refusal('each.value.name', '"app"')).toMatch(/Cannot change owner .*ALTER DATABASE/);
    shop.write(EXAMPLE);
    expect(await shop.fails('plan', '-replace=holdfast_cluster.shop')).toContain('is never replaced');
  });

  it('shows no removal of a time zone that it leaves alone', async () => {
    shop.write(EXAMPLE);
    await stack.api.request('PUT', '/clusters/shop/window', { day: 'monday', time: '03:00', timeZone: 'Europe/Berlin' });
    expect(await shop.converge()).not.toContain('-> null');
    expect((await get())['window']).toMatchObject({ day: 'sunday', timeZone: 'Europe/Berlin' });
  });

  it('shows only the changes of this run, and no drift after it', async () => {
    shop.write(EXAMPLE.replace('length = "120m"', 'length = "120m", auto_reboot = "on", reboot_weeks = 4'));
    await shop.converge();
    expect((await get())['window']).toMatchObject({ autoReboot: 'on', rebootWeeks: 4 });
    await shop.exits(0, ['plan', '-refresh-only', '-detailed-exitcode']);
    shop.edit('nodes   = 2', 'nodes   = 2\n  failovers_per_hour = 5');
    expect(await shop.converge()).toMatch(/planned_changes += \[ \+ "[^"]+", ]/);
    await stack.api.request('PUT', '/clusters/shop/window', { autoReboot: 'off' });
  });

  it('sets labels, and removes them', async () => {
    shop.write(EXAMPLE.replace('nodes   = 2', 'nodes   = 2\n  labels = { cost_centre = "42" }'));
    await shop.converge();
    expect((await get())['labels']).toEqual({ cost_centre: '42' });
    shop.edit('cost_centre = "42"', '');
    await shop.converge();
    expect({ ...(await get())['labels'] }).toEqual({});
  });

  it('sets priorities, undoes their drift, and says that one which is taken out stays', async () => {
    shop.write(EXAMPLE.replace('nodes   = 2', 'nodes   = 2\n  priorities = { shop-2 = "never" }'));
    await shop.converge();
    await operate('/nodes/shop-2/priority', { to: 'normal' });
    expect(await shop.converge()).toContain('"shop-2" = "normal" -> "never"');
    shop.edit('shop-2 = "never"', 'shop-1 = "preferred"');
    expect(await shop.converge()).toContain('shop-2 keeps its priority');
    expect((await get())['nodes']).toMatchObject([{ priority: 'preferred' }, { priority: 'never' }]);
    shop.edit('"preferred"', '"preferred", shop-2 = "normal"');
    await shop.converge();
    expect((await get())['nodes']?.[1]).not.toHaveProperty('priority');
  });

  it('sets the retention and a second repository, and shortens the retention only with consent', async () => {
    const second = `second_repository = { kind = "local", url = "${stack.configuration.home}-second" }`;
    shop.edit('nodes   = 2', `nodes   = 2\n  backup_retention = { yearly = 10 }\n  ${second}`);
    await shop.converge();
    await eventually('the first backup is copied', 120_000, async () => ((await get('/backups'))['items'][0]?.isCopied ? true : undefined));
    expect((await get('/backups'))['retention']).toMatchObject({ yearly: 10 });
    shop.edit('yearly = 10', 'yearly = 3');
    expect(await shop.fails('plan')).toContain('expire sooner');
    shop.edit('yearly = 3', 'yearly = 10');
    shop.edit(second, 'second_repository = {}');
    await shop.converge();
    expect((await get('/backups'))['secondRepositories']).toMatchObject([{ isRetired: true }]);
  });

  it('changes in place, and keeps its address known', async () => {
    const { id } = await get();
    shop.edit('{ work_mem = "8MB" }', '{ work_mem = "16384kB" }\n  pool = "transaction"\n  max_lag_ms = "120s"\n  replication = "sync"');
    shop.edit('nodes   = 2', 'nodes = 3');
    shop.edit(/window .*/, 'window = {}');
    const said = await shop.converge();
    expect(said).toContain('0 to add, 1 to change, 0 to destroy');
    expect(said).not.toContain('Changes to Outputs');
    const cluster = await get();
    expect(cluster).toMatchObject({ id, replication: 'sync', maxLagMs: 120_000, nodes: [{}, {}, {}] });
    expect(cluster).not.toHaveProperty('window');
    expect(shop.instance('holdfast_cluster.shop')?.['attributes']?.['pooled_port']).toBe(cluster['endpoint']?.['pooledPort']);
  });

  it('shows drift and undoes it, but not with a plan that is out of date', async () => {
    await stack.api.request('PUT', '/clusters/shop/settings', { maxLagMs: 45_000 });
    const { file, said } = await shop.plan();
    expect(said).toContain('max_lag_ms = "45s" -> "120s"');
    await operate('/configure', { set: { work_mem: '32MB' } });
    expect(await shop.fails('apply', file)).toContain('since it was read');
    expect(await get()).toMatchObject({ maxLagMs: 45_000, parameters: { work_mem: '32MB' } });
    await shop.converge();
    expect((await get())['maxLagMs']).toBe(120_000);
  });

  it('turns on capture, and says that a slot which is taken out stays', async () => {
    shop.edit('window = {}', 'window = {}\n  cdc = { slots = [{ name = "reader" }] }');
    await shop.converge();
    expect((await stack.api.request('GET', '/clusters/shop/document')).body.document.cdc).toMatchObject({ slots: [{ name: 'reader' }] });
    shop.edit(/cdc = .*/, 'cdc = { publications = [{ name = "changes" }] }');
    expect(await shop.converge()).toContain('not listed, and stay: reader');
    shop.edit(/cdc = .*/, '');
    await operate('/cdc/disable', { confirm: 'shop' });
    await shop.plansNothing();
  });

  it('adopts nothing that exists, and imports it with generated or matching configuration', async () => {
    const id = String((await get())['id']);
    const [generated, matching] = await Promise.all([tofu.workspace('generated', stack), tofu.workspace('matching', stack)]);
    matching.write('resource "holdfast_cluster" "shop" {\n  name = "shop"\n  engine = "postgresql"\n}');
    expect(await matching.fails('plan')).toContain('tofu import ADDRESS shop');
    const objects = ['user', 'database'].map((kind) => `resource "holdfast_${kind}" "orders" {\n  cluster_id = "${id}"\n  name = "orders"\n}\n`).join('');
    matching.write(objects);
    expect((await matching.fails('apply', '-auto-approve')).match(/It already exists\. To manage it here, import it/g)).toHaveLength(2);

    const ids = { 'holdfast_cluster.shop': 'shop', 'holdfast_user.orders': 'shop/orders', 'holdfast_database.orders': `${id}/orders` };
    const cluster = 'name = "shop"\n  engine = "postgresql"\n  mode = "primary-replica"\n  max_lag_ms = "120000ms"\n  parameters = { work_mem = "16384kB" }';
    matching.write(`${imports(ids)}${objects}resource "holdfast_cluster" "shop" {\n  ${cluster}\n}`);
    expect(await matching.converge()).toContain('3 to import, 0 to add, 0 to change, 0 to destroy');
    generated.write(imports(ids));
    await generated.succeeds('plan', '-generate-config-out=generated.tf');
    expect(await generated.converge()).toContain('3 to import, 0 to add, 0 to change, 0 to destroy');
  });

  it('gives passwords to other programs, and puts none into a state, a plan or a log', async () => {
    const reader = await tofu.workspace('reader', stack, { PATH: process.env['PATH'] ?? '' });
    const configuration = (version: number): string => `
      data "holdfast_cluster" "shop" { name = "shop" }
      resource "holdfast_user" "batch" {
        cluster_id       = data.holdfast_cluster.shop.id
        name             = "batch"
        password_version = ${version}
      }
      ephemeral "holdfast_credentials" "app" { cluster_id = data.holdfast_cluster.shop.id }
      ephemeral "holdfast_user_password" "batch" { user_id = holdfast_user.batch.id }
      resource "terraform_data" "consumer" {
        provisioner "local-exec" {
          command     = "echo $APP $BATCH > handed-over"
          environment = { APP = ephemeral.holdfast_credentials.app.password, BATCH = ephemeral.holdfast_user_password.batch.password }
        }
      }`;
    reader.write(configuration(1));
    await reader.converge();
    const [app, batch] = [String((await get('/credentials'))['password']), await passwordOf('batch')];
    expect(readFileSync(join(reader.folder, 'handed-over'), 'utf8')).toBe(`${app} ${batch}\n`);
    expect(reader.instance('data.holdfast_cluster.shop')?.['attributes']).toMatchObject({ status: 'running', nodes: 3, max_lag_ms: '2m' });
    reader.write(configuration(2));
    expect(await reader.converge()).toContain('gets a new password');
    const renewed = await passwordOf('batch');
    await expect(queryAs(stack, { user: 'batch', password: batch }, 'select 1')).rejects.toThrow('password authentication failed');
    expect(reader.placesOf('batch')).toEqual(['output', 'log', 'state', 'plan']);
    expect([app, batch, renewed, stack.api.token].flatMap((secret) => [...reader.placesOf(secret), ...shop.placesOf(secret)])).toEqual([]);
  });

  it('takes a value that is unknown in the plan, and turns out to change nothing', async () => {
    const { settingsChanged } = await get();
    shop.edit('"120s"', 'terraform_data.lag.output');
    shop.edit('output "address"', 'resource "terraform_data" "lag" { input = "2m" }\noutput "address"');
    expect(await shop.converge()).toContain('not known yet');
    expect(await get()).toMatchObject({ maxLagMs: 120_000, settingsChanged });
  });

  it('plans nothing after an automatic failover', async () => {
    const lost = (await readCluster(stack, 'shop')).nodes.find(({ role }) => role === 'primary')!;
    await loseMachine(stack, lost, 'local');
    await eventually('a replica takes over', 180_000, async () => {
      const { nodes, operation } = await get();
      return operation === undefined ? nodes?.find(({ role, id }) => String(role) === 'primary' && String(id) !== lost.id) : undefined;
    });
    await shop.plansNothing();
  });

  it('destroys nothing under protection', async () => {
    expect(await shop.fails('destroy', '-auto-approve')).toContain('Apply deletion_protection = false first');
    shop.edit('each.value.name', 'each.value.name\n  deletion_protection = false');
    await shop.converge();
    expect(await shop.fails('destroy', '-auto-approve')).toContain('Apply termination_protection = false first');
    const login = { user: 'orders', password: await passwordOf('orders'), database: 'orders' };
    expect(await queryAs(stack, login, 'select * from kept')).toEqual([]);
  });

  it('is followed through a deletion and an undeletion by others', async () => {
    shop.edit('termination_protection = true', 'termination_protection = false');
    await shop.converge();
    await stack.succeeded(await stack.api.accepted('DELETE', '/clusters/shop', { confirm: 'shop' }));
    expect((await shop.plan()).said).toContain('clusters undelete shop');
    await operate('/undelete', {});
    // The address may be new, which changes an output.
    expect(await shop.succeeds('apply', '-auto-approve')).toContain('0 added, 0 changed, 0 destroyed');
    await shop.plansNothing();
    expect(shop.instance('holdfast_cluster.shop')?.['attributes']?.['id']).toBe((await get())['id']);
  });

  it('is destroyed without protection, and keeps its last backup and one from before the drops', async () => {
    expect(await shop.succeeds('destroy', '-auto-approve')).toMatch(/was backed up before the drop.* 6 destroyed/);
    expect((await get('/backups'))['items']).toContainEqual(expect.objectContaining({ origin: 'manual' }));
    expect((await get())['status']).toBe('deleted');
    expect((await get('/backups'))['items']).toContainEqual(expect.objectContaining({ origin: 'last' }));
  });
});
