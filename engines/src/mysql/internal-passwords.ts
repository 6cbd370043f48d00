// Each server has its own copy of Holdfast's accounts, and an account can have two passwords.
import { passwordsOf, type EngineCredentials, type EngineNode, type InternalPasswords, type PasswordLogin } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { escape } from 'mysql2';
import { logsIn } from '../kit/logs-in.js';
import { ReplicaNotReady, WrongNodeState } from '../kit/node-errors.js';
import { listReplicaAccounts, renderAccounts, toolLogin, toolPassword } from './accounts.js';
import { renewArchiverLogin } from './backups/archiver.js';
import { checkLoginOf, isCheckOpenOn } from './check-account.js';
import type { Dialect } from './dialect.js';
import { GROUP_LAYOUT, membershipOf as galeraMembershipOf } from './galera/configuration.js';
import { MemberServer as GaleraServer, renderMemberAccounts as renderGaleraAccounts } from './galera/member-server.js';
import { memberAccountsOf, MEMBERS_FILE, RECOVERY_CHANNEL } from './group-replication/configuration.js';
import { editOnMember } from './group-replication/member-accounts.js';
import { LAYOUT, roleOf } from './layout.js';
import { noteApplied } from './relay-log.js';
import { Server } from './server.js';
import { isAccessDenied, withSession, type Session } from './session.js';
import { readState } from './state.js';

/** Commits may wait for a replica for this long. */
const APPLY_MS = 3_000;
const CONNECT_MS = 20_000;
const POLL_MS = 10;

/** What differs between replication, Group Replication and Galera. */
interface Kind {
  /** The statements that set up the accounts at each start. */
  readonly accounts: (credentials: EngineCredentials, node: EngineNode) => string | Promise<string>;
  readonly use: (session: Session, node: EngineNode, credentials: EngineCredentials, signal: AbortSignal) => Promise<void>;
  /** Where a member records its group. */
  readonly membersFile?: string;
  /** Keeps a session's changes of accounts on its server, where turning the binary log off does not. */
  readonly isolate?: string;
  readonly edit?: Dialect['editAccounts'];
}

export const replicatedPasswords = (dialect: Dialect): InternalPasswords =>
  internalPasswords(dialect, {
    accounts: (credentials) => `${renderAccounts(dialect, credentials)}${dialect.checkAccount(credentials)}`,
    use: useInReplication,
  });

export const groupPasswords = (dialect: Dialect): InternalPasswords => internalPasswords(dialect, dialect.software === 'mysql' ? GROUP_REPLICATION : GALERA);

export const internalPasswords = (dialect: Dialect, { accounts, use, membersFile, isolate, edit }: Kind): InternalPasswords => {
  const saveAccounts = async (node: EngineNode, credentials: EngineCredentials): Promise<void> =>
    node.machine.writeFile(LAYOUT.accounts, await accounts(credentials, node), { mode: 0o600 });
  return {
    admits: (node, login) => logsIn(() => withSession(dialect, node, login, (session) => session.query('SELECT 1')), isAccessDenied),
    isCheckOpen: (node) => isCheckOpenOn(dialect, node),
    accept: (node, credentials) =>
      withSession(dialect, node, credentials.superuser, async (session) => {
        if (membersFile !== undefined) await keepGroupName(node, membersFile, credentials);
        await saveAccounts(node, credentials);
        if (isolate !== undefined) await session.query(isolate);
        const tools = [credentials.replication.user, ...(await listReplicaAccounts(session))].map((user) => toolLogin(user, credentials));
        await (edit ?? dialect.editAccounts.bind(dialect))(session, async () => {
          for (const login of [...tools, checkLoginOf(credentials), credentials.superuser]) if (login) await setPasswords(session, login, credentials);
        });
      }),
    use: async (node, credentials, signal) => {
      await saveAccounts(node, credentials);
      await renewArchiverLogin(dialect, node, credentials);
      await withSession(dialect, node, credentials.superuser, (session) => use(session, node, credentials, signal));
    },
  };
};

