import { describe, expect, it } from '@jest/globals';
import type { AllActivities } from '@holdfast/activities';
import { foldCluster, MachineUnreachable, type ClusterEvent, type ExistingCluster, type Machine } from '@holdfast/domain';
import { NOBODY, type StepContext } from '@holdfast/workflows/contracts';
import { heldBy, onNodes, routed } from '../../../domain/src/cluster/endpoint.test-support.js';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

/** Three nodes whose machines tell what is done to them. */
const serving = async (roles: ClusterEvent[]) => {
  const scene = new Scene(store, keys);
  await scene.serving();
  if (roles.length > 0) await scene.write(roles);
  const state = async () => foldCluster((await scene.facts()) as unknown as ClusterEvent[]) as ExistingCluster;
  const short = (id = '') => id.slice(id.lastIndexOf('-') + 1);
  const done: string[] = [];
  const hooks: Record<string, () => Promise<void>> = {};
  const note = async (what: string) => {
    await hooks[what]?.();
    done.push(what);
  };
  const { providers, endpoint } = scene.ports.drivers;
  const provider = providers['local']!;
  const get = provider.get.bind(provider);
  provider.get = async (id, fencing) => {
    await hooks[`get ${short(id)}`]?.();
    const tell = (verb: string) => () => note(`${verb} ${short(id)}`);
    const leases = {
      grant: () => tell('grant')().then(() => short(id)),
      require: (key: string, _: string, ports: number[]) => note(`require ${key} ${ports.join()}`),
      waive: tell('waive'),
    };
    return { ...(await get(id, fencing)), leases, movingAddress: { hold: tell('hold'), release: tell('release') } } as unknown as Machine;
  };
  endpoint.open = (machine, _, { readWrite }) => note(`open ${short(machine.id)} at ${machine.addresses.bind}${readWrite ? '' : ' for nobody'}`);
  endpoint.close = (machine) => note(`close ${short(machine.id)}`);
  let token = 0;
  return {
    ...{ scene, done, hooks },
    /** As one attempt of a step. */
    step: <R>(call: (activities: AllActivities, context: StepContext) => Promise<R>) => {
      const fencingToken = (token += 1);
      return scene.run((activities, context) => call(activities, { ...context, fencingToken }));
    },
    /** SSH hangs, as on a server without power, and the watcher says so. */
    lose: (ordinal: number) => {
      hooks[`get n${ordinal}`] = () => new Promise(() => undefined);
      scene.readings = [...scene.readings, { nodeId: scene.id(ordinal), condition: 'unreachable', isSilent: true, evidence: '', since: '' }];
    },
    /** It answers again. */
    bringBack: (ordinal: number) => {
      delete hooks[`get n${ordinal}`];
      scene.readings = scene.readings.filter(({ nodeId }) => nodeId !== scene.id(ordinal));
    },
    roles: async () => {
      const { machineId, grantorId, formerHolderIds = [], isPending = false } = (await state()).endpoint!;
      return { holder: short(machineId), grantor: short(grantorId), former: formerHolderIds.map(short).join(), isPending };
    },
  };
};
const GATED = '5432,5433,15432,15433,6432';

