// The users of clients. They live in an index, so only the API changes them.
import { setTimeout as sleep } from 'node:timers/promises';
import {
  alternateUser,
  LOGINS,
  type AcceptedLogins,
  type ClientPasswords,
  type EngineCredentials,
  type EngineNode,
  type LoginWithOwnPassword,
  type PasswordLogin,
} from '@holdfast/domain';
import { accountsOf } from '../kit/accounts.js';
import { RequestRefused, unlessStatus, withLogin, type Api } from './api.js';
import { hashOf, ROLES } from './security-files.js';

const USERS = '/_plugins/_security/api/internalusers';
const MAPPINGS = '/_plugins/_security/api/rolesmapping';
const CACHE = '/_plugins/_security/api/cache';
const ATTEMPTS_MAX = 8;
/** Far longer than a node takes to check a password. */
const LOGIN_MS = 2_000;

export interface User {
  readonly description?: string;
  readonly opendistro_security_roles?: readonly string[];
  readonly backend_roles?: readonly string[];
  readonly attributes?: object;
}

export const pathOf = (user: string): string => `${USERS}/${encodeURIComponent(user)}`;
const usersOn = (api: Api): Promise<Record<string, User>> => api('GET', USERS);

/** A user has one password, so a rotation with a grace period alternates between two users. */
export const namesOf = (account: string): string[] => [account, alternateUser(account)];

const othersThan = (logins: AcceptedLogins, account: string, users: Record<string, User>): string[] =>
  namesOf(account).filter((name) => name in users && !logins.some(({ user }) => user === name));

/** Keeps what the administrator has given the user. Without a password, it keeps that too. */
const putUser = async (api: Api, name: string, role: string, like: User = {}, password?: string): Promise<void> => {
  const { opendistro_security_roles: roles = [], backend_roles, attributes, description } = like;
  const body = {
    opendistro_security_roles: [...new Set([...roles, role])],
    backend_roles,
    attributes,
    description,
    hash: password && (await hashOf(password)),
  };
  for (let attempt = 1; ; attempt += 1) {
    try {
      await api('PUT', pathOf(name), body);
      return;
    } catch (error) {
      // All users are one document, and several nodes may be configured at once.
      if (!(error instanceof RequestRefused) || error.status !== 409 || attempt === ATTEMPTS_MAX) throw error;
    }
  }
};

export interface Mapping {
  readonly users?: readonly string[];
}

/** The mappings that must change so that they name `to` exactly where they name `from`, with their new users. */
export const remapped = (mappings: Readonly<Record<string, Mapping>>, from: string, to: string): [role: string, users: string[]][] =>
  Object.entries(mappings)
    .filter(([, { users = [] }]) => users.includes(from) !== users.includes(to))
    .map(([role, { users = [] }]) => [role, users.includes(from) ? [...users, to] : users.filter((name) => name !== to)]);

const copyMappings = async (api: Api, from: string, to: string): Promise<void> => {
  for (const [role, value] of remapped(await api('GET', MAPPINGS), from, to))
    await api('PATCH', `${MAPPINGS}/${encodeURIComponent(role)}`, [{ op: 'add', path: '/users', value }]);
};

/** A login that a node was checking during a change of its password enters the cache afterwards. */
export const forgetLogins = async (api: Api): Promise<void> => {
  await sleep(LOGIN_MS);
  await api('DELETE', CACHE);
};

export const accepts = async (node: EngineNode, login: PasswordLogin): Promise<boolean> =>
  (await withLogin(node, login, (api) => api('GET', '/_plugins/_security/authinfo')).catch(unlessStatus(401))) !== undefined;

const loginsIn = (credentials: EngineCredentials): (PasswordLogin & { kind: LoginWithOwnPassword })[] =>
  accountsOf(credentials).flatMap(({ kind, logins }) => logins.map((login) => ({ ...login, kind })));

/** Creates the users that are missing, and gives each its role. Returns those whose stored password no longer works. */
export const ensureAccounts = async (
  api: Api,
  node: EngineNode,
  credentials: EngineCredentials,
  reset: readonly LoginWithOwnPassword[] = [],
): Promise<LoginWithOwnPassword[]> => {
  const [users, changed] = [await usersOn(api), new Set<LoginWithOwnPassword>()];
  for (const { kind, user, password } of loginsIn(credentials)) {
    const known = users[user];
    if (known === undefined || reset.includes(kind)) {
      await putUser(api, user, ROLES[kind], known, password);
      continue;
    }
    if (!known.opendistro_security_roles?.includes(ROLES[kind])) await putUser(api, user, ROLES[kind], known);
    if (!(await accepts(node, { user, password }))) changed.add(kind);
  }
  if (reset.length > 0) await forgetLogins(api);
  return [...changed];
};

export const OPENSEARCH_PASSWORDS: ClientPasswords = {
  areReplicated: true,
  set: (node, account, logins, { superuser }) =>
    withLogin(node, superuser, async (api) => {
      const users = await usersOn(api);
      const role = account === LOGINS.administrator.user ? ROLES.administrator : ROLES.application;
      const present = namesOf(account).find((name) => name in users);
      for (const { user } of logins) if (present !== undefined && !(user in users)) await copyMappings(api, present, user);
      for (const { user, password } of logins) await putUser(api, user, role, users[user] ?? users[account] ?? users[alternateUser(account)], password);
      for (const name of othersThan(logins, account, users)) await api('DELETE', pathOf(name)).catch(unlessStatus(404));
      await forgetLogins(api);
    }),
  async compare(node, account, logins, { superuser }) {
    const [users, accepted] = await Promise.all([withLogin(node, superuser, usersOn), Promise.all(logins.map((login) => accepts(node, login)))]);
    const hasOtherPassword = logins.some(({ user }, at) => user in users && accepted[at] === false);
    return { hasAll: accepted.every(Boolean), hasOthers: hasOtherPassword || othersThan(logins, account, users).length > 0 };
  },
  /** Every request carries its password, so the cache of checked logins is all there is of a session. */
  async endSessions(node, _account, { superuser }) {
    await withLogin(node, superuser, (api) => api('DELETE', CACHE));
  },
};
