// Maintenance windows, scheduled operations and the deletion of clones, through the API and the command line.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { afterAll, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { EventStoreUnavailable, NOTHING_PENDING } from '@holdfast/domain';
import { DAY_MS, HOUR_MS } from '@holdfast/domain/grammar';
import { UpdateReports } from '@holdfast/infra/read-models';
import { Alerting } from '../../../services/worker/src/background/alerts/alerting.js';
import { readOperation } from '../../../services/worker/src/shared/dispatch-table.js';
import { runCommandLine } from '../../support/command-line.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { expectProblem, type Reply } from './api.harness.js';
import { join, tokenOf } from './api.people-support.js';
import { WindowScene } from './windows.scene.js';

const scene = new WindowScene();
const { post, put, get, remove, items, inWindow } = scene;
beforeAll(() => scene.open(), 180_000);
beforeEach(() => scene.begin(), 60_000);
afterAll(() => scene.close(), 60_000);

const STOP = { confirm: 'shop', inWindow: true };
const schedule = async (path = 'stop', body: object = STOP, by = scene.ana): Promise<string> => {
  const reply = await post(`/clusters/shop/${path}`, { ...body, inWindow: true }, by);
  expect(reply.body).toMatchObject({ scheduledFor: new Date(scene.opensMs).toISOString() });
  return reply.body.operation.id;
};
const kinds = async (clusterId?: string): Promise<string[]> => (await scene.accepted(clusterId)).map(({ data }) => data.kind);
const finish = (): Promise<void> => scene.api.facts.succeeded(scene.clusterId);
const expectRefused = async (cause: string): Promise<void> => {
  await inWindow();
  expect([await items(), await kinds()]).toMatchObject([[{ state: 'refused', cause: expect.stringContaining(cause) }], []]);
};

describe('a window', () => {
  it('is changed field by field, and refuses bad input', async () => {
    await put('/clusters/shop/window', { day: 'Sun', timeZone: 'europe/berlin', lengthMs: '90m' });
    const count = await scene.api.factCount();
    const times = ['25:00', '24:00', '03:00Z'].map((time) => ({ time }));
    for (const body of [...times, { day: 's' }, { timeZone: 'CET' }, { timeZone: 'Mars/Base' }, { lengthMs: '1m' }, { lengthMs: '2d' }]) {
      expectProblem(await put('/clusters/shop/window', body), 400, 'malformed-request');
    }
    expect(await scene.api.factCount()).toBe(count);
    expect((await get('/clusters/shop')).window).toMatchObject({ day: 'sunday', time: '00:00', timeZone: 'Europe/Berlin', lengthMs: 1.5 * HOUR_MS });
    await remove('/clusters/shop/window');
    expectProblem(await put('/clusters/shop/window', { day: 'sunday' }), 400, 'malformed-request');
    expectProblem(await post('/clusters/shop/stop', STOP), 409, 'no-window');
  });

  it('cannot be used to move or cancel an operation that the caller may not request', async () => {
    const [id, operator] = [await schedule(), await join(scene.api, scene.project, 'otto', 'operator')];
    expectProblem(await put('/clusters/shop/window', { time: '12:00' }, operator), 403, 'forbidden');
    expectProblem(await post(`/clusters/shop/schedule/${id}/cancel`, {}, operator), 403, 'forbidden');
    expectProblem(await remove('/clusters/shop/window'), 409, 'operations-waiting');
  });

  it('also asks for the permission that a scheduled operation’s input needs', async () => {
    const id = await schedule('resize', { plan: 'MEDIUM-2C-4G' });
    const operator = await join(scene.api, scene.project, 'otto', 'operator');
    const resize = await schedule('resize', { plan: 'MEDIUM-2C-4G', newNodes: true });
    expectProblem(await post('/clusters/shop/resize', { plan: 'MEDIUM-2C-4G', newNodes: true }, operator), 403, 'forbidden');
    expectProblem(await put('/clusters/shop/window', { time: '12:00' }, operator), 403, 'forbidden');
    expectProblem(await post(`/clusters/shop/schedule/${resize}/cancel`, {}, operator), 403, 'forbidden');
    expect((await post(`/clusters/shop/schedule/${id}/cancel`, {}, operator)).status).toBe(200);
  });

  it('gets one automatic update, and only when something is pending', async () => {
    await put('/clusters/shop/window', { autoUpdate: 'on' });
    await inWindow();
    expect(await kinds()).toEqual([]);
    const pending = { ...NOTHING_PENDING, needsReboot: true };
    await new UpdateReports(scene.api.store.pool).save({ clusterId: scene.clusterId, machineId: scene.nodes[0]!.id, pending });
    await inWindow(2);
    await finish();
    await inWindow(60);
    await inWindow(-1, 1);
    expect(await kinds()).toEqual(['update-cluster']);
    await put('/clusters/shop/window', { autoUpdate: 'with-downtime' });
    await inWindow(1, 1);
    expect((await scene.accepted()).map(({ data }) => data.input)).toEqual([{}, { allowDowntime: true }]);
  });
});

