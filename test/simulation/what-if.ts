// Stories that ask what a loss would mean, let it happen, and compare.
import assert from 'node:assert/strict';
import { forecastOf, machinesOf, NO_BACKUPS, type Forecast } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { CLUSTERS, FLOATING } from './engines/scenes/building.js';
import { switchFailoverOff } from './outage.js';
import { REPLICATED_CLUSTERS } from './scenes/replicated.js';
import type { Fields } from './scenes/scene.js';
import type { Simulation } from './simulation.js';

type Story = (simulation: Simulation) => Promise<unknown>;

const { sync, async, pair, single, floating, following, listed, servers } = REPLICATED_CLUSTERS;
const WATCHED_MS = 150_000;
/** The watcher needs some checks to notice a loss, and an estimate is no promise. */
const SLACK_MS = 5_000;

interface Variant {
  readonly fields: Fields;
  /** How many of its machines are struck, in the order of `machinesOf`. */
  readonly machines: number;
  readonly prepare?: Story;
}

const cutOffThird: Story = (simulation) => {
  simulation.server(simulation.cluster().nodes[2]!).host.hasPower = false;
  return simulation.pass(60_000);
};

const VARIANTS: Readonly<Record<string, Variant>> = {
  sync: { fields: sync, machines: 4 },
  async: { fields: async, machines: 4 },
  pair: { fields: pair, machines: 3 },
  single: { fields: single, machines: 2 },
  servers: { fields: servers, machines: 4 },
  floating: { fields: floating, machines: 3 },
  following: { fields: following, machines: 3 },
  listed: { fields: listed, machines: 3 },
  'async-floating': { fields: { ...floating, replication: 'async' }, machines: 3 },
  'async-following': { fields: { ...following, replication: 'async' }, machines: 3 },
  'four-nodes': { fields: { ...following, nodes: 4 }, machines: 4 },
  degraded: { fields: following, machines: 2, prepare: cutOffThird },
  'degraded-mariadb': { fields: { ...following, engine: 'mariadb' }, machines: 2, prepare: cutOffThird },
  manual: { fields: following, machines: 2, prepare: (simulation) => switchFailoverOff(simulation, simulation.cluster().id) },
  shunned: {
    fields: { ...floating, replication: 'async' },
    machines: 3,
    prepare: (simulation) => simulation.run('set-priority', { node: 'shop-2', to: 'never' }),
  },
  group: { fields: { ...CLUSTERS.group, ...FLOATING }, machines: 3 },
  shards: { fields: { ...CLUSTERS.shards, replication: 'async' }, machines: 4 },
  'sync-shards': { fields: CLUSTERS.shards, machines: 2 },
  peers: { fields: CLUSTERS.peers, machines: 3 },
};

/** Says when the last write failed, and when the last succeeded, counted from now. Several rows reach every shard. */
const watchWrites = async (simulation: Simulation): Promise<{ readonly lastMs: number; readonly servedMs: number }> => {
  const start = Date.now();
  let [lastMs, servedMs] = [-1, -1];
  for (; Date.now() - start < WATCHED_MS; await simulation.pass(Date.now() - start < 15_000 ? 250 : 2_500)) {
    if (Array.from({ length: simulation.cluster().mode === 'sharded' ? 30 : 1 }, () => simulation.client.write(simulation.cluster())).every(Boolean))
      servedMs = Date.now() - start;
    else lastMs = Date.now() - start;
  }
  return { lastMs, servedMs };
};

const compare = async (simulation: Simulation, forecast: Forecast): Promise<void> => {
  const address = simulation.cluster().endpoint?.address;
  const { lastMs, servedMs } = await watchWrites(simulation);
  const seen = `${JSON.stringify(forecast)}, but the last write failed after ${lastMs} ms, and the last succeeded after ${servedMs} ms.`;
  const { writes, pauseMs = WATCHED_MS / 2, changesAddress = false, dataLoss } = forecast;
  if (changesAddress) assert.notEqual(simulation.cluster().endpoint?.address, address, seen);
  if (writes === 'stop' && changesAddress) return;
  if (writes === 'stop') return assert.ok(servedMs < SLACK_MS, seen);
  // The client knows every address, and the data has enough copies.
  assert.ok(lastMs < (writes === 'continue' ? 0 : pauseMs + SLACK_MS), seen);
  assert.ok(writes !== 'pause' || pauseMs < 3 * SLACK_MS || lastMs > pauseMs / 4, `The estimate is far too long: ${seen}`);
  if (dataLoss !== 'nothing') return;
  const cluster = simulation.cluster();
  const found = new Set(simulation.modelOf(cluster).read(cluster));
  const missing = simulation.client.acknowledged(cluster.id).filter((row) => !found.has(row));
  assert.deepEqual(missing, [], seen);
};

const story =
  ({ prepare }: Variant, struck: readonly number[], holdfast: 'runs' | 'stops'): Story =>
  async (simulation) => {
    await prepare?.(simulation);
    const cluster = simulation.cluster();
    const machineIds = struck.map((at) => machinesOf(cluster)[at - 1]!.id);
    const recorded = { spec: specOf(cluster.engine), cluster, readings: await simulation.readings.kept(cluster.id), now: new Date() };
    const forecast = forecastOf({ ...recorded, backups: NO_BACKUPS, reading: {} }, { machineIds, repositoryIds: [], holdfast });
    if (holdfast === 'stops') simulation.temporal.pollers[0]!.process.pausedUntil = Infinity;
    for (const id of machineIds) simulation.world.hosts.get(id)!.hasPower = false;
    await compare(simulation, forecast);
  };

/** Each machine alone, with and without Holdfast, and each pair of machines. */
export const WHAT_IF: Readonly<Record<string, readonly [cluster: Fields, story: Story]>> = Object.fromEntries(
  Object.entries(VARIANTS).flatMap(([name, variant]) => {
    const all = Array.from({ length: variant.machines }, (_, at) => at + 1);
    const pairs = all.flatMap((one) => all.filter((other) => other > one).map((other) => [one, other]));
    return [
      ...[...all.map((one) => [one]), ...pairs].map((struck) => [`what-if-${name}-${struck.join('-')}`, story(variant, struck, 'runs')] as const),
      ...all.map((one) => [`what-if-${name}-${one}-and-holdfast`, story(variant, [one], 'stops')] as const),
    ].map(([title, play]) => [title, [variant.fields, play]]);
  }),
);
