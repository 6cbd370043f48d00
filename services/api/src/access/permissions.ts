import { ALLOW_SUPERUSER, isAtLeast, type ClusterSettings, type RecordedFact, type Role } from '@holdfast/domain';
import type { AuthenticatedToken } from '@holdfast/infra/access';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { Problem } from '../problems/problem.js';

/**
 * Every route and the permission it needs, except the routes of operations, which their declarations list. The API does not start when this table and
 * the served routes differ. Tokens are limited to permissions by these names. `signed-in` is for every valid token or session.
 */
export const PERMISSIONS = {
  'GET /v1/catalogue/engines': 'catalogue.read',
  'GET /v1/catalogue/plans': 'catalogue.read',
  'GET /v1/catalogue/providers': 'catalogue.read',
  'GET /v1/clusters': 'cluster.read',
  /** Lag needs `cluster.metrics`, and the last backup `backup.read`. */
  'GET /v1/cluster-figures': 'cluster.read',
  /** They name repositories, and what those can restore. */
  'GET /v1/what-if': 'backup.read',
  'GET /v1/single-points': 'backup.read',
  'GET /v1/clusters/{cluster}': 'cluster.read',
  'POST /v1/plans': 'cluster.plan',
  'POST /v1/clusters/{cluster}/plans': 'cluster.plan',
  /** These two show only the fields that the caller may read elsewhere. */
  'POST /v1/comparisons': 'cluster.plan',
  'GET /v1/clusters/{cluster}/document': 'cluster.read',
  /** Editors fetch it without a token. */
  'GET /v1/cluster-file-schema': 'public',
  'GET /v1/clusters/{cluster}/nodes': 'cluster.read',
  'GET /v1/nodes/{node}': 'cluster.read',
  'GET /v1/clusters/{cluster}/cdc': 'cluster.metrics',
  'GET /v1/clusters/{cluster}/extensions': 'cluster.read',
  'GET /v1/clusters/{cluster}/tuning': 'cluster.metrics',
  'GET /v1/clusters/{cluster}/parameters': 'cluster.metrics',
  'GET /v1/clusters/{cluster}/locales': 'cluster.metrics',
  'GET /v1/clusters/{cluster}/security': 'cluster.logs',
  'GET /v1/clusters/{cluster}/databases': 'database.read',
  'GET /v1/clusters/{cluster}/users': 'database.read',
  'GET /v1/clusters/{cluster}/users/password': 'credentials.administrator',
  /** The texts need SEE_QUERY_TEXTS. */
  'GET /v1/clusters/{cluster}/queries': 'query.read',
  'GET /v1/clusters/{cluster}/queries/top': 'query.read',
  'GET /v1/clusters/{cluster}/load': 'query.read',
  'GET /v1/clusters/{cluster}/upgrade/rehearsal': 'query.read',
  'GET /v1/clusters/{cluster}/schema/rehearsal': 'query.read',
  'GET /v1/clusters/{cluster}/findings': 'query.read',
  'POST /v1/clusters/{cluster}/queries/cancel': 'query.cancel',
  /** Also needs the permission for its user's password, and for a write WRITE_IN_CONSOLE. */
  'POST /v1/clusters/{cluster}/statements': 'query.run',
  'GET /v1/clusters/{cluster}/metrics': 'cluster.metrics',
  'GET /v1/clusters/{cluster}/nodes/{node}/metrics': 'cluster.metrics',
  'GET /v1/clusters/{cluster}/logs': 'cluster.logs',
  'GET /v1/clusters/{cluster}/nodes/{node}/logs': 'cluster.logs',
  /** Needs more unless the installation waives it: see docs/explanation/security.md. */
  'GET /v1/clusters/{cluster}/nodes/{node}/terminal': 'node.terminal',
  /** Each setting needs an additional permission: see SETTINGS. */
  'PUT /v1/clusters/{cluster}/settings': 'cluster.read',
  'PUT /v1/clusters/{cluster}/maintenance': 'cluster.maintain',
  'GET /v1/clusters/{cluster}/schedule': 'operation.read',
  'GET /v1/clusters/{cluster}/changes': 'operation.read',
  /** These three need the permissions of the operations that they move, cancel or bring forward, too. */
  'PUT /v1/clusters/{cluster}/window': 'cluster.maintain',
  'POST /v1/clusters/{cluster}/schedule/{operation}/cancel': 'operation.answer',
  'PUT /v1/clusters/{cluster}/expiry': 'cluster.clone',
  'DELETE /v1/clusters/{cluster}/window': 'cluster.maintain',
  'DELETE /v1/clusters/{cluster}/expiry': 'cluster.clone',
  'GET /v1/clusters/{cluster}/credentials': 'credentials.read',
  /** A password needs `credentials.read`, or for another user than the application's SEE_ADMINISTRATOR. */
  'GET /v1/clusters/{cluster}/connection': 'cluster.read',
  'GET /v1/clusters/{cluster}/allowlist': 'cluster.read',
  'GET /v1/clusters/{cluster}/backups': 'backup.read',
  /** The rows themselves need SEE_QUERY_TEXTS and SEE_ADMINISTRATOR. */
  'GET /v1/clusters/{cluster}/rows': 'backup.read',
  'PUT /v1/clusters/{cluster}/backup-repository': 'backup.configure',
  'POST /v1/clusters/{cluster}/backup-repository/default': 'backup.configure',
  'GET /v1/default-repositories': 'backup.read',
  'PUT /v1/default-repositories/project': 'backup.configure',
  'DELETE /v1/default-repositories/project': 'backup.configure',
  'PUT /v1/default-repositories/installation': 'project.manage',
  'DELETE /v1/default-repositories/installation': 'project.manage',
  'PUT /v1/clusters/{cluster}/backup-schedule': 'backup.configure',
  'PUT /v1/clusters/{cluster}/second-repository': 'backup.configure',
  'DELETE /v1/clusters/{cluster}/second-repository': 'backup.configure',
  'POST /v1/clusters/{cluster}/backup-retention/plan': 'backup.read',
  /** A change that deletes backups or log also needs `backup.destroy`. */
  'PUT /v1/clusters/{cluster}/backup-retention': 'backup.configure',
  'PUT /v1/clusters/{cluster}/backups/{backup}/hold': 'backup.configure',
  'DELETE /v1/clusters/{cluster}/backups/{backup}/hold': 'backup.destroy',
  'POST /v1/clusters/{cluster}/backups/{backup}/download': 'backup.download',
  'POST /v1/clusters/{cluster}/recovery-file': 'backup.key',
  /** Also needed to delete a cluster that cannot be brought back afterwards. */
  'POST /v1/clusters/{cluster}/backup-repository/forget': 'backup.destroy',
  'POST /v1/backups/import': 'backup.import',
  'GET /v1/clusters/{cluster}/migrations/current': 'cluster.read',
  /** Engines' messages and the keys of differing rows quote users' data. */
  'GET /v1/clusters/{cluster}/migrations/current/logs': 'migration.logs',
  'GET /v1/me/address': 'cluster.read',
  'GET /v1/alerts': 'alert.read',
  'GET /v1/alerts/{alert}': 'alert.read',
  'POST /v1/alerts/{alert}/acknowledge': 'alert.answer',
  'POST /v1/alerts/{alert}/mute': 'alert.answer',
  'POST /v1/alerts/{alert}/unmute': 'alert.answer',
  'GET /v1/alert-rules': 'alert.read',
  'PUT /v1/alert-rules/{rule}': 'alert.configure',
  'DELETE /v1/alert-rules/{rule}': 'alert.configure',
  'GET /v1/alert-channels': 'alert.read',
  'POST /v1/alert-channels': 'notifier.write',
  'DELETE /v1/alert-channels/{channel}': 'notifier.write',
  'POST /v1/alert-channels/{channel}/test': 'notifier.write',
  'GET /v1/cloud-accounts': 'account.read',
  'POST /v1/cloud-accounts': 'account.write',
  'GET /v1/cloud-accounts/{account}': 'account.read',
  'POST /v1/cloud-accounts/{account}/rotate': 'account.write',
  'DELETE /v1/cloud-accounts/{account}': 'account.write',
  'GET /v1/cloud-accounts/{account}/regions': 'catalogue.read',
  'GET /v1/cloud-accounts/{account}/regions/{region}': 'catalogue.read',
  /** Not for viewers: it is not cached, and uses up the cloud's rate limit. */
  'GET /v1/cloud-accounts/{account}/resources': 'account.inspect',
  'DELETE /v1/cloud-accounts/{account}/resources/{kind}/{resource}': 'account.delete-resource',
  'GET /v1/hosts': 'host.read',
  'GET /v1/control-plane': 'host.read',
  'POST /v1/hosts': 'host.write',
  'POST /v1/hosts/{host}/check': 'host.write',
  'POST /v1/hosts/{host}/rotate-keys': 'host.write',
  'PUT /v1/hosts/{host}/settings': 'host.write',
  'DELETE /v1/hosts/{host}': 'host.write',
  'GET /v1/machines': 'machine.read',
  'POST /v1/machines/{machine}/keep': 'machine.write',
  'POST /v1/machines/{machine}/release': 'machine.write',
  'GET /v1/operations': 'operation.read',
  'GET /v1/operations/{operation}': 'operation.read',
  'GET /v1/operations/{operation}/failover-report': 'operation.read',
  'GET /v1/operations/{operation}/workflow': 'operation.read',
  'POST /v1/operations/{operation}/cancel': 'operation.answer',
  'POST /v1/operations/{operation}/retry': 'operation.answer',
  'POST /v1/operations/{operation}/skip': 'operation.override',
  'POST /v1/operations/{operation}/abort': 'operation.override',
  'GET /v1/audit': 'audit.read',
  'GET /v1/clusters/{cluster}/availability': 'audit.read',
  'GET /v1/audit/checkpoint': 'audit.read',
  'GET /v1/audit/export': 'audit.export',
  'GET /v1/proposals': 'proposal.read',
  'POST /v1/proposals': 'proposal.create',
  'GET /v1/proposals/{proposal}': 'proposal.read',
  /** The operation's own permissions are needed, too. */
  'POST /v1/proposals/{proposal}/approve': 'proposal.decide',
  'POST /v1/proposals/{proposal}/permit': 'proposal.decide',
  'POST /v1/proposals/{proposal}/reject': 'proposal.decide',
  'POST /v1/proposals/{proposal}/withdraw': 'proposal.create',
  'GET /v1/costs': 'cluster.read',
  'PUT /v1/costs/limits/{currency}': 'project.cost-limit',
  'DELETE /v1/costs/limits/{currency}': 'project.cost-limit',
  'GET /v1/four-eyes': 'proposal.read',
  'PUT /v1/four-eyes': 'project.four-eyes',
  'GET /v1/policies': 'cluster.read',
  /** Turning one off, or approve-settings on, needs `project.four-eyes`, too. */
  'PUT /v1/policies/{policy}': 'settings.protect',
  'GET /v1/facts/{stream}': 'audit.read',
  'GET /v1/events': 'cluster.read',
  'GET /v1/codec/sign-in': 'codec.decode',
  'POST /v1/codec/decode': 'codec.decode',
  'POST /v1/codec/encode': 'codec.decode',
  'GET /v1/tokens': 'token.read',
  'POST /v1/tokens': 'token.write',
  'POST /v1/tokens/{token}/rotate': 'token.write',
  'DELETE /v1/tokens/{token}': 'token.write',
  'GET /v1/sign-in-methods': 'public',
  'POST /v1/session': 'public',
  'POST /v1/oidc/start': 'public',
  'GET /v1/oidc/callback': 'public',
  'GET /v1/session': 'signed-in',
  'PUT /v1/session': 'signed-in',
  'DELETE /v1/session': 'signed-in',
  'POST /v1/sign-in-links': 'signed-in',
  'POST /v1/sign-in-links/holder': 'public',
  'POST /v1/device-logins': 'public',
  'POST /v1/device-logins/token': 'public',
  'POST /v1/device-logins/lookup': 'token.write',
  'POST /v1/device-logins/decision': 'token.write',
  /** Those of others need `member.write`. */
  'GET /v1/sessions': 'signed-in',
  'DELETE /v1/sessions': 'signed-in',
  'DELETE /v1/sessions/{session}': 'signed-in',
  'GET /v1/projects': 'signed-in',
  'POST /v1/projects': 'project.manage',
  'GET /v1/members': 'member.read',
  'POST /v1/members': 'member.write',
  'PUT /v1/members/{member}': 'member.write',
  'DELETE /v1/members/{member}': 'member.write',
  'GET /v1/service-accounts': 'member.read',
  'POST /v1/service-accounts': 'member.write',
  'PUT /v1/service-accounts/{account}': 'member.write',
  'DELETE /v1/service-accounts/{account}': 'member.write',
  'GET /metrics': 'metrics.read',
  'GET /healthz': 'public',
  'GET /readyz': 'public',
  'GET /v1/openapi.json': 'public',
  /** The dashboard's files hold no data. */
  'GET /*': 'public',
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

/** Required in addition to `query.read` for the texts of queries, which quote users' data. */
export const SEE_QUERY_TEXTS = 'query.text';

/** Required in addition to `query.run` for a statement that may write. */
export const WRITE_IN_CONSOLE = 'query.write';

/** The permission required to change each setting. */
export const SETTINGS = {
  terminationProtection: 'settings.protect',
  supportLevel: 'backup.configure',
  autoFailover: 'cluster.fail-over',
  maxLossBytes: 'cluster.fail-over',
  failoversPerHour: 'cluster.fail-over',
  replaceAfterMs: 'node.remove',
  maxLagMs: 'cluster.configure',
  diskLimitBytes: 'cluster.resize',
  alternativeNames: 'cluster.certify',
  labels: 'cluster.configure',
} as const satisfies Readonly<Record<keyof ClusterSettings, string>>;

const TABLE: ReadonlyMap<string, string> = new Map([...Object.entries(PERMISSIONS), ...OPERATIONS.map(({ route, permission }): [string, string] => [route, permission])]);

export const ALL_PERMISSIONS: readonly string[] = [
  ...new Set([...TABLE.values(), ...Object.values(SETTINGS), ALLOW_SUPERUSER, SEE_ADMINISTRATOR, SEE_QUERY_TEXTS, WRITE_IN_CONSOLE]),
]
  .filter((name) => name !== 'public' && name !== 'signed-in')
  .sort();

/**
 * Each permission under the lowest role that has it. No role has those under `installation`: they concern all projects, or the control plane's
 * computer. The API does not start while a permission is missing here. docs/how-to/manage-users.md shows this table.
 */
export const LOWEST_ROLES: Readonly<Record<Role | 'installation', readonly string[]>> = {
  viewer: [
    ...['alert.read', 'proposal.read', 'account.read'],
    ...['catalogue.read', 'cluster.read', 'cluster.plan', 'operation.read', 'backup.read', 'member.read', 'token.read', 'token.write'],
    'cluster.metrics',
    ...['database.read', 'query.read'],
  ],
  operator: [
    ...['alert.answer', 'proposal.create', 'proposal.decide', 'account.inspect'],
    ...['cluster.maintain', 'cluster.fail-over', 'cluster.resync', 'cluster.repair', 'cluster.configure', 'cluster.certify', 'cluster.start'],
    ...['node.add', 'node.promote', 'node.drain', 'node.undrain', 'node.reboot', 'node.inspect', 'node.end-inspection', 'endpoint.replace', 'pool.enable', 'pool.disable'],
    ...['endpoint.move', 'acme.enable', 'acme.disable'],
    ...['cluster.reboot', 'node.set-priority', 'standby.configure', 'standby.switch'],
    ...['query.text', 'query.cancel', 'query.run', 'upgrade.roll-back'],
    ...['credentials.read', 'credentials.rotate', 'credentials.retire', 'access.write', 'operation.answer', 'audit.read'],
    ...['drill.switchover', 'drill.failover', 'drill.restore'],
    ...['backup.create', 'backup.verify', 'backup.inspect', 'backup.end-inspection', 'rows.compare'],
    ...['cluster.logs', 'node.terminal', 'cdc.drop-slot', 'extension.add', 'cluster.retune', 'cluster.resize', 'cluster.update'],
    ...['migration.start', 'migration.compare', 'migration.cut-over', 'migration.roll-back', 'migration.logs'],
  ],
  admin: [
    ...['alert.configure', 'notifier.write', 'audit.export', 'account.write', 'account.delete-resource'],
    ...['ca.rotate', 'ca.retire', 'backup.rotate-key', 'passwords.rotate'],
    ...['cluster.create', 'cluster.delete', 'cluster.undelete', 'cluster.stop', 'node.remove', 'settings.protect', 'credentials.administrator', 'operation.override', 'member.write'],
    ...['backup.configure', 'backup.download', 'backup.key', 'backup.delete', 'backup.restore', 'restore.replace', 'restore.accept', 'restore.revert'],
    ...['rows.restore', 'rows.undo', 'rows.discard'],
    'keys.rotate',
    ...['cdc.enable', 'cdc.disable', 'cluster.clone', 'upgrade.rehearse', 'standby.create', 'standby.detach'],
    ...['cluster.set-replication', ALLOW_SUPERUSER],
    ...['cluster.upgrade', 'upgrade.finish', 'schema.rehearse', 'schema.change'],
    ...['database.create', 'database.drop', 'user.create', 'user.drop', 'user.reset-password', 'query.write'],
    ...['migration.configure', 'migration.validate', 'migration.finish', 'migration.cancel'],
  ],
  owner: ['project.four-eyes', 'project.cost-limit', 'backup.destroy'],
  installation: ['project.manage', 'host.read', 'host.write', 'machine.read', 'machine.write', 'metrics.read', 'codec.decode', 'backup.import',
    'cluster.release'],
};

const LOWEST_ROLE = new Map(Object.entries(LOWEST_ROLES).flatMap(([role, names]) => names.map((name) => [name, role as Role | 'installation'] as const)));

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
  const unassigned = ALL_PERMISSIONS.filter((permission) => !LOWEST_ROLE.has(permission));
  if (unassigned.length > 0) throw new Error(`Permissions without a role in LOWEST_ROLES of access/permissions.ts: ${unassigned.join(', ')}.`);
};

