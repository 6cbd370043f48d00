// `holdfast apply` and `clusters export` as programs, on real servers. The tests follow one pair of clusters, in order.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { clusterStream, servingPrimaryOf } from '@holdfast/domain';
import { ApiTokens } from '@holdfast/infra/access';
import { openStorage } from '@holdfast/infra/storage';
import { parse } from 'yaml';
import { REPOSITORY } from '../../services/cli/src/context.js';
import { eventually, TestApi } from '../support/api-client.js';
import { run } from '../support/backups.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, serversSayWhatFactsSay } from '../support/truth.js';
import { applyFile, converge, expectExit, fileWith, outcomeOf, type Applied } from './apply.scene.js';

const PATIENCE_MS = 400_000;
jest.setTimeout(PATIENCE_MS);

const NAME = 'declared';
const BOTH = `# As a person would write it.
clusters:
  - name: ${NAME}
    engine: postgresql
    version: 18
    nodes: 2
    replication: sync
    supportLevel: 2
    parameters: { work_mem: 8MB, jit: off, random_page_cost: 1.10 }
    extensions: [auto_explain]
    users: [{ name: shop }]
    databases: [{ name: shop, owner: shop }]
    allowlist: [127.0.0.0/8]
    pool: transaction
    backups:
      repositories:
        - { kind: local, every: 1d, at: 02:00 }
    window: { day: sunday, time: 03:00, autoUpdate: on }
    terminationProtection: on
---
clusters:
  - { name: declared-cache, engine: valkey, nodes: 1, parameters: { maxmemory-policy: allkeys-lru } }
`.replaceAll('\n', '\r\n');

let stack: TestStack;
beforeAll(async () => void (stack = await TestStack.start()));
afterAll(() => stack.stop());

const only = (fields: string): string => `clusters: [{ name: ${NAME}, ${fields} }]`;
const apply = (text: string, ...options: string[]): Promise<Applied> => applyFile(stack, fileWith(stack, text), options);

const ask = async (sql: string): Promise<unknown[]> => {
  const cluster = await readCluster(stack, NAME);
  return (await onNode(stack, cluster, servingPrimaryOf(cluster), (client) => client.query<unknown[]>({ text: sql, rowMode: 'array' }))).rows.flat();
};

const countAccepted = async (kind: string): Promise<number> => {
  const facts = await stack.store.readStream(clusterStream((await readCluster(stack, NAME)).id));
  return facts.filter(({ type, data }) => type === 'OperationAccepted' && (data as { kind: string }).kind === kind).length;
};

it('names the line of a misspelled field and of a refusal, and then creates nothing', async () => {
  const misspelled = fileWith(stack, BOTH.replace('nodes: 2', 'nods: 2'));
  expect(await stack.cli('apply', '-f', misspelled)).toMatchObject({
    exitCode: 2,
    stderr: expect.stringMatching(`${misspelled}:6:5: nods: .*nodes`),
  });
  const refused = fileWith(stack, BOTH.replace('owner: shop', 'owner: nobody'));
  expect(await stack.cli('apply', '-f', refused)).toMatchObject({ exitCode: 2, stderr: expect.stringContaining(`${refused}:12:31: databases.0.owner: `) });
  expect((await stack.api.get('/clusters/declared-cache')).status).toBe(404);
});

it('creates two clusters as planned, and then finds no difference', async () => {
  const planned = expectExit(await apply(BOTH, '--plan-only'), 5);
  const applied = await converge(stack, BOTH, '--plan-hash', String(planned.planHash), '--reason', 'first file', '--idempotency-key', 'first');
  expect(outcomeOf(applied)).toEqual(outcomeOf(planned).map((line) => line.replace(/pending$/, 'done')));
  await serversSayWhatFactsSay(stack, NAME);
  expect(await ask(`select current_setting('work_mem'), current_setting('jit'), current_setting('shared_preload_libraries')`)).toEqual([
    '8MB',
    'off',
    expect.stringContaining('auto_explain'),
  ]);
  expect(await ask(`select datdba::regrole::text from pg_database where datname = 'shop'`)).toEqual(['shop']);
  expect(await readCluster(stack, NAME)).toMatchObject({ terminationProtection: true, allowlist: ['127.0.0.0/8'], pool: expect.anything() });
  expect(await readCluster(stack, 'declared-cache')).toMatchObject({ engine: 'valkey', parameters: { 'maxmemory-policy': 'allkeys-lru' } });
  const { password } = (await stack.api.get(`/clusters/${NAME}/credentials`)).body;
  expect([typeof password, applied.output.includes(String(password))]).toEqual(['string', false]);
});

it('exports files that apply without a change, and that YAML 1.1 reads the same', async () => {
  const [yaml, json] = [await run(stack, 'clusters export --all'), (await stack.cli('clusters', 'export', NAME, 'declared-cache', '--json')).stdout];
  expect(parse(yaml, { version: '1.1' })).toEqual(JSON.parse(json));
  expect(JSON.parse(json)).toMatchObject({
    clusters: [{ version: '18', window: { time: '03:00', autoUpdate: 'on' }, backups: { repositories: [{ at: '02:00' }] } }, { engine: 'valkey' }],
  });
  for (const text of [yaml, json]) expect(outcomeOf(expectExit(await apply(text), 0))).toEqual([]);
  expect(JSON.parse(await run(stack, 'clusters schema'))).toMatchObject({ required: ['clusters'] });
});