/** MySQL first sets the last of the passwords alone. That must be one that the account has, or it would be refused for a moment. */
const setPasswords = async (session: Session, login: PasswordLogin, credentials: EngineCredentials): Promise<void> => {
  const { passwords } = session.dialect;
  const [first] = await passwords.storedHashes(session, login.user);
  const isFirst = (each: PasswordLogin): number => Number(first !== undefined && passwords.hashOf(each, credentials, first) === first);
  const logins = passwordsOf(login).map((password) => ({ user: login.user, password }));
  const ordered = logins.toSorted((one, other) => isFirst(one) - isFirst(other)) as [PasswordLogin];
  for (const clause of passwords.clauses(ordered, credentials)) await session.query(`ALTER USER IF EXISTS ${escape(login.user)}@'%' ${clause}`);
};

/** A group without an identity derives its name from its first replication password, which therefore becomes its identity. */
const keepGroupName = async ({ machine }: EngineNode, file: string, { replication }: EngineCredentials): Promise<void> => {
  const membership = JSON.parse(await machine.readFile(file)) as { readonly identity?: string };
  if (membership.identity === undefined) await machine.writeFile(file, JSON.stringify({ ...membership, identity: replication.password }), { mode: 0o600 });
};

const useInReplication: Kind['use'] = async (session, node, credentials, signal) => {
  await new Server(session.dialect).guardShutdown(node, credentials);
  const { upstream } = await readState(session);
  // A standby's node gets the password from `follow`, which heeds its delay.
  if (upstream === undefined || (await roleOf(node))?.standby !== undefined) return;
  // Commits would wait in vain for a replica that lags.
  if (session.dialect.software === 'mariadb') await awaitApplied(session, node, upstream.received);
  await node.machine.assertFencingToken();
  await session.query('STOP REPLICA IO_THREAD');
  try {
    if (session.dialect.software === 'mysql') await session.query('CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = ?', [toolPassword(credentials)]);
    else await changeOnMariadb(session, node, toolPassword(credentials));
  } finally {
    await session.query('START REPLICA');
  }
  const onTimeout = async (): Promise<Error> =>
    new ReplicaNotReady(node.name, `it has not reconnected to its primary. ${(await readState(session)).upstream?.problem ?? ''}`.trim());
  await waitFor(async () => (await readState(session)).upstream?.settled === true || undefined, {
    timeoutMs: CONNECT_MS,
    intervalMs: POLL_MS,
    signal,
    onTimeout,
  });
};

/** The change discards the relay log, which may hold the only other copy of acknowledged commits. So that is applied first. */
const changeOnMariadb = async (session: Session, node: EngineNode, password: string): Promise<void> => {
  await awaitApplied(session, node, (await readState(session)).upstream?.received ?? '');
  await noteApplied(session, node);
  await session.query('STOP REPLICA');
  await session.query('CHANGE MASTER TO MASTER_PASSWORD = ?', [password]);
};

const awaitApplied = async (session: Session, node: EngineNode, received: string): Promise<void> => {
  const isApplied = async (): Promise<true | undefined> => session.dialect.hasReached((await readState(session)).applied, received) || undefined;
  const onTimeout = (): Error => new ReplicaNotReady(node.name, `it lags by more than ${APPLY_MS / 1000} s.`);
  await waitFor(isApplied, { timeoutMs: APPLY_MS, intervalMs: POLL_MS, onTimeout });
};

const GROUP_REPLICATION: Kind = {
  accounts: memberAccountsOf,
  membersFile: MEMBERS_FILE,
  edit: editOnMember,
  use: async (session, _, credentials) => {
    await session.query('CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = ? FOR CHANNEL ?', [toolPassword(credentials), RECOVERY_CHANNEL]);
  },
};

const GALERA: Kind = {
  accounts: renderGaleraAccounts,
  membersFile: GROUP_LAYOUT.members,
  isolate: 'SET SESSION wsrep_on = OFF',
  use: async (session, node, credentials) => {
    const membership = await galeraMembershipOf(node);
    if (membership === undefined) throw new WrongNodeState(node.name, 'it belongs to no group.');
    await new GaleraServer().save(node, membership, credentials);
    await session.query('SET GLOBAL wsrep_sst_auth = ?', [`${credentials.replication.user}:${toolPassword(credentials)}`]);
  },
};
