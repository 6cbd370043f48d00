// The operations that every cluster with one primary offers.
import assert from 'node:assert/strict';
import { followsPrimary, primaryOf, replicasOf, type DrillResult, type ExistingCluster } from '@holdfast/domain';
import { onlyOnThird } from '../priorities.js';
import { DEPLOYMENT, type Simulation } from '../simulation.js';
import { destroyHost } from '../world/provider.js';
import type { Fields, Scene } from './scene.js';

export const REPLICATED_CLUSTERS = {
  sync: { replication: 'sync' },
  async: { engine: 'mariadb', replication: 'async' },
  pair: { replication: 'sync', nodes: 2 },
  single: { nodes: 1 },
  local: { replication: 'sync', provider: 'local' },
  floating: { replication: 'sync', provider: 'ssh', address: '192.0.2.100', addressOn: 'replica' },
  following: { replication: 'sync', provider: 'ssh', address: '192.0.2.100', addressOn: 'primary' },
  named: { replication: 'sync', provider: 'ssh', address: '192.0.2.100', addressOn: 'replica', dnsName: 'shop.db.test' },
  listed: { replication: 'sync', provider: 'ssh', addressOn: 'primary' },
  servers: { replication: 'sync', provider: 'ssh', endpoint: 'machine' },
} as const satisfies Record<string, Fields>;

type Prepare = NonNullable<Scene['prepare']>;
type Variant = keyof typeof REPLICATED_CLUSTERS | `${keyof typeof REPLICATED_CLUSTERS}-${string}`;

/**
 * @param variants each begins with the name of its cluster
 * @param isDone must hold if the operation has succeeded
 */
const scenes = (
  operation: string,
  variants: Variant[],
  given: Fields | Prepare = {},
  isDone?: (cluster: ExistingCluster, simulation: Simulation) => boolean,
): Scene[] =>
  variants.map((variant) => ({
    operation,
    variant,
    cluster: REPLICATED_CLUSTERS[variant.split('-')[0] as keyof typeof REPLICATED_CLUSTERS],
    prepare: typeof given === 'function' ? given : () => given,
    check: (simulation, outcome) => assert.ok(outcome !== 'succeeded' || (isDone?.(simulation.cluster(), simulation) ?? true), 'It succeeded without effect.'),
  }));

const hasNewSecrets = (_: ExistingCluster, { world }: Simulation): boolean =>
  [...world.hosts.values()].some(({ grantor }) => grantor?.secrets.includes(0) === false);

/** A fault may cost the drill its measurement, but not its record. */
const hasDrilled =
  (drill: 'switchover' | 'failover') =>
  (cluster: ExistingCluster, simulation: Simulation): boolean => {
    const { durationMs, whyUnmeasured } = { ...simulation.store.all.findLast(({ type }) => type === 'DrillCompleted')?.data } as DrillResult;
    return hasPromoted(cluster, simulation) && (whyUnmeasured !== undefined || (Number(durationMs) > 0 && cluster.drills?.[drill]?.durationMs === durationMs));
  };

const byWatcher = (scene: Scene): Scene => ({ ...scene, isByWatcher: true });
const nothing = (): Fields => ({});
const replica = (simulation: Simulation): Fields => ({ node: replicasOf(simulation.cluster())[0]!.name });
const primary = (simulation: Simulation): Fields => ({ node: primaryOf(simulation.cluster())!.name, allowDowntime: true });

const after =
  (operation: string, first: Prepare = nothing, then: Prepare = first): Prepare =>
  async (simulation) => {
    await simulation.run(operation, await first(simulation));
    return then(simulation);
  };

const withAcme = (fields: Fields): Prepare =>
  after(
    'enable-pool',
    nothing,
    after('enable-acme', nothing, () => fields),
  );

