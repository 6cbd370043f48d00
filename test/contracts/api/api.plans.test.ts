// What people read of plans, comparisons and proposals: the real API and event store, and the CLI.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { ENGINES } from '@holdfast/engines/specs';
import { digestOf } from '@holdfast/infra/digest';
import { StubApi, type Ended } from '../clients/cli.stub-api.js';
import { ComparisonScene } from './api.comparisons.scene.js';
import type { Reply } from './api.harness.js';
import { inProject } from './api.people-support.js';

type Body = Reply['body'];

jest.setTimeout(60_000);

const scene = new ComparisonScene();
/** Only runs the commands; they are sent to the real API. */
const cli = new StubApi();
const home = mkdtempSync(join(tmpdir(), 'holdfast-plans-'));

beforeAll(async () => {
  await Promise.all([scene.open(), cli.open()]);
  scene.api.project();
  await scene.api.app.listen(0, '127.0.0.1');
  writeFileSync(join(home, 'admin-token'), scene.api.token);
}, 120_000);
beforeEach(() => scene.newProject());
afterAll(async () => {
  await Promise.all([scene.api.close(), cli.close()]);
  rmSync(home, { recursive: true });
});

const SHOP = { name: 'shop', engine: 'postgresql', version: 17, nodes: 3 };

const post = (path: string, body: object): Promise<Reply> => scene.api.post(path, body, inProject(scene.project));
const planOf = async (operation: string, input: object): Promise<Body> => (await post('/clusters/shop/plans', { operation, input })).body.plan;
const holdfast = async (...words: string[]): Promise<Ended> =>
  cli.holdfast([...words, '--project', scene.project], { env: { HOLDFAST_HOME: home, HOLDFAST_API_URL: await scene.api.app.getUrl() } });
const planFile = (yaml: string, ...options: string[]): Promise<Ended> => {
  writeFileSync(join(home, 'clusters.yaml'), yaml);
  return holdfast('apply', '-f', join(home, 'clusters.yaml'), '--plan-only', ...options);
};

