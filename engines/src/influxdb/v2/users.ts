// The server chooses every token but the first, so accounts have passwords: for `/query` and `/write`, and the administrator's also to sign in.
// Holdfast's user and token are in an organization of their own, where the administrator has no rights.
import { randomBytes } from 'node:crypto';
import type { EngineCredentials, PasswordLogin } from '@holdfast/domain';
import { accountsOf } from '../../kit/accounts.js';
import { isAmong, managedUsers, usersOf } from '../accounts.js';
import type { Edition } from '../edition.js';
import { admits } from '../session.js';
import { Api } from './api.js';

const LOGINS = '/private/legacy/authorizations';
export const OWN_ORGANIZATION = 'holdfast';

/** One bucket, or without `id` all of the organization. */
interface Buckets {
  readonly orgID: string;
  readonly id?: string;
}

export const newSecret = (): string => randomBytes(36).toString('base64url');

const organization = (api: Api, name: string): Promise<string> => api.ensure('orgs', { name }, { org: name });

/** The administrator may have renamed the organization, or dropped the bucket. */
const ensureBucket = async (api: Api, credentials: EngineCredentials): Promise<Required<Buckets>> => {
  const { database: name } = credentials.application;
  const known = (await api.list(LOGINS)).find(({ token = '' }) => managedUsers(credentials).includes(token));
  const orgID = known?.orgID ?? (await organization(api, name));
  return { orgID, id: await api.ensure('buckets', { orgID, name }) };
};

const setLogin = async (api: Api, { user, password }: PasswordLogin, buckets: Buckets): Promise<void> => {
  const userID = await api.ensure('users', { name: user });
  const found = (await api.list(LOGINS)).find(({ token }) => token === user);
  const fits = found !== undefined && found.permissions?.[0]?.resource.id === buckets.id;
  if (found !== undefined && !fits) await api.call('DELETE', `${LOGINS}/${found.id}`);
  const permissions = ['read', 'write'].map((action) => ({ action, resource: { type: 'buckets', ...buckets } }));
  const { id } = fits ? found : await api.call('POST', LOGINS, { token: user, orgID: buckets.orgID, userID, permissions });
  await api.call('POST', `${LOGINS}/${id}/password`, { password });
};

const setOwner = async (api: Api, { user, password }: PasswordLogin, orgID: string): Promise<void> => {
  const id = await api.ensure('users', { name: user });
  await api.call('POST', `users/${id}/password`, { password });
  if (!(await api.list(`orgs/${orgID}/owners`)).some((owner) => owner.id === id)) await api.call('POST', `orgs/${orgID}/owners`, { id });
};

export const listLogins: Edition['listLogins'] = async (node) => (await (await Api.on(node)).list(LOGINS)).map(({ token = '' }) => token);

export const setLogins: Edition['setLogins'] = async (node, account, logins, credentials) => {
  const api = await Api.on(node);
  const [bucket, isOwner] = [await ensureBucket(api, credentials), account === credentials.administrator?.username];
  for (const login of logins) {
    if (isOwner) await setOwner(api, login, bucket.orgID);
    await setLogin(api, login, isOwner ? { orgID: bucket.orgID } : bucket);
  }
  for (const { id, token: user = '' } of await api.list(LOGINS)) {
    if (!usersOf(account).includes(user) || isAmong(logins, user)) continue;
    // The user stays, since its tokens and tasks would stop working.
    if (isOwner) await setOwner(api, { user, password: newSecret() }, bucket.orgID);
    await api.call('DELETE', `${LOGINS}/${id}`);
  }
};

export const setOwnLogin = async (api: Api, superuser: PasswordLogin): Promise<void> =>
  setLogin(api, superuser, { orgID: await organization(api, OWN_ORGANIZATION) });

export const ensureAccounts: Edition['ensureAccounts'] = async (node, credentials, reset = []) => {
  const api = await Api.on(node);
  if (!(await admits(node, credentials.superuser))) await setOwnLogin(api, credentials.superuser);
  for (const { kind, name, logins } of accountsOf(credentials)) {
    // A login exists before it has a password, so only trying it shows that an earlier call got that far.
    if (kind === 'application' || reset.includes(kind) || !(await admits(node, logins[0]))) await setLogins(node, name, logins, credentials);
  }
};