/** Whether both the facts and the holder's pool have a public certificate for this name, or neither has one. */
const showsPublic =
  (name: string | undefined) =>
  ({ pool, endpoint }: ExistingCluster, { world }: Simulation): boolean => {
    const shown = world.hosts.get(endpoint!.machineId)?.pool?.identity?.certificate;
    return pool?.publicCertificate?.name === name && (shown === undefined || shown.includes(`"name":"${name ?? 'pool'}"`));
  };

/** Cuts a machine off for longer than its replacement takes. */
const cutOff =
  (idOf: (cluster: ExistingCluster) => string): Prepare =>
  (simulation) => {
    const host = simulation.world.hosts.get(idOf(simulation.cluster()))!;
    Object.assign(host, { isCutOff: true, struckAt: Date.now() });
    setTimeout(() => (host.isCutOff = false), 20_000);
    return {};
  };

const primaryCutOff = cutOff((cluster) => primaryOf(cluster)!.id);
const holderCutOff = cutOff(({ endpoint }) => endpoint!.machineId);

/** Ends just before the watcher excludes a replica that has no other role from the quorum, or admits it again. */
const replicaAway =
  (ms: number, longerMs: number): Prepare =>
  async (simulation) => {
    const { host } = simulation.server(replicasOf(simulation.cluster()).at(-1)!);
    host.isCutOff = true;
    await simulation.pass(ms);
    setTimeout(() => (host.isCutOff = false), longerMs);
    return {};
  };

const crashed =
  (role: string): Prepare =>
  (simulation) => {
    const server = simulation.server(simulation.cluster().nodes.find((node) => node.role === role)!);
    server.hasCrashed = true;
    server.host.struckAt = Date.now();
    return {};
  };

const endpointDestroyed: Prepare = (simulation) => {
  destroyHost(simulation.world, simulation.world.hosts.get(simulation.cluster().endpoint!.machineId)!);
  return {};
};

const replicaDestroyed = (simulation: Simulation): string => {
  const { host, name } = simulation.server(replicasOf(simulation.cluster()).at(-1)!);
  destroyHost(simulation.world, host);
  return name;
};

export const offerUpdates = ({ world }: Simulation): Fields => {
  for (const host of world.hosts.values()) host.update = 'offered';
  return { allowDowntime: true };
};

const grown: Prepare = ({ world }) => {
  for (const host of world.hosts.values()) host.request = { ...host.request, memoryBytes: 4 * host.request.memoryBytes };
  return { restart: true };
};

/** As in a cluster that got its first certificates after its deployment. */
const acceptingPlaintext: Prepare = async (simulation) => {
  const certified = simulation.store.all.filter(({ type }) => type === 'NodeCertified');
  for (const { id, stream, type, schemaVersion, meta, data } of certified) {
    await simulation.store.append(stream, 'any', [{ id: `${id}-plaintext`, type, schemaVersion, meta, data: { ...data, onlyEncrypted: false } }]);
  }
  assert.ok(simulation.cluster().nodes.every(({ certificate }) => certificate?.onlyEncrypted === false));
  return { refuseClear: true };
};

const newCopy: Prepare = (simulation) => ({ ...replica(simulation), copy: true });
const withKeptData = after('resync-cluster', newCopy, replica);
const lastNode: Prepare = (simulation) => ({ to: simulation.cluster().nodes.at(-1)!.name });
const toPrimary = (): Fields => ({ addressOn: 'primary' });
const SETTING = { set: { max_connections: '150' }, restart: true };
const isSet = ({ parameters }: ExistingCluster): boolean => parameters?.['max_connections'] === '150';
const hasPromoted = (_: unknown, { store }: Simulation): boolean => store.all.some(({ type }) => type === 'NodePromoted');

