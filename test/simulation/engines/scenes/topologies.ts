// The operations on nodes and settings, for groups, shards and peers.
import type { ExistingCluster } from '@holdfast/domain';
import { offerUpdates } from '../../scenes/replicated.js';
import type { Fields, Scene } from '../../scenes/scene.js';
import { DEPLOYMENT, type Simulation } from '../../simulation.js';
import { destroyHost } from '../../world/provider.js';
import { CLUSTERS, FLOATING, ON_SERVERS, run, scenes, type Kind, type Preparation } from './building.js';

const KINDS: readonly Kind[] = ['group', 'shards', 'peers'];
/** After this long, a machine starts a crashed server again. */
const RESTART_MS = 10_000;
const FOUR = { nodes: 4 };
const TWO_REPLICAS = { replicasPerShard: 2 };

export const PARAMETERS: Readonly<Record<string, Fields>> = {
  mariadb: { long_query_time: '3' },
  valkey: { hz: '20' },
  opensearch: { 'search.max_buckets': '20000' },
};

/** Of shards, the first node is a primary and the last one a replica. */
const first = (simulation: Simulation): Fields => ({ node: simulation.cluster().nodes[0]!.name });
const last = (simulation: Simulation): Fields => ({ node: simulation.cluster().nodes.at(-1)!.name });
const also = (choose: typeof first, fields: Fields) => (simulation: Simulation) => ({ ...choose(simulation), ...fields });
const hasNodes = (count: number) => (cluster: ExistingCluster) => cluster.nodes.length === count;

const destroyLast: Preparation = (simulation) => destroyHost(simulation.world, simulation.server(simulation.cluster().nodes.at(-1)!).host);
const destroyEndpoint: Preparation = (simulation) => destroyHost(simulation.world, simulation.world.hosts.get(simulation.cluster().endpoint!.machineId)!);

const crash =
  (from: number, to?: number): Preparation =>
  (simulation) => {
    for (const server of simulation
      .cluster()
      .nodes.slice(from, to)
      .map((node) => simulation.server(node))) {
      server.hasCrashed = true;
      server.host.struckAt = Date.now();
      setTimeout(() => server.isEnabled && server.start(), RESTART_MS);
    }
  };

const addMemory: Preparation = ({ world }) => {
  for (const host of world.hosts.values()) host.request = { ...host.request, memoryBytes: 4 * host.request.memoryBytes };
};

const replacingLast = (simulation: Simulation): Fields => ({ replace: last(simulation)['node'] });
const RETIRING = { after: [run('rotate-ca')], isDone: ({ authority }: ExistingCluster) => authority !== undefined };

