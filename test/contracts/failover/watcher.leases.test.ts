// Who watches, and what becomes of it when a worker is lost or an operation runs. The servers are told what to say; the event store is real.
import { describe, expect, it } from '@jest/globals';
import {
  clusterStream, type EngineRegistry, type OperationPlan, type OwnHealth, type Provider, type ReplicatedEngine, type ServerAddress,
} from '@holdfast/domain';
import { NodeReadings } from '@holdfast/infra/read-models';
import { eventually } from '../../support/api-client.js';
import { store } from '../activities/activities.store.js';
import { credentialsOf } from '../engines/engine.harness.js';
import { startWatcher, WatchedScene } from './watcher.scene.js';

const SEEN_MS = 30_000;

/** What servers say, by their names; those that are not named serve as they ought to. */
type Says = Map<string, OwnHealth | Error>;
const serving = (role: 'primary' | 'replica'): OwnHealth => ({ reachable: true, role, streaming: role === 'replica', position: '', replayLagBytes: 0, serverVersion: '1' });
const away = (name: string): OwnHealth => ({ reachable: false, problem: `${name}: it does not answer.` });

/** Counts the questions by the node's name. */
const enginesOf = (says: Says, asked: Map<string, number> = new Map()): EngineRegistry => {
  const probe = ({ name }: ServerAddress) => ({
    look: async (): Promise<OwnHealth> => {
      asked.set(name, (asked.get(name) ?? 0) + 1);
      const said = says.get(name) ?? serving(name.startsWith('primary') ? 'primary' : 'replica');
      if (said instanceof Error) throw said;
      return said;
    },
    close: () => undefined,
  });
  return { postgresql: [{ topology: 'primary-replica', server: { probe } as unknown as ReplicatedEngine }] };
};

const place = (name: string): ServerAddress => ({ name, port: 1, machine: { address: '127.0.0.1' } });
const newScene = async (suffix: string): Promise<WatchedScene> => {
  const nodes = [{ role: 'primary' as const, server: place(`primary-${suffix}`) }, { role: 'replica' as const, server: place(`replica-${suffix}`) }];
  const scene = new WatchedScene(store, { engine: 'postgresql', mode: 'primary-replica' }, nodes);
  await scene.deploy();
  return scene;
};

/** A worker that loses Holdfast's database: it can neither renew its leases nor give them back. */
class CutOff extends NodeReadings {
  isCut = false;
  override lease = (worker: string, clusterIds: readonly string[]): Promise<ReadonlySet<string>> => (this.isCut ? Promise.reject(new Error('cut off')) : super.lease(worker, clusterIds));
  override release = (worker: string): Promise<void> => (this.isCut ? Promise.reject(new Error('cut off')) : super.release(worker));
}

/** The database refuses to store what was seen. */
class Refused extends NodeReadings {
  override save = (): Promise<boolean> => Promise.reject(new Error('unsupported Unicode escape sequence'));
}

const credentials = credentialsOf();

it('knows whether any worker is alive, also without clusters', async () => {
  const readings = new NodeReadings(store.pool);
  expect(await readings.hasWatcher()).toBe(false);
  await readings.lease('killed', []);
  expect(await readings.hasWatcher()).toBe(true);
  await eventually('its lease expires', SEEN_MS, async () => ((await readings.hasWatcher()) ? undefined : true));
}, SEEN_MS);

