// The stored history of load, and the routes that read it. load-collector.test.ts fills it from real servers.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { AGENT_PERMISSIONS } from '@holdfast/domain';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { CheckReports, LOAD_SUBJECTS_MAX, LoadHistory, WHOLE_CLUSTER } from '@holdfast/infra/read-models';
import { holdsSoon } from '../../support/holds-soon.js';
import { MCP_COMMAND, McpAgent } from '../../support/mcp-agent.js';
import { ApiHarness, expectProblem } from '../api/api.harness.js';
import { join as invite } from '../api/api.people-support.js';
import { saveLoad } from './load.scene.js';

jest.setTimeout(120_000);

const DAY = 24 * 60;
let api: ApiHarness;
let history: LoadHistory;

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
  history = new LoadHistory(api.store.pool);
});
afterAll(() => api.close());

const deployed = async (name: string): Promise<string> => {
  const { id } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 2 })).body.operation.cluster;
  await api.facts.deployed(id);
  return id;
};
const rowsOf = async (table: string, clusterId: string): Promise<number | null> =>
  (await api.store.pool.query(`select from node_health.${table} where cluster_id = $1`, [clusterId])).rowCount;

describe('the tables', () => {
  const at = (minutes: number): Date => new Date(Date.parse('2030-01-01T00:00:00Z') + minutes * 60_000);
  const save = (clusterId: string, minutes: number, measured: Parameters<typeof saveLoad>[2]): Promise<void> =>
    saveLoad(history, { clusterId, kind: 'statements', at: at(minutes) }, measured);
  const read = (clusterId: string, minutes: number, now: number) =>
    history.series(clusterId, WHOLE_CLUSTER, 'calls', { from: at(0), to: at(minutes), points: 100, limit: 50 }, at(now));

  it('keep the totals at a falling resolution for 30 days', async () => {
    for (const minute of [0, 0, 1, 10]) await save('aging', minute, [[{ name: 'select 1' }, 600, 60 * (minute + 1), 1]]);
    const after = async (minutes: number, now: number): Promise<unknown> => {
      await history.expire(at(now));
      const { stepSeconds, lines } = await read('aging', minutes, now);
      return [stepSeconds, lines[0]?.calls, lines[0]?.series, await rowsOf('load_steps', 'aging')];
    };
    expect(await after(3, 20)).toEqual([60, 180, [1, 2, null], 6]);
    expect(await after(30, 7 * DAY)).toEqual([600, 840, [1.5, 11, null], 3]);
    expect(await after(60, 29 * DAY)).toEqual([3600, 840, [840 / 180], 1]);
    expect(await after(60, 31 * DAY)).toEqual([3600, undefined, undefined, 0]);
    expect(await rowsOf('load_subjects', 'aging')).toBe(0);
  });

  it('keep a limited number of texts in a flood of statements: the heaviest and the newest', async () => {
    await save('flood', 0, [[{ name: 'heavy' }, 1e6, 1e6, 0]]);
    for (let minute = 1; minute < 60; minute += 1) {
      await save(
        'flood',
        minute,
        Array.from({ length: 25 }, (_, each) => [{ name: `select ${minute}, ${each}` }, 100 - minute, minute, 0] as const),
      );
    }
    expect(await rowsOf('load_subjects', 'flood')).toBe(LOAD_SUBJECTS_MAX);
    const { lines } = await read('flood', 60, 60);
    expect(lines.slice(0, 2).map(({ subject }) => subject?.name)).toEqual(['heavy', 'select 59, 0']);
    expect(lines.reduce((sum, { calls = 0 }) => sum + calls, 0)).toBe(1e6 + 25 * 30 * 59);
  });
});