describe('a recurring reboot', () => {
  const at = (weeks: number): string => new Date(scene.opensMs + weeks * 7 * DAY_MS).toISOString();

  it('starts once in every second window, and missed ones are not made up for', async () => {
    for (const rebootWeeks of [0, 1.5, 53]) expectProblem(await put('/clusters/shop/window', { rebootWeeks }), 400, 'malformed-request');
    const script = await tokenOf(scene.api, scene.ana, { name: 'script', permissions: ['cluster.maintain'] });
    expectProblem(await put('/clusters/shop/window', { autoReboot: 'on' }, script), 403, 'forbidden');
    expect((await put('/clusters/shop/window', { autoReboot: 'on', rebootWeeks: 2 })).body.window).toMatchObject({ nextRebootAt: at(0) });
    await inWindow(-1);
    expect(await kinds()).toEqual([]);
    await inWindow();
    await finish();
    await inWindow(60);
    await inWindow(1, 1);
    expect([await kinds(), (await get('/clusters/shop')).window.nextRebootAt]).toEqual([['reboot-cluster'], at(2)]);
    await inWindow(121, 6);
    expect(await kinds()).toHaveLength(1);
    await put('/clusters/shop/window', { autoReboot: 'with-downtime' });
    await inWindow(1, 7);
    await finish();
    await inWindow(2, 7);
    expect((await scene.accepted()).map(({ data }) => data.input)).toEqual([{}, { allowDowntime: true }]);
  });

  it('waits for a healthy cluster, until the next window if it must', async () => {
    const {
      items: [{ changes }],
    } = (await post('/comparisons', { clusters: [{ name: 'shop', window: { autoReboot: true, rebootWeeks: 4 } }] })).body;
    await put('/clusters/shop/window', changes[0].request.body);
    expect((await get('/clusters/shop/document')).document.window).toMatchObject({ autoReboot: 'on', rebootWeeks: 4 });
    const { id: nodeId, name } = scene.nodes[1]!;
    const readings = jest.spyOn(scene.api.dependencies.readModels, 'readingsOf');
    readings.mockResolvedValue({ nodes: [{ nodeId, condition: 'replication-broken', evidence: '', since: at(0) }] });
    await inWindow();
    await inWindow(121);
    expect([await items(), await kinds()]).toMatchObject([[{ state: 'waiting', origin: 'auto-reboot', cause: expect.stringContaining(name) }], []]);
    readings.mockRestore();
    await inWindow(1, 1);
    expect([await kinds(), (await get('/clusters/shop')).window.nextRebootAt]).toEqual([['reboot-cluster'], at(5)]);
  });

  it('keeps neither a request nor an update waiting while it waits itself', async () => {
    await put('/clusters/shop/window', { autoReboot: 'on', autoUpdate: 'on' });
    const readings = jest.spyOn(scene.api.dependencies.readModels, 'readingsOf');
    readings.mockResolvedValue({ nodes: [{ nodeId: scene.nodes[1]!.id, condition: 'lagging', evidence: '', since: at(0) }] });
    await inWindow();
    await post('/clusters/shop/nodes', { inWindow: true });
    await inWindow(2);
    expect(await kinds()).toEqual(['add-node']);
    await finish();
    await inWindow(121);
    readings.mockRestore();
    const pending = { ...NOTHING_PENDING, needsReboot: true };
    await new UpdateReports(scene.api.store.pool).save({ clusterId: scene.clusterId, machineId: scene.nodes[0]!.id, pending });
    await inWindow(1, 1);
    await finish();
    await inWindow(2, 1);
    expect(await kinds()).toEqual(['add-node', 'update-cluster', 'reboot-cluster']);
  });
});

