import { randomUUID } from 'node:crypto';
import { describe, expect, it } from '@jest/globals';
import { MockActivityEnvironment } from '@temporalio/testing';
import { createActivities, type AllActivities } from '@holdfast/activities';
import {
  CloudRefused,
  CloudUnavailable,
  CommandFailed,
  LeaseHeld,
  foldCluster,
  MachineGone,
  MachineUnreachable,
  operationStream,
  type ClusterEvent,
  type ExistingCluster,
  type Machine,
  type Provider,
} from '@holdfast/domain';
import { NOBODY, type StepContext } from '@holdfast/workflows/contracts';
import { heldBy, MOVING, onNodes, onPrimary, routed } from '../../../domain/src/cluster/endpoint.test-support.js';
import { node } from '../../../domain/src/cluster/cluster.test-support.js';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const ALLOWED = { primaryIsOff: false, dataLoss: false };
const BY_POWER = { ...ALLOWED, powerOff: true } as const;
const down = (): Promise<never> => Promise.reject(new CloudUnavailable('The API is down.'));
const refused = (): Promise<never> => Promise.reject(new CloudRefused('cloud-credentials-refused', 'The token is refused.'));
const hangs = (): Promise<never> => new Promise(() => undefined);
const short = (id = ''): string => id.slice(id.lastIndexOf('-') + 1);

/** Three nodes on a cloud whose lists lack them. A handle exists also for a dead machine. */
const onCloud = async (kind: string, roles: ClusterEvent[], replication: 'async' | 'sync' = 'async') => {
  const scene = new Scene(store, keys);
  await scene.serving(replication);
  await scene.write(roles);
  await scene.nextOperation(kind);
  const done: string[] = [];
  const hooks: Record<string, () => Promise<unknown>> = {};
  const note = (verb: string) => async (id: string) => {
    await hooks[`${verb} ${short(id)}`]?.();
    done.push(`${verb} ${short(id)}`);
  };
  const { providers, endpoint } = scene.ports.drivers;
  const provider = providers['local']!;
  const get = provider.get.bind(provider);
  Object.assign(provider, {
    ...{ list: async () => [], presence: async () => 'unknown', reserveAddress: async () => MOVING, powerOff: note('off'), powerOn: note('on') },
    get: async (id, fencing) => {
      const machine = await get(id, fencing);
      const tell = (verb: string, result?: unknown) => () =>
        machine
          .metrics()
          .then(() => note(verb)(id))
          .then(() => result);
      const grantedMsAgo = async () => (await machine.metrics(), (await hooks['lease age']?.()) ?? 60_000);
      const leases = { grant: tell('grant', 'key'), require: tell('require'), waive: tell('waive'), end: tell('end', 1), grantedMsAgo };
      const firewall = { ...machine.firewall, sourcesTowards: () => (scene.world.lost.has(id) ? hangs() : Promise.resolve([])) };
      return { ...machine, firewall, leases, movingAddress: { hold: tell('hold'), release: tell('release') } } as unknown as Machine;
    },
  } satisfies Partial<Provider>);
  endpoint.close = ({ id }) => note('close')(id);
  const unreachable = () => Promise.reject(new MachineUnreachable('No answer.'));
  scene.world.gate = async (call) =>
    [1, 2, 3].some((at) => call === `stop ${node(at).name}` && scene.world.lost.has(scene.id(at))) ? unreachable() : undefined;
  let token = 0;
  const step = <R>(call: (activities: AllActivities, context: StepContext) => Promise<R>) => scene.run((a, c) => call(a, { ...c, fencingToken: (token += 1) }));
  /** Only Holdfast does not reach it. */
  const cutOff = (at: number) => {
    scene.world.lost.set(scene.id(at), 'machine');
    scene.readings = [...scene.readings, { nodeId: scene.id(at), condition: 'unreachable', isSilent: true, evidence: '', since: '' }];
  };
  return {
    ...{ scene, provider, done, hooks, step, cutOff },
    lose: (at: number) => (cutOff(at), void (scene.world.server(node(at).name).state = 'stopped')),
    preflight: () => step((a, c) => a.preflightFailover(c, scene.id(1), [scene.id(2), scene.id(3)], ALLOWED)),
    halt: (allowed = ALLOWED) => step((a, c) => a.haltPrimary(c, scene.id(1), allowed)),
    holder: async () => {
      const { machineId, isPending } = (foldCluster((await scene.facts()) as unknown as ClusterEvent[]) as ExistingCluster).endpoint!;
      return `${short(machineId)}${isPending ? ' pending' : ''}`;
    },
  };
};