describe('the routes', () => {
  const TEXT = "select * from people where name = '<b>Ann</b>\u001b[2J'";
  let clusterId: string;
  beforeAll(async () => {
    clusterId = await deployed('shop');
    const of = { clusterId, at: new Date(Date.now() - 60_000) };
    await saveLoad(history, { ...of, kind: 'statements', notes: ['shop-2: It is off.'] }, [
      [{ name: TEXT, database: 'app', user: 'app' }, 6000, 3, 9],
      [{ name: 'select 1' }, 60, 600, 600],
    ]);
    await saveLoad(history, { ...of, kind: 'tables' }, [[{ name: 'public.people', database: 'app' }, 8192]]);
  });

  it('give texts only to those who may see data', async () => {
    const statement = { id: expect.stringMatching(/^[\da-f]{12}$/), database: 'app', user: 'app', totalMs: 6000, meanMs: 2000, calls: 3, rows: 9 };
    const items = [
      { ...statement, text: TEXT, series: expect.arrayContaining([0.1, null]) },
      { id: 'other', calls: 600 },
    ];
    expect((await api.get('/clusters/shop/load?limit=1')).body).toMatchObject({ unit: 'sessions', items, notes: ['shop-2: It is off.'] });
    const viewer = await invite(api, 'default', 'vera', 'viewer');
    for (const metric of ['time', 'calls', 'latency']) {
      const { body } = await api.get(`/clusters/shop/load?metric=${metric}`, viewer);
      expect(body.items).toContainEqual({ ...statement, series: expect.any(Array) });
      expect(JSON.stringify(body)).not.toContain('select');
    }
    expect((await api.get('/clusters/shop/load?metric=tables', viewer)).body.items).toMatchObject([{ name: 'public.people', bytes: 8192 }]);
  });

  it('refuse bad input', async () => {
    for (const query of ['metric=cpu', 'points=1001', 'limit=0', 'from=2999-01-01T00:00:00Z', 'from=yesterday']) {
      expectProblem(await api.get(`/clusters/shop/load?${query}`), 400, 'malformed-request');
    }
    expectProblem(await api.get('/clusters/shop/changes?from=2999-01-01T00:00:00Z'), 400, 'malformed-request');
    expectProblem(await api.get('/clusters/shop/load?node=nobody'), 404, 'unknown-node');
    expect((await api.get('/clusters/shop/load?from=1970-01-01T00:00:00Z&to=9999-01-01T00:00:00Z')).status).toBe(200);
  });

  it('list the operations and changed settings of a period', async () => {
    await deployed('other');
    expect((await api.request('PUT', '/clusters/shop/settings', { terminationProtection: false, failoversPerHour: 2 })).status).toBe(200);
    const changes = async (query = ''): Promise<unknown> => (await api.get(`/clusters/shop/changes${query}`)).body;
    const items = [{ details: [expect.stringContaining('failovers per hour: 2')] }, { operation: { kind: 'deploy-cluster', state: 'succeeded' } }];
    await holdsSoon(async () => expect(await changes()).toMatchObject({ items, hasMore: false }));
    expect(await changes('?to=2020-01-01T00:00:00Z')).toEqual({ items: [], hasMore: false });
  });

  it('serve the command line, which escapes control characters, and an agent, which gets no text', async () => {
    await api.app.listen(0, '127.0.0.1');
    const [home, url] = [mkdtempSync(join(tmpdir(), 'holdfast-load-')), await api.app.getUrl()];
    const envOf = (token: string): Record<string, string> => {
      writeFileSync(join(home, 'token'), token, { mode: 0o600 });
      return { HOLDFAST_HOME: home, HOLDFAST_API_URL: url, HOLDFAST_TOKEN_FILE: join(home, 'token') };
    };
    try {
      const { stdout, stderr } = await promisify(execFile)(process.execPath, [MCP_COMMAND[0]!, 'queries', 'history', 'shop'], { env: envOf(api.token) });
      expect(stdout).toMatch(/^\w{12}\t6000\t2000\t3\tapp\tselect \* from people where name = '<b>Ann/);
      expect(stdout).not.toContain('\u001b');
      expect(stderr).toMatch(/deploy-cluster[^]*failovers per hour: 2[^]*Note: shop-2: It is off/);
      const agent = await McpAgent.start(envOf((await api.newToken({ permissions: [...AGENT_PERMISSIONS] })).token));
      const result = await agent.call('get_load_history', { cluster: 'shop' }).finally(() => agent.client.close());
      expect(result).toMatchObject({
        items: [{ id: stdout.slice(0, 12), calls: 3 }, { calls: 600 }],
        changes: [{}, { operation: { kind: 'deploy-cluster' } }],
      });
      expect(JSON.stringify(result)).not.toContain('select');
    } finally {
      rmSync(home, { recursive: true });
    }
  });

  it('have nothing of a deleted cluster, nor have the findings', async () => {
    const reports = new CheckReports(api.store.pool);
    await reports.save(clusterId, { scope: 'node', name: 'shop-1', at: new Date().toISOString(), findings: [], omitted: 0, skipped: [], gauges: [] });
    await history.expire();
    expect([await rowsOf('load_steps', clusterId), await rowsOf('checks', clusterId)]).toEqual([5, 1]);
    expect(await api.request('DELETE', '/clusters/shop', { confirm: 'shop', noBackup: true })).toMatchObject({ status: 202 });
    await api.facts.deleted(clusterId);
    await holdsSoon(async () => {
      await history.expire();
      expect(await Promise.all(['load_steps', 'load_subjects', 'checks'].map((table) => rowsOf(table, clusterId)))).toEqual([0, 0, 0]);
    });
  });
});