describe('a scheduled operation', () => {
  it('is checked like a direct request', async () => {
    expectProblem(await post('/clusters/shop/stop', { ...STOP, confirm: 'other' }), 422, 'wrong-confirmation');
    expectProblem(await post('/clusters/shop/stop', { ...STOP, planHash: '0'.repeat(64) }), 412, 'plan-changed');
    const source = { host: 'postgresql://app:hunter22@127.0.0.1:1/app', inWindow: true };
    expectProblem(await post('/clusters/shop/migrations', source), 422, 'secret-in-schedule');
    expect(await items()).toEqual([]);
  });

  it('starts once, in its window, in order, in the name of its requester', async () => {
    const keyed = { ...scene.ana, 'idempotency-key': 'one' };
    const [backup, id] = [await schedule('backups', {}), await schedule('stop', STOP, keyed)];
    expect(await schedule('stop', STOP, keyed)).toBe(id);
    expectProblem(await post('/clusters/shop/stop', { ...STOP, reason: 'another' }, keyed), 409, 'idempotency-key-reused');
    await inWindow(-1);
    expect(await kinds()).toEqual([]);
    await inWindow();
    const started = { operationId: backup, windowEndsAt: new Date(scene.opensMs + 2 * HOUR_MS).toISOString() };
    expect(await scene.accepted()).toMatchObject([{ data: started }]);
    expect(await readOperation(scene.api.store, scene.clusterId, backup)).toMatchObject({ input: started });
    await holdsSoon(async () => expect(scene.api.started).toContainEqual(expect.objectContaining(started)));
    await finish();
    await inWindow(2);
    await finish();
    await inWindow(1, 1);
    expect(await scene.accepted()).toMatchObject([{}, { data: { operationId: id }, meta: { actor: `person:${scene.project}/ana` } }]);
    expectProblem(await post(`/clusters/shop/schedule/${id}/cancel`), 409, 'operation-started');
    expect(JSON.stringify(await get('/audit?cluster=shop'))).toContain('stop-cluster of shop was scheduled');
  });

  it.each([
    ['stop', STOP],
    ['clones', { name: 'copy' }],
  ])('%s starts once although the answer to its append is lost', async (path, body) => {
    const [id, { store }] = [await schedule(path, body), scene.api];
    const append = store.append.bind(store);
    jest.spyOn(store, 'append').mockImplementation(async (stream, version, facts) => {
      const result = await append(stream, version, facts);
      if (facts.at(-1)?.type === 'OperationAccepted') throw new EventStoreUnavailable('The connection broke.');
      return result;
    });
    await inWindow();
    expect([await items(), await store.readOperationBounds(id)]).toMatchObject([[{ state: 'started' }], [{ type: 'OperationAccepted' }]]);
  });

  it.each([
    ['stop', STOP],
    ['clones', { name: 'copy' }],
  ])('%s does not start if it is cancelled while it is planned', async (path, body) => {
    const id = await schedule(path, body);
    jest
      .spyOn(scene.api.dependencies.readModels, 'readingsOf')
      .mockImplementation(() => post(`/clusters/shop/schedule/${id}/cancel`).then(() => ({ nodes: [] })));
    await inWindow();
    expect([await items(), await scene.api.store.readOperationBounds(id)]).toMatchObject([[{ state: 'cancelled' }], []]);
  });

  it.each([
    ['OperationAccepted', 200],
    ['ScheduledOperationStarted', 409],
  ])('that makes a copy shows as started if a cancellation arrives just before %s', async (type, status) => {
    const [id, { store }] = [await schedule('clones', { name: 'copy' }), scene.api];
    const append = store.append.bind(store);
    let cancellation: Promise<Reply> | undefined;
    jest.spyOn(store, 'append').mockImplementation(async (stream, version, facts) => {
      if (facts.at(-1)?.type === type) await (cancellation ??= post(`/clusters/shop/schedule/${id}/cancel`));
      return append(stream, version, facts);
    });
    await inWindow();
    expect([(await cancellation)?.status, await items()]).toMatchObject([status, [{ state: 'started' }]]);
  });

  it('waits for a busy cluster, raises an alert when it has missed its window, and takes the next', async () => {
    await post('/clusters/shop/nodes');
    await schedule();
    await inWindow();
    await finish();
    await inWindow(121);
    expect(await items()).toMatchObject([{ state: 'waiting', cause: expect.stringContaining('busy with add-node') }]);
    const { store } = scene.api;
    const alerting = new Alerting({ store, pool: store.pool }, { now: () => new Date(scene.nowMs) }, console);
    await holdsSoon(async () => {
      await alerting.evaluate();
      expect((await get('/alerts?cluster=shop')).items).toContainEqual(expect.objectContaining({ rule: 'operation-not-started' }));
    });
    await inWindow(1, 1);
    expect(await kinds()).toEqual(['add-node', 'stop-cluster']);
  });

  it('waits while no worker watches its cluster', async () => {
    await schedule();
    jest.spyOn(scene.api.dependencies.readModels, 'readingsOf').mockResolvedValue({ nodes: [], lostAt: new Date().toISOString() });
    await inWindow();
    await inWindow(121);
    expect(await items()).toMatchObject([{ state: 'waiting', cause: expect.stringContaining('No worker') }]);
  });

  it('is refused if its token was revoked', async () => {
    await schedule('stop', STOP, await tokenOf(scene.api, scene.ana, { name: 'script' }));
    await remove('/tokens/script');
    await expectRefused('was revoked');
  });

  it.each([
    ['demoted', () => put('/members/bob', { role: 'viewer' }), 'cluster.stop'],
    ['removed', () => remove('/members/bob'), 'no longer a member'],
  ])('is refused if its requester was %s', async (_, change, cause) => {
    await schedule('stop', STOP, await join(scene.api, scene.project, 'bob', 'admin'));
    await change();
    await expectRefused(cause);
  });

  it('is refused if its replica has become the primary', async () => {
    const { clusterId, nodes } = scene;
    await schedule(`nodes/${nodes[1]!.name}/reboot`, {});
    await scene.api.facts.append(clusterId, { type: 'NodePromoted', data: { clusterId, nodeId: nodes[1]!.id, demotedId: nodes[0]!.id } } as never);
    await expectRefused('riskier than the agreed one. Writes would pause');
  });

  it.each(['started', 'refused'])('that was agreed in another wording is %s, as its cluster is unchanged or not', async (state) => {
    const { api, clusterId, nodes } = scene;
    const append = api.store.append.bind(api.store);
    const reworded = (key: string, value: object) => (key === 'risk' ? { ...value, wording: 6, sentences: [] } : value);
    jest.spyOn(api.store, 'append').mockImplementation((stream, version, facts) => append(stream, version, JSON.parse(JSON.stringify(facts, reworded))));
    await schedule(`nodes/${nodes[1]!.name}/promote`, { confirm: nodes[1]!.name });
    const capture = { clusterId, reference: 'capture', publications: [], slots: [] };
    if (state === 'refused') await api.facts.append(clusterId, { type: 'ChangeCaptureEnabled', data: capture });
    await inWindow();
    expect(await items()).toMatchObject([{ state }]);
  });

  it('is refused after a recovery of the control plane', async () => {
    await schedule();
    await scene.recover();
    await expectRefused('recovered from a backup');
  });

  it('needs an approval under four eyes, also if they were turned on later', async () => {
    await schedule();
    await put('/four-eyes', { enabled: true });
    expectProblem(await post('/clusters/shop/stop', STOP), 403, 'approval-required');
    await expectRefused('four eyes');
    await inWindow(200);
    const { id, planHash } = (await post('/proposals', { operation: 'stop-cluster', cluster: 'shop', inWindow: true })).body;
    await post(`/proposals/${id}/approve`, { planHash, confirm: 'shop' }, await join(scene.api, scene.project, 'bob', 'owner'));
    await inWindow(-1, 1);
    expect([await get(`/proposals/${id}`), await kinds()]).toMatchObject([{ state: 'approved', inWindow: true }, []]);
    await inWindow(1, 1);
    expect(await scene.accepted()).toMatchObject([{ meta: { actor: `person:${scene.project}/bob` } }]);
  });

  it('is refused if it breaks a policy that was turned on later', async () => {
    await scene.api.facts.append(scene.clusterId, { type: 'ReplicationChanged', data: { clusterId: scene.clusterId, replication: 'sync' } });
    await schedule('replication', { to: 'async' });
    await put('/policies/require-sync', { enabled: true });
    await expectRefused('require-sync');
  });

  it('ends with its cluster, and does not hit a later one of that name', async () => {
    const { clusterId } = scene;
    await schedule();
    await scene.api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    const later = await scene.deploy('shop');
    await inWindow();
    expect([await items(clusterId), await kinds(later)]).toMatchObject([[{ state: 'cancelled' }], []]);
  });
});

