// The audit as people read it: sentences, filters and exports, through the API and the command line.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { FACT_TYPES } from '@holdfast/domain';
import { Sealer } from '@holdfast/infra/audit';
import { readConfiguration } from '@holdfast/infra/configuration';
import { runCommandLine } from '../../support/command-line.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { ApiHarness, expectProblem } from './api.harness.js';

const FORMULA = '=HYPERLINK("http://example.org";"x");+1\n@2';
const FILLERS = 11_000;

let api: ApiHarness;
let env: NodeJS.ProcessEnv;
let clusterId: string;
let operationId: string;
let nodes: { id: string; name: string }[];

const append = (stream: string, type: string, data: object, meta: object = {}) =>
  api.store.append(stream, 'any', [{ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'system:test', correlationId: 'test', ...meta } }]);
const list = async (query: string) => (await api.getSeen(`/audit?minPosition=${await api.store.settledHead()}&${query}`)).body;
const sentences = async (query: string): Promise<string[]> => (await list(query)).items.map((entry: { sentence: string }) => entry.sentence);

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
  const { operation } = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 2, reason: 'Weihnachtsgeschäft' })).body;
  [clusterId, operationId] = [operation.cluster.id, operation.id];
  ({ nodes } = await api.facts.deployed(clusterId));
  await append(`cluster-${clusterId}`, 'NodePromoted', { clusterId, nodeId: nodes[1]!.id, demotedId: nodes[0]!.id }, { actor: 'token:ana', reason: FORMULA });
  await append(`backups-${clusterId}`, 'BackupDownloaded', { backupId: 'b-1' }, { actor: 'token:ana' });
  // More facts than are searched in their order, with a clock that was far behind.
  await api.store.pool.query(
    `insert into event_store.events (stream, version, event_id, type, schema_version, data, meta, at)
     select 'health-' || $2, n, gen_random_uuid(), 'NodeHealthy', 1, jsonb_build_object('clusterId', $2::text, 'name', 'filler'), '{"actor": "system:watcher", "correlationId": "c"}', '2020-01-01Z'::timestamptz + n * interval '1 minute'
     from generate_series(0, $1 - 1) n`,
    [FILLERS, clusterId],
  );
  await list('limit=1');
  await api.app.listen(0, '127.0.0.1');
  const home = mkdtempSync(join(tmpdir(), 'holdfast-audit-'));
  writeFileSync(join(home, 'admin-token'), api.token);
  env = { HOLDFAST_HOME: home, HOLDFAST_API_URL: await api.app.getUrl() };
}, 120_000);
afterAll(async () => {
  await api.close();
  rmSync(env['HOLDFAST_HOME']!, { recursive: true });
});