export type Rights = Pick<AuthenticatedToken, 'permissions' | 'role'>;

/** A caller may do what both the role and the token's list allow. A token of the installation has no role, and a token need not have a list. */
export const allows = ({ permissions, role }: Rights, permission: string): boolean => {
  const lowest = LOWEST_ROLE.get(permission) ?? 'installation';
  return (permissions?.includes(permission) ?? true) && (role === undefined || (lowest !== 'installation' && isAtLeast(role, lowest)));
};

export const permissionsOf = (rights: Rights): string[] => ALL_PERMISSIONS.filter((permission) => allows(rights, permission));

/** Throws 403, which says whether the role or the token lacks the permission. */
export const requirePermission = (rights: Rights, permission: string): void => {
  if (allows(rights, permission)) return;
  const { role } = rights;
  if (allows({ role }, permission)) throw new Problem(403, 'forbidden', `The token does not have the permission ${permission}.`);
  const lowest = LOWEST_ROLE.get(permission) ?? 'installation';
  throw new Problem(403, 'forbidden', `The role ${role} does not have the permission ${permission}. It needs ${lowest === 'installation' ? 'an installation token' : `the role ${lowest}`}.`);
};

/** The permission that is needed to see the facts of a stream, by the prefix of the stream's name. */
const STREAMS = {
  'cluster-': 'cluster.read', 'health-': 'cluster.read', 'backups-': 'backup.read', 'alerts-': 'alert.read', 'alerting-': 'alert.read',
  'proposals-': 'proposal.read', 'audit-': 'audit.read', 'credentials-': 'audit.read', 'operation-': 'operation.read', 'host-': 'host.read',
  'machine-': 'machine.read', 'token-': 'token.read', 'session-': 'token.read', 'project-': 'member.read',
  'accounts-': 'account.read', 'costs-': 'cluster.read',
} as const satisfies Record<string, string>;
/** `cluster-ID, health-ID, …`, for error messages. */
export const STREAM_NAMES = Object.keys(STREAMS).map((prefix) => `${prefix}ID`).join(', ');
/** Fact types that need this permission in addition to the stream's. */
const TYPES = { CredentialsRevealed: 'audit.read' } as const satisfies Record<string, string>;

