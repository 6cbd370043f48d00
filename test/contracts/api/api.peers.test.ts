// What the API, the command line and the alerts say of clusters of peers.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { traitsOf } from '@holdfast/engines/specs';
import { AlertScene } from '../monitoring/alerts.scene.js';
import { expectProblem, PASSWORD, type ApiHarness } from './api.harness.js';
import { OFFLINE, openWithAllEngines, recordPeers, WHOLE } from './api.peers.scene.js';
import { StubApi, type Ended } from '../clients/cli.stub-api.js';

jest.setTimeout(120_000);

const { safeWrites, restoreGives } = traitsOf('kafka').peers!;
const DOWN = { reachable: false, problem: 'No answer.' } as const;
let api: ApiHarness;
/** Only runs the commands; they are sent to the real API. */
const cli = new StubApi();
const folder = mkdtempSync(join(tmpdir(), 'peers-'));

beforeAll(async () => {
  api = await openWithAllEngines();
  api.project();
  await Promise.all([api.app.listen(0, '127.0.0.1'), cli.open(), recordPeers(api, 'events', 'kafka', 3)]);
  writeFileSync(join(folder, 'token'), api.token);
});
afterAll(async () => {
  await Promise.all([api.close(), cli.close()]);
  rmSync(folder, { recursive: true });
});

const holdfast = async (line: string): Promise<Ended> =>
  cli.holdfast(line.split(' '), { env: { HOLDFAST_API_URL: await api.app.getUrl(), HOLDFAST_TOKEN_FILE: join(folder, 'token') } });
const shown = async (path: string) => (await api.get(`/clusters/${path}`)).body;

it('shows the leader, the engine’s state, the safe writes and what a restore gives, and no lag', async () => {
  const { out } = await holdfast('clusters show events');
  for (const text of ['member, leader', WHOLE.detail, safeWrites, restoreGives]) expect(out).toContain(text);
  expect(out).not.toMatch(/, async|Maximum lag|Failover /);
  expect((await holdfast('backups show events')).out).toContain(restoreGives);
  expect((await api.get(`/cluster-figures?ids=${(await shown('events')).id}`)).body.items[0]).not.toHaveProperty('lag');
});

it('gives a snippet with every broker', async () => {
  const { snippet, seeds } = await shown('events/credentials');
  expect(seeds).toHaveLength(3);
  for (const text of [...seeds, PASSWORD]) expect(snippet.text).toContain(text);
  expect((await holdfast('credentials show events --snippet')).out.trim()).toBe(snippet.text.trim());
});

it('refuses what does not apply, with the reason', async () => {
  expect((await holdfast('psql events')).err).toContain('credentials show events --snippet');
  expect((await holdfast('selftest --provider local --engine kafka --yes')).err).toContain('fails over a primary');
  await recordPeers(api, 'points', 'influxdb', 1);
  expectProblem(await api.get('/clusters/points/databases'), 409, 'not-an-sql-engine');
  expect(await shown('points')).not.toHaveProperty('replaceAfterMs');
});

it('promises no more safety than the servers report', async () => {
  const safetyOf = async (name: string): Promise<string[]> => shown(name).then(({ safety }) => [safety.writes.state, safety.failoverLoss.state]);
  const see = await recordPeers(api, 'copies', 'kafka', 3);
  expect(await safetyOf('copies')).toEqual(['yes', 'recent-writes']);
  await see(DOWN, { ...WHOLE, data: 'degraded' });
  expect(await safetyOf('copies')).toEqual(['yes', 'unknown']);
  await see(DOWN, DOWN, OFFLINE);
  expect(await safetyOf('copies')).toEqual(['no', 'unknown']);
  await (
    await recordPeers(api, 'shards', 'clickhouse', 3)
  )(DOWN);
  expect(await safetyOf('shards')).toEqual(['some-shards', 'no-copy']);
});

it.each([
  ['data-unavailable', OFFLINE],
  ['degraded', { ...WHOLE, data: 'degraded' }],
  ['engine-warning', { ...WHOLE, warnings: ['A repair is overdue.'] }],
] as const)('raises and ends the one alert %s although every node is healthy', async (rule, health) => {
  const [scene, see] = [new AlertScene(api), await recordPeers(api, rule, 'kafka', 3)];
  const open = async () => (await api.get(`/alerts?cluster=${rule}`)).body.items;
  await scene.pass(1);
  await see(health, health, health);
  await scene.pass(6);
  expect(await open()).toMatchObject([{ rule }]);
  await see();
  await scene.pass(2);
  expect(await open()).toEqual([]);
});