describe('an endpoint on nodes', () => {
  it('leaves a lost holder without waiting for it, and closes it when it is back', async () => {
    const { scene, step, lose, done, hooks, roles } = await serving(onNodes());
    lose(2);
    await step((a, c) => Promise.all([a.waiveLeases(c), a.takeOverAddress(c, {})]));
    expect(done.splice(0).sort()).toEqual(['hold n3', 'open n3 at 10.0.0.100', 'waive n1']);
    expect(await roles()).toEqual({ holder: 'n3', grantor: '', former: 'n2', isPending: true });
    await step((a, c) => a.moveEndpoint(c, {}));
    expect(done.splice(0).slice(-2)).toEqual(['grant n3', `require n3 ${GATED}`]);
    expect(await roles()).toEqual({ holder: 'n3', grantor: 'n3', former: 'n2', isPending: false });
    scene.readings = [];
    delete hooks['get n2'];
    await step((a, c) => a.moveEndpoint(c, {}));
    expect(done).toEqual(expect.arrayContaining(['release n2', 'close n2']));
    expect(await roles()).toMatchObject({ holder: 'n3', former: '' });
  });

  it('leaves the leases alone while it takes the address from a lost primary', async () => {
    const { scene, step, lose, done, roles } = await serving(onNodes(1, 3));
    lose(1);
    await step((a, c) => a.takeOverAddress(c, { awayFrom: [scene.id(1)], writesTo: NOBODY }));
    expect(done).toEqual(['open n3 at 10.0.0.100 for nobody', 'hold n3']);
    expect(await roles()).toMatchObject({ holder: 'n3', grantor: 'n3' });
  });

  it('keeps the leases of a silent primary in the facts, since a failover needs them', async () => {
    const { step, lose, roles } = await serving(onNodes());
    [1, 2].forEach(lose);
    await step((a, c) => a.waiveLeases(c));
    await step((a, c) => a.moveEndpoint(c, {}));
    expect(await roles()).toMatchObject({ holder: 'n3', grantor: 'n2' });
  });

  it('counts on no lease while the grantor changes, and refuses the fact of an attempt that was overtaken', async () => {
    const { scene, step, hooks, roles } = await serving(onNodes(1, 2));
    hooks[`require n3 ${GATED}`] = async () => {
      expect(await roles()).toMatchObject({ grantor: '' });
      await step((a, c) => a.moveLeases(c, {}));
    };
    await expect(step((a, c) => a.moveLeases(c, { awayFrom: [scene.id(2)] }))).rejects.toMatchObject({ type: 'leases-changed' });
    expect(await roles()).toMatchObject({ grantor: 'n2' });
  });

  it('serves without leases when no replica is left to grant them, and says so', async () => {
    const { step, lose, done, roles } = await serving(onNodes());
    [2, 3].forEach(lose);
    expect(await step((a, c) => a.moveEndpoint(c, {}))).toEqual({ notice: expect.stringContaining('runs without leases') });
    expect([done.at(-1), await roles()]).toEqual(['waive n1', { holder: 'n1', grantor: '', former: 'n2', isPending: false }]);
  });

  it('fails, and so frees the cluster, when no node answers', async () => {
    const { step, lose } = await serving(onNodes());
    [1, 2, 3].forEach(lose);
    await expect(step((a, c) => a.takeOverAddress(c, {}))).rejects.toMatchObject({ type: 'no-holder', nonRetryable: true });
  });
});

describe('the leases of a primary that is lost', () => {
  it('do not keep a failover from being undone when the grantor is lost too, and are restored later', async () => {
    const { scene, step, lose, roles } = await serving([...onNodes(1, 2), heldBy(3)]);
    [1, 2].forEach(lose);
    await step(async (a, c) => a.unhaltPrimary(c, scene.id(1)).then(() => a.moveEndpoint(c, {})));
    expect(await roles()).toMatchObject({ holder: 'n3', grantor: 'n2', isPending: true });
  });

  it('are granted again when its failover is undone, also if it still holds the address', async () => {
    const { scene, step, lose, done } = await serving(onNodes(1, 2));
    lose(1);
    await step((a, c) => a.unhaltPrimary(c, scene.id(1)));
    expect(done).toEqual(['grant n2']);
  });

  it('stay in the facts when an operation finds that the address is lost with it', async () => {
    const { step, lose, roles } = await serving(onNodes(1, 2));
    lose(1);
    await step((a, c) => a.routeEndpoint(c));
    expect(await roles()).toMatchObject({ grantor: 'n2', isPending: true });
  });

  it('stay with their node when a conversion is undone, and go back to the machine by way of none', async () => {
    const { scene, step, lose, bringBack, hooks, roles } = await serving([...onNodes().slice(0, 1), routed()]);
    await step((a, c) => a.moveLeases(c, {}));
    expect(await roles()).toMatchObject({ grantor: 'n2' });
    lose(1);
    await step((a, c) => a.moveLeases(c, { awayFrom: [1, 2, 3].map(scene.id) }));
    await scene.write([{ type: 'EndpointChosen', data: { clusterId: scene.clusterId } }]);
    hooks['get n1'] = () => Promise.reject(new MachineUnreachable('No answer.'));
    await step((a, c) => a.routeEndpoint(c));
    expect(await roles()).toMatchObject({ holder: 'endpoint', grantor: 'n2', isPending: false });
    bringBack(1);
    const meanwhile: string[] = [];
    hooks['require endpoint 5432'] = async () => void meanwhile.push((await roles()).grantor);
    await step((a, c) => a.routeEndpoint(c));
    expect([meanwhile, await roles()]).toEqual([[''], { holder: 'endpoint', grantor: '', former: '', isPending: false }]);
  });
});

