// Roles and their passwords. Only hashes are sent to a server.
import { setTimeout as sleep } from 'node:timers/promises';
import { alternateUser, type AcceptedLogins, type ClientPasswords, type PasswordLogin, type Peers, type PeerWait } from '@holdfast/domain';
import { accountsOf } from '../kit/accounts.js';
import { loginLock } from '../kit/locked-logins.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { APPLICATION_COPIES } from './configuration.js';
import { everyMember } from './ring.js';
import { quoteName, quoteText, withSession, type Session } from './session.js';
import { DATA_CENTER } from './spec/client.js';
import { awaitRing, awaitSchema, oldestOf } from './status.js';

/** These passwords are long and random, so a higher cost would only slow every connection down. */
const BCRYPT_COST = 6;
/** Servers cache roles and passwords for two seconds. */
export const CACHE_MS = 2_100;

/** The server knows the same algorithm only by its older prefix. */
export const hashOf = async (password: string): Promise<string> => `$2a${(await (await import('bcryptjs')).hash(password, BCRYPT_COST)).slice(3)}`;

export const replicationOf = (copies: number): string => `{'class': 'NetworkTopologyStrategy', '${DATA_CENTER}': ${copies}}`;

export const rolesOf = (account: string): string[] => [account, alternateUser(account)];

/** Undefined unless the role can log in. */
const storedHash = async (session: Session, role: string): Promise<string | undefined> => {
  const [row] = await session.rows<{ can_login: boolean; salted_hash: string | null }>(`SELECT * FROM system_auth.roles WHERE role = ${quoteText(role)}`);
  return row?.can_login === true ? (row.salted_hash ?? undefined) : undefined;
};

export const hasLogin = async (session: Session, { user, password }: PasswordLogin): Promise<boolean> => {
  const hash = await storedHash(session, user);
  return hash !== undefined && (await import('bcryptjs')).compare(password, hash);
};

/** Only its creator gets permissions on a new keyspace or role. The account must keep those, and the roles of its second role, when that is retired. */
export const inheritFromAlternate = async (session: Session, account: string): Promise<void> => {
  const [second] = await session.rows<{ member_of: string[] | null }>(`SELECT * FROM system_auth.roles WHERE role = ${quoteText(alternateUser(account))}`);
  for (const role of (second?.member_of ?? []).filter((name) => name !== account).map(quoteText)) {
    await session.rows(`INSERT INTO system_auth.role_members (role, member) VALUES (${role}, ${quoteText(account)})`);
    await session.rows(`UPDATE system_auth.roles SET member_of = member_of + {${role}} WHERE role = ${quoteText(account)}`);
  }
  const query = `SELECT * FROM system_auth.role_permissions WHERE role = ${quoteText(alternateUser(account))}`;
  for (const { resource, permissions } of await session.rows<{ resource: string; permissions: string[] | null }>(query)) {
    const [role, on, granted] = [quoteText(account), quoteText(resource), (permissions ?? []).map(quoteText).join()];
    await session.rows(`INSERT INTO system_auth.resource_role_permissons_index (resource, role) VALUES (${on}, ${role})`);
    await session.rows(`UPDATE system_auth.role_permissions SET permissions = permissions + {${granted}} WHERE role = ${role} AND resource = ${on}`);
  }
};

/** Writes the rows itself: CREATE and GRANT first read one replica, which may not have the previous statement yet. */
export const setLogins = async (session: Session, account: string, logins: AcceptedLogins): Promise<void> => {
  const update = (role: string, values: string): Promise<unknown> =>
    session.rows(`UPDATE system_auth.roles SET is_superuser = false, ${values} WHERE role = ${quoteText(role)}`);
  await inheritFromAlternate(session, account);
  await session.rows(`INSERT INTO system_auth.role_members (role, member) VALUES (${rolesOf(account).map(quoteText).join()})`);
  const membership = (role: string): string => (role === account ? '' : `, member_of = member_of + {${quoteText(account)}}`);
  for (const { user, password } of logins) await update(user, `can_login = true, salted_hash = ${quoteText(await hashOf(password))}${membership(user)}`);
  for (const role of rolesOf(account)) {
    if (!logins.some(({ user }) => user === role)) await update(role, `can_login = false, salted_hash = null${membership(role)}`);
  }
};