describe('workers that watch', () => {
  it('share the clusters, and each is watched by one of them', async () => {
    const scenes = await Promise.all(['a', 'b', 'c', 'd'].map(newScene));
    const asked = [new Map<string, number>(), new Map<string, number>()] as const;
    const watchers = asked.map((counts) => startWatcher(store, enginesOf(new Map(), counts), credentials));
    const holders = async (): Promise<string[]> =>
      (await store.pool.query<{ worker: string }>('select worker from node_health.leases where until > now() and cluster_id = any($1)', [scenes.map(({ clusterId }) => clusterId)])).rows.map(({ worker }) => worker);
    await eventually('each has its half', SEEN_MS, async () => {
      const found = await holders();
      return found.length === 4 && found.filter((worker) => worker === found[0]).length === 2 ? true : undefined;
    });
    for (const counts of asked) counts.clear();
    await eventually('all are watched', SEEN_MS, async () => (asked[0].size + asked[1].size >= 8 ? true : undefined));
    expect([...asked[0].keys()].filter((name) => asked[1].has(name))).toEqual([]);
    const readings = new NodeReadings(store.pool);
    // Leases are renewed each second; a busy computer may be late.
    for (const { clusterId } of scenes) expect(await readings.watchedMsAgo(clusterId)).toBeLessThan(SEEN_MS);
    expect(await readings.watchedMsAgo('never')).toBeUndefined();
    for (const scene of scenes) await scene.isWhole();
    await Promise.all(watchers.map(({ stop }) => stop()));
  });

  it('take over from one that is lost, keep since when a node is away, and do not tell it twice', async () => {
    const scene = await newScene('lost');
    const replica = place('replica-lost');
    const [says, readings] = [new Map([[replica.name, away(replica.name)]]), new CutOff(store.pool)];
    const first = startWatcher(store, enginesOf(says), credentials, readings);
    const before = await scene.seen(replica, 'unreachable');
    await eventually('it is told', SEEN_MS, async () => ((await scene.told(replica)).length === 1 ? true : undefined));
    readings.isCut = true;
    const asked = new Map<string, number>();
    const begun = performance.now();
    const second = startWatcher(store, enginesOf(says, asked), credentials);
    await eventually('the other watches', SEEN_MS, async () => ((asked.get(replica.name) ?? 0) > 3 ? true : undefined));
    expect(performance.now() - begun).toBeLessThan(SEEN_MS);
    expect(await scene.health()).toEqual(before);
    expect(await scene.told(replica)).toEqual(['NodeUnhealthy unreachable']);
    await Promise.all([first.stop(), second.stop()]);
  });

  it('say nothing about a cluster once none of them is left', async () => {
    const scene = await newScene('alone');
    const watcher = startWatcher(store, enginesOf(new Map()), credentials);
    await scene.isWhole();
    await watcher.stop();
    expect(await scene.health()).toMatchObject({ state: 'unknown', evidence: expect.stringContaining('no worker is running'), since: expect.any(String) });
  });

  it('say that they cannot tell when a server refuses them, and why', async () => {
    const scene = await newScene('closed');
    const replica = place('replica-closed');
    const watcher = startWatcher(store, enginesOf(new Map([[replica.name, new Error('sorry, too many clients already')]])), credentials);
    expect(await scene.seen(replica, 'unknown')).toMatchObject({ state: 'unknown', evidence: expect.stringContaining('too many clients') });
    expect(await scene.told(replica)).toEqual([]);
    await watcher.stop();
  });

  it('say that a disk is nearly full, and do not ask for it each second', async () => {
    const scene = await newScene('full');
    const replica = place('replica-full');
    let asked = 0;
    const get = async (id: string): Promise<unknown> => {
      if (id.endsWith(replica.name)) asked += 1;
      return { metrics: async () => ({ diskTotalBytes: 1_000, diskFreeBytes: id.endsWith(replica.name) ? 99 : 100 }) };
    };
    const looks = new Map<string, number>();
    const watcher = startWatcher(store, enginesOf(new Map(), looks), credentials, undefined, undefined, { local: { get } as unknown as Provider });
    await eventually('it is told', SEEN_MS, async () => ((await scene.health())?.evidence?.startsWith('replica-full: its disk is nearly full') ? true : undefined));
    expect(await scene.health()).toMatchObject({ state: 'degraded' });
    await eventually('it was looked at again and again', SEEN_MS, async () => ((looks.get(replica.name) ?? 0) > 5 ? true : undefined));
    expect(asked).toBeLessThan(looks.get(replica.name) ?? 0);
    await watcher.stop();
  });

  it.each([
    { suffix: 'hostile', readingsOf: () => new NodeReadings(store.pool) },
    { suffix: 'unstored', readingsOf: () => new Refused(store.pool) },
  ])('replace a lost primary whatever a replica says, and whatever cannot be stored ($suffix)', async ({ suffix, readingsOf }) => {
    const scene = await newScene(suffix);
    const [primary, replica] = [place(`primary-${suffix}`), place(`replica-${suffix}`)];
    const problem = `${replica.name}: \0\u001b[31m${'\u{1f600}'.repeat(5_000)}`;
    const cutOff: OwnHealth = { ...(serving('replica') as Extract<OwnHealth, { reachable: true }>), streaming: false };
    const says: Says = new Map<string, OwnHealth>([[primary.name, { reachable: false, because: 'down', problem }], [replica.name, cutOff]]);
    const watcher = startWatcher(store, enginesOf(says), credentials, readingsOf());
    await eventually('a failover begins', SEEN_MS, async () => {
      const facts = await store.readStream(clusterStream(scene.clusterId));
      return facts.some(({ type, data }) => type === 'OperationAccepted' && (data as { kind: string }).kind === 'fail-over-cluster') ? true : undefined;
    });
    await watcher.stop();
  });

  it('do not call what a running operation does a fault, and do call so what it does not', async () => {
    const scene = await newScene('busy');
    const [primary, replica] = [place('primary-busy'), place('replica-busy')];
    const says: Says = new Map();
    const asked = new Map<string, number>();
    const watcher = startWatcher(store, enginesOf(says, asked), credentials);
    await scene.isWhole();
    const operation = { clusterId: scene.clusterId, operationId: 'op-busy', kind: 'add-node' } as const;
    const plan = { kind: 'add-node', steps: [], nodesTouched: [replica.name], expectedWritePauseMs: 0 } as unknown as OperationPlan;
    await scene.append({ type: 'OperationAccepted', data: { ...operation, input: {}, plan, planHash: '', requestHash: '' } });
    await eventually('the watcher knows the operation', SEEN_MS, async () => ((asked.get(replica.name) ?? 0) > 2 ? true : undefined));
    says.set(replica.name, away(replica.name));
    const looks = asked.get(replica.name) ?? 0;
    await eventually('it was looked at again and again', SEEN_MS, async () => ((asked.get(replica.name) ?? 0) > looks + 6 ? true : undefined));
    expect(await scene.health()).toEqual({ state: 'healthy' });
    says.set(primary.name, away(primary.name));
    expect((await scene.seen(primary, 'unreachable'))?.evidence).toMatch(/^Clients cannot write\. primary-busy: it does not answer\./);
    // It would take over: whether it can must be known at once.
    await scene.seen(replica, 'unreachable');
    await watcher.stop();
  });
});
