import type { PasswordLogin } from '@holdfast/domain';

export const ROLES = { superuser: 'holdfast_superuser', administrator: 'holdfast_administrator', application: 'holdfast_application' } as const;

/** Holdfast's passwords are random and too long to guess at any cost. A high one would delay probes whenever the server drops its cache of logins. */
const BCRYPT_COST = 8;

export const hashOf = async (password: string): Promise<string> => (await import('bcryptjs')).hash(password, BCRYPT_COST);

const role = (cluster: readonly string[]): object => ({
  reserved: true,
  cluster_permissions: cluster,
  index_permissions: [{ index_patterns: ['*'], allowed_actions: ['indices_all'] }],
});

const FOR_APPLICATIONS = [
  'cluster_composite_ops',
  'cluster_monitor',
  'cluster_manage_index_templates',
  'cluster_manage_pipelines',
  'cluster:admin/script/*',
  'cluster:admin/search/pipeline/*',
  'indices:data/read/*',
];

const BASIC_AUTHENTICATION = {
  http_enabled: true,
  order: 0,
  http_authenticator: { type: 'basic', challenge: true },
  authentication_backend: { type: 'internal' },
};

const file = (type: string, entries: object = {}): string => JSON.stringify({ _meta: { type, config_version: 2 }, ...entries }, undefined, 2);

/** By file name: what a new cluster loads into its security index, once. No other user can change what is reserved. */
export const securityFiles = async ({ user, password }: PasswordLogin): Promise<Record<string, string>> => ({
  'config.yml': file('config', { config: { dynamic: { http: { anonymous_auth_enabled: false }, authc: { basic: BASIC_AUTHENTICATION } } } }),
  'internal_users.yml': file('internalusers', { [user]: { hash: await hashOf(password), reserved: true } }),
  'roles.yml': file('roles', { [ROLES.superuser]: role(['*']), [ROLES.administrator]: role(['*']), [ROLES.application]: role(FOR_APPLICATIONS) }),
  'roles_mapping.yml': file('rolesmapping', { [ROLES.superuser]: { reserved: true, users: [user] } }),
  'action_groups.yml': file('actiongroups'),
  'tenants.yml': file('tenants'),
});