describe('the presence of a machine', () => {
  it.each([
    ['unknown', {}],
    ['an error', { presence: down }],
    ['an error of the list', { presence: undefined, list: down }],
  ])('leads on to the lease if it is %s', async (_, parts) => {
    const { provider, lose, halt } = await onCloud('fail-over-cluster', onNodes());
    Object.assign(provider, parts);
    lose(1);
    expect(await halt()).toEqual({ findings: { fencing: 'lease-expired' } });
  });

  it.each(['gone', 'off'] as const)('fences if it is %s', async (presence) => {
    const { provider, lose, halt } = await onCloud('fail-over-cluster', [...onNodes(), routed()]);
    Object.assign(provider, { presence: async () => presence, list: down });
    lose(1);
    expect(await halt()).toEqual({ findings: { fencing: 'machine-gone' } });
  });

  it('is not listed by a repair, which still notices a node that no fact knows', async () => {
    const { scene, provider, step } = await onCloud('repair-cluster', onNodes());
    provider.list = down;
    scene.world.endpoint.routing = { readWrite: { name: node(7).name, host: '127.1.0.77', port: 5432 }, readOnly: [] };
    await expect(step((a, c) => a.startPrimaryAgain(c, scene.id(1), [], false))).rejects.toMatchObject({ type: 'other-nodes-serve' });
  });

  it('does not follow from its handle: one that falls silent holds up no allowlist', async () => {
    const { scene, step, lose } = await onCloud('repair-cluster', onNodes());
    scene.world.lost.set(scene.id(3), 'machine');
    setTimeout(() => lose(3), 1_000);
    expect(await step((a, c) => a.enforceAllowlist(c, ['10.0.0.0/8']))).toEqual({ notice: expect.stringContaining(node(3).name) });
  }, 20_000);
});

