// What the activities of peers ask of a driver, and what they record. The drivers meet real servers in test/peers/peers.contract.ts.
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, jest } from '@jest/globals';
import { CommandFailed, type ClusterEvent, type PeerAddress, type PeerHealth, type Peers, type PeersDriver } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { CLUSTER_ID, node, reservedIn, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../../domain/src/cluster/peers.test-support.js';
import { WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

jest.setTimeout(120_000);
const SHAPE = peersShape('opensearch', 3);
const CHANGES = ['start', 'stop', 'admit', 'rebalance', 'awaitSettled', 'prepareStop', 'drain', 'resume', 'decommission', 'forget', 'createAccounts'];
const WHOLE = { reachable: true, isServing: true, data: 'complete', detail: 'green', membersUp: 3, warnings: [], serverVersion: '1' } as const;

const numbers = (some: readonly PeerAddress[]): string => some.map(({ number }) => number).join('');
/** A node as its number, and a cluster as `[members/unreachable]`. */
const shown = (value: string | Partial<Peers & PeerAddress & { replaces: PeerAddress }>): string[] => {
  if (typeof value !== 'object') return [];
  if (value.unreachable) return [`[${numbers(value.members ?? [])}/${numbers(value.unreachable)}]`];
  return value.replaces ? [`for ${value.replaces.number}`] : value.number ? [String(value.number)] : [];
};

/** Three members of which the first leads, and a fourth node that is only installed. */
const staged = async (overrides: Partial<PeersDriver> = {}, health: Partial<PeerHealth> = {}) => {
  const [scene, calls] = [new Scene(store, keys), [] as string[]];
  await scene.serving('async', SHAPE);
  await scene.nextOperation('add-node');
  const provisioned: ClusterEvent = { type: 'NodeProvisioned', data: { clusterId: CLUSTER_ID, nodeId: node(4).nodeId, address: '127.1.0.40', port: 9200 } };
  await scene.write([reservedIn(SHAPE, 4), provisioned]);
  scene.world.machines.set(scene.id(4), { address: '127.1.0.40', state: 'present' });
  const server = {
    ...Object.fromEntries(CHANGES.map((name) => [name, async (...args: string[]) => void calls.push([name, ...args.flatMap(shown)].join(' '))])),
    whyUnsafeToRemove: async () => undefined,
    whyUnsafeToStop: async () => undefined,
    probe: ({ number }: PeerAddress) => ({ look: async () => ({ ...WHOLE, isLeader: number === 1, ...health }), close: () => undefined }),
    ...overrides,
  };
  Object.assign(scene.ports.drivers.engines, { opensearch: [{ topology: 'peers', server }] });
  return { scene, calls, lose: (ordinal: number) => scene.world.machines.delete(scene.id(ordinal)) };
};

describe('the activities of peers', () => {
  it('bootstrap only with every founder', async () => {
    const { scene, calls, lose } = await staged();
    lose(2);
    expect(await scene.failureOf((a, c) => a.bootstrapPeers(c))).toMatchObject({ type: 'machine-unreachable', nonRetryable: false });
    expect(calls).toEqual([]);
  });

  it('settle a new cluster only with every founder', async () => {
    const scene = new Scene(store, keys);
    await scene.placed(
      SHAPE,
      servingCluster(SHAPE).filter(({ type }) => !/^Operation|ClusterDeployed/.test(type)),
    );
    const server = { awaitSettled: jest.fn(), probe: () => ({ look: async () => WHOLE, close: () => undefined }) };
    Object.assign(scene.ports.drivers.engines, { opensearch: [{ topology: 'peers', server }] });
    // The first time, the machine returns during the wait.
    const machine = scene.world.machines.get(scene.id(2))!;
    server.awaitSettled.mockImplementationOnce(() => scene.world.machines.set(scene.id(2), machine));
    scene.world.machines.delete(scene.id(2));
    await scene.run((a, c) => a.settlePeers(c));
    scene.world.machines.delete(scene.id(2));
    expect(await scene.failureOf((a, c) => a.settlePeers(c))).toMatchObject({ type: 'verification-failed', nonRetryable: true });
  });

  it('leave a replaced node out of the cluster, and record each fact once', async () => {
    const { scene, calls, lose } = await staged({}, { membersUp: 2 });
    lose(1);
    await scene.run((a, c, id) => a.expectPeerLost(c, id(1)));
    for (let round = 0; round < 2; round += 1) await scene.run((a, c, id) => a.joinPeer(c, id(4), id(1)).then(() => a.forgetPeer(c, id(1))));
    await scene.run((a, c) => a.rebalancePeers(c));
    expect([...new Set(calls)]).toEqual(['start 4 [234/] for 1', 'admit 4 [234/]', 'forget 1 [234/]', 'rebalance [234/]']);
    expect(await scene.recorded()).toEqual(['NodeReturning', 'NodeFenced']);
  });

  it('destroy a node that has begun to join only after it has left', async () => {
    const { scene, calls } = await staged();
    await scene.run((a, c, id) => a.joinPeer(c, id(4)).then(() => a.destroyNode(c, id(4))));
    expect(scene.world.machines.has(scene.id(4))).toBe(true);
    for (let round = 0; round < 2; round += 1) await scene.run((a, c, id) => a.dismissPeer(c, id(4)).then(() => a.destroyNode(c, id(4))));
    expect([calls.slice(2), scene.world.machines.has(scene.id(4))]).toEqual([['decommission 4 [1234/]'], false]);
  });

  it('forget a new node that is lost while it joins', async () => {
    const { scene, calls, lose } = await staged();
    await scene.run((a, c, id) => a.joinPeer(c, id(4)));
    lose(4);
    expect(await scene.failureOf((a, c, id) => a.joinPeer(c, id(4)))).toMatchObject({ type: 'node-lost', nonRetryable: true });
    await scene.run((a, c, id) => a.dismissPeer(c, id(4)));
    expect(calls.at(-1)).toBe('forget 4 [123/]');
  });

  it('restart the leader last, and resume after each start', async () => {
    const { scene, calls } = await staged();
    expect(await scene.run((a, c, id) => a.chooseNextPeer(c, [id(1), id(3)]))).toBe(scene.id(3));
    await scene.run((a, c, id) => a.takeOutNode(c, id(3)).then(() => a.recoverNode(c, id(3))));
    expect(calls).toEqual(['prepareStop 3 [123/]', 'stop 3', 'start 3 [123/]', 'resume [123/]', 'awaitSettled [123/]']);
  });

  it('resume even if the stopped node does not come back', async () => {
    const { scene, calls, lose } = await staged();
    lose(3);
    expect((await scene.run((a, c, id) => a.recoverNode(c, id(3))))?.notice).toContain('out of service');
    expect(calls).toEqual(['resume [12/3]']);
  });

  it('pass over lost and left-out nodes in a repair', async () => {
    const { scene, calls, lose } = await staged();
    lose(3);
    expect((await scene.run((a, c, id) => a.startPeers(c, [id(1), id(3)], 'unless-lost')))?.notice).toContain(node(3).name);
    await scene.run((a, c, id) => a.settlePeers(c, { leaveOut: [id(2)] }));
    expect(calls).toEqual(['start 1 [12/3]', 'awaitSettled [1/23]']);
  });

  it('change nothing once a later attempt has reached any machine', async () => {
    const { scene, calls } = await staged();
    scene.world.overtaken.add(scene.id(2));
    expect([(await scene.failureOf((a, c, id) => a.drainPeer(c, id(1)))).type, calls]).toEqual(['stale-fencing-token', []]);
  });

  it('report the engine’s objection, which accepted downtime overrides', async () => {
    const { scene } = await staged({ whyUnsafeToStop: async () => 'No quorum.' });
    expect(await scene.failureOf((a, c, id) => a.expectSafeToStop(c, id(1), false))).toMatchObject({ message: 'No quorum.', nonRetryable: true });
    expect(await scene.run((a, c, id) => a.expectSafeToStop(c, id(1), true))).toEqual({ notice: 'No quorum.' });
  });

  it('show what a long move waits for, and end it when it is overtaken, loses a member or is too late', async () => {
    const ended = async (event: (stage: Awaited<ReturnType<typeof staged>>) => unknown, limitMs = 60_000) => {
      const stage = await staged({
        awaitSettled: async (_, { signal, onProgress }) => {
          event(stage);
          await once(signal, 'abort');
          onProgress('12 shards are moving');
          signal.throwIfAborted();
        },
      });
      const { type, nonRetryable } = await stage.scene.failureOf((a, c) => a.settlePeers(c, { limitMs }));
      expect((await stage.scene.ports.backups.readings.read(stage.scene.clusterId)).awaited?.text).toBe('12 shards are moving');
      return [type, nonRetryable];
    };
    const ends = [
      ended(({ scene }) => scene.world.overtaken.add(scene.id(2))),
      ended(({ scene }) => scene.world.lost.set(scene.id(2), 'machine')),
      ended(() => undefined, 3_000),
    ];
    expect(await Promise.all(ends)).toEqual([
      ['stale-fencing-token', true],
      ['machine-unreachable', false],
      ['not-settled', true],
    ]);
  });

  it('do not stop a node for an undo while the others need it', async () => {
    const { scene, calls } = await staged({ whyUnsafeToStop: async () => 'No quorum.' });
    expect([await scene.run((a, c, id) => a.stopForRevert(c, id(1))), calls]).toEqual([false, []]);
  });

  it('record a member that missed a join', async () => {
    const { scene, lose } = await staged();
    lose(2);
    await scene.run((a, c, id) => a.joinPeer(c, id(4)));
    expect((await scene.facts()).at(-1)?.data).toMatchObject({ missing: [scene.id(2)] });
  });

  it('continue a move when a machine returns, be it the moving node’s or another', async () => {
    const ended = async (ordinal: number) => {
      const { scene } = await staged({ drain: (_, __, { signal }) => once(signal, 'abort').then(() => signal.throwIfAborted()) });
      scene.world.silent.add(scene.id(ordinal));
      setTimeout(() => scene.world.silent.clear(), 13_000);
      const { type, nonRetryable } = await scene.failureOf((a, c, id) => a.drainPeer(c, id(1)));
      return [type, nonRetryable];
    };
    expect(await Promise.all([1, 2].map(ended))).toEqual([
      ['machine-unreachable', false],
      ['cluster-in-motion', false],
    ]);
  });

  it('give up a node that the others need only with consent', async () => {
    const { scene, lose } = await staged({}, { membersUp: 2, data: 'unavailable' });
    lose(1);
    await expect(scene.run((a, c, id) => a.expectPeerLost(c, id(1), true))).resolves.toBeUndefined();
  });

  it('refuse, despite consent, to give up a node that the engine could not forget', async () => {
    const { scene, lose } = await staged({ whyUnableToForget: async () => 'Delete the topic.' }, { membersUp: 2, data: 'unavailable' });
    lose(1);
    expect(await scene.failureOf((a, c, id) => a.expectPeerLost(c, id(1), true))).toMatchObject({ type: 'unsafe-to-remove', nonRetryable: true });
  });

  it('mark a member that missed an undrain for a repair', async () => {
    const { scene, lose } = await staged();
    await scene.run((a, c) => a.resumePeers(c));
    lose(2);
    await scene.run((a, c, id) => a.resumePeers(c, { leaveOut: [id(2)] }));
    expect(await scene.recorded()).toEqual([]);
    await scene.run((a, c) => a.resumePeers(c));
    expect(await scene.recorded()).toEqual(['AllowlistEnforced']);
  });

  it('take no node for lost that answers, that the others see, or that they need', async () => {
    const refused = async (health?: Partial<PeerHealth>) => {
      const { scene, lose } = await staged({}, health);
      if (health !== undefined) lose(1);
      return (await scene.failureOf((a, c, id) => a.expectPeerLost(c, id(1)))).type;
    };
    const codes = await Promise.all([refused(), refused({ membersUp: 3 }), refused({ isServing: false }), refused({ membersUp: 2, data: 'unavailable' })]);
    expect(codes).toEqual(['machine-answers', 'member-still-in-group', 'quorum-lost', 'data-at-risk']);
  });
});

describe('after a second fault, the activities of peers', () => {
  it.each([
    ['a refusal', new WrongNodeState('logs', 'no node has disk space.'), [], true],
    ['a command that fails while a member is away', new CommandFailed('n1', ['repair'], 2, ''), [2], true],
    ['no other failure', new CommandFailed('n1', ['repair'], 2, ''), [], false],
  ])('stop retrying %s', async (_, error, lost, ends) => {
    const { scene, lose } = await staged({ rebalance: () => Promise.reject(error) });
    lost.forEach(lose);
    const failureAt = (attempt: number) =>
      scene.failureOf((a, c) => {
        Object.assign(Context.current().info, { attempt });
        return a.rebalancePeers(c);
      });
    expect([(await failureAt(3)).nonRetryable, (await failureAt(20)).nonRetryable]).toEqual([false, ends]);
  });

  it('end a join that reports no progress, unless it replaces a node', async () => {
    const { scene, lose } = await staged({ admit: (_, __, { signal }) => delay(200, undefined, { signal }) });
    [1, 2].forEach(lose);
    const real = setTimeout;
    const timers = jest.spyOn(globalThis, 'setTimeout').mockImplementation((act, ms, ...rest) => real(act, ms === 30 * 60_000 ? 1 : ms, ...rest));
    try {
      expect((await scene.failureOf((a, c, id) => a.joinPeer(c, id(4)))).type).toBe('not-settled');
      await expect(scene.run((a, c, id) => a.joinPeer(c, id(4), id(1)))).resolves.toBeUndefined();
    } finally {
      timers.mockRestore();
    }
  });

  it('start a server that is down with the values that are about to be set', async () => {
    const start = jest.fn<PeersDriver['start']>();
    for (const health of [{}, { reachable: false, because: 'down' } as const]) {
      const { scene } = await staged({ start }, health);
      await scene.run((a, c) => a.settlePeers(c, { startingWith: { wrong: null } }));
    }
    expect(start.mock.calls.map(([, { parameters }]) => parameters)).toEqual([{ wrong: null }, { wrong: null }, { wrong: null }]);
  });

  it('tell the driver the zones, also of unreachable members', async () => {
    const awaitSettled = jest.fn<PeersDriver['awaitSettled']>();
    const { scene, lose } = await staged({ awaitSettled });
    for (const provider of Object.values(scene.ports.drivers.providers)) Object.assign(provider, { zoneOf: async (id: string) => id.at(-1) });
    lose(2);
    await scene.run((a, c) => a.settlePeers(c));
    expect(awaitSettled.mock.calls[0]?.[0]).toMatchObject({ members: [{ zone: '1' }, { zone: '3' }], unreachable: [{ zone: '2' }] });
  });

  it('do not repeat a move that has stalled', async () => {
    const { scene } = await staged({ rebalance: () => Promise.reject(Object.assign(new Error('It gains nothing.'), { name: 'MoveStalled' })) });
    expect(await scene.failureOf((a, c) => a.rebalancePeers(c))).toMatchObject({ type: 'not-settled', nonRetryable: true });
  });

  it('stop a node that became indispensable after its check only if downtime is accepted', async () => {
    const { scene, calls, lose } = await staged({ whyUnsafeToStop: async (_, { unreachable }) => unreachable[0] && 'No quorum.' });
    await scene.run((a, c, id) => a.expectSafeToStop(c, id(1), false));
    lose(2);
    expect(await scene.failureOf((a, c, id) => a.takeOutNode(c, id(1)))).toMatchObject({ type: 'unsafe-to-stop', nonRetryable: true });
    expect(calls).toEqual([]);
    await scene.nextOperation('reboot-node', { allowDowntime: true });
    await scene.run((a, c, id) => a.takeOutNode(c, id(1)));
    expect(calls.at(-1)).toBe('stop 1');
  });
});
