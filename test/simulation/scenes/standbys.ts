// The operations of a standby, `west`, and ordinary ones on it and on its source.
import assert from 'node:assert/strict';
import { primaryOf, replicasOf } from '@holdfast/domain';
import { SHOP, type Simulation } from '../simulation.js';
import { REPLICATED_CLUSTERS } from './replicated.js';
import type { Fields, Scene } from './scene.js';

export const WEST = 'west';
const DELAYED = { delayMs: 60_000 };

const { servers, listed, named } = REPLICATED_CLUSTERS;
/** On servers, since the containers of one cluster do not reach those of another. */
export const SOURCES = { sync: servers, async: { ...servers, ...REPLICATED_CLUSTERS.async }, listed, named } as const;

type Prepare = NonNullable<Scene['prepare']>;
type Cluster = keyof typeof SOURCES;

/** Returns once the watcher has measured the standby. */
export const addStandby = async (simulation: Simulation, fields: Fields = {}): Promise<void> => {
  await simulation.run('create-standby', { name: WEST, nodes: 2, ...fields });
  await simulation.pass(3_000);
};

/** `link`: only Holdfast reaches both sites. `site`: only its own machines and clients reach it. Returns what ends the fault. */
export const cut = (simulation: Simulation, name: string, what: 'link' | 'site' | 'power'): (() => void) => {
  const hosts = simulation.world.hostsOf(simulation.cluster(name).id);
  simulation.trace.note(`FAULT ${name} loses its ${what}`);
  for (const host of hosts) Object.assign(host, { struckAt: Date.now(), isApart: what !== 'power', isCutOff: what === 'site', hasPower: what !== 'power' });
  return () => {
    simulation.trace.note('FAULT is over');
    for (const host of hosts) Object.assign(host, { isApart: false, isCutOff: false });
    for (const host of hosts) if (!host.hasPower) host.boot();
  };
};

const scene = (
  operation: string,
  variant: Cluster | `${Cluster}-${string}`,
  { on = WEST, standby = {}, then = () => ({}), isDone }: { on?: string; standby?: Fields; then?: Prepare; isDone?: (simulation: Simulation) => boolean },
): Scene => ({
  operation,
  variant,
  on,
  cluster: SOURCES[variant.split('-')[0] as Cluster],
  prepare: (simulation) => addStandby(simulation, standby).then(() => then(simulation)),
  check: (simulation, outcome) => assert.ok(outcome !== 'succeeded' || (isDone?.(simulation) ?? true), 'It succeeded without effect.'),
});

const creation = (variant: Cluster, fields: Fields): Scene => ({
  operation: 'create-standby',
  variant,
  cluster: SOURCES[variant],
  prepare: () => ({ name: WEST, nodes: 2, ...fields }),
  // The operator deletes a standby whose only machine is destroyed.
  check: (simulation, outcome) =>
    assert.equal(simulation.cluster().standbys?.length, outcome === 'succeeded' && simulation.cluster(WEST).status !== 'deleted' ? 1 : undefined),
});

const isDone = (simulation: Simulation): boolean => simulation.cluster(WEST).standby === undefined && simulation.cluster().standby?.sourceName === WEST;
const isDetached = (simulation: Simulation): boolean => (simulation.cluster(WEST).standby ?? simulation.cluster().standbys) === undefined;

/** The source's site returns when the standby has long taken over. */
const sourceLoses =
  (what: Parameters<typeof cut>[2]): Prepare =>
  async (simulation) => {
    setTimeout(cut(simulation, SHOP, what), 25_000);
    await simulation.pass(10_000);
    return { force: true };
  };

const switchedBefore: Prepare = async (simulation) => {
  await simulation.run('switch-site', {}, WEST);
  await simulation.until(() => simulation.cluster().standby?.followed !== undefined && simulation.open.size === 0);
  return {};
};

const stop = (): Fields => ({ stopAt: new Date(Date.now() - 1_000).toISOString() });
const stopped: Prepare = (simulation) => simulation.run('configure-standby', stop(), WEST).then(() => ({}));