describe('the floating address of a cloud', () => {
  it.each([down, refused, hangs])(
    'does not hold up a failover: %p',
    async (answer) => {
      const { scene, step, lose, hooks, holder } = await onCloud('fail-over-cluster', onNodes(1, 3));
      hooks['hold n3'] = answer;
      lose(1);
      await step((a, c) => a.takeOverAddress(c, { awayFrom: [scene.id(1)], writesTo: NOBODY }));
      await scene.write([{ type: 'NodePromoted', data: { clusterId: scene.clusterId, nodeId: scene.id(2), demotedId: scene.id(1) } }]);
      expect(await step((a, c) => a.moveEndpoint(c, {}))).toEqual({ notice: expect.stringContaining('has not arrived') });
      expect(await holder()).toBe('n3');
    },
    30_000,
  );

  it('arrives before the former holder closes, in a planned move', async () => {
    const { scene, step, hooks, done } = await onCloud('move-endpoint', onNodes());
    hooks['hold n3'] = () => new Promise((resolve) => setTimeout(resolve, 6_000));
    await step((a, c) => a.moveEndpoint(c, { to: scene.id(3) }));
    expect(done.filter((what) => /hold|release|close/.test(what))).toEqual(['hold n3', 'release n2', 'close n2']);
  });

  it.each([
    [down, { type: 'cloud-unavailable', nonRetryable: false }],
    [refused, { type: 'cloud-credentials-refused', nonRetryable: true, message: 'The token is refused.' }],
  ])('stays with the former holder when a planned move fails and is undone: %p', async (answer, failure) => {
    const { scene, step, hooks, done, holder } = await onCloud('remove-node', onNodes());
    hooks['hold n3'] = answer;
    await expect(step((a, c) => a.moveEndpoint(c, { awayFrom: [scene.id(2)] }))).rejects.toMatchObject(failure);
    await step((a, c) => a.openEndpoint(c));
    expect([await holder(), done.filter((what) => what.startsWith('close'))]).toEqual(['n2', ['close n3']]);
  });

  it('is not awaited past the point of no return once a failover needs the lock', async () => {
    const { scene, step, lose, hooks } = await onCloud('drain-node', onNodes());
    const move = () => step((a, c) => a.moveEndpoint(c, { awayFrom: [scene.id(2)] }));
    hooks['hold n3'] = down;
    lose(1);
    await expect(move()).rejects.toMatchObject({ type: 'cloud-unavailable' });
    const passed = { id: randomUUID(), type: 'PointOfNoReturnPassed', schemaVersion: 1, data: {}, meta: { actor: 'test', correlationId: 'test' } };
    await store.append(operationStream(scene.operationId), 'any', [passed]);
    expect(await move()).toEqual({ notice: expect.stringContaining('has not arrived') });
  });

  it('is served again by a former holder that returns before the cloud does', async () => {
    const { step, hooks, done, holder } = await onCloud('replace-endpoint', [...onNodes(), heldBy(3)]);
    hooks['hold n3'] = down;
    await step((a, c) => a.takeOverAddress(c, {}));
    await step((a, c) => a.moveEndpoint(c, {}));
    expect([await holder(), done.includes('close n2')]).toEqual(['n2', false]);
  });
});

describe('two grantors', () => {
  it('are recorded so that an earlier release reads no lease, and one that cannot grant is passed over', async () => {
    const { scene, step, hooks } = await onCloud('repair-cluster', [...onPrimary(), routed()]);
    const recorded = async () => (await scene.facts()).at(-1)?.data;
    hooks['grant n2'] = () => Promise.reject(new CommandFailed(scene.id(2), ['perl'], 28, 'No space left on device'));
    expect(await step((a, c) => a.moveLeases(c, {}))).toEqual({ notice: expect.stringContaining('No space left') });
    expect(await recorded()).toMatchObject({ leasedNodeId: scene.id(1), grantorId: scene.id(3) });
    delete hooks['grant n2'];
    await step((a, c) => a.moveLeases(c, {}));
    expect(await recorded()).toMatchObject({ grantorId: scene.id(2), secondGrantorId: scene.id(3) });
    expect(await recorded()).not.toHaveProperty('leasedNodeId');
  });

  it('both end their grants in a failover, and grant again when it is undone', async () => {
    const { scene, step, lose, halt, done } = await onCloud('fail-over-cluster', onPrimary());
    lose(1);
    expect(await halt()).toEqual({ findings: { fencing: 'lease-expired' } });
    await step((a, c) => a.unhaltPrimary(c, scene.id(1)));
    expect(done.sort()).toEqual(['end n2', 'end n3', 'grant n2', 'grant n3']);
  });

  it.each([2, 3])('fence no primary that still renews its lease at node %i', async (at) => {
    const { lose, halt, hooks } = await onCloud('fail-over-cluster', onPrimary());
    hooks[`end n${at}`] = () => Promise.reject(new LeaseHeld('It still asks.'));
    lose(1);
    await expect(halt()).rejects.toMatchObject({ type: 'machine-unreachable' });
  });

  it('need a power-off if one is lost, before which the other ends its grants', async () => {
    const { lose, preflight, halt, done } = await onCloud('fail-over-cluster', onPrimary());
    [1, 3].forEach(lose);
    expect(await preflight()).toMatchObject({ needsPowerOff: true });
    await halt(BY_POWER);
    expect(done).toEqual(['end n2', 'off n1']);
  });
});

