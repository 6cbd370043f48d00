import { clusterRequested, clusterToPlan, decideNoWindow, decideSettings, decideWindow, evolveCluster, findNode, NO_BACKUPS } from '@holdfast/domain';
import type { Cluster, ClusterEvent, DeployClusterInput, ExistingCluster, MaintenanceWindow } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import * as fc from 'fast-check';
import { acceptedOperation, CLUSTER_ID, existing, MIGRATION, node, requestedCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { reserved, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../../../domain/src/cluster/peers.test-support.js';
import { nameToConfirm, planOperation } from '../index.js';
import { compareCluster, type ClusterComparison, type PlannedChange, type Planner } from './compare-cluster.js';
import { eventsOf, NEW_SERVER, sqlAfter } from './comparison.test-support.js';
import { CONSENTS, type ClusterDocument, type Consent } from './document.js';
import type { ClusterState, SqlObjects, Surroundings } from './findings.js';
import { isSameValue } from './parameters.js';

type Wish = Omit<ClusterDocument, 'name'>;

const NOW = new Date('2027-01-01T00:00:00Z');
const CONTEXT = { clusterId: CLUSTER_ID, generation: 1 };

const planner =
  (free?: number): Planner =>
  async ({ operation, input: given, nodeId }, present) => {
    const cluster: Cluster = present ?? { status: 'absent' };
    const subject = present && (findNode(present, nodeId ?? '') ?? present).name;
    const confirmed = operation.confirm && { confirm: nameToConfirm(operation, given) ?? subject };
    const input = { ...(nodeId && { nodeId }), ...confirmed, ...(operation.complete?.(given as never) ?? given) };
    const machines = free === undefined ? undefined : { free, inUse: 0, unusable: [], remedy: 'Add a host.' };
    const offer = { engineVersions: specOf(present?.engine ?? String(given['engine'])).versions, machines };
    const caller = { address: '192.0.2.1', isIn: (networks: readonly string[]) => networks.includes('192.0.2.0/24') };
    const [request, context] = [
      { kind: operation.name, input },
      { ...CONTEXT, offer, caller },
    ];
    const result = planOperation(cluster, request, context);
    return result.planned ? { shape: clusterToPlan(cluster, request, context), input, plan: result.plan, planHash: '', offer } : result;
  };

const stateOf = (...history: ClusterEvent[]): ClusterState => ({ cluster: existing(...history), backups: NO_BACKUPS, sql: NEW_SERVER });
const serving = (shape: Partial<DeployClusterInput> = {}, ...later: ClusterEvent[]): ClusterState => stateOf(...servingCluster(shape), ...later);
const event = (type: string, data: object = {}): ClusterEvent => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as ClusterEvent;

const compare = (wish: Wish, state: ClusterState | undefined, around: Partial<Surroundings> & { free?: number } = {}): Promise<ClusterComparison> =>
  compareCluster({ name: 'orders', ...wish }, state, { allow: [], now: NOW, defaultFolder: '/backups', ...around }, planner(around.free));

const keysOf = ({ changes }: ClusterComparison): string[] => changes.map(({ key }) => key);
const inputsOf = ({ changes }: ClusterComparison): object[] => changes.map(({ call }) => ('route' in call ? call.body : call.input));

/** Does what the API and a worker would, without the comparison's own projection. */
const carryOut = (state: ClusterState | undefined, { call, planned }: PlannedChange): ClusterState => {
  const fold = (cluster: Cluster, events: readonly ClusterEvent[]): ExistingCluster => events.reduce(evolveCluster, cluster) as ExistingCluster;
  if ('route' in call) {
    const { cluster } = state as ClusterState;
    const ofWindow = () => (call.route.startsWith('PUT') ? decideWindow(cluster, call.body as unknown as MaintenanceWindow) : decideNoWindow(cluster));
    const decision = call.route.endsWith('window') ? ofWindow() : decideSettings(cluster, call.body, NOW);
    if (!decision.accepted) throw new Error(decision.refusal.detail);
    return { ...(state as ClusterState), cluster: fold(cluster, decision.events) };
  }
  const accepted = { kind: call.operation.name, cluster: planned!.shape, input: planned!.input };
  const before = state?.cluster ?? existing(clusterRequested(accepted.input as DeployClusterInput, CONTEXT));
  return { cluster: fold(before, eventsOf(accepted)), backups: NO_BACKUPS, sql: sqlAfter((state?.sql as SqlObjects) ?? NEW_SERVER, accepted) };
};

/** Expects that the changes that are left are always the rest of those that were announced. */
const apply = async (wish: Wish, start: ClusterState | undefined, allow: readonly Consent[] = CONSENTS): Promise<ClusterState | undefined> => {
  let [state, compared] = [start, await compare(wish, start, { allow })];
  if (compared.result === 'refused') {
    expect([compared.changes, compared.refusals.filter(({ detail }) => detail.includes('would undo'))]).toEqual([[], []]);
    return start;
  }
  for (const announced = keysOf(compared); announced.length > 0; announced.shift()) {
    expect(keysOf(compared)).toEqual(announced);
    state = carryOut(state, compared.changes[0]!);
    compared = await compare(wish, state, { allow });
  }
  expect(compared).toMatchObject({ result: 'unchanged', changes: [], refusals: [] });
  return state;
};

afterEach(() => void jest.restoreAllMocks());

it('turns capture on with what is listed, and off only with consent', async () => {
  const cdc = { publications: [{ name: 'changes', database: 'ledger' }], slots: [{ name: 'reader' }] };
  const state = await apply({ cdc, databases: [{ name: 'ledger' }] }, await apply({ cdc: {} }, serving()));
  expect(state?.cluster.changeCapture).toMatchObject(cdc);
  expect((await compare({ cdc: { slots: [{ name: 'reader', plugin: 'wal2json' }] } }, state)).refusals).toMatchObject([{ code: 'cannot-change' }]);
  expect((await compare({ cdc: 'off' }, state)).refusals).toMatchObject([{ consent: 'data-loss' }]);
  expect((await apply({ cdc: 'off' }, state))?.cluster.changeCapture).toBeUndefined();
});

const GROUP = { engine: 'mariadb', version: '10.11', mode: 'multi-primary' } as const;
const SHARDED = { engine: 'valkey', version: specOf('valkey').versions[0], mode: 'sharded', nodes: 6, shards: 3, replicasPerShard: 1 } as const;
const SINGLE = { mode: 'single', nodes: 1 } as const;

describe('carrying out one change at a time ends unchanged, with the keys that were announced', () => {
  const some = <T>(...values: T[]): fc.Arbitrary<T> => fc.constantFrom(...values);
  const named = (...names: string[]) => fc.uniqueArray(fc.record({ name: some(...names), absent: fc.boolean() }), { selector: ({ name }) => name });
  const common = {
    plan: some('MEDIUM-2C-4G', 'LARGE-4C-8G'),
    allowlist: some<string[]>(['192.0.2.0/24'], ['203.0.113.0/24']),
    window: some<Wish['window']>('off', { day: 'sunday', time: '03:00' }, { day: 'monday', time: '01:00', autoUpdate: 'on' }),
    terminationProtection: fc.boolean(),
    alternativeNames: some<string[]>([], ['db.example.com']),
  };
  const sql = {
    users: named('ann', 'bob'),
    databases: some<Wish['databases']>(
      [{ name: 'a' }],
      [
        { name: 'a', absent: true },
        { name: 'b', owner: 'ann' },
      ],
      [{ name: 'b', absent: true }],
    ),
  };
  const nodes = fc.integer({ min: 1, max: 5 });
  const TOPOLOGIES: Record<string, [Wish, Record<string, fc.Arbitrary<unknown>>]> = {
    'a primary with replicas': [
      { engine: 'postgresql', version: '17' },
      {
        ...{ ...sql, nodes, replication: some('sync', 'async'), pool: some('off', 'session', 'transaction'), autoFailover: fc.boolean() },
        version: some('17', '18'),
        extensions: fc.subarray(['pg_cron', 'vector']),
        parameters: some<object>({}, { work_mem: '8MB', jit: false }, { max_connections: 150 }, { max_connections: 50 }),
      },
    ],
    'a group': [
      { ...GROUP, nodes: 3 },
      { ...sql, nodes, replaceAfterMs: some(0, 60_000) },
    ],
    shards: [
      { engine: 'valkey', shards: 3 },
      { shards: some(3, 4, 5), replicasPerShard: some(1, 2), replication: some('sync', 'async') },
    ],
    peers: [{ engine: 'cassandra', nodes: 3 }, { nodes }],
  };

  it.each(Object.entries(TOPOLOGIES))(
    '%s',
    async (_, [first, fields]) => {
      let changed = 0;
      const wishes = fc.array(fc.record({ ...common, ...fields }, { requiredKeys: [] }), { minLength: 3, maxLength: 3 });
      await fc.assert(
        fc.property(wishes, async (list) => {
          let state: ClusterState | undefined;
          for (const wish of list) {
            const next = await apply({ ...(state === undefined && first), ...wish }, state);
            changed += Number(state !== undefined && next !== state);
            state = next;
          }
        }),
        { numRuns: 60 },
      );
      // Refusals alone would prove nothing.
      expect(changed).toBeGreaterThan(20);
    },
    120_000,
  );
});

describe('a switchover of the same run does not change which nodes are removed', () => {
  const restarts: Wish[] = [{ parameters: { shared_buffers: '200MB' } }, { extensions: ['pg_cron'] }, { plan: 'MEDIUM-2C-4G' }];
  const wishes = [...restarts, { ...restarts[0], ...restarts[1] }, Object.assign({}, ...restarts) as Wish];
  const promoted = (ordinal: number): ClusterEvent => event('NodePromoted', { nodeId: node(ordinal).nodeId, demotedId: node(1).nodeId });

  it.each<[number, number, 'sync' | 'async']>([
    [2, 1, 'async'],
    [3, 1, 'async'],
    [3, 2, 'async'],
    [3, 2, 'sync'],
  ])('from %i to %i nodes, %s, without downtime', async (from, nodes, replication) => {
    for (const wish of wishes) {
      for (const later of [[], [promoted(from)]]) {
        expect((await apply({ ...wish, nodes }, serving({ nodes: from, replication }, ...later), []))?.cluster.nodes).toHaveLength(nodes);
      }
    }
  });
  it.each(['sync', 'async'] as const)('of shards, %s', async (replication) => {
    const start = await apply({ plan: 'MEDIUM-2C-4G' }, serving({ ...SHARDED, replication, nodes: 9, replicasPerShard: 2 }, promoted(3)));
    expect((await apply({ plan: 'SMALL-1C-1G', replicasPerShard: 1 }, start))?.cluster.nodes).toHaveLength(6);
  });
  it('also if it turns out not to be needed, since a spare or unhealthy replica goes first', async () => {
    const keys = async (wish: Wish, state: ClusterState, around = {}) => keysOf(await compare({ ...restarts[0], ...wish }, state, around));
    expect(await keys({ nodes: 2 }, serving({}, promoted(3)))).toEqual([`remove:${node(2).name}`, 'parameters:shared_buffers=200MB']);
    const around = { unhealthyIds: [node(2).nodeId], allow: ['downtime'] };
    expect(await keys({ nodes: 1 }, serving({ nodes: 2 }), around)).toEqual([`remove:${node(2).name}`, 'parameters:shared_buffers=200MB']);
  });
});

describe('the order', () => {
  it('protects first, adds nodes before restarts, and creates users before their databases', async () => {
    const objects = { databases: [{ name: 'shop', owner: 'shop' }], users: [{ name: 'shop' }] };
    const wish = { ...objects, nodes: 3, replication: 'sync', plan: 'MEDIUM-2C-4G', autoFailover: false, terminationProtection: true } as const;
    expect(keysOf(await compare(wish, serving(SINGLE)))).toEqual([
      ...['terminationProtection:true', 'nodes:2', 'nodes:3', 'size:MEDIUM-2C-4G', 'replication:sync', 'autoFailover:false', 'user:shop', 'database:shop'],
    ]);
  });

  it('lifts protection just before a drop, and drops databases before users', async () => {
    const state = await apply({ users: [{ name: 'old' }], databases: [{ name: 'old', owner: 'old' }], terminationProtection: true }, serving());
    const gone = [{ name: 'old', absent: true }];
    const compared = await compare({ users: gone, databases: gone, pool: 'session', terminationProtection: false }, state);
    expect(keysOf(compared)).toEqual(['pool:session', 'terminationProtection:false', 'drop-database:old', 'drop-user:old']);
    expect(compared.changes[2]?.destroys).toBe('the database old with all its data');
    expect((await compare({ databases: gone }, state)).refusals).toMatchObject([{ field: 'databases.0.absent', code: 'termination-protected' }]);
    expect((await compare({ users: gone }, state)).refusals).toMatchObject([{ field: 'users.0.absent', code: 'user-owns-database' }]);
    expect((await compare({ databases: [{ name: 'old', owner: 'app' }] }, state)).refusals).toMatchObject([{ code: 'cannot-change' }]);
    expect((await compare({ users: [], databases: [] }, state)).result).toBe('unchanged');
  });

  it('lowers a parameter first if the smaller size needs that', async () => {
    const state = await apply({ plan: 'LARGE-4C-8G', parameters: { shared_buffers: '4GB' } }, serving());
    expect(keysOf(await compare({ plan: 'SMALL-1C-1G', parameters: {} }, state))).toEqual(['parameters:-shared_buffers', 'size:SMALL-1C-1G']);
  });
});

describe('nodes', () => {
  const failedOver = serving({}, event('NodePromoted', { nodeId: node(3).nodeId, demotedId: node(1).nodeId }));
  const removed = async (around = {}): Promise<unknown> =>
    (await compare({ nodes: 2 }, failedOver, around)).changes.map(({ call }) => 'nodeId' in call && call.nodeId);

  it('are no difference after a failover, or while one is replaced', async () => {
    expect((await compare({ nodes: 3 }, failedOver)).result).toBe('unchanged');
    expect((await compare({ nodes: 3 }, serving({}, acceptedOperation('op', 'add-node'), reserved(4)))).result).toBe('unchanged');
  });
  it('lose the newest replica, or an unhealthy one, but never the primary', async () => {
    expect(await removed()).toEqual([node(2).nodeId]);
    expect(await removed({ unhealthyIds: [node(1).nodeId, node(3).nodeId] })).toEqual([node(1).nodeId]);
  });
  it('that are removed are named in the key, which an addition never has', async () => {
    expect(keysOf(await compare({ nodes: 2 }, serving()))).toEqual([`remove:${node(3).name}`]);
    expect(keysOf(await compare({ nodes: 2 }, failedOver))).toEqual([`remove:${node(2).name}`]);
    expect(keysOf(await compare({ shards: 3 }, serving({ ...SHARDED, nodes: 8, shards: 4 })))).toEqual(['remove-shard:4']);
  });
  it('go in the order: unhealthy, drained, in the fullest zone, newest', async () => {
    const state = serving({ nodes: 6 }, event('NodeDrained', { nodeId: node(3).nodeId }));
    const zones = Object.fromEntries([...'aaaabc'].map((zone, at) => [node(at + 1).nodeId, zone]));
    const compared = await compare({ nodes: 1 }, state, { unhealthyIds: [node(2).nodeId], zones });
    expect(keysOf(compared)).toEqual([2, 3, 4, 6, 5].map((ordinal) => `remove:${node(ordinal).name}`));
  });
  it('of shards follow from any of the three counts', async () => {
    expect(keysOf(await compare({ nodes: 8 }, serving(SHARDED)))).toEqual(['shards:4']);
    expect(keysOf(await compare({ replicasPerShard: 2 }, serving(SHARDED)))).toEqual([1, 2, 3].map((shard) => `shard:${shard}:replicas:2`));
  });
  it('are refused as a whole if the hosts suffice only for the first', async () => {
    expect(keysOf(await compare({ nodes: 4 }, serving(), { free: 1 }))).toEqual(['nodes:4']);
    expect((await compare({ nodes: 5 }, serving(), { free: 1 })).refusals).toMatchObject([{ field: 'nodes', code: 'not-enough-machines' }]);
  });
});

describe('a refusal stops the whole cluster', () => {
  it.each<[Wish, ClusterState | undefined, string, string]>([
    [{}, undefined, 'engine', 'required'],
    [{ engine: 'postgresql', parameters: { work_mam: '8MB' } }, undefined, 'parameters.work_mam', 'parameter-refused'],
    [{ ...peersShape('kafka', 3), pool: 'session' }, undefined, 'pool', 'no-pool'],
    [{ engine: 'valkey', users: [{ name: 'a', absent: true }] }, undefined, 'users', 'not-an-sql-engine'],
    [{ nodes: 2 }, serving(peersShape('opensearch', 1)), 'nodes', 'too-few-members'],
    [{ nodes: 2 }, serving(GROUP), 'nodes', 'too-few-members'],
    [{ nodes: 7 }, serving(SHARDED), 'nodes', 'invalid-node-count'],
    [{ shards: 3 }, serving(), 'shards', 'shards-not-in-mode'],
    [{ nodes: 1 }, serving({ replication: 'sync' }), 'nodes', 'last-sync-replica'],
    [{ engine: 'mysql' }, serving(), 'engine', 'cannot-change'],
    [{ mode: 'sharded' }, serving(), 'mode', 'cannot-change'],
    [{ locale: 'de_DE' }, serving(), 'locale', 'cannot-change'],
    [{ version: 17 }, serving(), 'version', 'downgrade'],
    [{ disk: '1TB' }, serving(), 'disk', 'provider-not-a-cloud'],
    [{ parameters: { work_mem: '8MB', WORK_MEM: '8MB' } }, serving(), 'parameters.WORK_MEM', 'duplicate'],
    [{ databases: [{ name: 'a', owner: 'nobody' }] }, serving(), 'databases.0.owner', 'unknown-user'],
    [{ databases: [{ name: 'app', absent: true }] }, serving(), 'databases.0.absent', 'protected-database'],
    [{ window: { day: 'sunday' } }, serving(), 'window.time', 'required'],
    [{ nodes: 4 }, serving({}, event('ClusterStopped')), 'nodes', 'cluster-stopped'],
    [{ users: [{ name: 'a' }] }, serving({}, ...MIGRATION.slice(0, 4)), 'users.0.name', 'migration-running'],
    [{ users: [{ name: 'a' }] }, { ...serving(), sql: { problem: { code: 'no-worker', detail: 'No answer.' } } }, 'users', 'no-worker'],
  ])('%j', async (wish, state, field, code) => {
    expect(await compare({ ...wish, terminationProtection: true }, state, { allow: CONSENTS })).toMatchObject({
      result: 'refused',
      changes: [],
      refusals: [{ field, code }],
    });
  });
});

describe('a consent is named when it is missing, and passed on when it is given', () => {
  it.each<[Wish, ClusterState | undefined, Consent, object]>([
    [{ parameters: { shared_buffers: '200MB' } }, serving(SINGLE), 'downtime', { restart: true }],
    [{ parameters: { max_connections: 50 } }, serving(), 'downtime', { restart: true }],
    [{ extensions: ['pg_cron'] }, serving(SINGLE), 'downtime', { extensions: ['pg_cron'] }],
    [{ plan: 'MEDIUM-2C-4G' }, serving(SINGLE), 'downtime', { allowDowntime: true }],
    [{ version: 18 }, serving({ engine: 'timescaledb', version: '17' }), 'downtime', { offline: true }],
    [{ allowlist: ['203.0.113.0/24'] }, serving(), 'lockout', { allowLockout: true }],
    [{ engine: 'postgresql', allowlist: ['203.0.113.0/24'] }, undefined, 'lockout', { allowLockout: true }],
  ])('%j', async (wish, state, consent, input) => {
    const refusal = { field: Object.keys(wish).at(-1), code: 'consent-required', consent, detail: expect.stringContaining(`allow ${consent}.`) };
    expect(await compare(wish, state)).toMatchObject({ result: 'refused', changes: [], refusals: [refusal] });
    expect(inputsOf(await compare(wish, state, { allow: [consent] }))).toMatchObject([input]);
  });

  it.each<Wish>([
    { engine: 'postgresql', parameters: { shared_buffers: '200MB' } },
    { engine: 'postgresql', parameters: { max_slot_wal_keep_size: '1GB' } },
  ])('is not needed for the downtime or the data of a new cluster: %j', async (wish) => {
    expect(await compare(wish, undefined)).toMatchObject({ result: 'create', refusals: [] });
  });

  it.each<[Wish, ClusterState | undefined, string]>([
    [{ engine: 'postgresql', nodes: 3 }, undefined, 'version'],
    [{ replication: 'sync' }, serving(), 'replication'],
  ])('%j needs preview on a version that was not tested', async (wish, state, field) => {
    jest.replaceProperty(specOf('postgresql'), 'tested', []);
    const detail = expect.stringMatching(/is a preview\..* allow preview\.$/);
    const { refusals } = await compare(wish, state);
    expect(refusals).toEqual([{ field, code: 'consent-required', consent: 'preview', detail }]);
    expect(refusals[0]?.detail).not.toContain('--preview');
    expect(inputsOf(await compare(wish, state, { allow: ['preview'] }))).toMatchObject([{ preview: true }]);
  });

  it('a smaller size that evicts keys needs data-loss', async () => {
    const store = await apply({ engine: 'valkey', plan: 'MEDIUM-2C-4G' }, undefined);
    const cache = await apply({ parameters: { 'maxmemory-policy': 'allkeys-lru' } }, store);
    const smaller = (state: ClusterState | undefined, ...allow: Consent[]) => compare({ plan: 'SMALL-1C-1G' }, state, { allow: ['downtime', ...allow] });
    expect((await smaller(cache)).refusals).toMatchObject([{ field: 'plan', consent: 'data-loss', detail: expect.stringContaining('evicted') }]);
    expect((await smaller(cache, 'data-loss')).result).toBe('change');
    expect((await smaller(store)).result).toBe('change');
    expect((await compare({ plan: 'LARGE-4C-8G' }, cache, { allow: ['downtime'] })).result).toBe('change');
  });

  it('a restart with a replica is a switchover, which needs none', async () => {
    const wish = { parameters: { shared_buffers: '200MB' } };
    expect(inputsOf(await compare(wish, serving()))).toEqual([{ set: wish.parameters, switchover: true }]);
    expect(inputsOf(await compare(wish, serving(), { allow: ['data-loss'] }))).toMatchObject([{ allowDataLoss: true }]);
  });
});

describe('values', () => {
  it.each([
    ['64MB', '65536kB', true],
    ['on', 'TRUE', true],
    ['60s', '1min', true],
    ['0.50', '0.5', true],
    ['1m', '1mb', false],
    ['010', '10', false],
    ['64', '64MB', false],
    ['on', 'off', false],
  ])('%s and %s are the same: %s', (one, other, isSame) => expect(isSameValue(one, other)).toBe(isSame));

  it('the number 8 is version 8.0, and not 8.4', async () => {
    expect((await compare({ version: 8 }, serving({ engine: 'mysql', version: '8.0' }))).result).toBe('unchanged');
    expect((await compare({ version: 8 }, serving({ engine: 'mysql', version: '8.4' }))).refusals).toMatchObject([{ code: 'downgrade' }]);
    expect((await compare({ version: 18 }, serving())).result).toBe('unchanged');
  });
  it('the key of an allowlist depends on the list that it replaces, but not on its order', async () => {
    const replacing = async (...allowlist: string[]) =>
      keysOf(await compare({ allowlist: ['192.0.2.0/24'] }, serving({}, event('AllowlistChanged', { allowlist }))));
    const keys = await replacing('198.51.100.1', '198.51.100.2');
    expect(keys).toEqual([expect.stringMatching(/^allowlist:[0-9a-f]{8}$/)]);
    expect(await replacing('198.51.100.2', '198.51.100.1')).toEqual(keys);
    expect(await replacing('198.51.100.1')).not.toEqual(keys);
  });
  it('a lower support level warns of the shorter retention', async () => {
    const warnings = async (supportLevel: 1 | 3) => (await compare({ supportLevel }, serving({ supportLevel: 2 }))).changes[0]?.warnings;
    expect([await warnings(1), await warnings(3)]).toEqual([[{ danger: expect.stringContaining('7 days instead of 14') }], []]);
  });
  it('the users are not searched for the owner of each database', async () => {
    let reads = 0;
    const names = Array.from({ length: 100 }, (_, at) => `name_${at}`);
    const users = names.map((name) => Object.defineProperty({ name }, 'absent', { get: () => ++reads < 0 }));
    const { changes } = await compare({ users, databases: names.map((name) => ({ name, owner: name })) }, serving());
    expect(changes).toHaveLength(200);
    expect(reads).toBeLessThan(3 * users.length * changes.length);
  });
  it('extensions are only added', async () => {
    const compared = await compare({ extensions: [] }, serving({ extensions: ['vector'] }));
    expect(compared).toMatchObject({ result: 'unchanged', notes: [expect.stringContaining('also has vector')] });
  });
});

describe('states', () => {
  it('an upgrade comes last, stays open, and is no difference afterwards', async () => {
    expect(keysOf(await compare({ version: '18', pool: 'session' }, serving({ version: '17' })))).toEqual(['pool:session', 'version:18']);
    const upgraded = await apply({ version: '18' }, serving({ version: '17' }), []);
    expect(await compare({ version: '18' }, upgraded)).toMatchObject({ result: 'unchanged', notes: [expect.stringContaining('--finish')] });
    expect((await compare({ version: '18', pool: 'session' }, upgraded)).refusals).toMatchObject([{ code: 'upgrade-not-finished' }]);
    expect((await compare({ version: '17' }, upgraded)).refusals).toMatchObject([{ code: 'upgrade-not-finished' }]);
  });
  it('a cluster that is being deployed or deleted has no changes yet', async () => {
    expect(await compare({ nodes: 5 }, stateOf(...requestedCluster()))).toMatchObject({ result: 'change', changes: [] });
    expect(await compare({ nodes: 5 }, serving({}, acceptedOperation('op', 'delete-cluster')))).toMatchObject({ result: 'create', changes: [] });
  });
  it('what a running operation forbids is not refused, but a wrong document is', async () => {
    const busy = serving({}, acceptedOperation('op', 'fail-over-cluster'), event('NodeFenced', { nodeId: node(1).nodeId }));
    expect(await compare({ replication: 'sync' }, busy)).toMatchObject({ result: 'change', refusals: [], notes: [expect.stringContaining('compared again')] });
    expect((await compare({ parameters: { work_mam: 1 } }, busy)).result).toBe('refused');
  });
});

it('names the mode that the number of nodes needs', async () => {
  const grown = await compare({ mode: 'single', nodes: 2 }, serving({ mode: 'single', nodes: 1 }));
  expect(grown.refusals).toMatchObject([{ field: 'mode', detail: expect.stringContaining('2 nodes need mode primary-replica') }]);
  expect((await compare({ mode: 'primary-replica', nodes: 1 }, serving())).refusals[0]?.detail).toContain('One node needs mode single');
});
