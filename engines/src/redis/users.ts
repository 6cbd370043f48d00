import { createHash } from 'node:crypto';
import { passwordsOf, type ClientPasswords, type EngineCredentials, type EngineNode, type LoginWithOwnPassword, type PasswordLogin } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { LAYOUT, type Settings } from './layout.js';
import { REDIS_CHECK } from './spec/check.js';
import { alignDefaultUser, allowsDefaultUser, applicationRights, defaultUserRule, endDefaultSessions, hasDefaultUser } from './application-user.js';
import { type Dialect, dialectOf, REDIS_7 } from './dialect.js';
import { type Session, withSession } from './session.js';
import { isStandbyUser, saveAcl, standbyHost, standbyUser } from './standby-login.js';

/**
 * The administrator may also inspect the server. It cannot manage users or settings directly, because those commands cannot be restricted
 * (ACL SETUSER gives any right to anybody, CONFIG SET changes any setting, CONFIG GET shows the replication password). Holdfast changes settings.
 */
const administratorRights = (dialect: Dialect): readonly string[] => [
  ...applicationRights(dialect),
  ...['+client|info', '+slowlog', '+latency', '+memory', '+dbsize', '+acl|users', '+acl|whoami', '+acl|cat', '+acl|genpass'],
];
/** As the documentation of ACLs gives for `masteruser`. No keys, no channels. */
const REPLICATION_RIGHTS = ['+psync', '+replconf', '+ping'];
/** Between members of a sharded cluster, any of which may come to copy another; and what MIGRATE does on the node that a key goes to. */
const MEMBER_RIGHTS = [...REPLICATION_RIGHTS, '~*', '+asking', '+restore', '+restore-asking', '+select'];
/**
 * What a server does on another while it moves slots to it (Valkey 9): it replays what its clients write. The members' user could write any
 * key before, by RESTORE. Only given for a move, since other versions do not know the command and would refuse the file.
 */
export const IMPORT_RIGHTS = ['+cluster|syncslots', '+@write', '+@transaction'];
/** The user with which endpoints check that a replica follows its primary. It has no password; its only command, ROLE, reveals the primary's address. */
const CHECK_RULE = ['reset', 'on', 'nopass', '+role'];
const SUPERUSER_RIGHTS = ['~*', '&*', '+@all'];

/** Only the hash is ever written: no file and no reply of the server holds a password. */
export const hashOf = (password: string): string => `#${createHash('sha256').update(password).digest('hex')}`;

/** Each replica has its own user, by which the upstream identifies it and can revoke its access. */
export const replicaUser = (credentials: EngineCredentials, replicaName: string): string => `${credentials.replication.user}:${replicaName}`;

/** How a replica logs in and names itself on its upstream. */
export const loginOf = ({ name, machine, standby }: EngineNode, credentials: EngineCredentials): Settings => [
  ['masteruser', standby === undefined ? replicaUser(credentials, name) : standbyUser(credentials, name)],
  ['replica-announce-ip', standby === undefined ? machine.addresses.peers : standbyHost(name)],
];

export const replicaNameOf = (credentials: EngineCredentials, user: string): string | undefined => {
  const prefix = replicaUser(credentials, '');
  return user.startsWith(prefix) ? user.slice(prefix.length) : undefined;
};

const rule = (password: string, rights: readonly string[]): string[] => ['reset', 'on', hashOf(password), ...rights];
const ownRule = (login: PasswordLogin, rights: readonly string[]): string[] => ['reset', 'on', ...passwordsOf(login).map(hashOf), ...rights];

/** Reports whether the name, or its prefix, is reserved for the servers or Holdfast. */
const isReserved = (user: string, { superuser, replication }: EngineCredentials): boolean =>
  ['default', superuser.user, REDIS_CHECK.account].includes(user) || user.startsWith(replication.user) || /^holdfast/i.test(user);

export const nameIn = (line: string): string => line.split(' ')[1] ?? '';

/**
 * Renders the ACL file. Keeps the replica users and unreserved users in `former`, including changed passwords.
 * Members of a sharded cluster share one user.
 */
export const renderUsers = (credentials: EngineCredentials, former = '', sharded = false, dialect = REDIS_7): string => {
  const { superuser, replication, application, administrator } = credentials;
  const line = (user: string, words: readonly string[]): string => `user ${user} ${words.join(' ')}`;
  const before = former.split('\n').filter((text) => text.startsWith('user '));
  const people = before.filter((text) => !isReserved(nameIn(text), credentials));
  const isThere = (user: string): boolean => people.some((text) => nameIn(text) === user);
  const inGrace = (login: LoginWithOwnPassword): string[] => credentials.rotated?.[login]?.slice(1).map(({ password }) => hashOf(password)) ?? [];
  const others = [
    line(REDIS_CHECK.account, CHECK_RULE),
    line(superuser.user, ownRule(superuser, SUPERUSER_RIGHTS)),
    ...(isThere(application.user) ? [] : [line(application.user, rule(application.password, [...inGrace('application'), ...applicationRights(dialect)]))]),
    ...(administrator === undefined || isThere(administrator.username)
      ? []
      : [line(administrator.username, rule(administrator.password, [...inGrace('administrator'), ...administratorRights(dialect)]))]),
    ...(sharded ? [line(replication.user, ownRule(replication, MEMBER_RIGHTS))] : []),
    ...before.filter((text) => replicaNameOf(credentials, nameIn(text)) !== undefined),
    ...people,
  ];
  // Every client must authenticate.
  return [line('default', defaultUserRule(hasDefaultUser(before), others, credentials, dialect)), ...others].map((text) => `${text}\n`).join('');
};