describe('a move of the address', () => {
  const isFull = () => Promise.reject(new Error('No space left on device'));

  it('goes on to the next node when one cannot open the proxy', async () => {
    const { step, lose, hooks, done, roles } = await serving(onNodes());
    lose(2);
    hooks['open n3 at 10.0.0.100'] = isFull;
    expect(await step((a, c) => a.takeOverAddress(c, {}))).toEqual({ notice: expect.stringMatching(/cannot start the proxy.*No space left/) });
    expect([done.filter((what) => what.startsWith('hold')), (await roles()).holder]).toEqual([['hold n1'], 'n1']);
  });

  it('says why the chosen node was passed over', async () => {
    const { scene, step, hooks } = await serving(onNodes());
    hooks['open n3 at 10.0.0.100'] = isFull;
    expect(await step((a, c) => a.moveEndpoint(c, { to: scene.id(3), orElsewhere: true }))).toEqual({ notice: expect.stringContaining('No space left') });
  });

  it('can be undone when the chosen node cannot open the proxy', async () => {
    const { scene, step, hooks, roles } = await serving(onNodes());
    hooks['open n3 at 10.0.0.100'] = isFull;
    await expect(step((a, c) => a.moveEndpoint(c, { to: scene.id(3) }))).rejects.toMatchObject({ type: 'disk-full' });
    await step((a, c) => a.openEndpoint(c));
    expect(await roles()).toEqual({ holder: 'n2', grantor: 'n2', former: '', isPending: false });
  });

  it('is not finished by a node that was given up meanwhile', async () => {
    const { scene, step, lose, hooks, done } = await serving(onNodes());
    let resume = (): void => undefined;
    hooks['open n3 at 10.0.0.100'] = () => new Promise((resolve) => ((resume = resolve), lose(3)));
    await expect(step((a, c) => a.moveEndpoint(c, { to: scene.id(3) }))).rejects.toMatchObject({ type: 'machine-unreachable' });
    resume();
    await step((a, c) => a.moveEndpoint(c, {}));
    expect(done.filter((what) => what.startsWith('hold'))).toEqual(['hold n2']);
  });

  it.each([
    ['before the address in a planned move', false, ['pool', 'hold n3']],
    ['after the address if clients are waiting already', true, ['hold n3', 'pool']],
  ])('opens the pool %s', async (_, isLost, order) => {
    const { scene, step, lose, done } = await serving(onNodes());
    await scene.write([{ type: 'PoolOpened', data: { clusterId: scene.clusterId, port: 6432 } }]);
    scene.ports.drivers.pool.open = async () => void done.push('pool');
    if (isLost) lose(2);
    await step((a, c) => a.moveEndpoint(c, { to: scene.id(3) }));
    expect(done.filter((what) => order.includes(what))).toEqual(order);
  });

  it('stays pending after a routing, which opens no pool', async () => {
    const { step, lose, roles } = await serving(onNodes(2, 3));
    lose(2);
    await step((a, c) => a.takeOverAddress(c, {}));
    await step((a, c) => a.routeEndpoint(c));
    expect(await roles()).toMatchObject({ holder: 'n3', isPending: true });
  });

  it('does not wait for a former holder that is slow to close once the primary is down', async () => {
    const { scene, step, hooks, roles } = await serving([...onNodes(), heldBy(3)]);
    hooks['close n2'] = () => {
      scene.readings = [{ nodeId: scene.id(1), condition: 'unreachable', isDown: true, evidence: '', since: '' }];
      return new Promise(() => undefined);
    };
    expect(await step((a, c) => a.moveEndpoint(c, {}))).toEqual({ notice: expect.stringContaining('stopped later') });
    expect(await roles()).toMatchObject({ holder: 'n3', former: 'n2', isPending: false });
  });

  it('does not fail because a former holder cannot be closed', async () => {
    const { step, hooks, roles } = await serving([...onNodes(), heldBy(3)]);
    hooks['close n2'] = () => Promise.reject(new Error('systemd does not answer.'));
    expect(await step((a, c) => a.moveEndpoint(c, {}))).toEqual({ notice: expect.stringContaining('systemd does not answer.') });
    expect(await roles()).toMatchObject({ former: 'n2' });
  });
});

