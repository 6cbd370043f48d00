// The policy approve-settings: what waits for a second person, and how it goes on.
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { PROPOSAL_VALID_MS } from '@holdfast/domain';
import { expectProblem, type Reply } from './api.harness.js';
import { join, tokenOf, type Headers } from './api.people-support.js';
import { GOOD, PolicyScene } from './policies.scene.js';

const scene = new PolicyScene();
const { post, put, get, turn, run } = scene;
let [admin, operator]: [Headers, Headers] = [{}, {}];
let clusterId: string;

beforeAll(() => scene.open(), 180_000);
beforeEach(async () => {
  await scene.begin();
  [admin, operator] = [await join(scene.api, scene.project, 'adam', 'admin'), await join(scene.api, scene.project, 'otto', 'operator')];
  clusterId = await scene.deploy('shop');
  await scene.backUp(clusterId);
}, 60_000);
afterEach(() => void jest.restoreAllMocks());
afterAll(() => scene.close(), 60_000);

const SECRET = 'hunter2-of-a-bucket';
const BUCKET = { kind: 's3', url: 's3://b/p', login: { accessKeyId: 'k', secretAccessKey: SECRET } };
const turnOn = async (): Promise<void> => {
  await put('/four-eyes', { enabled: true });
  expect((await turn('approve-settings', true)).body.enabled).toBe(true);
};
const held = (reply: Reply): string => expectProblem(reply, 403, 'awaiting-approval').proposalId;
const permit = (id: string, by = scene.bob): Promise<Reply> => post(`/proposals/${id}/permit`, {}, by);
const invite = (role = 'owner', by = scene.ana): Promise<Reply> => post('/members', { name: 'ana2', role }, by);

const REQUESTS: Readonly<Record<string, () => Promise<Reply>>> = {
  'change-settings': () => put('/clusters/shop/settings', { autoFailover: false }),
  'set-backup-schedule': () => put('/clusters/shop/backup-schedule', { kind: 'local', everyMs: 0 }),
  'set-backup-retention': () => put('/clusters/shop/backup-retention', { yearly: 10 }),
  'set-second-repository': () => put('/clusters/shop/second-repository', { ...BUCKET, url: 's3://far' }),
  'stop-second-repository': () => scene.api.request('DELETE', '/clusters/shop/second-repository', undefined, scene.ana),
  'download-backup': () => post('/clusters/shop/backups/b-1/download'),
  'show-recovery-file': () => post('/clusters/shop/recovery-file'),
  'forget-repository': async () => post('/clusters/shop/backup-repository/forget', { repositoryId: await scene.repositoryId(clusterId) }),
  'set-repository': () => put('/clusters/shop/backup-repository', BUCKET),
  'set-default-repository': () => put('/default-repositories/project', { ...BUCKET, url: 's3://b/default' }),
  'use-default-repository': () => post('/clusters/shop/backup-repository/default'),
  'remove-default-repository': () => scene.api.request('DELETE', '/default-repositories/project', undefined, scene.ana),
  'invite-member': () => invite(),
  'change-role': () => put('/members/otto', { role: 'owner' }),
};

it('four eyes alone hold no setting, and only an owner can extend them', async () => {
  expectProblem(await turn('approve-settings', true), 409, 'four-eyes-off');
  await put('/four-eyes', { enabled: true });
  expectProblem(await turn('approve-settings', true, admin), 403, 'forbidden');
  for (const [kind, send] of Object.entries(REQUESTS)) expect([kind, (await send()).status < 300]).toEqual([kind, true]);
  expect((await put('/clusters/shop/allowlist', { add: ['10.0.0.1'] })).status).toBe(202);
});

