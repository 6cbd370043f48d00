// Each member has an account on every member, which needs the replication password and a certificate of the cluster's CA in the member's name.
import type { EngineCredentials } from '@holdfast/domain';
import { escape } from 'mysql2';
import { account, listReplicaAccounts, toolLogin } from '../accounts.js';
import { REPLICA_PREFIX, replicaAccount } from '../layout.js';
import { MYSQL } from '../mysql.dialect.js';
import type { Session } from '../session.js';

/** For recovery and for the group's messages, also while applications are locked out, and on the admin port. */
const RIGHTS = `${MYSQL.copyRights}, CONNECTION_ADMIN, SERVICE_CONNECTION_ADMIN, SYSTEM_USER, GROUP_REPLICATION_STREAM`;

const admit = (name: string, credentials: EngineCredentials): string[] =>
  account(MYSQL, toolLogin(replicaAccount(name), credentials), credentials, [
    `ALTER USER $ REQUIRE SUBJECT ${escape(`/CN=${name}`)}`,
    `GRANT ${RIGHTS} ON *.* TO $`,
  ]);

/** For a starting server. It may have the accounts of members that were removed while it was down. */
export const renderAdmissions = (names: readonly string[], credentials: EngineCredentials): string[] => {
  const others = `mysql.user WHERE User LIKE '${REPLICA_PREFIX}%' AND User NOT IN (${escape(names.map(replicaAccount))})`;
  return [
    'SET SESSION group_concat_max_len = 1048576',
    `SET @removal = (SELECT COALESCE(CONCAT('DROP USER ', GROUP_CONCAT(QUOTE(User), '@', QUOTE(Host))), 'DO 0') FROM ${others})`,
    'PREPARE removal FROM @removal',
    'EXECUTE removal',
    ...names.flatMap((name) => admit(name, credentials)),
  ].map((statement) => `${statement};`);
};

/** Makes a running server admit exactly these members. Open connections stay: a list may lack a member that only Holdfast cannot reach. */
export const admitOnly = async (session: Session, names: readonly string[], credentials: EngineCredentials): Promise<void> => {
  const complete = await session.query("SELECT USER AS user FROM mysql.global_grants WHERE PRIV = 'GROUP_REPLICATION_STREAM'");
  const missing = names.filter((name) => !complete.some(({ user }) => user === replicaAccount(name)));
  const removed = (await listReplicaAccounts(session)).filter((user) => !names.map(replicaAccount).includes(user));
  if (missing.length + removed.length === 0) return;
  await editOnMember(session, async () => {
    for (const user of removed) await session.query("DROP USER IF EXISTS ?@'%'", [user]);
    for (const statement of missing.flatMap((name) => admit(name, credentials))) await session.query(statement);
  });
};

/** An edit restores the read-only mode that it has found, which the group may have ended meanwhile. */
export const editOnMember = async (session: Session, work: () => Promise<void>): Promise<void> => {
  const wasOnline = await isOnline(session);
  await MYSQL.editAccounts(session, work);
  if (!wasOnline && (await isOnline(session))) await session.query('SET GLOBAL read_only = 0');
};

const ONLINE = "SELECT 1 FROM performance_schema.replication_group_members WHERE MEMBER_ID = @@global.server_uuid AND MEMBER_STATE = 'ONLINE'";

const isOnline = async (session: Session): Promise<boolean> => (await session.query(ONLINE)).length > 0;