describe('the list', () => {
  it('says who did what and why, with the names of clusters and nodes', async () => {
    expect((await list('actor=token:ana')).items).toMatchObject([
      { sentence: expect.stringMatching(/b-1 of shop.*downloaded/), cluster: { id: clusterId, name: 'shop' } },
      { sentence: expect.stringMatching(`^${nodes[1]!.name} .*primary.*${nodes[0]!.name}`), meta: { actor: 'token:ana', reason: FORMULA } },
    ]);
  });

  it('is filtered by cluster, node, operation, type and text, alone and together', async () => {
    expect(await sentences('cluster=shop&type=BackupDownloaded,ClusterDeployed')).toEqual([
      expect.stringMatching(/b-1 of shop.*downloaded/),
      expect.stringMatching(/shop.*deployed/),
    ]);
    expect(await sentences(`node=${nodes[1]!.name}`)).toHaveLength(6);
    expect(await sentences(`node=${nodes[0]!.id}&actor=token:ana`)).toEqual([expect.stringContaining('became the primary')]);
    expect(await sentences(`operation=${operationId}`)).toEqual([
      expect.stringMatching(/deploy-cluster.*shop succeeded.* 0\.0 s/),
      expect.stringMatching(/deploy-cluster.*accepted.*shop/),
    ]);
    expect(await sentences(`text=${encodeURIComponent('WEIHNACHTSGESCHÄFT, requested')}`)).toEqual([
      expect.stringMatching(/shop.*requested.*postgresql 18.*local/),
    ]);
    expect(await sentences('text=filler&limit=2')).toEqual([expect.stringContaining('filler is healthy'), expect.stringContaining('filler is healthy')]);
    expect(await sentences('text=filler&actor=token:ana')).toEqual([]);
  });

  it('is filtered by time also where times are out of order', async () => {
    const { items } = await list('since=2020-01-01T00:59:00Z&until=2020-01-01T01:02:00Z');
    expect(items.map(({ at }: { at: string }) => at.slice(11, 16))).toEqual(['01:01', '01:00', '00:59']);
    expect(await sentences('since=2021-01-01T00:00:00Z&type=NodeHealthy,ClusterDeployed')).toEqual([expect.stringMatching(/shop.*deployed/)]);
    expect(await sentences('until=2019-01-01T00:00:00Z')).toEqual([]);
  });

  it('pages through rare matches', async () => {
    const first = await list('text=ana&limit=1');
    const second = await list(`text=ana&limit=1&cursor=${first.nextCursor}`);
    expect([first.items[0].type, second.items[0].type, second.nextCursor]).toEqual(['BackupDownloaded', 'NodePromoted', undefined]);
  });

  it.each([['text=%3F', 'text'], ['until=soon', 'until'], ['type=Nothing', 'type']])('refuses %s', async (query, field) => {
    expect((await api.get(`/audit?${query}`)).body.errors).toMatchObject([{ field }]);
  });

  it('refuses a node that never existed', async () => {
    expectProblem(await api.get('/audit?node=nobody'), 404, 'unknown-node');
  });

  it('describes facts that lack their members, or are of an unknown type', async () => {
    for (const type of FACT_TYPES) await append(`credentials-${clusterId}`, type, { clusterId }, { actor: 'older' });
    await append(`credentials-${clusterId}`, 'ShardSplit', { clusterId, shardCount: 2, into: ['a', 'b'], plan: {} }, { actor: 'older' });
    const all = await sentences('actor=older&limit=500');
    expect(all[0]).toBe('Shard split (into: a, b; shard count: 2).');
    expect(all.filter((sentence) => !/undefined|\[object/.test(sentence))).toHaveLength(FACT_TYPES.length + 1);
  });
});

describe('an export', () => {
  it('as CSV has no cell that a spreadsheet would run, and is a fact', async () => {
    const { body, headers } = await api.get('/audit/export?format=csv&actor=token:ana');
    expect(headers).toMatchObject({ 'content-type': 'text/csv; charset=utf-8', 'content-disposition': 'attachment; filename="audit.csv"' });
    const [head, , promoted, end] = body.split('\r\n');
    expect([head.slice(0, 44), end]).toEqual(['\ufeff"at","actor","cluster","sentence","reason",', '']);
    expect(promoted).toContain(`,"'=HYPERLINK(""http://example.org"";""x"");'+1 @2",`);
    expect((await list('type=AuditExported&actor=token:admin')).items).toMatchObject([{ sentence: expect.stringMatching(/CSV.*token:ana/) }]);
  });

  it('as JSON lines has every fact once', async () => {
    const { code, out } = await runCommandLine(env, 'audit', 'export', '--format', 'jsonl', '--actor', 'system:watcher', '--until', '1d');
    const versions = out.trimEnd().split('\n').map((line) => JSON.parse(line).version);
    expect([code, versions]).toEqual([0, Array.from({ length: FILLERS }, (_, at) => FILLERS - 1 - at)]);
  });

  it('needs its own permission, and leaves out what the token may not read', async () => {
    const as = async (...permissions: string[]) => ({ authorization: `Bearer ${(await api.newToken({ permissions })).token}` });
    expectProblem(await api.get('/audit/export?format=csv', await as('audit.read', 'cluster.read')), 403, 'forbidden');
    const { body } = await api.get('/audit/export?format=csv&actor=token:ana', await as('audit.export', 'cluster.read'));
    expect([body.includes('NodePromoted'), body.includes('BackupDownloaded')]).toEqual([true, false]);
    expect(await runCommandLine(env, 'audit', 'export', '--cluster', 'nobody')).toMatchObject({ code: 2, out: '', err: expect.stringContaining('unknown-cluster') });
  });
});

it('the tables of an earlier version are reported as being rebuilt', async () => {
  await api.store.pool.query('update read_models.generation set version = version - 1; alter table read_models.audit_names rename to absent');
  const reply = await api.get('/audit');
  await api.store.pool.query('update read_models.generation set version = version + 1; alter table read_models.absent rename to audit_names');
  expectProblem(reply, 503, 'read-model-behind');
});

it('the command line prints sentences, and the newest checkpoint', async () => {
  expect((await runCommandLine(env, 'audit', '--cluster', 'shop', '--text', 'downloaded b-1')).out).toMatch(
    /\tBackupDownloaded\tshop\ttoken:ana\t.*b-1 of shop.*downloaded/,
  );
  expect(await runCommandLine(env, 'audit', 'checkpoint')).toMatchObject({ code: 2, err: expect.stringContaining('nothing-sealed') });
  await new Sealer({ store: api.store, pool: api.store.pool }, readConfiguration(env, REPOSITORY_ROOT)).seal();
  expect(JSON.parse((await runCommandLine(env, 'audit', 'checkpoint')).out)).toMatchObject({ number: 1, size: 500 });
});