export const TOPOLOGY_SCENES: readonly Scene[] = [
  ...KINDS.map((variant) => ({
    operation: 'deploy-cluster',
    variant,
    prepare: () => ({ ...DEPLOYMENT, ...CLUSTERS[variant], ...(variant === 'shards' && { nodes: undefined }) }),
  })),
  ...scenes('add-node', ['group', 'peers'], { isDone: hasNodes(4) }),
  ...scenes('add-node', ['shards'], { fields: { shard: 1 }, isDone: hasNodes(7) }),
  ...scenes('add-node', ['shards'], { suffix: 'new', fields: { newShard: true }, isDone: hasNodes(8) }),
  ...scenes('add-node', KINDS, { suffix: 'replace', after: [destroyLast], fields: replacingLast }),
  ...scenes('remove-node', ['group', 'peers'], { cluster: FOUR, fields: first, isDone: hasNodes(3) }),
  ...scenes('remove-node', ['group', 'peers'], { suffix: 'lost', cluster: FOUR, after: [destroyLast], fields: also(last, { lost: true }) }),
  ...scenes('remove-node', ['shards'], { cluster: TWO_REPLICAS, fields: last, isDone: hasNodes(8) }),
  ...scenes('remove-node', ['shards'], { suffix: 'whole', cluster: { shards: 4 }, fields: also(first, { wholeShard: true }), isDone: hasNodes(6) }),
  ...scenes('promote-node', ['shards'], { fields: last }),
  ...scenes('drain-node', ['group', 'peers'], { cluster: FOUR, fields: first }),
  ...scenes('undrain-node', ['group', 'peers'], { cluster: FOUR, after: [run('drain-node', first)], fields: first }),
  ...scenes('drain-node', ['shards'], { fields: first }),
  ...scenes('undrain-node', ['shards'], { after: [run('drain-node', first)], fields: first }),
  ...scenes('reboot-node', KINDS, { fields: also(first, { allowDowntime: true }) }),
  ...scenes('reboot-cluster', KINDS, { fields: { allowDowntime: true } }),
  ...scenes('resync-cluster', ['group'], { fields: also(last, { copy: true }) }),
  ...scenes('resync-cluster', ['shards'], { cluster: TWO_REPLICAS, fields: also(last, { copy: true }) }),
  ...scenes('fail-over-cluster', ['shards'], { after: [crash(0, 1)], fields: { shard: 1 } }),
  ...scenes('repair-cluster', KINDS, { after: [crash(-1)] }),
  ...scenes('repair-cluster', KINDS, { suffix: 'all', after: [crash(0)] }),
  ...scenes('replace-endpoint', ['group'], { after: [destroyEndpoint], isByWatcher: true }),
  ...scenes('move-endpoint', ['group'], { cluster: FLOATING, fields: (simulation) => ({ to: last(simulation)['node'] }) }),
  ...scenes('configure-cluster', KINDS, {
    fields: (simulation) => ({ set: PARAMETERS[simulation.cluster().engine] }),
    isDone: ({ parameters }) => parameters !== undefined,
  }),
  ...scenes('restrict-access', KINDS, { fields: { allow: ['192.0.2.0/24'] }, isDone: ({ allowlist }) => allowlist?.length === 1 }),
  ...scenes('renew-certificates', KINDS),
  ...scenes('stop-cluster', KINDS),
  ...scenes('start-cluster', KINDS, { after: [run('stop-cluster')], isDone: ({ status }) => status === 'running' }),
  ...scenes('release-cluster', ['group', 'shards'], { cluster: ON_SERVERS, isDone: ({ released }) => released !== undefined }),
  ...scenes('set-replication', ['shards'], { fields: { to: 'async', preview: true }, isDone: ({ replication }) => replication === 'async' }),
  ...scenes('retune-cluster', KINDS, { cluster: ON_SERVERS, after: [addMemory], fields: { restart: true } }),
  ...scenes('resize-cluster', KINDS, { fields: { plan: 'LARGE-4C-8G', allowDowntime: true }, isDone: ({ plan }) => plan === 'LARGE-4C-8G' }),
  ...scenes('update-cluster', KINDS, { cluster: ON_SERVERS, fields: offerUpdates }),
  ...scenes('rotate-credentials', KINDS, { fields: { graceMs: 0 }, isDone: ({ logins }) => logins?.application !== undefined }),
  ...scenes('rotate-machine-keys', KINDS, { cluster: ON_SERVERS }),
  ...scenes('retire-credentials', KINDS, { after: [run('rotate-credentials')] }),
  ...scenes('rotate-passwords', ['group', 'shards'], { isDone: ({ passwordRotation }) => passwordRotation !== undefined }),
  ...scenes('rotate-ca', KINDS, { isDone: ({ nextAuthority }) => nextAuthority !== undefined }),
  ...scenes('retire-ca', KINDS, RETIRING),
  ...scenes('retire-ca', ['peers'], { ...RETIRING, suffix: 'restarted', cluster: { engine: 'kafka' } }),
  ...scenes('retire-ca', ['peers'], { ...RETIRING, suffix: 'single', cluster: { engine: 'kafka', mode: 'single', nodes: 1 }, fields: { allowDowntime: true } }),
  ...scenes('retire-ca', ['peers'], { ...RETIRING, suffix: 'replaced', after: [run('rotate-ca'), destroyLast, run('add-node', replacingLast)] }),
];
