import { alternateUser, type AcceptedLogins, type EngineCredentials, type EngineNode, type LoginWithOwnPassword } from '@holdfast/domain';
import { accountsOf } from '../kit/accounts.js';
import { admits } from './session.js';

/** A rotation with a grace period alternates between them. */
export const usersOf = (account: string): string[] => [account, alternateUser(account)];

export const managedUsers = (credentials: EngineCredentials): string[] => accountsOf(credentials).flatMap(({ name }) => usersOf(name));

export const isAmong = (logins: AcceptedLogins, name: string): boolean => logins.some(({ user }) => user === name);

export const changedPasswords = async (node: EngineNode, credentials: EngineCredentials): Promise<LoginWithOwnPassword[]> =>
  (await Promise.all(accountsOf(credentials).map(async ({ kind, logins }) => ((await admits(node, logins[0])) ? [] : [kind])))).flat();