describe('with approve-settings', () => {
  beforeEach(turnOn);

  it('each request records only its proposal, and succeeds when it is repeated after the approval', async () => {
    for (const [kind, send] of Object.entries(REQUESTS)) {
      const before = await scene.api.factCount();
      const id = held(await send());
      expect([kind, held(await send()), await scene.api.factCount()]).toEqual([kind, id, before + 1]);
      expect((await permit(id)).body).toMatchObject({ kind, state: 'approved' });
      expect([kind, (await send()).status < 300, (await get(`/proposals/${id}`)).request.usedAt]).toEqual([kind, true, expect.any(String)]);
    }
    expect(JSON.stringify([scene.api.log, await scene.api.store.readStream(`proposals-${scene.project}`)])).not.toContain(SECRET);
    expect((await scene.audited(/^ProposalUsed/)).at(-1)).toMatch(/\(change-role of p-\w+\) was used by its sender/);
  });

  it('an approval covers one request of one sender, once, for a day', async () => {
    const download = REQUESTS['download-backup']!;
    await permit(held(await download()));
    held(await post('/clusters/shop/backups/b-1/download', {}, admin));
    expect((await Promise.all([download(), download(), download()])).map(({ status }) => status).sort()).toEqual([200, 403, 403]);
    await permit(held(await invite('viewer')));
    held(await invite('owner'));
    jest.spyOn(scene.api.store, 'now').mockResolvedValue(new Date(Date.now() + PROPOSAL_VALID_MS + 1_000));
    held(await invite('viewer'));
  });

  it('nobody invites themselves, also by way of a token or a service account', async () => {
    await post('/service-accounts', { name: 'robot', role: 'admin' });
    const [robot, laptop] = [await tokenOf(scene.api, scene.ana, { name: 'r', serviceAccount: 'robot' }), await tokenOf(scene.api, scene.ana, { name: 'l' })];
    for (const sender of [scene.ana, robot]) {
      const id = held(await invite('operator', sender));
      for (const approver of [scene.ana, laptop]) expectProblem(await permit(id, approver), 403, 'own-proposal');
      expectProblem(await permit(id, robot), 403, 'person-required');
      expectProblem(await permit(id, operator), 403, 'forbidden');
      expect((await post(`/proposals/${id}/reject`, {}, scene.bob)).body.state).toBe('rejected');
      expect(held(await invite('operator', sender))).not.toBe(id);
    }
    expect((await turn('approve-settings', false)).body.enabled).toBe(true);
    held(await invite());
    await turn('approve-settings', false, scene.bob);
    expect((await invite()).status).toBe(201);
  });

  it('operations that change a setting are proposed, and the two kinds of approval are not confused', async () => {
    expectProblem(await put('/clusters/shop/allowlist', { allow: [] }), 403, 'approval-required');
    expectProblem(await post('/clusters/shop/replication', { to: 'async' }), 403, 'approval-required');
    expectProblem(await post('/clusters/shop/configure', { set: { work_mem: '8MB' } }), 403, 'approval-required');
    const agent = await tokenOf(scene.api, scene.ana, { name: 'assistant', agent: true });
    const wish = { operation: 'restrict-access', cluster: 'shop', input: { allow: [...GOOD.allow, '10.0.0.1'] } };
    const { id, planHash } = (await post('/proposals', wish, agent)).body;
    expectProblem(await post(`/proposals/${id}/approve`, { planHash }), 403, 'own-proposal');
    expectProblem(await permit(id), 409, 'wrong-approval');
    expectProblem(await post(`/proposals/${held(await invite())}/approve`, { planHash }, scene.bob), 409, 'wrong-approval');
    expect((await post(`/proposals/${id}/approve`, { planHash }, scene.bob)).status).toBe(202);
  });

  it('what is safe, changes nothing or is refused anyway makes no proposal', async () => {
    for (const settings of [{ terminationProtection: true }, { autoFailover: true }]) expect((await put('/clusters/shop/settings', settings)).status).toBe(200);
    expectProblem(await put('/clusters/shop/settings', { terminationProtection: false }, operator), 403, 'forbidden');
    expectProblem(await invite('owner', admin), 403, 'beyond-own-role');
    expect((await scene.api.request('DELETE', '/members/otto', undefined, scene.ana)).status).toBe(204);
    expect((await post('/clusters/shop/fail-over', { confirm: 'shop' })).status).toBe(202);
    expect((await get('/proposals')).items).toEqual([]);
  });

  it('the command line names the proposal, shows it and approves it', async () => {
    const { code, err } = await run('members', 'invite', 'carol', '--role', 'admin');
    expect([code, err]).toEqual([2, expect.stringContaining('proposals approve pr-')]);
    const id = held(await invite());
    expect((await run('proposals', 'show', id)).out).toMatch(/Name: ana2[^]*Invite this person/);
    expect(await run('proposals', 'approve', id)).toMatchObject({ code: 2, err: expect.stringContaining('confirmation-required') });
    expect(await run('proposals', 'approve', id, '--yes')).toMatchObject({ code: 0, out: expect.stringContaining('can repeat the request once') });
    expect((await invite()).status).toBe(201);
  });
});
