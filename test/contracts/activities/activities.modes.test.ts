import { describe, expect, it } from '@jest/globals';
import { fakeShards } from './activities.mode-fakes.js';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { keys, store } from './activities.store.js';

type Ask = Parameters<Scene['failureOf']>[0];

/** A condition is watched for half a minute before it is given up. */
const WATCHED_MS = 45_000;

describe('a group', () => {
  const scene = async (): Promise<Scene> => {
    const made = new Scene(store, keys);
    await made.servingAs('multi-primary');
    return made;
  };

  it('starts no member alone', async () => {
    const group = await scene();
    expect(await group.failureOf((a, c, id) => a.startNode(c, id(1)))).toMatchObject({ type: 'started-as-group', nonRetryable: true });
  });
  it('tells its endpoint that all of its members take writes', async () => {
    const group = await scene();
    await group.run((a, c) => a.routeEndpoint(c));
    expect(group.world.endpoint.routing).toMatchObject({ readWrite: { name: FIRST.name }, allTakeWrites: true });
  });
  it('lets nobody leave who is gone already', async () => {
    const group = await scene();
    group.world.machines.delete(group.id(3));
    await group.run((a, c, id) => a.leaveGroup(c, id(3)));
    expect(group.world.calls).toEqual([]);
  });
  it('lets a member leave that another has lost', async () => {
    const group = await scene();
    group.world.server(SECOND.name).unheard = [THIRD.name];
    await expect(group.run((a, c, id) => a.preflightLeave(c, [id(1), id(2)]))).resolves.toBeUndefined();
  });
  it('takes nobody for lost who serves, and tells only those who do', async () => {
    const group = await scene();
    expect(await group.failureOf((a, c, id) => a.preflightLost(c, id(3), [id(1), id(2)]))).toMatchObject({ type: 'member-serves', nonRetryable: true });
    group.world.machines.delete(group.id(3));
    group.world.server(THIRD.name).state = 'stopped';
    await group.run((a, c, id) => a.preflightLost(c, id(3), [id(1), id(2)]));
    await group.run((a, c, id) => a.forgetLost(c, [id(1), id(2), id(3)]));
    expect(group.world.calls).toEqual([`remember ${FIRST.name}`, `remember ${SECOND.name}`]);
    expect(group.world.server(FIRST.name).remembers).toBe([FIRST.name, SECOND.name].sort().join());
  });
  it('is started with the knowledge of which members have wrong data', async () => {
    const group = await scene();
    await group.write([{ type: 'NodeCompared', data: { clusterId: group.clusterId, nodeId: group.id(3), differs: 'data' } }]);
    await group.run((a, c, id) => a.startGroup(c, [id(1), id(2), id(3)]));
    expect(group.world.calls[0]).toBe(`copy from others than ${THIRD.name}`);
  });
  it('counts as down only if another member says so', async () => {
    const joinWithout = async (...silent: { name: string }[]): Promise<unknown> => {
      const group = await scene();
      for (const { name } of silent) group.world.server(name).state = 'stopped';
      group.world.engineError = new Error('The join has failed.');
      const end = await group.run((a, c, id) => a.joinGroup(c, id(3), [id(1), id(2), id(3)], 'unless-group-is-down')).catch((error: unknown) => error);
      return [end, await group.recorded()];
    };
    const ends = await Promise.all([joinWithout(FIRST, SECOND, THIRD), joinWithout(FIRST, SECOND), joinWithout(SECOND, THIRD)]);
    const retried = [{ nonRetryable: false }, []];
    expect(ends).toMatchObject([retried, retried, [{ notice: expect.any(String) }, ['RepairRequested']]]);
  }, WATCHED_MS);
  it('starts only who served', async () => {
    const group = new Scene(store, keys);
    await group.installedAs('multi-primary');
    await group.run((a, c, id) => a.startGroup(c, [id(1), id(2), id(3)]));
    await group.run((a, c, id) => a.rememberMembers(c, [id(1), id(2)], [id(1), id(2)]));
    expect(group.world.calls).toEqual([]);
  });
  // Together: each is watched for half a minute.
  it(
    'is verified only whole, and loses nobody whose loss would lose the quorum',
    async () => {
      const verify: Ask = (a, c, id) => a.verifyGroup(c, [id(1), id(2), id(3)]);
      const lose: Ask = (a, c, id) => a.preflightLost(c, id(3), [id(1), id(2)]);
      // Out of reach from here, and from here alone.
      const hide = (group: Scene, ordinal: number): void => void group.world.machines.delete(group.id(ordinal));
      const leave: Ask = (a, c, id) => a.preflightLeave(c, [id(1)]);
      const stop = (group: Scene, ...names: string[]): void => names.forEach((name) => void (group.world.server(name).state = 'stopped'));
      const cases: readonly (readonly [(group: Scene) => void, Ask, string, string])[] = [
        [
          (group) => stop(group, THIRD.name),
          verify,
          'verification-failed',
          `${FIRST.name} sees ${[FIRST.name, SECOND.name].sort().join(', ')}, not ${[FIRST.name, SECOND.name, THIRD.name].sort().join(', ')}\\.`,
        ],
        [(group) => stop(group, FIRST.name), verify, 'verification-failed', `${FIRST.name}: it does not answer: connection refused.`],
        [
          (group) => void (group.world.server(SECOND.name).role = 'replica'),
          verify,
          'verification-failed',
          `^${SECOND.name} does not accept writes.*joining \\(as it is\\)`,
        ],
        [(group) => stop(group, THIRD.name), leave, 'quorum-at-risk', `^${FIRST.name} sees 2 .*only 1 `],
        [
          (group) => stop(group, SECOND.name, THIRD.name),
          lose,
          'quorum-lost',
          ` 0 of 3 .*${FIRST.name} does not accept.*as it is.*${SECOND.name} is unreachable`,
        ],
        [
          (group) => hide(group, 3),
          lose,
          'member-still-in-group',
          `${FIRST.name} still counts ${THIRD.name}`,
        ],
        [(group) => stop(group, SECOND.name, THIRD.name), leave, 'quorum-at-risk', `^${FIRST.name} has lost.*majority`],
        [
          (group) => void (group.world.server(SECOND.name).unheard = [THIRD.name]),
          (a, c, id) => a.preflightLeave(c, [id(2), id(3)]),
          'quorum-at-risk',
          `^${SECOND.name} gets no messages from ${THIRD.name}.*Repair the cluster`,
        ],
      ];
      const failures = await Promise.all(
        cases.map(async ([disturb, ask]) => {
          const group = await scene();
          disturb(group);
          const { type, message, nonRetryable } = await group.failureOf(ask);
          return [type, message, nonRetryable];
        }),
      );
      expect(failures).toEqual(cases.map(([, , type, message]) => [type, expect.stringMatching(message), false]));
    },
    WATCHED_MS,
  );
});

