import { resizesOf, type ClusterEvent, type ClusterShape, type ResizeOrder, type ServerParameters, type SqlUser } from '@holdfast/domain';
import { successorOf } from '../nodes/drain-node.js';
import { givenOf, operationNamed, readRunbook } from '../index.js';
import { isPrimary } from '../shared/rolling/rolling-order.js';
import type { SqlObjects } from './findings.js';

export interface Accepted {
  readonly kind: string;
  readonly cluster: ClusterShape;
  readonly input: object;
}

type Fact = { readonly type: string } & Record<string, unknown>;

/** The fields that these tests read, of whichever operation. */
interface Input extends ResizeOrder {
  readonly set?: ServerParameters;
  readonly unset?: readonly string[];
  readonly extensions: readonly string[];
  readonly user: string;
  readonly database: string;
  readonly owner?: string;
  readonly [other: string]: unknown;
}

const FACTS: Readonly<Record<string, (input: Input, cluster: ClusterShape) => Fact[]>> = {
  'deploy-cluster': () => [{ type: 'ClusterDeployed' }],
  'configure-cluster': ({ set, unset = [] }) => [{ type: 'ParametersChanged', parameters: { ...set, ...Object.fromEntries(unset.map((n) => [n, null])) } }],
  'add-extensions': (input, { extensions = [] }) => [{ type: 'ExtensionsChanged', extensions: [...extensions, ...input.extensions].sort() }],
  'set-replication': ({ to }) => [{ type: 'ReplicationChanged', replication: to }],
  'restrict-access': ({ allow }) => [{ type: 'AllowlistChanged', allowlist: allow }],
  'enable-pool': ({ mode }) => [{ type: 'PoolOpened', port: 6432, ...(mode === 'session' && { mode }) }],
  'enable-cdc': ({ publications = [], slots = [], database, plugin }) => {
    const named = (names: unknown, more = {}): object[] => (names as string[]).map((name) => ({ name, database, ...more }));
    return [{ type: 'ChangeCaptureEnabled', reference: '', publications: named(publications), slots: named(slots, { plugin }) }];
  },
  'disable-cdc': () => [{ type: 'ChangeCaptureDisabled' }],
  'disable-pool': () => [{ type: 'PoolClosed' }],
  'resize-cluster': (input, cluster) => [
    ...resizesOf(cluster, input).map(({ node, to }) => ({ type: to.cloud ? 'NodeResized' : 'NodeTuned', nodeId: node.id, ...to })),
    { type: 'ClusterResized', plan: input.plan },
  ],
};

const switchoversOf = (cluster: ClusterShape, warnings: readonly string[]): Fact[] =>
  warnings.some((warning) => /^Connections to \S+ are closed|^Each shard is switched over/.test(warning))
    ? cluster.nodes.filter(isPrimary).map((old) => ({ type: 'NodePromoted', nodeId: successorOf(cluster, old)?.id, demotedId: old.id }))
    : [];

/** The events that a worker records when it runs an operation to its end. */
export const eventsOf = ({ kind, cluster, input }: Accepted): ClusterEvent[] => {
  const operation = operationNamed(kind);
  const { makes = [], destroys = [], setsAside, warnings = [] } = readRunbook(operation, givenOf(operation, cluster, input)).summary;
  const aside = setsAside && { aside: true };
  const joined = makes.flatMap(({ id: nodeId, status: _, ...node }): Fact[] => [
    { type: 'NodeReserved', nodeId, ...node, ...aside },
    { type: 'NodeProvisioned', nodeId, address: `127.77.0.${node.ordinal}`, port: 5432, ...aside },
    { type: 'MemberJoined', nodeId, ...aside },
  ]);
  const { version } = input as Input;
  const upgraded: Fact[] = aside
    ? [
        { type: 'NodesSwapped', era: 1, replacedIds: cluster.nodes.map(({ id }) => id) },
        { type: 'UpgradeSwitched', version, hasWayBack: true },
      ]
    : [{ type: 'ClusterVersionChanged', version, era: 1 }];
  return [
    ...(aside ? [{ type: 'UpgradeStarted', id: 'upgrade', from: cluster.version, to: version }] : []),
    ...joined,
    ...(kind in FACTS ? switchoversOf(cluster, warnings) : []),
    ...(kind === 'add-node' ? makes.map(({ id }) => ({ type: 'NodeAdded', nodeId: id })) : []),
    ...destroys.map(({ id }) => ({ type: 'NodeRemoved', nodeId: id })),
    ...(kind === 'upgrade-cluster' ? upgraded : (FACTS[kind]?.(input as Input, cluster) ?? [])),
  ].map(({ type, ...data }) => ({ type, data: { clusterId: cluster.id, ...data } }) as ClusterEvent);
};

const own = (name: string): SqlUser => ({ name, isProtected: true });

export const NEW_SERVER: SqlObjects = { users: [own('admin'), own('app')], databases: [{ ...own('app'), owner: 'app' }] };

/** What the servers have after an operation. Throws what a server would refuse. */
export const sqlAfter = ({ users, databases }: SqlObjects, { kind, input }: Accepted): SqlObjects => {
  const { user, database, owner = 'app' } = input as Input;
  if (kind === 'create-database' && !users.some(({ name }) => name === owner)) throw new Error(`There is no user ${owner}.`);
  if (kind === 'drop-user' && databases.some((each) => each.owner === user)) throw new Error(`${user} owns a database.`);
  if (kind === 'create-user') return { users: [...users, { name: user, isProtected: false }], databases };
  if (kind === 'create-database') return { users, databases: [...databases, { name: database, owner, isProtected: false }] };
  return {
    users: users.filter(({ name }) => kind !== 'drop-user' || name !== user),
    databases: databases.filter(({ name }) => kind !== 'drop-database' || name !== database),
  };
};