describe('power-off as a fence', () => {
  const UNLEASED = [...onNodes(), routed()];

  it.each([
    ['has no leases', UNLEASED, [1]],
    ['is lost with its grantor', onNodes(3, 2), [1, 2]],
  ])('fences a primary that %s, and is undone', async (_, roles, lost) => {
    const { scene, step, lose, preflight, halt, done } = await onCloud('fail-over-cluster', roles);
    lost.forEach(lose);
    expect([await preflight(), done]).toMatchObject([{ needsPowerOff: true }, []]);
    expect(await halt(BY_POWER)).toEqual({ findings: { fencing: 'powered-off' } });
    await step((a, c) => a.unhaltPrimary(c, scene.id(1), 'power-on'));
    expect(done).toEqual(['off n1', 'on n1']);
  });

  it('spares a primary from which a replica still receives', async () => {
    const { cutOff, preflight, halt, done } = await onCloud('fail-over-cluster', UNLEASED);
    cutOff(1);
    for (const call of [preflight, () => halt(BY_POWER)]) await expect(call()).rejects.toMatchObject({ type: 'machine-unreachable', nonRetryable: true });
    expect(done).toEqual([]);
  });

  it('spares one that renews its lease', async () => {
    const { lose, preflight, hooks } = await onCloud('fail-over-cluster', onNodes());
    hooks['lease age'] = async () => 0;
    lose(1);
    await expect(preflight()).rejects.toMatchObject({ type: 'machine-unreachable', nonRetryable: true });
  });

  it('spares one that no replica may succeed', async () => {
    const { scene, provider, lose, halt, done } = await onCloud('fail-over-cluster', onNodes(3, 2), 'sync');
    provider.presence = async (id) => (id === scene.id(2) ? 'gone' : 'present');
    [1, 2].forEach(lose);
    await expect(halt(BY_POWER)).rejects.toMatchObject({ type: 'data-at-risk' });
    expect(done).toEqual([]);
  });

  it('is not ordered by an attempt that was overtaken', async () => {
    const { scene, lose, halt, done } = await onCloud('fail-over-cluster', UNLEASED);
    lose(1);
    for (const at of [2, 3]) scene.world.overtaken.add(scene.id(at));
    await expect(halt(BY_POWER)).rejects.toMatchObject({ type: 'stale-fencing-token' });
    expect(done).toEqual([]);
  });

  it.each([down, refused])('does not count, and frees the cluster, if the cloud fails: %p', async (answer) => {
    const { scene, step, lose, halt, hooks } = await onCloud('fail-over-cluster', UNLEASED);
    Object.assign(hooks, { 'off n1': answer, 'on n1': answer });
    lose(1);
    await expect(halt(BY_POWER)).rejects.toMatchObject({ nonRetryable: true, message: expect.stringContaining('--primary-is-off') });
    expect(await step((a, c) => a.unhaltPrimary(c, scene.id(1), 'power-on'))).toEqual({ notice: expect.stringContaining('may be powered off') });
  });

  it.each([
    ['token:admin', ['on n1']],
    ['system:watcher', []],
  ])('is reversed by a repair only if a person has asked for that: %s', async (actor, expected) => {
    const { scene, step, cutOff, done } = await onCloud('repair-cluster', UNLEASED);
    cutOff(1);
    await Promise.allSettled([step((a, c) => a.startPrimaryAgain({ ...c, actor }, scene.id(1), [], false))]);
    expect(done).toEqual(expected);
  });

  it('is followed by a repair that ends the grants of a former grantor, and not of the present one', async () => {
    const { scene, step, done } = await onCloud('repair-cluster', onNodes());
    await step((a, c) => a.mendReplicas(c, scene.id(1), [scene.id(2), scene.id(3)]));
    expect(done.filter((what) => what.startsWith('end'))).toEqual(['end n3']);
  });
});

