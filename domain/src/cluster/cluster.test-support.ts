import { REHEARSED } from '../schema/schema-change.test-support.js';
import { givenOf } from '../kernel/given.test-support.js';
import type { OperationPlan } from '../operation/operation.state.js';
import type { ClusterEvent } from './cluster.events.js';
import { upgradedBy } from '../upgrade/upgrade.test-support.js';
import { foldCluster, type ExistingCluster } from './cluster.state.js';
import type { DeployClusterInput } from './deployment.rules.js';
import { nextNodes } from './node-identity.js';
import type { NodeRole } from './cluster.shape.js';
import { topologyOf } from './topology.js';

export const CLUSTER_ID = 'c-orders-1';
export const given = givenOf(foldCluster);

export const deployInput = (changes: Partial<DeployClusterInput> = {}): DeployClusterInput => ({
  name: 'orders',
  engine: 'postgresql',
  version: '18',
  mode: 'primary-replica',
  nodes: 3,
  replication: 'async',
  provider: 'local',
  region: 'local',
  plan: 'SMALL-1C-1G',
  supportLevel: 1,
  ...changes,
});

/** Id and name of the node with this ordinal, counted from 1. */
export const node = (ordinal: number): { nodeId: string; name: string; ordinal: number } => {
  const found = nextNodes('pg', { id: CLUSTER_ID, nodesEverReserved: 0, nodes: [] }, ordinal)[ordinal - 1];
  if (found === undefined) throw new Error(`There is no node ${ordinal}.`);
  return found;
};

const EMPTY_PLAN: OperationPlan = {
  kind: 'deploy-cluster',
  steps: [],
  nodesTouched: [],
  expectedWritePauseMs: 0,
  dataAtRisk: '',
  costChange: { perHourMicroUsd: 0, perMonthMicroUsd: 0 },
  warnings: [],
  undo: '',
};

/** An operation takes the lock. */
export const acceptedOperation = (operationId: string, kind: string): ClusterEvent => ({
  type: 'OperationAccepted',
  data: { clusterId: CLUSTER_ID, operationId, kind, input: deployInput(), plan: EMPTY_PLAN, planHash: `plan of ${operationId}`, requestHash: `request of ${operationId}` },
});

export const succeeded = (operationId: string, kind: string): ClusterEvent => ({
  type: 'OperationSucceeded',
  data: { clusterId: CLUSTER_ID, operationId, kind, durationMs: 1 },
});

export const failed = (operationId: string, kind: string): ClusterEvent => ({
  type: 'OperationFailed',
  data: { clusterId: CLUSTER_ID, operationId, kind, durationMs: 1, step: 'verify', problem: { code: 'command-failed', message: 'It failed.' }, undone: [] },
});

export const reserved = (ordinal: number): ClusterEvent => ({
  type: 'NodeReserved',
  data: { clusterId: CLUSTER_ID, ...node(ordinal), role: ordinal === 1 ? 'primary' : 'replica', plan: 'SMALL-1C-1G' },
});

export const activated = (ordinal: number): ClusterEvent =>
  ordinal === 1
    ? { type: 'PrimaryStarted', data: { clusterId: CLUSTER_ID, nodeId: node(1).nodeId } }
    : { type: 'ReplicaJoined', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, upstreamId: node(1).nodeId } };

/** The request of a deployment, whose operation `op-deploy` holds the lock. */
export const requestedCluster = (changes: Partial<DeployClusterInput> = {}): ClusterEvent[] => {
  const { nodes: _, shards: __, ...rest } = deployInput(changes);
  return [{ type: 'ClusterRequested', data: { ...rest, clusterId: CLUSTER_ID, generation: 1 } }, acceptedOperation('op-deploy', 'deploy-cluster')];
};

const hasMembers = (shape: Partial<DeployClusterInput>): boolean => topologyOf(deployInput(shape)).allTakeWrites;

/** Place of a node in a cluster of this shape: shard after shard, each its primary first. */
const placeOf = (shape: Partial<DeployClusterInput>, ordinal: number): { role: NodeRole; shard?: number } => {
  const { mode, replicasPerShard = 1 } = shape;
  if (hasMembers(shape)) return { role: 'member' };
  if (mode !== 'sharded') return { role: ordinal === 1 ? 'primary' : 'replica' };
  const at = ordinal - 1;
  return { role: at % (1 + replicasPerShard) === 0 ? 'shard-primary' : 'shard-replica', shard: 1 + Math.floor(at / (1 + replicasPerShard)) };
};