describe('a plan', () => {
  it('of a default deployment has no danger, unless nobody maintains the engine', async () => {
    const warned: string[] = [];
    for (const { id: engine } of ENGINES.filter(({ traits }) => traits !== undefined && traits.peers?.needsBucket !== true)) {
      const { body } = await post('/plans', { operation: 'deploy-cluster', input: { name: 'shop', engine, preview: true } });
      expect({ engine, body }).toMatchObject({ body: { plan: { notes: expect.arrayContaining([expect.stringContaining('It is backed up')]) } } });
      warned.push(...body.plan.dangers);
    }
    expect(warned.filter((danger) => !/maintained/.test(danger))).toEqual([]);
  });

  it('has the hash of its released fields alone', async () => {
    await scene.apply(SHOP);
    const { plan, planHash } = (await post('/clusters/shop/plans', { operation: 'upgrade-cluster', input: { version: '18', oneWay: true } })).body;
    const { subjects: _, changes, dangers, notes, ...released } = plan;
    expect([changes, dangers]).toEqual([[{ name: 'version', from: '17', to: '18' }], ['This upgrade cannot be rolled back.']]);
    expect(planHash).toBe(digestOf(released));
    expect(released.warnings).toEqual(expect.arrayContaining([...dangers, ...notes]));
  });

  it('of a live upgrade has no danger, and is silent about backups and views that the cluster may not have', async () => {
    await scene.apply({ ...SHOP, backups: { repositories: [] } });
    const { warnings, dangers, notes } = await planOf('upgrade-cluster', { version: '18' });
    expect(dangers).toEqual([]);
    expect(warnings.filter((each: string) => !notes.includes(each))).toEqual([expect.stringMatching(/^Materialized/), expect.stringMatching(/has backups/)]);
    await scene.apply({ name: 'shop', backups: { repositories: [{ kind: 'default' }] } });
    expect((await planOf('upgrade-cluster', { version: '18' })).notes).toContainEqual(expect.stringMatching(/has backups/));
  });

  it('shows the old and the new value', async () => {
    await scene.apply({ ...SHOP, plan: 'small-1c-1g', allowlist: ['127.0.0.0/8'], parameters: { work_mem: '64MB', jit: 'off' } });
    const linesOf = async (operation: string, input: object): Promise<string[]> =>
      (await planOf(operation, input)).changes.map(({ name, from, to }: Body) => `${name}: ${from} → ${to}`);
    const configured = await linesOf('configure-cluster', { set: { work_mem: '512mb', max_connections: '300' }, unset: ['jit'] });
    expect(configured).toEqual(['work_mem: 64MB → 512MB', 'max_connections: 200 → 300', 'jit: off → default']);
    expect(await linesOf('configure-cluster', { set: { work_mem: '64MB' } })).toEqual([]);
    expect(await linesOf('set-replication', { to: 'sync' })).toEqual(['replication: async → sync']);
    expect(await linesOf('enable-pool', {})).toEqual(['pool: off → transaction']);
    expect(await linesOf('add-node', {})).toEqual(['nodes: 3 → 4']);
    expect(await linesOf('remove-node', { node: 'shop-3' })).toEqual(['nodes: 3 → 2']);
    expect(await linesOf('promote-node', { node: 'shop-2' })).toEqual(['primary: shop-1 → shop-2']);
    expect(await linesOf('set-priority', { node: 'shop-2', to: 'never' })).toEqual(['priority of shop-2: normal → never']);
    expect(await linesOf('restrict-access', { add: ['203.0.113.7'] })).toEqual(['allowlist: 127.0.0.0/8 → 127.0.0.0/8, 203.0.113.7']);
    expect(await linesOf('resize-cluster', { plan: 'medium-2c-4g' })).toEqual([1, 2, 3].map((at) => `shop-${at}: SMALL-1C-1G → MEDIUM-2C-4G`));
  });

  it('leads with its impact in the CLI, which calls only dangers warnings', async () => {
    await scene.apply(SHOP);
    const { out } = await holdfast('clusters', 'upgrade', 'shop', '--version', '18', '--one-way', '--plan-only');
    expect(out).toMatch(/^Plan for upgrade-cluster\nWrite pause .*\nData at risk .*\nHow to undo .*\n(?:Cost.*\n)?Warning .*\nChange +version: 17 → 18\nNote /);
    const { err } = await holdfast('clusters', 'deploy', 'other', '--engine', 'postgresql');
    expect([/^Warning/m.test(err), /^Note: It is backed up/m.test(err)]).toEqual([false, true]);
  });
});

it('a cluster names the versions that it can be upgraded to', async () => {
  await scene.apply({ name: 'shop', engine: 'mysql', version: '8.0' });
  await scene.apply({ name: 'newest', engine: 'postgresql', version: 18 });
  const skipped = { version: '9.7', whyNot: expect.stringContaining('8.4 first') };
  expect((await scene.get('/clusters/shop')).body.newerVersions).toEqual([skipped, { version: '8.4' }]);
  expect((await scene.get('/clusters/newest')).body).not.toHaveProperty('newerVersions');
});

it('parameters are listed from the records while the server does not answer', async () => {
  const { changes } = await scene.apply({ ...SHOP, parameters: { max_connections: 300 } });
  expect(changes[1].changes).toEqual([{ name: 'max_connections', from: '200', to: '300' }]);
  scene.servers.set((await scene.get('/clusters/shop')).body.id, 'down');
  const { items, notRead } = (await scene.get('/clusters/shop/parameters')).body;
  expect(notRead).toContain('does not answer');
  expect(items[0]).toEqual({ name: 'max_connections', value: '300', default: '200', setTo: '300', needsRestart: true });
  expect(items.filter(({ name }: Body) => ['jit', 'fsync', 'io_method'].includes(name))).toEqual([{ name: 'jit', needsRestart: false }]);
});

