// From the periodic check to the API and the alerts, on the real store. test/machines/updates.ssh.test.ts has the real apt.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { CLUSTER_FOLD, clusterStream, NOTHING_PENDING, type ExistingCluster } from '@holdfast/domain';
import { UpdateReports } from '@holdfast/infra/read-models';
import { UpdateWatch, type UpdateWatchParts } from '../../../services/worker/src/background/nodes/update-watch.js';
import { AlertScene } from '../monitoring/alerts.scene.js';
import { ApiHarness } from '../api/api.harness.js';

jest.setTimeout(120_000);

const FIX = { name: 'libssl3', from: '3.0', to: '3.1', isSecurityFix: true };
let api: ApiHarness;
let scene: AlertScene;
let watch: UpdateWatch;
let nodePath: string;
let pending = NOTHING_PENDING;
const refresh = jest.fn(async (): Promise<string | undefined> => undefined);

const checkAfter = async (minutes: number): Promise<void> => {
  await scene.pass(minutes);
  await watch.checkMachines(new AbortController().signal);
};
const alertsOf = async (rule: string): Promise<unknown[]> =>
  (await api.get('/alerts')).body.items.filter((alert: { rule: string; state: string }) => alert.rule === rule && alert.state === 'firing');
const countEvents = async (): Promise<unknown> => (await api.store.pool.query('select from event_store.events')).rowCount;

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
  scene = new AlertScene(api);
  const cluster = (await api.store.readState(clusterStream((await scene.deploy('patched')).id), CLUSTER_FOLD))?.state as ExistingCluster;
  nodePath = `/nodes/${cluster.nodes[1]?.id}`;
  const providers = { [cluster.provider]: { get: async () => ({ updates: { refresh, pending: async () => pending } }) } };
  watch = new UpdateWatch({
    clusters: () => [cluster],
    providers,
    clock: scene.clock,
    reports: new UpdateReports(api.store.pool),
  } as unknown as UpdateWatchParts);
}, 120_000);
afterAll(() => api.close());

it('asks the sources of three nodes and the endpoint after 45 minutes, and then every six hours', async () => {
  const asked: number[] = [];
  for (const minutes of [0, 45, 300, 60]) asked.push(await checkAfter(minutes).then(() => refresh.mock.calls.length));
  expect(asked).toEqual([0, 4, 4, 8]);
  expect(await alertsOf('updates')).toEqual([]);
});

it('shows a waiting fix, alerts once, and records nothing while it stays the same', async () => {
  pending = { ...NOTHING_PENDING, packages: [FIX] };
  await checkAfter(360);
  const software = { checkedAt: expect.any(String), pending: { packages: [FIX], summary: 'libssl3 3.1 (security)' } };
  expect((await api.get('/clusters/patched')).body).toMatchObject({ nodes: Array(3).fill({ software }), endpointSoftware: software });
  expect((await api.get(nodePath)).body).toMatchObject({ software });
  await checkAfter(61);
  expect(await alertsOf('updates')).toMatchObject([{ command: './holdfast clusters update patched' }]);
  const before = await countEvents();
  for (const minutes of [360, 360]) await checkAfter(minutes);
  expect(await countEvents()).toBe(before);
});

it('keeps the alert while the check fails, and resolves it when nothing is pending', async () => {
  pending = NOTHING_PENDING;
  refresh.mockResolvedValue('No route to http://user:hunter2@mirror.');
  for (const minutes of [45, 5]) await checkAfter(minutes);
  expect((await api.get(nodePath)).body.software.checkProblem).toBe('No route to http://user:***@mirror.');
  expect(await alertsOf('updates')).toHaveLength(1);
  refresh.mockResolvedValue(undefined);
  for (const minutes of [45, 5]) await checkAfter(minutes);
  expect(await alertsOf('updates')).toEqual([]);
});

it('alerts before the end of life', async () => {
  scene.aheadMs = Date.parse('2030-08-01') - Date.now();
  await scene.pass(61);
  expect(await alertsOf('end-of-life')).toMatchObject([{ evidence: expect.stringMatching(/PostgreSQL 18 reaches.*2030-11-14/) }]);
});
