import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { describe, expect, it, jest } from '@jest/globals';
import { secretReference } from '@holdfast/domain';
import { Scene, THIRD } from './activities.harness.js';
import { primaryLost, serving, withKeptData, type Call } from './activities.stages.js';
import { keys, store } from './activities.store.js';

describe('who may connect', () => {
  const listed = ['203.0.113.0/24'];
  /** Addresses of the cluster's machines, as the facts say, and from where they connect. */
  const own = [1, 2, 3, 9].map((at) => `127.1.0.${at}`).concat([1, 2, 3, 4].map((at) => `127.2.0.${at}`));
  const asked: Call = (a, c) => a.enforceAllowlist(c, listed);

  it('is known on every machine, beside the machines themselves, and at the endpoint alone without them', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    await scene.run(asked);
    expect(scene.world.clients).toEqual(listed);
    expect(scene.world.firewalls.get(`${scene.clusterId}-endpoint`)).toEqual(listed);
    for (const ordinal of [1, 2, 3]) expect([...(scene.world.firewalls.get(scene.id(ordinal)) ?? [])].sort()).toEqual([...listed, ...own].sort());
    // As recorded: everybody.
    await scene.run((a, c) => a.enforceAllowlist(c));
    expect([scene.world.clients, scene.world.firewalls.size]).toEqual([[], 0]);
  });
  it('holds for the port of an inspection, which does not start on a node that missed the rules', async () => {
    const scene = new Scene(store, keys);
    await withKeptData(scene);
    await scene.run(asked);
    expect([1, 2].map((at) => scene.world.guardedPorts.get(scene.id(at)))).toEqual([[5432, 5453], [5432, 5452, 5453]]);
    await scene.write([{ type: 'AllowlistEnforced', data: { clusterId: scene.clusterId, missing: [scene.id(2)] } }]);
    expect(await scene.failureOf((a, c, id) => a.startInspection(c, id(2)))).toMatchObject({ type: 'cannot-inspect', nonRetryable: true });
  });
  it('keeps a backup from being inspected while the rules of an earlier version leave its port open', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    await scene.write([{ type: 'AllowlistChanged', data: { clusterId: scene.clusterId, allowlist: listed } }]);
    expect(await scene.failureOf((a, c) => a.inspectBackup(c, { backup: 'b-1', at: '', forMs: 1 }))).toMatchObject({ type: 'cannot-inspect', message: expect.stringContaining('port 5453') });
  });
  it.each(['shutOutClients', 'endArchiving'] as const)('is nobody but the nodes themselves after %s, also on the port of an inspection', async (activity) => {
    const scene = new Scene(store, keys);
    await serving(scene);
    await scene.run<unknown>((a, c) => a[activity](c));
    expect([...(scene.world.firewalls.get(scene.id(2)) ?? [])].sort()).toEqual(['127.1.0', '127.2.0'].flatMap((network) => [1, 2, 3].map((at) => `${network}.${at}`)));
    expect(scene.world.guardedPorts.get(scene.id(2))).toEqual([5432, 5453]);
    expect(scene.world.firewalls.has(`${scene.clusterId}-endpoint`)).toBe(false);
  });
  it('is no address that a node merely reports as its own', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    Object.assign(scene.world.machines.get(scene.id(3))!, { claims: ['198.51.100.7'] });
    const told = await scene.run(asked);
    expect(scene.world.firewalls.get(scene.id(2))).toEqual(expect.not.arrayContaining(['198.51.100.7']));
    expect(told).toEqual({ notice: expect.stringContaining('198.51.100.7') });
  });
  it('is told to a node that was away once it is back', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const machine = scene.world.machines.get(scene.id(3));
    scene.world.machines.delete(scene.id(3));
    expect(await scene.run(asked)).toEqual({ notice: expect.stringContaining(`${THIRD.name} is unreachable`) });
    expect((await scene.facts()).at(-1)).toMatchObject({ type: 'AllowlistEnforced', data: { missing: [scene.id(3)] } });
    scene.world.machines.set(scene.id(3), machine as NonNullable<typeof machine>);
    expect(await scene.run(asked)).toEqual({});
    expect((await scene.facts()).at(-1)).toMatchObject({ type: 'AllowlistEnforced', data: { missing: [] } });
  });
  describe('on a node that missed an added peer', () => {
    const withFormerRules = async (scene: Scene, allowlist: string[]): Promise<Scene> => {
      const { clusterId } = scene;
      await scene.write([
        { type: 'AllowlistChanged', data: { clusterId, allowlist } },
        { type: 'AllowlistEnforced', data: { clusterId, missing: [scene.id(3)] } },
      ]);
      scene.world.firewalls.set(scene.id(3), ['127.1.0.2']);
      return scene;
    };
    const replicated = async (allowlist = listed): Promise<Scene> => withFormerRules(await sceneAt(serving), allowlist);
    /** The rules of node 3 at the moment when the driver begins to move data. */
    const rulesAt = async (scene: Scene, method: string, call: Call, topology?: 'group'): Promise<unknown> => {
      const look = async (): Promise<never> => Promise.reject(new Error(JSON.stringify(scene.world.firewalls.get(scene.id(3)) ?? 'open')));
      Object.assign(scene.driver(topology).server, { [method]: look });
      return JSON.parse((await scene.failureOf(call)).message);
    };
    const mend: Call = (a, c, id) => a.mendReplicas(c, id(1), [id(3)]);

    it.each<[string, string, Call]>([
      ['a repair copies to it', 'rejoinAsReplica', mend],
      ['a repair copies from it', 'rejoinAsReplica', (a, c, id) => a.mendReplicas(c, id(3), [id(2)])],
      ['it rejoins after a switchover', 'rejoinAsReplica', (a, c, id) => a.rejoinAsReplica(c, id(3), id(1))],
      ['its promotion is undone', 'rejoinAsReplica', (a, c, id) => a.restoreCandidate(c, id(3), id(1), [])],
      ['a new replica copies from it', 'cloneFrom', (a, c, id) => a.cloneReplica(c, id(2), id(3))],
      ['a primary fetches its data', 'reopenPrimary', (a, c, id) => a.startPrimaryAgain(c, id(1), [id(3)], false)],
    ])('is brought up to date before %s', async (_, method, call) => {
      const scene = await replicated();
      expect(await rulesAt(scene, method, call)).toEqual(expect.arrayContaining([...listed, ...own]));
      expect([scene.world.clients, [...scene.world.firewalls.keys()]]).toEqual([[], [scene.id(3)]]);
    });
    it.each<[string, Call]>([
      ['startGroup', (a, c, id) => a.startGroup(c, [id(1), id(2), id(3)])],
      ['joinGroup', (a, c, id) => a.joinGroup(c, id(3), [id(1), id(2), id(3)])],
    ])('is brought up to date before %s', async (method, call) => {
      const scene = new Scene(store, keys);
      await scene.servingAs('multi-primary');
      expect(await rulesAt(await withFormerRules(scene, listed), method, call, 'group')).toEqual(expect.arrayContaining([...listed, '127.1.0.1']));
    });
    it('is brought up to date although the endpoint is silent', async () => {
      const scene = await replicated();
      scene.world.silent.add(`${scene.clusterId}-endpoint`);
      expect(await rulesAt(scene, 'rejoinAsReplica', mend)).toEqual(expect.arrayContaining(['127.1.0.1', '127.1.0.9']));
    });
    it('is everybody if the list was removed meanwhile', async () => {
      expect(await rulesAt(await replicated([]), 'rejoinAsReplica', mend)).toBe('open');
    });
  });
  it('is not changed where the endpoint, or no node, answers', async () => {
    for (const gone of [(id: string) => id.endsWith('endpoint'), (id: string) => !id.endsWith('endpoint')]) {
      const scene = new Scene(store, keys);
      await serving(scene);
      for (const id of [...scene.world.machines.keys()].filter(gone)) scene.world.machines.delete(id);
      expect(await scene.failureOf(asked)).toMatchObject({ type: 'machine-unreachable', nonRetryable: false });
      expect([scene.world.clients, scene.world.firewalls.size]).toEqual([[], 0]);
    }
  });
});