/** As `reserved`, in a cluster of this shape. */
export const reservedIn = (shape: Partial<DeployClusterInput>, ordinal: number): ClusterEvent => ({
  type: 'NodeReserved',
  data: { clusterId: CLUSTER_ID, ...node(ordinal), ...placeOf(shape, ordinal), plan: 'SMALL-1C-1G' },
});

const activatedIn = (shape: Partial<DeployClusterInput>, ordinal: number): ClusterEvent => {
  const data = { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId };
  if (hasMembers(shape)) return { type: 'MemberJoined', data };
  return shape.mode === 'sharded' ? { type: 'ShardNodeJoined', data } : activated(ordinal);
};

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

/** A cluster that serves, nothing holds the lock: node 1 is the primary and the others stream from it, or as the mode has it. */
export const servingCluster = (changes: Partial<DeployClusterInput> = {}): ClusterEvent[] => [
  ...requestedCluster(changes),
  ...upTo(changes.nodes ?? 3).map((ordinal) => reservedIn(changes, ordinal)),
  ...upTo(changes.nodes ?? 3).map((ordinal) => activatedIn(changes, ordinal)),
  { type: 'ClusterDeployed', data: { clusterId: CLUSTER_ID } },
  succeeded('op-deploy', 'deploy-cluster'),
];

const CAPTURE_ENABLED: ClusterEvent = { type: 'ChangeCaptureEnabled', data: { clusterId: CLUSTER_ID, reference: 'capture', publications: [], slots: [] } };

export const PUBLIC_CERTIFICATE = { name: 'orders.db.test', issuedAt: '2027-01-01T00:00:00.000Z', expiresAt: '2027-04-01T00:00:00.000Z' };
const NAMED: ClusterEvent = { type: 'EndpointChosen', data: { clusterId: CLUSTER_ID, onNodes: { dnsName: PUBLIC_CERTIFICATE.name } } };

/** What must have happened before the operation can begin. */
const BEFORE: Readonly<Record<string, ClusterEvent>> = {
  // Only the first node is left to resize: the others would have the same steps.
  'resize-cluster': { type: 'NodeTuned', data: { clusterId: CLUSTER_ID, nodeId: node(1).nodeId, plan: 'MEDIUM-2C-4G' } },
  'disable-pool': { type: 'PoolOpened', data: { clusterId: CLUSTER_ID, port: 6432 } },
  'enable-acme': { type: 'PoolOpened', data: { clusterId: CLUSTER_ID, port: 6432 } },
  'disable-acme': { type: 'PoolOpened', data: { clusterId: CLUSTER_ID, port: 6432, publicCertificate: PUBLIC_CERTIFICATE } },
  'move-endpoint': {
    type: 'EndpointProvisioned',
    data: { clusterId: CLUSTER_ID, machineId: `${CLUSTER_ID}-endpoint`, address: '10.0.0.9', readWritePort: 5432, readOnlyPort: 5433 },
  },
  'disable-cdc': CAPTURE_ENABLED,
  'drop-cdc-slot': CAPTURE_ENABLED,
  'start-cluster': { type: 'ClusterStopped', data: { clusterId: CLUSTER_ID } },
  'undrain-node': { type: 'NodeDrained', data: { clusterId: CLUSTER_ID, nodeId: node(2).nodeId } },
  'retire-ca': {
    type: 'AuthorityAnnounced',
    data: { clusterId: CLUSTER_ID, reference: 'next', subject: 'CN=next', fingerprint: 'AB', expiresAt: '2037-01-01T00:00:00.000Z' },
  },
  'retire-credentials': {
    type: 'CredentialsRotated',
    data: { clusterId: CLUSTER_ID, login: 'application', user: 'app_alt', reference: 'new', former: { user: 'app', reference: 'old' }, formerValidUntil: '2027-01-01T00:00:00.000Z' },
  },
};

export const KEPT = { path: '/data/kept/2027-01-01', contents: 'data', keptUntil: '2027-01-08T00:00:00.000Z' } as const;