describe('a clone with a period', () => {
  let id: string;
  const after = (days: number): Promise<void> => scene.at(scene.nowMs + days * DAY_MS);
  const setPeriod = (deleteAfterMs: string): Promise<Reply> => put('/clusters/copy/expiry', { deleteAfterMs });
  beforeEach(async () => {
    ({ id } = (await post('/clusters/shop/clones', { name: 'copy', deleteAfterMs: '2d' })).body.operation.cluster);
    await scene.api.facts.deployed(id);
  });

  it('is deleted once, with a last backup; under four eyes its period can only be extended', async () => {
    await put('/four-eyes', { enabled: true });
    expectProblem(await setPeriod('1h'), 403, 'approval-required');
    const { deleteAt } = (await setPeriod('4d')).body;
    await after(3);
    expect([await get('/clusters/copy'), await kinds(id)]).toMatchObject([{ deleteAt, clonedFrom: { name: 'shop' } }, []]);
    await after(1.1);
    expect((await scene.accepted(id)).map(({ data }) => [data.kind, data.input])).toEqual([['delete-cluster', { confirm: 'copy' }]]);
    expectProblem(await remove('/clusters/copy/expiry'), 409, 'cluster-busy');
  });

  it.each<[string, () => Promise<unknown>, string]>([
    ['its period was removed', () => remove('/clusters/copy/expiry'), 'cancelled'],
    ['it is protected', () => put('/clusters/copy/settings', { terminationProtection: true }), 'refused'],
    ['the control plane was recovered', () => scene.recover(), 'refused'],
  ])('is kept if %s', async (_, change, state) => {
    await change();
    await after(3);
    expect([await items('copy'), await kinds(id)]).toMatchObject([[{ state }], []]);
  });

  it('leaves a later cluster of its name alone', async () => {
    await scene.api.facts.append(id, { type: 'ClusterDeleted', data: { clusterId: id } });
    const later = await scene.deploy('copy');
    await after(3);
    expect(await kinds(later)).toEqual([]);
    expectProblem(await setPeriod('1h'), 409, 'not-a-clone');
  });

  it('refuses bad input', async () => {
    const clone = (body: object): Promise<Reply> => post('/clusters/shop/clones', { name: 'other', ...body });
    expectProblem(await clone({ name: 'shop' }), 409, 'name-in-use');
    expectProblem(await clone({ deleteAfterMs: 2 }), 422, 'invalid-duration');
    expectProblem(await clone({ at: '1h ago' }), 404, 'unknown-backup');
    expectProblem(await setPeriod('400d'), 400, 'malformed-request');
    await scene.api.facts.append(scene.clusterId, { type: 'ClusterStopped', data: { clusterId: scene.clusterId } });
    expectProblem(await clone({}), 409, 'cluster-not-running');
  });
});

