import type { ClusterSettings, RecordedFact } from '@holdfast/domain';
import type { AuthenticatedToken } from '@holdfast/infra/access';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { Problem } from '../problems/problem.js';

/**
 * Every route and the permission it needs, except the routes of operations, which their declarations list. The API does not start when this table and
 * the served routes differ. Tokens are limited to permissions by these names.
 */
export const PERMISSIONS = {
  'GET /v1/catalogue/engines': 'catalogue.read',
  'GET /v1/catalogue/plans': 'catalogue.read',
  'GET /v1/catalogue/providers': 'catalogue.read',
  'GET /v1/clusters': 'cluster.read',
  'GET /v1/clusters/{cluster}': 'cluster.read',
  'POST /v1/plans': 'cluster.plan',
  'POST /v1/clusters/{cluster}/plans': 'cluster.plan',
  'GET /v1/clusters/{cluster}/nodes': 'cluster.read',
  'GET /v1/nodes/{node}': 'cluster.read',
  /** Each setting needs an additional permission: see SETTINGS. */
  'PUT /v1/clusters/{cluster}/settings': 'cluster.read',
  'PUT /v1/clusters/{cluster}/maintenance': 'cluster.maintain',
  'GET /v1/clusters/{cluster}/credentials': 'credentials.read',
  'GET /v1/clusters/{cluster}/allowlist': 'cluster.read',
  'GET /v1/clusters/{cluster}/backups': 'backup.read',
  'PUT /v1/clusters/{cluster}/backup-repository': 'backup.configure',
  'PUT /v1/clusters/{cluster}/backup-schedule': 'backup.configure',
  'POST /v1/clusters/{cluster}/backups/{backup}/download': 'backup.download',
  'POST /v1/clusters/{cluster}/recovery-file': 'backup.key',
  /** Also needed to delete a cluster with all its backups at once. */
  'POST /v1/clusters/{cluster}/backup-repository/forget': 'backup.destroy',
  'POST /v1/backups/import': 'backup.import',
  'GET /v1/me/address': 'cluster.read',
  'GET /v1/hosts': 'host.read',
  'POST /v1/hosts': 'host.write',
  'POST /v1/hosts/{host}/check': 'host.write',
  'DELETE /v1/hosts/{host}': 'host.write',
  'GET /v1/machines': 'machine.read',
  'POST /v1/machines/{machine}/keep': 'machine.write',
  'POST /v1/machines/{machine}/release': 'machine.write',
  'GET /v1/operations': 'operation.read',
  'GET /v1/operations/{operation}': 'operation.read',
  'GET /v1/operations/{operation}/failover-report': 'operation.read',
  'POST /v1/operations/{operation}/cancel': 'operation.answer',
  'POST /v1/operations/{operation}/retry': 'operation.answer',
  'POST /v1/operations/{operation}/skip': 'operation.override',
  'POST /v1/operations/{operation}/abort': 'operation.override',
  'GET /v1/audit': 'audit.read',
  'GET /v1/facts/{stream}': 'audit.read',
  'GET /v1/events': 'cluster.read',
  'GET /v1/codec/sign-in': 'codec.decode',
  'POST /v1/codec/decode': 'codec.decode',
  'POST /v1/codec/encode': 'codec.decode',
  'GET /v1/tokens': 'token.read',
  'POST /v1/tokens': 'token.write',
  'DELETE /v1/tokens/{token}': 'token.write',
  'GET /metrics': 'metrics.read',
  'GET /healthz': 'public',
  'GET /readyz': 'public',
  'GET /v1/openapi.json': 'public',
  'GET /docs': 'public',
  'GET /docs/': 'public',
  'GET /docs/*': 'public',
  'HEAD /docs/*': 'public',
  'GET /docs/index.html': 'public',
  'GET /docs/LICENSE': 'public',
  'GET /docs/swagger-ui-init.js': 'public',
  'GET /docs/docs/swagger-ui-init.js': 'public',
  /** Preflights of browsers carry no token; only the codec's routes answer another origin. */
  'OPTIONS *': 'public',
} as const satisfies Record<string, string>;