describe('writes that may exist only elsewhere', () => {
  it('keep the majority of a group from being given up, unless it left one by one or somebody has agreed', async () => {
    const group = new Scene(store, keys);
    await group.servingAs('multi-primary');
    for (const ordinal of [2, 3]) group.world.silent.add(group.id(ordinal));
    for (const { name } of [SECOND, THIRD]) group.world.servers.delete(name);
    const lose: Ask = (a, c, id) => a.preflightLost(c, id(3), [id(1), id(2)]);
    const seenSince = (...minutes: number[]): unknown => (group.readings = minutes.map((minute, at) =>
      ({ nodeId: group.id(at + 1), condition: at === 0 ? 'healthy' : 'unreachable', evidence: '', since: `2027-01-01T00:0${minute}:00Z` })));
    seenSince(0, 1, 2);
    await group.run(lose);
    for (const minutes of [[0, 1, 1], [3, 1, 2], []]) {
      seenSince(...minutes);
      expect(await group.failureOf(lose)).toMatchObject({ type: 'data-at-risk', nonRetryable: true, message: expect.stringContaining('--without-silent') });
    }
    await group.run((a, c, id) => a.startGroup(c, [id(1), id(2), id(3)], true));
    await group.run(lose);
    group.world.silent.delete(group.id(2));
    group.world.installs(SECOND.name);
    group.world.server(SECOND.name).state = 'running';
    await group.run((a, c, id) => a.startGroup(c, [id(1), id(2), id(3)], true));
    expect(group.world.calls).toContain(`remember ${FIRST.name}`);
  });
  it('make a synchronous failover ask for consent if a replica has lost its log', async () => {
    const scene = new Scene(store, keys);
    await scene.serving('sync');
    scene.world.server(FIRST.name).state = 'stopped';
    Object.assign(scene.driver().server, { mayHaveLostLog: async ({ name }: { name: string }) => name === THIRD.name });
    const find = (dataLoss: boolean): Ask => (a, c, id) => a.findSuccessors(c, id(1), [id(2), id(3)], { primaryIsOff: false, dataLoss });
    expect(await scene.failureOf(find(false))).toMatchObject({ type: 'data-at-risk', message: expect.stringContaining(`${THIRD.name} has restarted`) });
    expect(await scene.run(find(true))).toMatchObject({ successorId: scene.id(2) });
  });
});