describe('a lost machine on a cloud', () => {
  it('is powered off for its replacement only if the primary has lost it too', async () => {
    const { scene, step, cutOff, lose, done } = await onCloud('add-node', onNodes());
    const retire = () => step((a, c) => a.expectReplicaSilent(c, scene.id(3), scene.id(1), 'power-off'));
    await expect(retire()).rejects.toMatchObject({ type: 'machine-answers' });
    cutOff(3);
    await expect(retire()).rejects.toMatchObject({ type: 'machine-answers' });
    lose(3);
    await retire();
    expect(done).toEqual(['off n3']);
  });

  it('is not destroyed for a new endpoint while no other answers either', async () => {
    const { scene, provider, step } = await onCloud('replace-endpoint', [routed()]);
    provider.get = (id) => Promise.reject(id.endsWith('endpoint') ? new MachineGone('It is gone.') : new MachineUnreachable('No answer.'));
    await expect(step((a, c) => a.replaceEndpoint(c))).rejects.toMatchObject({ type: 'machine-unreachable', nonRetryable: true });
    expect(scene.world.calls).toEqual([]);
  });

  it('is left to the reaper if the cloud is down and a failover needs the lock', async () => {
    const { scene, provider, step, lose } = await onCloud('add-node', onNodes());
    provider.destroy = down;
    const destroy = () => step((a, c) => a.destroyNode(c, scene.id(3)));
    await expect(destroy()).rejects.toMatchObject({ type: 'cloud-unavailable' });
    lose(1);
    await expect(destroy()).rejects.toMatchObject({ type: 'primary-lost' });
    provider.destroy = hangs;
    await expect(destroy()).rejects.toMatchObject({ type: 'primary-lost' });
  });

  it('is replaced although its power-off fails, unless only that keeps it from acknowledging commits', async () => {
    const { scene, step, lose, hooks } = await onCloud('add-node', onNodes(), 'sync');
    const check = (then?: 'power-off') => step((a, c) => a.expectReplicaSilent(c, scene.id(3), scene.id(1), then));
    hooks['off n3'] = down;
    lose(3);
    await expect(check()).rejects.toMatchObject({ type: 'cloud-unavailable' });
    Object.assign(scene.driver().server, { setConfirming: undefined });
    expect([await check(), await check('power-off')]).toEqual([undefined, { notice: expect.stringContaining('not seen off') }]);
  });

  it('has a successor whose boot does not delay a cancellation', async () => {
    const { scene, provider } = await onCloud('add-node', onNodes());
    const environment = new MockActivityEnvironment();
    provider.create = () => (environment.cancel(), hangs());
    await expect(environment.run(() => createActivities(scene.ports).provisionNode(scene.context(), scene.id(3)))).rejects.toThrow('CANCELLED');
  });

  it('of the endpoint has a successor that a retry does not destroy', async () => {
    const { scene, provider, step } = await onCloud('replace-endpoint', [routed()]);
    const { clusterId, operationId } = scene;
    const machineId = `${clusterId}-endpoint`;
    scene.world.lost.set(machineId, 'machine');
    provider.list = async () => [{ machineId, clusterId, operationId, name: '', address: '', createdAt: '', state: 'present' }];
    await step((a, c) => a.replaceEndpoint(c));
    expect(scene.world.calls).toEqual([`create ${machineId}`]);
  });

  it('does not keep its cluster from being deleted', async () => {
    const { scene, provider, step, lose } = await onCloud('delete-cluster', onNodes());
    provider.list = down;
    lose(2);
    await step((a, c) => Promise.all([a.closeEndpoint(c), a.stopNode(c, scene.id(2))]).then(() => a.destroyNode(c, scene.id(2))));
    expect(scene.world.machines.has(scene.id(2))).toBe(false);
  });
});

it('the order of a floating address for a running cluster does not delay a cancellation', async () => {
  const { scene, provider } = await onCloud('move-endpoint', [routed()]);
  const environment = new MockActivityEnvironment();
  provider.reserveAddress = () => (environment.cancel(), hangs());
  await expect(environment.run(() => createActivities(scene.ports).reserveAddress(scene.context()))).rejects.toThrow('CANCELLED');
});