/** Required in addition to `credentials.read` for the administrator's password: running an application does not require managing users and databases. */
export const SEE_ADMINISTRATOR = 'credentials.administrator';

/** The permission required to change each setting. */
export const SETTINGS = {
  terminationProtection: 'settings.protect',
  supportLevel: 'backup.configure',
  autoFailover: 'cluster.fail-over',
  maxLossBytes: 'cluster.fail-over',
  failoversPerHour: 'cluster.fail-over',
  replaceAfterMs: 'node.remove',
  alternativeNames: 'cluster.certify',
} as const satisfies Readonly<Record<keyof ClusterSettings, string>>;

const TABLE: ReadonlyMap<string, string> = new Map([...Object.entries(PERMISSIONS), ...OPERATIONS.map(({ route, permission }): [string, string] => [route, permission])]);

export const ALL_PERMISSIONS: readonly string[] = [...new Set([...TABLE.values(), ...Object.values(SETTINGS), SEE_ADMINISTRATOR])].filter((name) => name !== 'public').sort();

/** `POST /v1/clusters/:cluster/nodes` → `POST /v1/clusters/{cluster}/nodes`. */
export const routeKey = (method: string, url: string): string => `${method} ${url.replaceAll(/:([A-Za-z]+)/g, '{$1}')}`;

/** Returns the route's permission, or undefined if the route is not listed. */
export const permissionOf = (key: string): string | undefined => TABLE.get(key);

/** Throws unless the routes served and the routes listed are the same. */
export const assertRoutesAreListed = (served: Iterable<string>): void => {
  const keys = new Set(served);
  const unlisted = [...keys].filter((key) => !TABLE.has(key));
  if (unlisted.length > 0) throw new Error(`Routes without a permission in access/permissions.ts: ${unlisted.join(', ')}.`);
  const missing = [...TABLE.keys()].filter((key) => !keys.has(key));
  if (missing.length > 0) throw new Error(`access/permissions.ts lists routes that are not served: ${missing.join(', ')}.`);
};

/** A token without a permission list has all permissions. */
export const allows = ({ permissions }: Pick<AuthenticatedToken, 'permissions'>, permission: string): boolean => permissions?.includes(permission) ?? true;

/** The permission that is needed to see the facts of a stream, by the prefix of the stream's name. */
const STREAMS = { 'cluster-': 'cluster.read', 'health-': 'cluster.read', 'backups-': 'backup.read', 'credentials-': 'audit.read', 'operation-': 'operation.read', 'host-': 'host.read', 'machine-': 'machine.read', 'token-': 'token.read' } as const satisfies Record<string, string>;
/** `cluster-ID, health-ID, …`, for error messages. */
export const STREAM_NAMES = Object.keys(STREAMS).map((prefix) => `${prefix}ID`).join(', ');
/** Fact types that need this permission in addition to the stream's. */
const TYPES = { CredentialsRevealed: 'audit.read' } as const satisfies Record<string, string>;

/** Unlisted streams need `audit.read`. */
const permissionOfStream = (stream: string): string => Object.entries(STREAMS).find(([prefix]) => stream.startsWith(prefix))?.[1] ?? 'audit.read';

/** Throws 403. Does not check whether the stream exists, so the answer does not reveal it. */
export const requireStream = (token: Pick<AuthenticatedToken, 'permissions'>, stream: string): void => {
  const permission = permissionOfStream(stream);
  if (!allows(token, permission)) throw new Problem(403, 'forbidden', `The token does not have the permission ${permission}, which this stream needs.`);
};

/** Reports whether the holder of the token may see the fact. */
export const maySee = (token: Pick<AuthenticatedToken, 'permissions'>, { stream, type }: Pick<RecordedFact, 'stream' | 'type'>): boolean =>
  allows(token, permissionOfStream(stream)) && (!(type in TYPES) || allows(token, TYPES[type as keyof typeof TYPES]));

/** Name prefixes of the streams that the holder of the token may not see, for SQL queries. */
export const hiddenStreams = (token: Pick<AuthenticatedToken, 'permissions'>): string[] => Object.entries(STREAMS).flatMap(([prefix, permission]) => (allows(token, permission) ? [] : [prefix]));