describe('shards', () => {
  const scene = async (): Promise<Scene> => {
    const made = new Scene(store, keys);
    await made.servingAs('sharded');
    return made;
  };

  it('begin with the rule of a commit that their cluster has', async () => {
    const rules = await Promise.all(
      (['sync', 'async'] as const).map(async (replication) => {
        const made = new Scene(store, keys);
        await made.installedAs('sharded', replication);
        await made.run((a, c, id) => a.startEmptyNode(c, id(1)));
        return made.world.server(FIRST.name).sync;
      }),
    );
    expect(rules).toEqual(['1 of its shard', '']);
  });

  it(
    'are verified only whole',
    async () => {
      const cases: readonly (readonly [(shards: Scene) => void, string])[] = [
        [({ world }) => void (world.lagBytes = 1), `^${FIRST.name} does not.*every slot`],
        [({ world }) => void (world.server(SECOND.name).upstream = THIRD.name), `${SECOND.name} .*from 127.1.0.3:5432.*${FIRST.name}`],
        [({ world }) => void (world.server(FIRST.name).slots = 0), `^${FIRST.name} is empty.*primary with slots`],
        [({ world }) => void delete world.server(SECOND.name).upstream, `^${SECOND.name} is empty.*replica of ${FIRST.name}`],
        [({ world }) => void (world.server(FIRST.name).state = 'stopped'), `${FIRST.name}: it does not answer: connection refused.`],
      ];
      const failures = await Promise.all(
        cases.map(async ([disturb]) => {
          const shards = await scene();
          disturb(shards);
          const { type, message, nonRetryable } = await shards.failureOf((a, c, id) => a.verifyShards(c, [{ primaryId: id(1), replicaIds: [id(2)] }]));
          return [type, message, nonRetryable];
        }),
      );
      expect(failures).toEqual(cases.map(([, message]) => ['verification-failed', expect.stringMatching(message), false]));
    },
    WATCHED_MS,
  );
  it(
    'say who took a shard over by itself, and may be as either order says',
    async () => {
      const takenOver = async (): Promise<Scene> => {
        const shards = await scene();
        await fakeShards(shards.world).failOverWithinShard({ name: SECOND.name } as never, { name: FIRST.name } as never, {} as never, 1);
        return shards;
      };
      const [told, broken] = [await takenOver(), await takenOver()];
      const before = (id: (ordinal: number) => string) => [{ primaryId: id(1), replicaIds: [id(2)] }];
      const after = (id: (ordinal: number) => string) => [{ primaryId: id(2), replicaIds: [id(1)] }];
      await told.run((a, c, id) => a.verifyShards(c, before(id), after(id)));
      broken.world.lagBytes = 1;
      const sentence = expect.stringMatching(`^${FIRST.name} is a replica.*${SECOND.name} took over.*Promote ${SECOND.name}`);
      const failures = await Promise.all([told.failureOf((a, c, id) => a.verifyShards(c, before(id))), broken.failureOf((a, c, id) => a.verifyShards(c, before(id), after(id)))]);
      expect(failures).toMatchObject([{ type: 'verification-failed', message: sentence }, { type: 'verification-failed' }]);
    },
    WATCHED_MS,
  );
  it('are taken over neither while a replica is connected to the lost primary, nor once that one serves again', async () => {
    const shards = await scene();
    const lost: Ask = (a, c, id) => a.expectShardLost(c, id(1), false, [id(2)]);
    expect(await shards.failureOf(lost)).toMatchObject({ type: 'primary-serves', nonRetryable: true });
    expect(await shards.run((a, c, id) => a.replaceShardPrimary(c, [id(2)], id(1)))).toEqual({
      nodeId: shards.id(1),
      notice: expect.stringMatching(`^${FIRST.name} is serving.*nothing was changed`),
    });
    shards.world.server(FIRST.name).slots = 0;
    expect(await shards.failureOf(lost)).toMatchObject({ type: 'primary-connected', nonRetryable: false });
    for (const { name } of [FIRST, SECOND]) shards.world.server(name).state = 'stopped';
    expect(await shards.failureOf(lost)).toMatchObject({ type: 'no-replica-answers', nonRetryable: true });
    expect(shards.world.calls).toEqual([]);
  });
  it.each<[string, (shards: Scene) => unknown]>([
    ['has not been connected since its start', ({ world }) => (world.server(SECOND.name).isRestarted = true)],
    ['differs', (shards) => shards.write([{ type: 'NodeCompared', data: { clusterId: shards.clusterId, nodeId: shards.id(2), differs: 'data' } }])],
    ['stopped replicating before', (shards) => (shards.readings = [
      { nodeId: shards.id(1), condition: 'unreachable', evidence: '', since: '2027-01-01T01:00:00Z' },
      { nodeId: shards.id(2), condition: 'replication-broken', evidence: '', since: '2027-01-01T00:00:00Z' },
    ])],
  ])('are forced onto a replica that %s only if the loss is accepted', async (_, disturb) => {
    const shards = await scene();
    shards.world.server(FIRST.name).state = 'stopped';
    await disturb(shards);
    const force = (dataLoss: boolean): Ask => (a, c, id) => a.replaceShardPrimary(c, [id(2)], id(1), { primaryIsOff: false, dataLoss });
    const message = expect.stringContaining('--allow-data-loss');
    expect(await shards.failureOf((a, c, id) => a.expectShardLost(c, id(1), false, [id(2)]))).toMatchObject({ type: 'data-at-risk', nonRetryable: true, message });
    expect(await shards.failureOf(force(false))).toMatchObject({ type: 'successor-gone', nonRetryable: true, message });
    expect(shards.world.calls).toEqual([]);
    await shards.run((a, c, id) => a.expectShardLost(c, id(1), false, [id(2)], true));
    expect(await shards.run(force(true))).toEqual({ nodeId: shards.id(2) });
  });
  it('record an election although the machine of the lost primary is silent, and force no takeover then', async () => {
    const shards = await scene();
    shards.world.server(FIRST.name).state = 'stopped';
    shards.world.lost.set(shards.id(1), 'machine');
    const lost: Ask = (a, c, id) => a.expectShardLost(c, id(1), false, [id(2)]);
    const replace: Ask = (a, c, id) => a.replaceShardPrimary(c, [id(2)], id(1), { primaryIsOff: false, dataLoss: false });
    expect([await shards.failureOf(lost), await shards.failureOf(replace)]).toMatchObject([{ type: 'machine-unreachable' }, { type: 'successor-gone' }]);
    expect(shards.world.calls).toEqual([]);
    Object.assign(shards.world.server(SECOND.name), { upstream: undefined, slots: 4000 });
    await shards.run(lost);
    expect(await shards.run(replace)).toEqual({ nodeId: shards.id(2) });
  });
  it('forget and drain nothing that is gone or empty', async () => {
    const shards = await scene();
    shards.world.machines.delete(shards.id(5));
    await shards.run((a, c, id) => a.drainShard(c, id(5), [id(1), id(3)]));
    await shards.run((a, c, id) => a.forgetNodes(c, [id(5)], [id(1), id(3)]));
    // Its machine is gone: the others know it by having failed.
    expect(shards.world.calls.splice(0)).toEqual(['forget lost nodes']);
    shards.world.server(THIRD.name).slots = 0;
    await shards.run((a, c, id) => a.drainShard(c, id(3), [id(1)]));
    expect(shards.world.calls).toEqual([]);
  });
});