/** Unlisted streams need `audit.read`. */
const permissionOfStream = ({ role }: Rights, stream: string): string => {
  const permission = Object.entries(STREAMS).find(([prefix]) => stream.startsWith(prefix))?.[1] ?? 'audit.read';
  // For a member, `token.read` covers only their own tokens.
  return permission === 'token.read' && role !== undefined ? 'member.write' : permission;
};

/** Throws 403. Does not check whether the stream exists, so the answer does not reveal it. */
export const requireStream = (token: Rights, stream: string): void => {
  const permission = permissionOfStream(token, stream);
  if (!allows(token, permission)) throw new Problem(403, 'forbidden', `The token does not have the permission ${permission}, which this stream needs.`);
};

/** Reports whether the caller's permissions cover the fact. `FactScope` checks its project, too. */
export const maySee = (token: Rights, { stream, type }: Pick<RecordedFact, 'stream' | 'type'>): boolean =>
  allows(token, permissionOfStream(token, stream)) && (!(type in TYPES) || allows(token, TYPES[type as keyof typeof TYPES]));

/** Name prefixes of the streams that the holder of the token may not see, for SQL queries. */
export const hiddenStreams = (token: Rights): string[] => Object.keys(STREAMS).filter((prefix) => !allows(token, permissionOfStream(token, prefix)));
