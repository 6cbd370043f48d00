/** The application's rights, and the user `default`, as which clients log in that send a password alone. See engines/src/redis/README.md. */
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { ParameterRefused } from '../kit/node-errors.js';
import { type Dialect, dialectOf, REDIS_7 } from './dialect.js';
import { type Session, withSession } from './session.js';
import { saveAcl } from './standby-login.js';

/**
 * An application may use all data commands and read status, but not configuration, replication, ACL, client management or debugging commands.
 * Commands in `@dangerous` that affect only the application's own data, or only show something, are allowed again by name.
 * Categories: https://valkey.io/topics/acl/
 */
export const applicationRights = (dialect: Dialect): readonly string[] => [
  ...['~*', '&*', '+@all', '-@admin', '-@dangerous', '+info', '+role', '+keys', '+sort', '+flushdb', '+flushall', '+swapdb', '+lastsave'],
  ...['+restore', '+restore-asking', '+client|list', '+client|unblock', '+module|list', ...dialect.applicationRights],
];

/** Holdfast's own parameter; the servers do not know it. */
export const DEFAULT_USER_PARAMETER = 'default-user';

/**
 * Nobody can log in as this user, but it needs its rights: Redis 7 and 8 and Valkey 8 replay the append-only file as `default`, and silently
 * skip each command of a transaction or script that this user may not run.
 */
const closed = (dialect: Dialect): readonly string[] => ['reset', 'off', ...applicationRights(dialect)];
/** The default user as earlier versions of Holdfast made it. */
const WITHOUT_RIGHTS = /^user default (?!.* #).*-@all.*$/m;

const wordsOf = (user: string, lines: readonly string[]): string[] => lines.find((line) => line.startsWith(`user ${user} `))?.split(' ') ?? [];
const hashesOf = (user: string, lines: readonly string[]): string[] => wordsOf(user, lines).filter((word) => word.startsWith('#'));
const usersOn = async (session: Session): Promise<string[]> => (await session.ask('ACL', 'LIST')) as string[];

/** Reports whether clients may log in without a user name. @param lines of ACL LIST, or of an ACL file */
export const hasDefaultUser = (lines: readonly string[]): boolean => hashesOf('default', lines).length > 0;

export const allowsDefaultUser = async (session: Session): Promise<boolean> => hasDefaultUser(await usersOn(session));

/** The rule of the default user. If it is allowed, it has the application's passwords, and is switched on and off with the application. */
export const defaultUserRule = (isAllowed: boolean, lines: readonly string[], { application }: EngineCredentials, dialect: Dialect): readonly string[] =>
  isAllowed
    ? ['reset', wordsOf(application.user, lines).includes('on') ? 'on' : 'off', ...hashesOf(application.user, lines), ...applicationRights(dialect)]
    : closed(dialect);

/**
 * Brings the default user in line with the application's user. Must follow every change of that user. Does not save the ACL file.
 *
 * @param isAllowed as before when absent
 */
export const alignDefaultUser = async (node: EngineNode, session: Session, credentials: EngineCredentials, isAllowed?: boolean): Promise<void> => {
  const lines = await usersOn(session);
  await session.ask('ACL', 'SETUSER', 'default', ...defaultUserRule(isAllowed ?? hasDefaultUser(lines), lines, credentials, dialectOf(node)));
};

/** Also ends connections that have not logged in yet, since the server counts them as the default user's. */
export const endDefaultSessions = async (session: Session): Promise<void> => void (await session.ask('CLIENT', 'KILL', 'USER', 'default'));

/** Applies a value of the parameter. Switching it off disconnects the clients that have used it. */
export const setDefaultUser = async (node: EngineNode, value: string | null, credentials: EngineCredentials): Promise<void> => {
  if (![null, 'yes', 'no'].includes(value)) throw new ParameterRefused(node.name, `${DEFAULT_USER_PARAMETER} must be yes or no.`);
  await withSession(node, credentials.superuser, async (session) => {
    const wasAllowed = await allowsDefaultUser(session);
    await alignDefaultUser(node, session, credentials, value === 'yes');
    if (wasAllowed && value !== 'yes') await endDefaultSessions(session);
    await saveAcl(session);
  });
};

/** Returns the ACL file of a stopped server, with the rights that its default user needs for the start. */
export const withReplayRights = (file: string): string => file.replace(WITHOUT_RIGHTS, () => `user default ${closed(REDIS_7).join(' ')}`);

/** Gives those rights on a running server, which its machine may restart at any time. Waits for another call while clients are shut out: that must not be saved. */
export const grantReplayRights = async (session: Session): Promise<void> => {
  const lines = await usersOn(session);
  if (!lines.some((line) => WITHOUT_RIGHTS.test(line)) || lines.some((line) => /^user (?!default )\S+ off\b/.test(line))) return;
  await session.ask('ACL', 'SETUSER', 'default', ...applicationRights(REDIS_7));
  await saveAcl(session);
};