it('a proposal says what it does, in its title and its details', async () => {
  await scene.apply(SHOP);
  const propose = async (operation: string, input: object): Promise<Body> => (await post('/proposals', { operation, cluster: 'shop', input })).body;
  const user = await propose('create-user', { user: 'agent_made' });
  expect(user).toMatchObject({ title: 'Create user agent_made in shop', details: [{ label: 'User', values: ['agent_made'] }] });
  expect((await propose('promote-node', { node: 'shop-2' })).title).toBe('Promote node shop-2 in shop');
  expect((await propose('configure-cluster', { unset: ['jit'] })).title).toBe('Configure cluster shop');
  const { id } = await propose('configure-cluster', { set: { datestyle: 'iso, dmy', jit: 'off' }, restart: true });
  const { out } = await holdfast('proposals', 'show', id);
  expect(out).toMatch(/: Set (?:datestyle, jit|jit, datestyle) in shop\n/);
  for (const line of ['  Set: datestyle = iso, dmy\n', '  Set: jit = off\n', '  Restart: yes\n']) expect(out).toContain(line);
});

describe('apply', () => {
  it('begins with a cluster that it opens, and gives each parameter a line', async () => {
    await scene.apply({ ...SHOP, allowlist: ['127.0.0.0/8'], parameters: { work_mem: '64MB' } });
    const file = 'clusters:\n- { name: first, engine: postgresql }\n- { name: shop, allowlist: [], parameters: { work_mem: 512MB, datestyle: "iso, dmy" } }';
    const { out } = await planFile(file);
    expect(out).toMatch(/^WARNING: This opens shop to any address/);
    expect(out).toMatch(/Change 2 parameters[^]*Change +datestyle: default → iso, dmy\n +Change +work_mem: 64MB → 512MB\n/);
    expect((await planFile('clusters: [{ name: first, engine: postgresql, allowlist: [] }]')).out).not.toMatch(/warning/i);
  });

  it('takes whole numbers in quotes, within the same limits', async () => {
    const numbers = { nodes: 3, supportLevel: 2, failoversPerHour: 4, backupRetention: { days: 9, weekly: 2 } };
    const quoted = JSON.parse(JSON.stringify(numbers).replaceAll(/\d+/g, '" $& "'));
    const { hash, result } = await scene.compare({ ...SHOP, ...numbers });
    expect([result, (await scene.compare({ ...SHOP, ...quoted })).hash]).toEqual(['create', hash]);
    expect((await scene.compare({ name: 'cache', engine: 'valkey', shards: '3', replicasPerShard: '0' })).result).toBe('create');
    const errorsOf = async (nodes: unknown): Promise<Body> => (await scene.post({ clusters: [{ ...SHOP, nodes }] })).body.errors;
    expect(await errorsOf('0')).toEqual(await errorsOf(0));
    for (const nodes of ['', '1.5', '0x3', '1e1', 'three', true]) expect(await errorsOf(nodes)).toMatchObject([{ detail: 'Expected a whole number.' }]);
  });

  it('has no field that takes a number but no text', async () => {
    const onlyNumbers = (schema: Body, path: string): string[] => {
      if (typeof schema !== 'object' || schema === null || schema.anyOf?.some(({ type }: Body) => type === 'string')) return [];
      if (schema.type === 'integer' || schema.type === 'number') return [path];
      return Object.entries(schema).flatMap(([name, part]) => onlyNumbers(part, `${path}/${name}`));
    };
    const { status, body } = await scene.get('/cluster-file-schema');
    expect([status, onlyNumbers(body, '')]).toEqual([200, []]);
  });

  it('tells a node that does not answer from a change that is impossible', async () => {
    await scene.apply(SHOP);
    scene.servers.set((await scene.get('/clusters/shop')).body.id, 'down');
    const [unanswered, impossible] = ['clusters: [{ name: shop, users: [{ name: a }] }]', 'clusters: [{ name: shop, users: [{ name: a }], version: 15 }]'];
    const outcomeOf = async (file: string, ...options: string[]): Promise<unknown[]> => {
      const { code, out } = await planFile(file, '--json', ...options);
      const { code: problem, retryable, clusters } = JSON.parse(out);
      return [code, problem, clusters[0].result, retryable];
    };
    expect(await outcomeOf(unanswered)).toEqual([2, 'refused', 'refused', true]);
    expect(await outcomeOf(unanswered, '--retry-exit-code')).toEqual([4, 'refused', 'refused', true]);
    expect(await outcomeOf(impossible, '--retry-exit-code')).toEqual([2, 'refused', 'refused', undefined]);
    expect((await planFile(unanswered)).out).toMatch(/^shop: not compared/);
  });
});
