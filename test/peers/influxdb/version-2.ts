import { expect } from '@jest/globals';
import type { PasswordLogin } from '@holdfast/domain';
import { Api } from '@holdfast/engines/influxdb';
import type { PeersContract } from '../peers.contract.js';
import { newPassword, type PeersScene } from '../peers.scene.js';
import { administratorOf, bash, call, inTerminal } from './calls.js';
import { proof } from './specifics.js';

const source = { operatorToken: '', usersToken: '', orgID: '', administrator: { user: '', password: '' } };

const signIn = (scene: PeersScene, login: PasswordLogin) => call(scene, login, { method: 'POST', path: '/api/v2/signin' });

const writeWith = async (scene: PeersScene, token: string): Promise<number> =>
  (
    await call(scene, undefined, {
      method: 'POST',
      path: '/api/v2/write?org=app&bucket=other',
      body: 'other id=1',
      headers: { authorization: `Token ${token}` },
    })
  ).status;

export const VERSION_2: Required<Pick<PeersContract, 'specifics' | 'restored'>> = {
  specifics({ scene, check }) {
    check('lets the administrator sign in and create buckets, tasks and tokens, but not take over Holdfast’s user', async () => {
      const cookie = (await signIn(scene, administratorOf(scene))).headers['set-cookie']?.[0]?.split(';')[0] ?? '';
      const send = async (route: string, body?: object) => {
        const { status, text } = await call(scene, undefined, { method: body ? 'POST' : 'GET', path: `/api/v2/${route}`, body, headers: { cookie } });
        return { ...JSON.parse(text || '{}'), status };
      };
      const { orgs } = await send('orgs');
      expect(orgs).toMatchObject([{ name: 'app' }]);
      const orgID = orgs[0].id;
      const { id } = await send('buckets', { orgID, name: 'other' });
      const { token } = await send('authorizations', { orgID, permissions: [{ action: 'write', resource: { type: 'buckets', orgID, id } }] });
      expect(await writeWith(scene, token)).toBe(204);
      expect(await send('tasks', { orgID, flux: 'option task = {name: "yearly", every: 8760h}\nfrom(bucket: "other") |> range(start: -1h)' })).toMatchObject({
        status: 201,
      });
      const remoteURL = `https://${scene.member().machine.address}:${scene.member().port}`;
      const remote = await send('remotes', { orgID, name: 'itself', remoteURL, remoteAPIToken: 'none', remoteOrgID: orgID });
      const idle = await send('buckets', { orgID, name: 'idle' });
      expect(await send('replications', { orgID, name: 'forward', remoteID: remote.id, localBucketID: idle.id, remoteBucketID: id })).toMatchObject({
        status: 201,
      });

      const holdfast = JSON.parse(await inTerminal(scene, 'influx_api me'));
      expect(holdfast.name).toBe('holdfast');
      expect(await send(`users/${holdfast.id}/password`, { password: newPassword() })).toMatchObject({ status: 401 });
      expect(await send('authorizations')).toMatchObject({ authorizations: [{ user: 'admin' }] });
      expect(await send('setup')).toMatchObject({ allowed: false });
      Object.assign(source, { orgID, usersToken: token, operatorToken: await bash(scene, 'cat data/meta.token'), administrator: administratorOf(scene) });
      expect(await scene.logs(5000)).not.toContain(source.operatorToken);
    });

    check('no longer accepts the operator token that a backup holds', async () => {
      expect(await writeWith(scene, source.operatorToken)).toBe(204);
      const openedBefore = await Api.on(scene.member());
      await proof(scene);
      expect(await writeWith(scene, source.operatorToken)).toBe(401);
      expect(await openedBefore.call('GET', 'me')).toMatchObject({ name: 'holdfast' });
    });
  },

  async restored(copy) {
    expect([await writeWith(copy, source.usersToken), await writeWith(copy, source.operatorToken)]).toEqual([204, 401]);
    expect([(await signIn(copy, administratorOf(copy))).status, (await signIn(copy, source.administrator)).status]).toEqual([204, 401]);
    const api = await Api.on(copy.member());
    expect(await api.list('tasks', { orgID: source.orgID })).toMatchObject([{ name: 'yearly', status: 'active' }]);
    const { createdAt } = await api.call<{ createdAt: string }>('GET', `authorizations/${(await api.list('authorizations', { user: 'holdfast' }))[0]?.id}`);
    expect(Date.parse(createdAt)).toBeGreaterThan(1000 * Number(await bash(copy, 'stat -c %Y data/restored-from')));
    expect(await api.list('remotes', { orgID: source.orgID })).toHaveLength(1);
    expect(await api.list('replications', { orgID: source.orgID })).toEqual([]);
    expect(await api.call('GET', 'config')).toMatchObject({ config: { 'no-tasks': false, 'reporting-disabled': true } });
  },
};