describe('the sessions that came through a proxy', () => {
  const endedFrom = (scene: Scene, address: string | undefined, ordinals: number[]): Set<string> =>
    new Set(ordinals.map((ordinal) => `${scene.id(ordinal)} from ${address} to 5432`));
  const clusterOf = async (scene: Scene): Promise<ExistingCluster> => foldCluster((await scene.facts()) as unknown as ClusterEvent[]) as ExistingCluster;

  it('are ended on the other nodes when its holder is lost, and left to a holder that answers', async () => {
    const { scene, step, lose } = await serving(onNodes());
    await step((a, c) => a.moveEndpoint(c, { to: scene.id(3) }));
    expect(scene.world.disconnected.size).toBe(0);
    lose(3);
    await step((a, c) => a.moveEndpoint(c, {}));
    expect(scene.world.disconnected).toEqual(endedFrom(scene, (await clusterOf(scene)).nodes[2]?.address, [1, 2]));
  });

  it('are ended when its own machine is replaced, or switched off in a conversion', async () => {
    for (const isReplaced of [true, false]) {
      const { scene, step } = await serving([]);
      const { machineId = '', address } = (await clusterOf(scene)).endpoint ?? {};
      scene.world.machines.delete(machineId);
      await step(async (a, c) => (isReplaced ? a.replaceEndpoint(c) : void (await a.freeEndpointMachine(c, 'lost'))));
      expect(scene.world.disconnected).toEqual(endedFrom(scene, address, [1, 2, 3]));
    }
  });

  it('are named in a notice if they cannot be ended', async () => {
    const { scene, step, hooks } = await serving([]);
    scene.world.machines.delete((await clusterOf(scene)).endpoint?.machineId ?? '');
    hooks['get n2'] = () => Promise.reject(new Error('Too many open files'));
    expect(await step((a, c) => a.replaceEndpoint(c))).toEqual({ notice: expect.stringMatching(/may keep their locks.*Too many open files/) });
  });
});

describe('the waiver of a lease', () => {
  const onMachine: ClusterEvent[] = [];

  it('is awaited on a slow machine', async () => {
    const { step, hooks, done } = await serving(onMachine);
    await step((a, c) => a.routeEndpoint(c));
    hooks['waive n1'] = () => new Promise((resolve) => setTimeout(resolve, 1_500));
    await step((a, c) => a.waiveLeases(c));
    expect(done.at(-1)).toBe('waive n1');
  });

  it('is reported and left pending where the machine does not answer', async () => {
    const { step, hooks, roles } = await serving(onMachine);
    await step((a, c) => a.routeEndpoint(c));
    hooks['waive n1'] = () => Promise.reject(new MachineUnreachable('No answer.'));
    expect(await step((a, c) => a.waiveLeases(c))).toEqual({ notice: expect.stringContaining('may stay blocked') });
    expect(await roles()).toMatchObject({ isPending: true });
  });
});