/** Only nodes of a cluster with one primary keep data. */
const keptFor = (kind: string, { mode = 'primary-replica' }: Partial<DeployClusterInput>): ClusterEvent[] => {
  if (!kind.includes('inspect') || mode !== 'primary-replica') return [];
  const about = { clusterId: CLUSTER_ID, nodeId: node(2).nodeId };
  const rejoined: ClusterEvent = { type: 'NodeRejoined', data: { ...about, upstreamId: node(1).nodeId, way: 'clone', kept: KEPT } };
  return kind === 'inspect-node' ? [rejoined] : [rejoined, { type: 'InspectionStarted', data: { ...about, port: 5452 } }];
};

const certifiedFor = (kind: string, { nodes = 3 }: Partial<DeployClusterInput>): ClusterEvent[] => {
  const certificate = { issuedAt: '2027-01-01T00:00:00.000Z', expiresAt: '2027-04-01T00:00:00.000Z', names: [], onlyEncrypted: true };
  const certified = (ordinal: number): ClusterEvent => ({ type: 'NodeCertified', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, ...certificate } });
  return kind.endsWith('-ca') ? upTo(nodes).map(certified) : [];
};

/** A restore in place has replaced every node. Clusters without an endpoint have none. */
const swappedFor = (kind: string, shape: Partial<DeployClusterInput>): ClusterEvent[] => {
  if (!['revert-restore', 'accept-restore'].includes(kind) || !topologyOf(deployInput(shape)).hasEndpoint) return [];
  const ordinals = upTo(shape.nodes ?? 3);
  const built = ordinals.flatMap((ordinal) => [reservedIn(shape, ordinal), activatedIn(shape, ordinal)].map(({ type, data }) => ({ type, data: { ...data, ...node(ordinals.length + ordinal), aside: true } })));
  const swapped = { type: 'NodesSwapped', at: '2027-01-02T00:00:00.000Z', data: { clusterId: CLUSTER_ID, era: 1, replacedIds: ordinals.map((ordinal) => node(ordinal).nodeId) } };
  return [...built, swapped] as ClusterEvent[];
};

/** Only clusters with one primary are upgraded live. */
const upgradedFor = (kind: string, shape: Partial<DeployClusterInput>): ClusterEvent[] =>
  ['roll-back-upgrade', 'finish-upgrade'].includes(kind) && shape.mode === undefined ? upgradedBy(CLUSTER_ID, swappedFor('revert-restore', shape)) : [];

export const SOURCE = { host: 'db.example.org', port: 5432, user: 'migrator', tls: 'verify-full', databases: [], excludedTables: [] } as const;

/** The facts of a live migration, in their order. */
export const MIGRATION = ([
  { type: 'MigrationConfigured', data: { configuredBy: 'configure-migration.orders.00000123456789ab', source: SOURCE } },
  { type: 'MigrationValidated', data: { method: 'live', checks: [{ id: 'connection', level: 'green', found: 'It answers.' }], databases: ['shop'], copyMs: 1_000 } },
  { type: 'MigrationStarted', data: { accepted: [] } },
  { type: 'MigrationReady', data: {} },
  { type: 'MigrationCompared', data: { tables: 1, rows: 1, differingTables: 0, differences: [], skipped: [] } },
  { type: 'MigrationCutOver', data: { position: '0/42', hasWayBack: true } },
] as const).map(({ type, data }) => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as ClusterEvent);

const MIGRATION_FACTS: Readonly<Record<string, number>> = { validate: 1, start: 2, compare: 4, cancel: 4, 'cut-over': 5, 'roll-back': 6, finish: 6 };
const migratedFor = (kind: string, { mode = 'primary-replica' }: Partial<DeployClusterInput>): ClusterEvent[] =>
  MIGRATION.slice(0, kind.endsWith('-migration') && mode === 'primary-replica' ? (MIGRATION_FACTS[kind.replace('-migration', '')] ?? 0) : 0);

const onHostsFor = (kind: string, changes: Partial<DeployClusterInput>): Partial<DeployClusterInput> =>
  ['retune-cluster', 'move-endpoint', 'release-cluster', 'rotate-machine-keys'].includes(kind) ? { provider: 'ssh', region: 'own', ...changes } : changes;

export const STANDBY = { sourceId: 'c-source-1', sourceName: 'source' } as const;

/** Only clusters with one primary have standbys. */
const standbyFor = (kind: string, { mode = 'primary-replica', replication }: Partial<DeployClusterInput>): Partial<DeployClusterInput> =>
  /-standby$|^switch-site$/.test(kind) && mode === 'primary-replica'
    ? { replication: 'async', standby: { ...STANDBY, ...(replication === 'sync' && { isSync: true }) } }
    : {};

