// What the API, the worker and `doctor` make of the members' state. test/machines/shared-servers.ssh.test.ts has real members.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, jest } from '@jest/globals';
import { ALERTS_FOLD, alertsStream, CONTROL_PLANE, operationStream, type ExistingCluster, type NodeReading } from '@holdfast/domain';
import { pino } from 'pino';
import { MemberWatch } from '../../../services/worker/src/main/member-watch.js';
import { StubApi } from '../clients/cli.stub-api.js';
import { expectProblem } from './api.harness.js';
import { MembersScene } from './api.members.scene.js';

jest.setTimeout(120_000);

const scene = new MembersScene();
let nowMs = Date.now();
let others: { clusters: ExistingCluster[]; nodes: NodeReading[] };

beforeAll(() => scene.open());
afterAll(() => scene.api.close());
beforeEach(() => void ([scene.leader, scene.lost, others] = [3, [], { clusters: [], nodes: [] }]));

/** Returns a function that lets a new worker look now, and again after so many seconds. */
const newWorker = (): ((seconds: number) => Promise<void>) => {
  const watch = new MemberWatch({
    ...{ controlPlane: scene, store: scene.api.store, clock: { now: () => new Date(nowMs) }, logger: pino({ level: 'silent' }) },
    ...{ clusters: () => others.clusters, readings: { of: async () => new Map([['other', others]]) } },
  });
  return async (seconds) => {
    await watch.look();
    nowMs += seconds * 1000;
    await watch.look();
  };
};

it('refuses to reboot a second member, but not the one that is unhealthy', async () => {
  const { api } = scene;
  const { id, nodes } = await scene.cluster();
  scene.lost = [2];
  for (const path of ['reboot', 'update', `nodes/${nodes[2]?.name}/reboot`])
    expectProblem(await api.post(`/clusters/shop/${path}`, {}), 503, 'control-plane-at-risk');
  expect((await api.post(`/clusters/shop/nodes/${nodes[1]?.name}/reboot`, {})).status).toBe(202);
  await api.facts.succeeded(id);
});

it('raises an alert for a member that stays away, which outlasts the worker and ends with its return', async () => {
  const open = async (): Promise<unknown> => (await scene.api.store.readState(alertsStream(CONTROL_PLANE.id), ALERTS_FOLD))?.state.open ?? [];
  const watchFor = newWorker();
  scene.lost = [2];
  await watchFor(29);
  expect(await open()).toEqual([]);
  await watchFor(1);
  await newWorker()(1);
  expect(await open()).toMatchObject([{ rule: 'node-down', title: expect.stringContaining('10.0.0.2') }]);
  scene.lost = [];
  await newWorker()(1);
  expect(await open()).toEqual([]);
});

it('moves off the primary’s server once all is calm, and again only after the cluster has changed', async () => {
  const [watchFor, cluster] = [newWorker(), await scene.cluster()];
  scene.leader = 1;
  await watchFor(59);
  others.clusters = [{ ...cluster, busyWith: { operationId: 'op', kind: 'add-node' } }];
  await watchFor(60);
  others = { clusters: [], nodes: [{ nodeId: 'other', condition: 'unreachable', evidence: '', since: new Date(nowMs).toISOString() }] };
  await watchFor(59);
  expect(scene.moves).toEqual([]);
  await watchFor(1);
  await newWorker()(120);
  expect(scene.moves).toEqual(['member-2']);
  expect((await scene.api.post('/clusters/shop/reboot', {})).status).toBe(202);
  await newWorker()(120);
  expect(scene.moves).toHaveLength(1);
  await scene.api.facts.succeeded(cluster.id);
  await newWorker()(60);
  expect(scene.moves).toHaveLength(2);
});

it.each([
  ['deadline-exceeded', 0],
  ['machine-unreachable', 1],
])('moves beside an operation that is stuck with %s: %i times', async (code, moves) => {
  const [cluster, before] = [await scene.cluster(), scene.moves.length];
  await scene.api.post('/clusters/shop/reboot', {});
  await scene.api.facts.succeeded(cluster.id);
  const data = { operationId: code, clusterId: 'other', step: 'copy', undoing: false, problem: { code, message: '' }, answers: [] };
  const meta = { actor: 'system:test', correlationId: code };
  await scene.api.store.append(operationStream(code), 'no-stream', [{ id: randomUUID(), type: 'OperationStuck', data, schemaVersion: 1, meta }]);
  others.clusters = [{ ...cluster, busyWith: { operationId: code, kind: 'add-node' } }];
  scene.leader = 1;
  await newWorker()(60);
  expect(scene.moves).toHaveLength(before + moves);
});

it.each([
  ['compare-rows', 0],
  ['restore-rows', 0],
  ['verify-backup', 1],
])('moves beside %s, which holds the backups’ lock: %i times', async (kind, moves) => {
  const [cluster, before] = [await scene.cluster(), scene.moves.length];
  await scene.api.post('/clusters/shop/reboot', {});
  await scene.api.facts.succeeded(cluster.id);
  others.clusters = [{ ...cluster, backupWork: { operationId: kind, kind } }];
  scene.leader = 1;
  await newWorker()(60);
  expect(scene.moves).toHaveLength(before + moves);
});

it('lets doctor say from another computer which loss would not be survived', async () => {
  [scene.leader, scene.lost] = [1, [2]];
  await scene.api.app.listen(0, '127.0.0.1');
  const laptop = new StubApi();
  await laptop.open();
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-members-'));
  const env = { HOLDFAST_API_URL: undefined, HOLDFAST_CONFIG_DIR: folder };
  await laptop.holdfast(['login', await scene.api.app.getUrl(), '--with-token', '--context', 'prod'], { env, typed: scene.api.token });
  const { code, out } = await laptop.holdfast(['doctor', '--context', 'prod', '--json'], { env }).finally(() => laptop.close());
  rmSync(folder, { recursive: true });
  const lines = (JSON.parse(out).findings as Record<string, string>[]).map(({ verdict, what, found }) => `${verdict} ${what}: ${found}`).join('\n');
  expect(code).toBe(1);
  expect(lines).toContain('bad member-2: Patroni does not answer.');
  expect(lines).toContain('loss of a server: may not be survived by: control plane, shop');
  expect(lines).toContain('10.0.0.1 runs both Holdfast and the primary of shop');
  expect(lines).not.toContain('supervisor');
});

it('lets doctor name the part that is not ready', async () => {
  const api = new StubApi();
  await api.open();
  api.on('GET /v1/session', { body: { permissions: ['cluster.read', 'operation.read', 'alert.read'] } });
  api.on('GET /readyz', { status: 503, body: { ready: false, parts: [{ name: 'database', ok: false, detail: 'No answer.' }] } });
  api.on('GET /v1/alerts', { status: 503 });
  const { out } = await api.holdfast(['doctor', '--remote', '--json']).finally(() => api.close());
  expect(JSON.parse(out).findings).toContainEqual(expect.objectContaining({ verdict: 'bad', what: 'database', found: 'No answer.' }));
});