/** Valkey 9.1 prints `alldbs`, its default, which earlier versions refuse. */
const portable = (line: string): string => line.replaceAll(' alldbs ', ' ');

/** The lines of a file of users without the accounts whose passwords Holdfast manages. */
export const furtherUsers = (file: string, credentials: EngineCredentials): string => {
  const isManaged = (user: string): boolean => isReserved(user, credentials) || [credentials.application.user, credentials.administrator?.username].includes(user);
  return file.split('\n').filter((line) => line.startsWith('user ') && !isManaged(nameIn(line))).map((line) => `${portable(line)}\n`).join('');
};

/** Creates the replica's user and saves the ACL file. */
export const reserveReplica = async (upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> => {
  await withSession(upstream, credentials.superuser, async (session) => {
    await session.ask('ACL', 'SETUSER', replicaUser(credentials, replicaName), ...ownRule(credentials.replication, REPLICATION_RIGHTS));
    await saveUsers(upstream, session, credentials);
  });
};

/** Lets a standby's node in until the source restarts. Deletes its ordinary user, with which even a single node would start closed after a crash. */
export const admitStandby = async (source: EngineNode, session: Session, name: string, credentials: EngineCredentials): Promise<void> => {
  await session.ask('ACL', 'SETUSER', standbyUser(credentials, name), ...ownRule(credentials.replication, REPLICATION_RIGHTS));
  if (await removeUsers(session, [replicaUser(credentials, name)])) await saveUsers(source, session, credentials);
};

/** Deletes the replica's user, which disconnects it. Does nothing if the user does not exist. */
export const releaseReplica = async (upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> => {
  await withSession(upstream, credentials.superuser, async (session) => {
    if (await removeUsers(session, [replicaUser(credentials, replicaName), standbyUser(credentials, replicaName)])) await saveUsers(upstream, session, credentials);
  });
};

/** Deletes the replica users left on a former primary. */
export const releaseAllReplicas = async (node: EngineNode, session: Session, credentials: EngineCredentials): Promise<void> => {
  const users = (await session.ask('ACL', 'USERS')) as string[];
  const replicas = users.filter((user) => replicaNameOf(credentials, user) !== undefined || isStandbyUser(user));
  if (await removeUsers(session, replicas)) await saveUsers(node, session, credentials);
};

/** Removing a user also ends its connections. Returns whether any existed. */
const removeUsers = async (session: Session, users: readonly string[]): Promise<boolean> =>
  users.length > 0 && (await session.ask('ACL', 'DELUSER', ...users)) !== 0;

/** Saves the ACL file. Users that `admitPeople` has switched off are on in the file, and stay off for clients. */
export const saveUsers = async (node: EngineNode, session: Session, credentials: EngineCredentials): Promise<void> => {
  const lines = (await session.ask('ACL', 'LIST')) as string[];
  const off = disabledIn(lines, credentials);
  const disabledByOwner = off.includes(credentials.application.user) ? await readIfThere(node.machine, LAYOUT.disabledUsers) : undefined;
  if (disabledByOwner === undefined) return saveAcl(session);
  await saveAcl(session, [...off.filter((user) => !disabledByOwner.split(' ').includes(user)), ...(hasDefaultUser(lines) ? ['default'] : [])]);
};

/** The unreserved users that are switched off. @param lines of ACL LIST */
const disabledIn = (lines: readonly string[], credentials: EngineCredentials): string[] =>
  lines.filter((line) => !isReserved(nameIn(line), credentials) && wordsIn(line).includes('off', 2)).map(nameIn);

/**
 * Creates the application user and the administrator if missing, restores their rights, and sets the passwords of those in `reset`.
 * Returns the logins that do not accept the password in `credentials`.
 */
export const ensureOwnUsers = (node: EngineNode, reset: readonly LoginWithOwnPassword[], credentials: EngineCredentials): Promise<LoginWithOwnPassword[]> =>
  withSession(node, credentials.superuser, async (session) => {
    const { application, administrator } = credentials;
    const lines = (await session.ask('ACL', 'LIST')) as string[];
    const changed: LoginWithOwnPassword[] = [];
    for (const [login, user, password, rights] of [
      ['application', application.user, application.password, applicationRights(dialectOf(node))],
      ['administrator', administrator?.username, administrator?.password, administratorRights(dialectOf(node))],
    ] as const) {
      if (user === undefined || password === undefined) continue;
      const own = lines.find((line) => nameIn(line) === user);
      if (own === undefined || reset.includes(login)) {
        await session.ask('ACL', 'SETUSER', user, ...rule(password, rights));
      } else {
        await session.ask('ACL', 'SETUSER', user, ...rights);
        if (!wordsIn(own).includes(hashOf(password))) changed.push(login);
      }
    }
    await alignDefaultUser(node, session, credentials);
    await saveIfChanged(node, session, credentials, reset.length > 0 ? [] : lines);
    return changed;
  });

/** A failover also aligns the users, and must not fail for a file that needs no change. @param before the reply of ACL LIST */
const saveIfChanged = async (node: EngineNode, session: Session, credentials: EngineCredentials, before: readonly string[]): Promise<void> => {
  if (((await session.ask('ACL', 'LIST')) as string[]).join('\n') !== before.join('\n')) await saveUsers(node, session, credentials);
};

/** A user can have several passwords. They must be set on each node. */
export const PASSWORDS: ClientPasswords = {
  areReplicated: false,
  set: (node, account, logins, credentials) =>
    withSession(node, credentials.superuser, async (session) => {
      await session.ask('ACL', 'SETUSER', account, 'resetpass', ...logins.map(({ password }) => hashOf(password)));
      await alignDefaultUser(node, session, credentials);
      await saveUsers(node, session, credentials);
    }),
  compare: (node, account, logins, { superuser, application }) =>
    withSession(node, superuser, async (session) => {
      const lines = (await session.ask('ACL', 'LIST')) as string[];
      const users = account === application.user && hasDefaultUser(lines) ? [account, 'default'] : [account];
      const stored = users.map((user) => wordsIn(lines.find((text) => nameIn(text) === user) ?? '').filter((word) => word.startsWith('#')));
      const wanted = logins.map(({ password }) => hashOf(password));
      return { hasAll: stored.every((own) => wanted.every((hash) => own.includes(hash))), hasOthers: stored.flat().some((hash) => !wanted.includes(hash)) };
    }),
  endSessions: (node, account, { superuser, application }) =>
    withSession(node, superuser, async (session) => {
      await session.ask('CLIENT', 'KILL', 'USER', account);
      if (account === application.user && (await allowsDefaultUser(session))) await endDefaultSessions(session);
    }),
};

/**
 * Switches people's users off, or on again unless they were off before. Not saved, so that backups and a restart have them on.
 * The application's user is switched off first and on last, so it tells whether the others are as their owner has left them.
 */
export const admitPeople = (node: EngineNode, credentials: EngineCredentials, areAdmitted: boolean): Promise<void> =>
  withSession(node, credentials.superuser, async (session) => {
    const application = credentials.application.user;
    const lines = ((await session.ask('ACL', 'LIST')) as string[]).filter((line) => !isReserved(nameIn(line), credentials));
    const off = disabledIn(lines, credentials);
    const disabled = off.includes(application) ? ((await readIfThere(node.machine, LAYOUT.disabledUsers)) ?? '').split(' ') : off;
    if (!areAdmitted) await node.machine.writeFile(LAYOUT.disabledUsers, disabled.join(' '));
    const others = lines.map(nameIn).filter((name) => name !== application);
    for (const user of areAdmitted ? [...others.filter((name) => !disabled.includes(name)), application] : [application, ...others]) {
      await session.ask('ACL', 'SETUSER', user, areAdmitted ? 'on' : 'off');
      if (!areAdmitted) await session.ask('CLIENT', 'KILL', 'USER', user);
    }
    await alignDefaultUser(node, session, credentials);
    if (!areAdmitted && (await allowsDefaultUser(session))) await endDefaultSessions(session);
  });

/** Makes the node's unreserved users, and its default user, match its upstream's. Users are not replicated. */
export const adoptUsers = async (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const peoplesIn = async (session: Session): Promise<string[]> =>
    ((await session.ask('ACL', 'LIST')) as string[]).filter((line) => !isReserved(nameIn(line), credentials)).map(portable);
  const wanted = await withSession(upstream, credentials.superuser, peoplesIn);
  const isDefaultAllowed = await withSession(upstream, credentials.superuser, allowsDefaultUser);
  await withSession(node, credentials.superuser, async (session) => {
    const before = (await session.ask('ACL', 'LIST')) as string[];
    const own = await peoplesIn(session);
    const missing = wanted.filter((line) => !own.includes(line));
    for (const line of missing) await session.ask('ACL', 'SETUSER', nameIn(line), 'reset', ...wordsIn(line).slice(2));
    const names = wanted.map(nameIn);
    await removeUsers(session, own.map(nameIn).filter((name) => !names.includes(name)));
    await alignDefaultUser(node, session, credentials, isDefaultAllowed);
    await saveIfChanged(node, session, credentials, before);
  });
};

/** Splits a rule into words; a parenthesized selector counts as one. */
export const wordsIn = (line: string): string[] => line.match(/\([^)]*\)|\S+/g) ?? [];
