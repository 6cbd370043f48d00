// Version 1 has one level of admin, which can change every password. So only Holdfast's user has it.
import type { EngineCredentials, EngineNode, LoginWithOwnPassword } from '@holdfast/domain';
import { accountsOf } from '../../kit/accounts.js';
import { isAmong, usersOf } from '../accounts.js';
import type { Edition } from '../edition.js';
import { identifier, literal, query } from '../session.js';

export const listLogins: Edition['listLogins'] = async (node, { superuser }) => (await query(node, superuser, 'SHOW USERS')).map(({ user }) => String(user));

/** The statements that give a user the privileges of others, on the databases for which it has no entry of its own. */
const inheritedGrants = async (node: EngineNode, { superuser }: EngineCredentials, heir: string, others: readonly string[]): Promise<string[]> => {
  if (others.length === 0) return [];
  const own = (await query(node, superuser, `SHOW GRANTS FOR ${identifier(heir)}`)).map(({ database }) => database);
  return (await query(node, superuser, ...others.map((user) => `SHOW GRANTS FOR ${identifier(user)}`)))
    .filter(({ database, privilege }) => privilege !== 'NO PRIVILEGES' && !own.includes(database))
    .map(({ database, privilege }) => `GRANT ${String(privilege)} ON ${identifier(String(database))} TO ${identifier(heir)}`);
};

export const setLogins: Edition['setLogins'] = async (node, account, logins, credentials) => {
  const existing = (await listLogins(node, credentials)).filter((user) => usersOf(account).includes(user));
  await node.machine.assertFencingToken();
  const passwords = logins.flatMap(({ user, password }) => [
    ...(existing.includes(user) ? [] : [`CREATE USER ${identifier(user)} WITH PASSWORD ${literal(password)}`]),
    // Also for a new user in a rotation: until then, the server accepts the password of a dropped user of that name.
    ...(existing.length === 0 ? [] : [`SET PASSWORD FOR ${identifier(user)} = ${literal(password)}`]),
  ]);
  await query(node, credentials.superuser, ...passwords);
  const [{ user: current }] = logins;
  const others = existing.filter((user) => user !== current);
  const drops = others.filter((user) => !isAmong(logins, user)).map((user) => `DROP USER ${identifier(user)}`);
  await query(node, credentials.superuser, ...(await inheritedGrants(node, credentials, current, others)), ...drops);
};

/** Creates what is missing. The application may use its database, and the administrator every database that there is now. */
export const ensureAccounts = async (node: EngineNode, credentials: EngineCredentials, reset: readonly LoginWithOwnPassword[] = []): Promise<void> => {
  const { superuser, application } = credentials;
  await node.machine.assertFencingToken();
  const databases = (await query(node, superuser, `CREATE DATABASE ${identifier(application.database)}`, 'SHOW DATABASES')).map(({ name }) => String(name));
  for (const { kind, name, logins } of accountsOf(credentials)) {
    const existing = await listLogins(node, credentials);
    if (reset.includes(kind) || logins.some(({ user }) => !existing.includes(user))) await setLogins(node, name, logins, credentials);
    const granted = kind === 'application' ? [application.database] : databases;
    await query(node, superuser, ...logins.flatMap(({ user }) => granted.map((database) => `GRANT ALL ON ${identifier(database)} TO ${identifier(user)}`)));
  }
};