describe('a worker without the driver of a mode', () => {
  it('says so', async () => {
    const scene = new Scene(store, keys, { withModes: false });
    await scene.servingAs('sharded');
    expect(await scene.failureOf((a, c, id) => a.verifyShards(c, [{ primaryId: id(1), replicaIds: [] }]))).toMatchObject({
      type: 'engine-not-built',
      message: expect.stringMatching(/no driver.*postgresql.*sharded/),
    });
    const group = new Scene(store, keys, { withModes: false });
    await group.servingAs('multi-primary');
    expect(await group.failureOf((a, c, id) => a.verifyGroup(c, [id(1)]))).toMatchObject({ type: 'engine-not-built', nonRetryable: true });
  });
});

describe('a resync', () => {
  it('takes no member away where no majority agrees, or none would be left', async () => {
    const group = new Scene(store, keys);
    await group.servingAs('multi-primary');
    for (const { name } of [FIRST, SECOND]) group.world.server(name).wrongTables = [name];
    expect(await group.failureOf((a, c, id) => a.compareNodes(c, [id(1)], 'rows'))).toMatchObject({ type: 'no-majority', nonRetryable: true });
    group.world.server(THIRD.name).state = 'stopped';
    expect(await group.failureOf((a, c, id) => a.fenceNode(c, id(1), true, true))).toMatchObject({ type: 'quorum-at-risk', nonRetryable: true });
  });
  it.each([[[1, 2, 3]], [[1]]])('lets no majority overrule a member when one of that majority was found wrong before (members asked about: %j)', async (asked) => {
    const group = new Scene(store, keys);
    await group.servingAs('multi-primary');
    const compare: Ask = (a, c, id) => a.compareNodes(c, asked.map((ordinal) => id(ordinal)), 'rows');
    group.world.server(THIRD.name).wrongTables = ['t'];
    await group.run(compare);
    group.world.server(SECOND.name).wrongTables = ['t'];
    expect(await group.failureOf(compare)).toMatchObject({ type: 'no-majority' });
  });
  it('discards nothing in a shard whose primary is lost, and its replica only takes over by an election', async () => {
    const shards = new Scene(store, keys);
    await shards.servingAs('sharded');
    await shards.run((a, c, id) => a.fenceNode(c, id(2), true, true));
    shards.world.server(FIRST.name).state = 'stopped';
    expect(await shards.failureOf((a, c, id) => a.withdrawNode(c, id(2), true, true))).toMatchObject({ type: 'not-the-primary', nonRetryable: true });
    await shards.run((a, c, id) => a.returnNode(c, id(2), 'if-possible'));
    expect(shards.world.server(SECOND.name)).toMatchObject({ hasData: true, state: 'running' });
    const lost: Ask = (a, c, id) => a.expectShardLost(c, id(1), false, [id(2)]);
    expect(await shards.failureOf(lost)).toMatchObject({ type: 'no-replica-answers' });
    Object.assign(shards.world.server(SECOND.name), { upstream: undefined, slots: 4000 });
    await shards.run(lost);
  });
});