/** A serving cluster on which the operation can begin, about its second node where it is about one. */
export const clusterFor = (kind: string, changes: Partial<DeployClusterInput> = {}): ClusterEvent[] => [
  ...servingCluster({ ...(kind.includes('upgrade') && { version: '17' }), ...onHostsFor(kind, changes), ...standbyFor(kind, changes) }),
  ...[...upgradedFor(kind, changes), ...keptFor(kind, changes), ...swappedFor(kind, changes), ...migratedFor(kind, changes)],
  ...certifiedFor(kind, changes),
  ...(kind.endsWith('-acme') ? [NAMED] : []),
  ...(BEFORE[kind] === undefined ? [] : [BEFORE[kind]]),
];

/** The folded state; throws where the history makes no cluster. */
export const existing = (...history: ClusterEvent[]): ExistingCluster => {
  const cluster = foldCluster(history);
  if (cluster.status === 'absent') throw new Error('There is no cluster.');
  return cluster;
};

/** The input of an operation that makes its cluster, as the API completes it. */
export const newClusterInput = (kind: string, changes: Partial<DeployClusterInput> = {}): DeployClusterInput => {
  const source = { clusterId: 'cl-source', backupId: 'b-1', backupAt: '2027-01-01T03:00:00.000Z', parameters: {} };
  if (kind === 'rehearse-upgrade') {
    const rehearsal = { name: 'source', version: '19', method: changes.mode === undefined ? 'live' : 'offline', hasWayBack: true } as const;
    const single = { nodes: 1, mode: 'single', replication: 'async' } as const;
    return deployInput({ ...changes, ...(changes.mode === undefined && single), source: { ...source, rehearsal } });
  }
  if (kind === 'rehearse-schema-change') {
    const schemaRehearsal = { name: 'source', user: 'app', database: 'app' };
    const single = { nodes: 1, mode: 'single', replication: 'async' } as const;
    return deployInput({ ...changes, ...(changes.mode === undefined && single), source: { ...source, isPresent: true, schemaRehearsal } });
  }
  if (kind === 'create-standby') return deployInput({ ...changes, standby: STANDBY, ...standbyFor(kind, changes), inherited: {} });
  if (kind === 'clone-cluster') return deployInput({ ...changes, source: { ...source, isPresent: true } });
  return deployInput(kind === 'deploy-cluster' ? changes : { ...changes, source: kind === 'undelete-cluster' ? { ...source, isUndeletion: true } : source });
};

/** The fields without which an operation has no plan. */
export const requiredOf = (fields: object): object => ({
  ...('newNodes' in fields && { plan: 'SMALL-1C-1G' }),
  ...('extensions' in fields && { extensions: ['pg_cron', 'vector'] }),
  ...('version' in fields && !('engine' in fields) && { version: '18' }),
  ...('to' in fields && 'preview' in fields && { to: 'sync' }),
  ...(JSON.stringify(Reflect.get(fields, 'to') ?? '').includes('"never"') && { to: 'never' }),
  ...('stopAt' in fields && { delayMs: 3_600_000 }),
  ...('lockTimeoutMs' in fields && { rehearsal: { ...REHEARSED, at: '2027-01-01T03:00:00.000Z' }, done: 0, lockTimeoutMs: 2_000, retryForMs: 60_000 }),
  ...('slot' in fields && { slot: 'debezium' }),
  // Named like the cluster, whose name the tests give as the confirmation.
  ...('database' in fields && !('slots' in fields) && { database: 'orders' }),
  ...('user' in fields && { user: 'orders' }),
  ...('host' in fields && { host: SOURCE.host, user: SOURCE.user }),
  ...('allow' in fields && { allow: ['203.0.113.0/24'] }),
  ...('backup' in fields && { backup: 'b-1' }),
  ...('until' in fields && { tables: ['orders'], before: { backup: 'b-1', at: '2027-01-01T04:00:00.000Z', forMs: 3_600_000 } }),
  ...('forwardMs' in fields && { at: '2027-01-01T04:00:00.000Z', forMs: 3_600_000 }),
  ...('at' in fields && !('forwardMs' in fields) && { backupAt: '2027-01-01T03:00:00.000Z' }),
});