it('the command line sets a window, schedules, lists and cancels, and changes a clone’s period', async () => {
  const home = mkdtempSync(`${tmpdir()}/holdfast-windows-`);
  writeFileSync(`${home}/admin-token`, scene.api.token);
  await scene.api.app.listen(0, '127.0.0.1');
  const env = { HOLDFAST_HOME: home, HOLDFAST_API_URL: await scene.api.app.getUrl() };
  const clusters = async (line: string): Promise<string> => {
    const { code, out, err } = await runCommandLine(env, '--project', scene.project, 'clusters', ...line.split(' '));
    return code === 0 ? out.trim() : `${code} ${err}`;
  };
  try {
    expect(await clusters('window set shop --day sat --time 3am --time-zone Asia/Kolkata --length 1h')).toContain('saturday 03:00 Asia/Kolkata for 1 h');
    expect(await clusters('window set shop --auto-reboot on --reboot-weeks 4')).toMatch(/Next reboot .*: 4$/);
    expect(await clusters('window set shop --drills restore,switchover --drill-weeks 2')).toMatch(/Next drill .*switchover, restore; .*: 2$/);
    expect(await clusters('window set shop --drills off')).not.toContain('drill');
    expect(await clusters('stop shop --confirm shop --in-window --wait')).toMatch(/^2 .*--wait cannot/);
    const id = await clusters('delete shop --confirm shop --in-window');
    expect(await clusters('show shop')).toContain('waiting operations: 1');
    expect(await clusters('window show shop')).toContain(id);
    expect(await clusters(`window cancel shop ${id}`)).toContain(`${id} will not start`);
    expect(JSON.parse(await clusters('window show shop --json')).items).toMatchObject([{ id, state: 'cancelled' }]);
    expect(await clusters('window remove shop')).toMatch(/shop.*no maintenance window/);
    await scene.api.facts.deployed(JSON.parse(await clusters('clone shop --name copy --json')).operation.cluster.id);
    expect(await clusters('delete-after copy 5d')).toContain('shop, to be deleted at');
    expect(await clusters('delete-after copy never')).toContain('shop, kept');
  } finally {
    rmSync(home, { recursive: true });
  }
});