const sceneAt = async (stage: (scene: Scene) => Promise<void>, failingCall?: string): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await stage(scene);
  await scene.write([{ type: 'PoolOpened', data: { clusterId: scene.clusterId, port: 6432 } }]);
  scene.world.gate = (call) => (call === failingCall ? Promise.reject(new Error('It broke.')) : Promise.resolve());
  return scene;
};

describe('the pool', () => {
  it.each(['install pool', 'open pool'])('lets the endpoint open when "%s" fails', async (call) => {
    const scene = await sceneAt(serving, call);
    await scene.run((a, c) => a.installEndpoint(c));
    expect(await scene.run((a, c) => a.openEndpoint(c))).toEqual({ notice: expect.stringMatching(/enable-pool.*It broke/) });
    expect(scene.world.endpoint.open).toBe(true);
    expect(await scene.failureOf((a, c) => a.installPool(c).then(() => a.openPool(c)))).toMatchObject({ message: 'It broke.' });
  });
  it('waits neither for a primary nor for an endpoint that is gone', async () => {
    const scene = await sceneAt(serving, 'verify pool');
    scene.world.machines.delete(scene.id(1));
    expect(await scene.failureOf((a, c) => a.openPool(c))).toMatchObject({ type: 'primary-lost', nonRetryable: true });
    scene.world.machines.delete(`${scene.clusterId}-endpoint`);
    Object.assign(scene.driver().server, { dismissPool: async () => undefined });
    expect(await scene.run((a, c) => a.closePool(c))).toEqual({ notice: expect.stringContaining('was not locked') });
  });
});