export const REPLICATED_SCENES: readonly Scene[] = [
  ...Object.entries(REPLICATED_CLUSTERS).map(([variant, fields]) => ({ operation: 'deploy-cluster', variant, prepare: () => ({ ...DEPLOYMENT, ...fields }) })),
  ...scenes('add-node', ['sync', 'single', 'floating']),
  ...scenes('promote-node', ['sync', 'async', 'pair', 'local', 'floating', 'listed'], replica, hasPromoted),
  ...scenes('promote-node', ['sync-pooled', 'following-pooled'], after('enable-pool', nothing, replica), hasPromoted),
  ...scenes('drill-switchover', ['sync', 'pair', 'following'], {}, hasDrilled('switchover')),
  ...scenes('drill-failover', ['sync', 'async', 'floating', 'listed', 'servers'], {}, hasDrilled('failover')),
  ...scenes('drill-failover', ['following-pooled'], after('enable-pool'), hasDrilled('failover')),
  ...scenes(
    'drill-failover',
    ['sync-restricted'],
    after('restrict-access', () => ({ allow: ['192.0.2.0/24'] }), nothing),
    hasDrilled('failover'),
  ),
  ...scenes('remove-node', ['sync', 'async', 'floating'], replica, ({ nodes }) => nodes.every(({ ordinal }) => ordinal !== 2)),
  ...scenes('remove-node', ['sync-lost'], (simulation) => ({ node: replicaDestroyed(simulation), lost: true })),
  ...scenes('drain-node', ['sync', 'floating'], replica),
  ...scenes('drain-node', ['sync-primary'], (simulation) => ({ node: primary(simulation)['node'] }), hasPromoted),
  ...scenes('undrain-node', ['sync'], after('drain-node', replica), ({ nodes }) => nodes.every(({ drained }) => !drained)),
  ...scenes('reboot-node', ['sync', 'floating'], replica),
  ...scenes('reboot-node', ['sync-primary', 'following-primary', 'single'], primary),
  ...scenes('inspect-node', ['sync'], withKeptData),
  ...scenes('end-inspection', ['sync'], after('inspect-node', withKeptData, replica), ({ nodes }) => nodes.every(({ inspectionPort }) => !inspectionPort)),
  ...scenes('resync-cluster', ['sync', 'async'], newCopy),
  ...scenes('resync-cluster', ['sync-rows'], { rows: true }),
  ...scenes('enable-pool', ['sync', 'floating'], {}, ({ pool }) => pool !== undefined),
  ...scenes('enable-acme', ['named'], after('enable-pool'), showsPublic('shop.db.test')),
  ...scenes('disable-acme', ['named'], withAcme({}), showsPublic(undefined)),
  ...scenes('move-endpoint', ['named-renamed'], withAcme({ dnsName: 'store.db.test' }), showsPublic('store.db.test')),
  ...scenes('disable-pool', ['sync'], after('enable-pool'), ({ pool }) => pool === undefined),
  ...scenes('fail-over-cluster', ['sync', 'pair', 'floating', 'following'], primaryCutOff, hasPromoted).map(byWatcher),
  ...scenes('fail-over-cluster', ['async', 'local'], crashed('primary'), hasPromoted),
  ...scenes('repair-cluster', ['sync', 'pair', 'floating'], crashed('replica')),
  ...scenes('replace-endpoint', ['sync'], endpointDestroyed).map(byWatcher),
  ...scenes('replace-endpoint', ['floating'], holderCutOff).map(byWatcher),
  ...scenes('replace-endpoint', ['floating-excluding'], replicaAway(28_000, 15_000)).map(byWatcher),
  ...scenes('replace-endpoint', ['floating-admitting'], replicaAway(45_000, 0)).map(byWatcher),
  ...scenes('move-endpoint', ['floating'], lastNode),
  ...scenes('move-endpoint', ['floating-pooled'], after('enable-pool', nothing, lastNode)),
  ...scenes('move-endpoint', ['floating-to-primary'], after('enable-pool', nothing, toPrimary), followsPrimary),
  ...scenes('move-endpoint', ['servers-to-primary'], { address: '192.0.2.100', ...toPrimary() }, followsPrimary),
  ...scenes('move-endpoint', ['following'], { addressOn: 'replica' }, (cluster) => !followsPrimary(cluster)),
  ...scenes('move-endpoint', ['servers'], { address: '192.0.2.100' }, ({ endpoint }) => endpoint?.isMoving === true),
  ...scenes('configure-cluster', ['sync', 'single'], SETTING, isSet),
  ...scenes('configure-cluster', ['sync-switchover'], { set: { shared_buffers: '200MB' }, switchover: true }, hasPromoted),
  ...scenes('restrict-access', ['sync', 'floating'], { allow: ['192.0.2.0/24'] }, ({ allowlist }) => allowlist?.length === 1),
  ...scenes('renew-certificates', ['sync']),
  ...scenes('renew-certificates', ['sync-pooled'], after('enable-pool')),
  ...scenes('renew-certificates', ['sync-plaintext'], acceptingPlaintext, ({ nodes }) => nodes.every(({ certificate }) => certificate?.onlyEncrypted)),
  ...scenes('stop-cluster', ['sync', 'floating']),
  ...scenes('stop-cluster', ['async-unrepaired'], after('fail-over-cluster', crashed('primary'), nothing)),
  ...scenes('start-cluster', ['sync', 'floating'], after('stop-cluster'), ({ status }) => status === 'running'),
  ...scenes('delete-cluster', ['sync', 'floating'], { noBackup: true }, ({ status }) => status === 'deleted'),
  ...scenes('reboot-cluster', ['sync', 'floating', 'following']),
  ...scenes('release-cluster', ['following', 'servers'], {}, ({ released }) => released !== undefined),
  ...scenes('release-cluster', ['following-pooled'], after('enable-pool'), ({ released }) => released !== undefined),
  ...scenes('set-priority', ['sync'], { node: 'shop-2', to: 'never' }, ({ nodes }) => nodes.every(({ name, priority }) => name !== 'shop-2' || priority)),
  ...scenes('fail-over-cluster', ['sync-priorities'], (simulation) => onlyOnThird(simulation, 'never').then(() => ({})), hasPromoted),
  ...scenes('set-replication', ['sync'], { to: 'async' }, ({ replication }) => replication === 'async'),
  ...scenes('set-replication', ['async'], { to: 'sync' }, ({ replication }) => replication === 'sync'),
  ...scenes('retune-cluster', ['floating'], grown),
  ...scenes('resize-cluster', ['sync'], { plan: 'MEDIUM-2C-4G' }, ({ plan }) => plan === 'MEDIUM-2C-4G'),
  ...scenes('resize-cluster', ['pair-replacing'], { plan: 'MEDIUM-2C-4G', newNodes: true }, hasPromoted),
  ...scenes('update-cluster', ['servers', 'floating'], offerUpdates, (_, { world }) => [...world.hosts.values()].every(({ update }) => update !== 'offered')),
  ...scenes('rotate-credentials', ['sync'], {}, ({ logins }) => logins?.application?.former !== undefined),
  ...scenes('rotate-credentials', ['async'], { graceMs: 0 }, ({ logins }) => logins?.application !== undefined),
  ...scenes('rotate-machine-keys', ['sync', 'floating', 'following'], {}, hasNewSecrets),
  ...scenes('retire-credentials', ['sync'], after('rotate-credentials')),
  ...scenes('rotate-passwords', ['sync', 'async', 'single'], {}, ({ passwordRotation }) => passwordRotation !== undefined),
  ...scenes('rotate-passwords', ['floating-pool'], after('enable-pool'), ({ passwordRotation }) => passwordRotation !== undefined),
  ...scenes('rotate-passwords', ['sync-again'], after('rotate-passwords')),
  ...scenes('rotate-ca', ['sync'], {}, ({ nextAuthority }) => nextAuthority !== undefined),
  ...scenes('retire-ca', ['sync'], after('rotate-ca'), ({ authority }) => authority !== undefined),
];