/** What both sites have is exactly what the source acknowledged before the stop. */
const hasStoppedInTime = (simulation: Simulation): boolean => {
  const { stopAt } = simulation.store.all.findLast(({ type }) => type === 'StandbyReplayChanged')!.data as { stopAt: string };
  const { client } = simulation;
  const own = new Set(simulation.server(primaryOf(simulation.cluster(WEST))!).data!.rows());
  return client.acknowledged(simulation.cluster().id).every((row) => own.has(row) === client.acknowledgedAt.get(row)! < Date.parse(stopAt));
};

const first = (simulation: Simulation): Fields => ({ node: primaryOf(simulation.cluster(WEST))!.name });
const second =
  (name: string): Prepare =>
  (simulation) => ({ node: replicasOf(simulation.cluster(name))[0]!.name });

const crashed =
  (name: string): Prepare =>
  (simulation) => {
    const server = simulation.server(primaryOf(simulation.cluster(name))!);
    server.hasCrashed = true;
    server.host.struckAt = Date.now();
    return {};
  };

export const STANDBY_SCENES: readonly Scene[] = [
  creation('sync', {}),
  creation('async', { nodes: 1, ...DELAYED }),
  scene('configure-standby', 'sync', { then: () => DELAYED, isDone: (simulation) => simulation.cluster(WEST).standby?.delayMs === DELAYED.delayMs }),
  scene('configure-standby', 'sync-stop', { standby: DELAYED, then: stop, isDone: (simulation) => simulation.cluster(WEST).standby?.stopAt !== undefined }),
  scene('switch-site', 'sync', { isDone }),
  scene('switch-site', 'async', { isDone }),
  scene('switch-site', 'listed', { isDone }),
  scene('switch-site', 'named', { isDone: (simulation) => isDone(simulation) && simulation.cluster(WEST).endpointOnNodes?.dnsName === named.dnsName }),
  scene('switch-site', 'sync-back', { on: SHOP, then: switchedBefore, isDone: (simulation) => simulation.cluster(WEST).standby !== undefined }),
  scene('switch-site', 'sync-forced', { then: sourceLoses('site'), isDone }),
  scene('switch-site', 'async-forced', { then: sourceLoses('power'), isDone }),
  scene('switch-site', 'async-forced-link', { then: sourceLoses('link'), isDone }),
  scene('detach-standby', 'sync', { isDone: isDetached }),
  scene('detach-standby', 'async-stopped', { standby: DELAYED, then: stopped, isDone: (simulation) => isDetached(simulation) && hasStoppedInTime(simulation) }),
  scene('detach-standby', 'sync-stopped', { standby: DELAYED, then: stopped, isDone: (simulation) => isDetached(simulation) && hasStoppedInTime(simulation) }),
  scene('repair-cluster', 'sync-standby', { then: crashed(WEST) }),
  {
    ...scene('repair-cluster', 'sync-former-source', { then: (simulation) => simulation.api.request('switch-site', {}, WEST).then(() => ({})) }),
    isByWatcher: true,
  },
  scene('add-node', 'sync-standby', {}),
  scene('remove-node', 'sync-standby', { standby: { nodes: 3 }, then: second(WEST) }),
  scene('reboot-node', 'sync-standby', { then: first }),
  scene('delete-cluster', 'sync-standby', { isDone: (simulation) => simulation.cluster().standbys === undefined }),
  scene('promote-node', 'sync-source', { on: SHOP, then: second(SHOP) }),
  scene('drill-failover', 'sync-source', { on: SHOP }),
  scene('fail-over-cluster', 'async-source', { on: SHOP, then: crashed(SHOP) }),
  scene('configure-cluster', 'sync-source', { on: SHOP, then: () => ({ set: { max_connections: '150' }, restart: true }) }),
  scene('rotate-passwords', 'sync-source', { on: SHOP }),
];