describe('nodes that are about to be swapped in', () => {
  it('are started before they are configured, since an earlier attempt may have ended in a restart', async () => {
    const scene = await sceneAt(serving);
    await scene.write([{ type: 'ParametersChanged', data: { clusterId: scene.clusterId, parameters: { max_connections: '300' } } }]);
    scene.world.server(THIRD.name).state = 'stopped';
    await scene.run((a, c) => a.adoptSettings(c));
    expect(scene.world.calls.find((call) => call.includes(THIRD.name))).toBe(`start ${THIRD.name}`);
  });
});

describe('a repair', () => {
  it('restarts one replica at a time for pending parameters', async () => {
    const scene = await sceneAt(serving);
    await scene.write([{ type: 'ParametersChanged', data: { clusterId: scene.clusterId, parameters: { max_connections: '300' } } }]);
    const calls: string[] = [];
    const noting = (call: string) => async () => void calls.push(call);
    const configure = async (): Promise<object> => ({ restartNeeded: ['max_connections'], changedPasswords: [] });
    Object.assign(scene.driver().server, { configure, stop: noting('stop'), start: noting('start') });
    await scene.run((a, c, id) => a.mendReplicas(c, id(1), [id(2), id(3)]));
    expect(calls).toEqual(['stop', 'start', 'stop', 'start']);
  });
});

describe('the first server of a cluster', () => {
  it('is started with a notice if the worker has no time zones for MySQL', async () => {
    const [scene, group] = [await sceneAt(serving), new Scene(store, keys)];
    await group.installedAs('multi-primary');
    for (const { topology, server } of ENGINE_DRIVERS['mysql']!) {
      Object.assign((topology === 'group' ? group : scene).driver(topology).server, { noticeOfFirstStart: server.noticeOfFirstStart?.bind(server) });
    }
    const env = jest.replaceProperty(process, 'env', { ...process.env, TZDIR: '/nonexistent' });
    try {
      const told = [await scene.run((a, c, id) => a.startPrimary(c, id(1))), await group.run((a, c, id) => a.bootstrapGroup(c, id(1), [id(1)]))];
      expect(told).toEqual(Array(2).fill({ notice: expect.stringContaining('tzdata') }));
    } finally {
      env.restore();
    }
  });
});

describe('an old password', () => {
  it.each(['revokePasswords', 'removeFormerPassword'] as const)('does not outlive %s in an inspection', async (activity) => {
    const scene = await sceneAt(withKeptData);
    await scene.write([{ type: 'InspectionStarted', data: { clusterId: scene.clusterId, nodeId: scene.id(2), port: 5452 } }]);
    await scene.run<unknown>((a, c) => a[activity](c, 'application'));
    expect(scene.world.calls.at(-1)).toContain('end inspection');
    expect(await scene.recorded()).toEqual(['InspectionEnded']);
    expect(scene.world.calls.includes('disconnect pool')).toBe(activity === 'revokePasswords');
  });
  it('keeps no session on nodes that are about to be swapped in', async () => {
    const scene = await sceneAt(serving);
    await scene.run((a, c) => a.adoptSettings(c));
    expect(scene.world.calls).toContain(`end sessions on ${THIRD.name}`);
  });
  it('is revoked although the pool fails, but not by an attempt that was overtaken', async () => {
    const scene = await sceneAt(serving, 'disconnect pool');
    const revoke: Call = (a, c) => a.revokePasswords(c, 'application');
    expect(await scene.run(revoke)).toEqual({ notice: expect.stringContaining('Pooled clients may still be logged in') });
    scene.world.overtaken.add(scene.id(3));
    expect(await scene.failureOf(revoke)).toMatchObject({ type: 'stale-fencing-token' });
  });
  it.each([false, true])('that restored facts name is needed neither for a failover nor to replace it (rotated: %s)', async (isRotated) => {
    const scene = await sceneAt(primaryLost);
    const [{ clusterId }, rotation] = [scene, { login: 'application', user: 'app', graceMs: 0 } as const];
    const former = { user: 'app', reference: secretReference(clusterId, 'application') };
    if (isRotated) await scene.write([{ type: 'CredentialsRotated', data: { clusterId, login: 'application', user: 'app_alt', reference: 'destroyed', former, formerValidUntil: '2027-01-08T00:00:00.000Z' } }]);
    scene.world.passwords.delete(former.reference);
    await scene.run((a, c, id) => a.promoteSuccessor(c, id(2), [id(3)]));
    expect(await scene.failureOf((a, c) => a.removeFormerPassword(c, 'application'))).toMatchObject({ type: 'password-unknown', nonRetryable: true });
    await scene.run((a, c) => a.preflightRotation(c, rotation));
    await scene.run((a, c) => a.publishPassword(c, rotation));
    await scene.run((a, c) => a.revokePasswords(c, 'application'));
    expect(scene.world.server(THIRD.name).logins).toBe('app');
  });
});

it('releases held jobs on the primary that is about to be swapped in', async () => {
  const [scene, releaseJobs] = [await sceneAt(serving), jest.fn(async () => undefined)];
  Object.assign(scene.driver().backups, { releaseJobs });
  await scene.run((a, c) => a.adoptSettings(c));
  expect(releaseJobs.mock.calls.map(([{ machine }]) => machine.id)).toEqual([scene.id(1)]);
});