export const PASSWORDS: ClientPasswords = {
  areReplicated: true,
  set: async (node, account, logins, { superuser }) => {
    await node.machine.assertFencingToken();
    await withSession(node, superuser, (session) => setLogins(session, account, logins));
    await sleep(CACHE_MS);
  },
  compare: (node, account, logins, { superuser }) =>
    withSession(node, superuser, async (session) => {
      const valid = (await Promise.all(logins.map((login) => hasLogin(session, login)))).filter(Boolean).length;
      const stored = (await Promise.all(rolesOf(account).map((role) => storedHash(session, role)))).filter(Boolean).length;
      return { hasAll: valid === logins.length, hasOthers: stored > valid };
    }),
  endSessions: (node, account, { superuser }) =>
    withSession(node, superuser, async (session) => {
      for (const role of rolesOf(account)) await session.rows(`DELETE FROM holdfast_views.sessions WHERE name = ${quoteText(role)}`);
    }),
};

export const LOGIN_LOCK = loginLock({
  rewrite: async (node, { superuser }, change) => {
    await withSession(node, superuser, async (session) => {
      type Row = { role: string; hash: string | null; written: { toString(): string } };
      const rows = await session.rows<Row>('SELECT role, salted_hash AS hash, writetime(salted_hash) AS written FROM system_auth.roles');
      for (const { role, hash, written } of rows) {
        if (hash === null || role === superuser.user || change(hash) === hash) continue;
        // This replica may have missed a newer password, which must still win.
        const timestamp = BigInt(written.toString()) + 1n;
        await session.rows(
          `UPDATE system_auth.roles USING TIMESTAMP ${timestamp} SET salted_hash = ${quoteText(change(hash))} WHERE role = ${quoteText(role)}`,
        );
      }
    });
    await sleep(CACHE_MS);
  },
  endSessions: (node, { superuser }) =>
    withSession(node, superuser, async (session) => {
      for (const { name } of await session.rows<{ name: string }>('SELECT name FROM holdfast_views.sessions'))
        if (name !== superuser.user) await session.rows(`DELETE FROM holdfast_views.sessions WHERE name = ${quoteText(name)}`);
    }),
});

/** MODIFY on all keyspaces, or ALTER on all roles, would let the administrator change the superuser's password. */
const ADMINISTRATION = ['CREATE ON ALL KEYSPACES', 'CREATE ON ALL ROLES', 'DESCRIBE ON ALL ROLES'];

export const createAccounts = async (peers: Peers, wait: PeerWait): Promise<void> => {
  const { superuser, application } = peers.credentials;
  const [node, keyspace] = [oldestOf(peers), quoteName(application.database)];
  const replication = replicationOf(Math.min(APPLICATION_COPIES, everyMember(peers).length));
  await awaitRing(peers, wait);
  await node.machine.assertFencingToken();
  const create = async (session: Session): Promise<undefined> => {
    for (const { name, logins } of accountsOf(peers.credentials)) await setLogins(session, name, logins);
    await session.rows(`CREATE KEYSPACE IF NOT EXISTS ${keyspace} WITH replication = ${replication}`);
    await awaitSchema(peers, wait);
    for (const { kind, name } of accountsOf(peers.credentials)) {
      const grants = [`ALL ON KEYSPACE ${keyspace}`, ...(kind === 'administrator' ? ADMINISTRATION : [])];
      for (const grant of grants) await session.rows(`GRANT ${grant} TO ${quoteName(name)}`);
    }
    return undefined;
  };
  await awaitPeers(wait, () => withSession(node, superuser, create));
};