it('sees no difference after a switchover', async () => {
  const { nodes } = await readCluster(stack, NAME);
  const replica = String(nodes.find(({ role }) => role === 'replica')?.name);
  await run(stack, `nodes promote ${replica} --confirm ${replica} --wait`);
  expect(servingPrimaryOf(await readCluster(stack, NAME)).name).toBe(replica);
  expectExit(await apply(BOTH, '--plan-only'), 0);
});

it('goes on where a killed run has stopped', async () => {
  const file = fileWith(stack, only('nodes: 3, users: [{ name: late }]'));
  const child = spawn(process.execPath, [join(REPOSITORY, 'services/cli/dist/main.js'), 'apply', '-f', file], { env: stack.env, stdio: 'ignore' });
  const exited = once(child, 'exit');
  await eventually('the node is being added', PATIENCE_MS, async () => ((await countAccepted('add-node')) === 1 ? true : undefined));
  child.kill('SIGKILL');
  expect(await exited).toEqual([null, 'SIGKILL']);
  expect(outcomeOf(expectExit(await applyFile(stack, file), 0))).toEqual(['user:late done']);
  expect([await countAccepted('add-node'), (await readCluster(stack, NAME)).nodes.length]).toEqual([1, 3]);
});

it('does nothing twice when two runs apply the same file', async () => {
  const text = only('parameters: { work_mem: 12MB }, users: [{ name: one }, { name: two }], window: off');
  const before = await countAccepted('create-user');
  const runs = await Promise.all([apply(text), apply(text)]);
  const done = runs.flatMap((each) => outcomeOf(expectExit(each, 0))).filter((line) => line.endsWith(' done'));
  expect([done.length, new Set(done).size, await countAccepted('create-user')]).toEqual([4, 4, before + 2]);
  expectExit(await apply(text, '--plan-only'), 0);
});

it('lets two runs with different files not fight', async () => {
  const before = await countAccepted('configure-cluster');
  const runs = await Promise.all(['16MB', '20MB'].map((size) => apply(only(`parameters: { work_mem: ${size} }`))));
  for (const each of runs) if (each.code !== 'cluster-changed') expectExit(each, 0);
  const done = runs.flatMap(outcomeOf).filter((line) => line.endsWith(' done'));
  expect([1, 2]).toContain(done.length);
  expect(await countAccepted('configure-cluster')).toBe(before + done.length);
});

it('refuses the hash of a plan after somebody has changed the cluster', async () => {
  const text = only('parameters: { work_mem: 24MB }');
  const { planHash } = expectExit(await apply(text, '--plan-only'), 5);
  await run(stack, `clusters configure ${NAME} --set work_mem=28MB --wait`);
  expect(expectExit(await apply(text, '--plan-hash', String(planHash)), 2).code).toBe('plan-changed');
  expect(await ask('show work_mem')).toEqual(['28MB']);
});

it('removes a node only when the cluster is named, and resizes the others', async () => {
  const text = only('nodes: 2');
  expect(expectExit(await apply(text, '--yes'), 2).code).toBe('confirmation-required');
  const newest = (await readCluster(stack, NAME)).nodes.findLast(({ role }) => role === 'replica');
  expect(outcomeOf(await converge(stack, text, '--confirm', NAME))).toEqual([`remove:${newest?.name} done`]);
  const larger = only('nodes: 2, plan: SMALL-1C-2G');
  expect(expectExit(await apply(larger), 2).detail).toContain('Add: --allow-downtime');
  await converge(stack, larger, '--allow-downtime');
  expect((await readCluster(stack, NAME)).nodes.map(({ plan }) => plan)).toEqual(['SMALL-1C-2G', 'SMALL-1C-2G']);
  await serversSayWhatFactsSay(stack, NAME);
});

it('proposes once what needs approval, and goes on after it', async () => {
  // A token that the first one had created would count as the same person.
  const storage = openStorage(stack.configuration, { maxConnections: 1 });
  const second = await new ApiTokens(storage).create({ name: 'second' }, { actor: 'system:test', correlationId: 'test' }).finally(() => storage.close());
  const approver = new TestApi(stack.api.url, (second as { token: string }).token);
  await run(stack, 'proposals four-eyes on');
  const text = only('users: [{ name: one, absent: true }], terminationProtection: off');
  const first = expectExit(await apply(text, '--confirm', NAME), 5);
  expect(outcomeOf(first)).toEqual(['drop-user:one proposed', 'terminationProtection:false pending']);
  expect(expectExit(await apply(text, '--propose'), 5).proposalId).toBe(first.proposalId);
  const { planHash, nameToType } = (await approver.get(`/proposals/${first.proposalId}`)).body;
  await approver.accepted('POST', `/proposals/${first.proposalId}/approve`, { planHash, confirm: nameToType });
  expect(outcomeOf(await converge(stack, text))).toEqual(['terminationProtection:false done']);
  expect(await ask(`select rolname::text from pg_roles where rolname in ('one', 'two')`)).toEqual(['two']);
});
