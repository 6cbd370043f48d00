// InfluxDB has one level of admin, which can change every password. So only Holdfast's user has it.
import { alternateUser, type AcceptedLogins, type ClientPasswords, type EngineCredentials, type EngineNode, type LoginWithOwnPassword } from '@holdfast/domain';
import { admits, identifier, literal, query } from './session.js';

interface Account {
  readonly kind: LoginWithOwnPassword;
  readonly name: string;
  readonly logins: AcceptedLogins;
}

const accountsOf = ({ application, administrator, rotated }: EngineCredentials): Account[] => {
  const account = (kind: LoginWithOwnPassword, user: string, password: string): Account => ({
    kind,
    name: user,
    logins: rotated?.[kind] ?? [{ user, password }],
  });
  return [
    account('application', application.user, application.password),
    ...(administrator ? [account('administrator', administrator.username, administrator.password)] : []),
  ];
};

/** A rotation with a grace period alternates between them. */
const usersOf = (account: string): string[] => [account, alternateUser(account)];

export const managedUsers = (credentials: EngineCredentials): string[] => accountsOf(credentials).flatMap(({ name }) => usersOf(name));

const existingUsers = async (node: EngineNode, account: string, { superuser }: EngineCredentials): Promise<string[]> =>
  (await query(node, superuser, 'SHOW USERS')).map(({ user }) => String(user)).filter((user) => usersOf(account).includes(user));

const isAmong = (logins: AcceptedLogins, name: string): boolean => logins.some(({ user }) => user === name);

/** The statements that give a user the privileges of others, on the databases for which it has no entry of its own. */
const inheritedGrants = async (node: EngineNode, { superuser }: EngineCredentials, heir: string, others: readonly string[]): Promise<string[]> => {
  if (others.length === 0) return [];
  const own = (await query(node, superuser, `SHOW GRANTS FOR ${identifier(heir)}`)).map(({ database }) => database);
  return (await query(node, superuser, ...others.map((user) => `SHOW GRANTS FOR ${identifier(user)}`)))
    .filter(({ database, privilege }) => privilege !== 'NO PRIVILEGES' && !own.includes(database))
    .map(({ database, privilege }) => `GRANT ${String(privilege)} ON ${identifier(String(database))} TO ${identifier(heir)}`);
};

export const PASSWORDS: ClientPasswords = {
  areReplicated: false,

  async set(node, account, logins, credentials) {
    const [existing, [current]] = [await existingUsers(node, account, credentials), logins];
    await node.machine.assertFencingToken();
    const passwords = logins.map(({ user, password }) =>
      existing.includes(user)
        ? `SET PASSWORD FOR ${identifier(user)} = ${literal(password)}`
        : `CREATE USER ${identifier(user)} WITH PASSWORD ${literal(password)}`,
    );
    await query(node, credentials.superuser, ...passwords);
    const grants = await inheritedGrants(
      node,
      credentials,
      current.user,
      existing.filter((user) => user !== current.user),
    );
    const drops = existing.filter((user) => !isAmong(logins, user)).map((user) => `DROP USER ${identifier(user)}`);
    // The server remembers the password of a dropped user, and would accept it for a new one of that name. Setting a password makes it forget.
    const again =
      existing.length > 0 && !existing.includes(current.user) ? [`SET PASSWORD FOR ${identifier(current.user)} = ${literal(current.password)}`] : [];
    await query(node, credentials.superuser, ...again, ...grants, ...drops);
  },

  async compare(node, account, logins, credentials) {
    const hasAll = (await Promise.all(logins.map((login) => admits(node, login)))).every(Boolean);
    return { hasAll, hasOthers: (await existingUsers(node, account, credentials)).some((user) => !isAmong(logins, user)) };
  },

  // Every request carries its password, so there are no sessions.
  endSessions: () => Promise.resolve(),
};

/** Creates what is missing. The application may use its database, and the administrator every database that there is now. */
export const ensureAccounts = async (node: EngineNode, credentials: EngineCredentials, reset: readonly LoginWithOwnPassword[] = []): Promise<void> => {
  const { superuser, application } = credentials;
  await node.machine.assertFencingToken();
  const databases = (await query(node, superuser, `CREATE DATABASE ${identifier(application.database)}`, 'SHOW DATABASES')).map(({ name }) => String(name));
  for (const { kind, name, logins } of accountsOf(credentials)) {
    const existing = await existingUsers(node, name, credentials);
    if (reset.includes(kind) || logins.some(({ user }) => !existing.includes(user))) await PASSWORDS.set(node, name, logins, credentials);
    const granted = kind === 'application' ? [application.database] : databases;
    await query(node, superuser, ...logins.flatMap(({ user }) => granted.map((database) => `GRANT ALL ON ${identifier(database)} TO ${identifier(user)}`)));
  }
};

export const changedPasswords = async (node: EngineNode, credentials: EngineCredentials): Promise<LoginWithOwnPassword[]> =>
  (await Promise.all(accountsOf(credentials).map(async ({ kind, logins }) => ((await admits(node, logins[0])) ? [] : [kind])))).flat();
