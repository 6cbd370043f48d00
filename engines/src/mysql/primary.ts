import { X509Certificate } from 'node:crypto';
import type { EngineCredentials, EngineNode, LogPosition, ServerAddress, ServerIdentity, SyncPolicy, Told } from '@holdfast/domain';
import { escape, escapeId } from 'mysql2';
import { checkRestored } from '../kit/backup-workspace.js';
import { CERTIFICATE_FILES, isOnLoopback, writeIdentity } from '../kit/connection-checks.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { PromotionTimedOut, ReplicaNotReady, SettingNotInForce, StopTimedOut, WrongNodeState } from '../kit/node-errors.js';
import { type Address, addressOf, amongMembers } from '../kit/members.js';
import { waitFor } from '@holdfast/infra/waiting';
import { countTransactions } from './backups/archive.js';
import { withoutReaders } from './change-capture-readers.js';
import type { Dialect } from './dialect.js';
import { loggedStates } from './events/logged-states.js';
import { lasting, LAYOUT, pathOn, roleOf, type Role } from './layout.js';
import { applyRole, prepareForUsers, type Server } from './server.js';
import { errorCode, isConnectionProblem, messageOf, withSession, withSessionAt, type Row, type Session } from './session.js';
import { lacksOnlyRoom, refuseWhileWaitingForRoom } from './full-disk.js';
import { whyBlocked } from './lag.js';
import { finishReplay } from './standby/replay.js';
import { killConnection, listConnections, readState } from './state.js';

/** Promotion first applies the relay log, which can be large after a failover. */
const APPLY_TIMEOUT_MS = 10 * 60_000;
/** InnoDB refreshes its list of transactions only when nobody has read it for 100 ms. */
const LOCK_CHECK_INTERVAL_MS = 250;
/** Older ones are in the archive of the binary log, if there is one. */
const PROMOTIONS_MAX = 20;
const EVENTS_NAMED_MAX = 10;

/** Starts a new, empty primary or the existing one. Never promotes a replica. */
export const startAsPrimary = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<Told> => {
  const role = await roleOf(node);
  if (role !== undefined && role.role !== 'primary') throw new WrongNodeState(node.name, `it is ${role.role === 'replica' ? 'a replica' : 'fenced'}; it can only be promoted.`);
  const isRestored = await checkRestored(node);
  if (role === undefined) {
    await server.initialise(node);
    await server.saveRole(node, { role: 'primary', requiredAcks: 0 });
  }
  await server.start(node, credentials);
  return withSession(server.dialect, node, credentials.superuser, async (session) => {
    await prepareForUsers(session, credentials);
    await refuseClear(session, node, credentials);
    return isRestored ? takeOverEvents(session, node) : undefined;
  });
};

/**
 * Promotes a replica: applies its relay log, then resets replication. The role file is written before the server accepts writes,
 * so that it is still the primary after a restart.
 */
export const promote = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<Told> => {
  const role = await roleOf(node);
  if (role === undefined || role.seed !== undefined) throw new WrongNodeState(node.name, 'it has never had up-to-date data.');
  return withSession(server.dialect, node, credentials.superuser, async (session) => {
    if (role.standby !== undefined) await finishReplay({ server, node, session, unblock: () => endClients(session, credentials) }, role.standby);
    if (role.standby?.stopAt === undefined) await applyReceived(session, node, credentials);
    await session.query('STOP REPLICA');
    await session.query('RESET REPLICA ALL');
    const told = await takeOverEvents(session, node);
    const primary: Role = { role: 'primary', ...lasting(role), ...(role.role === 'replica' ? await nextTimeline(session, role) : {}) };
    if (role.role !== 'primary' || role.isStandby) await server.saveRole(node, primary);
    await applyRole(session, primary);
    return told;
  });
};

const nextTimeline = async (session: Session, { promotedAt: parent = 0, promotions = [] }: Role): Promise<Pick<Role, 'promotedAt' | 'promotions'>> => {
  const promotedAt = Math.max(Date.now(), parent + 1);
  const fork = countTransactions((await readState(session)).position);
  return { promotedAt, promotions: [...promotions, `${promotedAt}-${parent}-${fork}`].slice(-PROMOTIONS_MAX) };
};

/** Records the disabled events on the candidate before a switchover: a replica cannot distinguish them from enabled ones. */
export const noteDisabledEvents = async (primary: Session, { machine }: EngineNode): Promise<void> => {
  await machine.writeFile(LAYOUT.events, JSON.stringify(await eventsWhere(primary, "STATUS = 'DISABLED'")), { mode: 0o600 });
};

export const eventsWhere = async (session: Session, condition: string): Promise<string[]> =>
  (await session.query(`SELECT EVENT_SCHEMA AS db, EVENT_NAME AS name FROM information_schema.EVENTS WHERE ${condition}`)).map(eventName);

/** The beginning of a statement that changes an event and keeps its owner. */
export const alterEvent = (event: Row): string => {
  const owner = event['owner'] ?? '';
  const at = owner.lastIndexOf('@');
  const [user, host] = [owner.slice(0, at), owner.slice(at + 1)].map((part) => escapeId(part, true));
  return `ALTER DEFINER = ${user}@${host} EVENT ${eventName(event)}`;
};

export const eventName = ({ db, name }: Row): string => [db, name].map((part) => escapeId(part ?? '', true)).join('.');

/**
 * Enables scheduled events, which servers disable when they arrive by replication or a copy (https://dev.mysql.com/doc/refman/9.7/en/replication-features-invoked.html).
 * Not logged, because there may be no replica yet to confirm it. The definer is given, or the event would run as the driver's superuser.
 */
export const takeOverEvents = async (session: Session, { machine, name }: EngineNode): Promise<Told> => {
  const others = await session.query("SELECT EVENT_SCHEMA AS db, EVENT_NAME AS name, DEFINER AS owner FROM information_schema.EVENTS WHERE STATUS NOT IN ('ENABLED', 'DISABLED')");
  if (others.length === 0) return undefined;
  const disabled = JSON.parse((await readIfThere(machine, LAYOUT.events)) ?? '[]') as readonly string[];
  const logged = await loggedStates(machine);
  const isEnabled = (event: Row): boolean => logged.get(eventName(event).toLowerCase()) ?? !disabled.includes(eventName(event));
  const refused: string[] = [];
  await session.dialect.editAccounts(session, async () => {
    for (const row of others) {
      const statement = `${alterEvent(row)} ${isEnabled(row) ? 'ENABLE' : 'DISABLE'}`;
      // May fail, for example in a read-only database. That must not block the promotion.
      try {
        await session.query(statement);
      } catch (error) {
        if (!errorCode(error).startsWith('ER_')) throw error;
        if (isEnabled(row)) refused.push(`${eventName(row)} (${messageOf(error)})`);
      }
    }
  });
  await machine.removePath(LAYOUT.events);
  if (refused.length === 0) return undefined;
  const named = [...refused.slice(0, EVENTS_NAMED_MAX), ...(refused.length > EVENTS_NAMED_MAX ? [`and ${refused.length - EVENTS_NAMED_MAX} more`] : [])];
  return { notice: `These scheduled events do not run on ${name}: ${named.join(', ')}. As the owner of each, run ALTER EVENT … ENABLE.` };
};

/** Throws ReplicaNotReady if the relay log cannot be applied: it may contain acknowledged commits. */
export const applyReceived = async (session: Session, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if ((await readState(session)).upstream === undefined) return;
  await session.query('STOP REPLICA IO_THREAD');
  await session.query('START REPLICA SQL_THREAD');
  let lockCheckAt = 0;
  await waitFor(
    async () => {
      const { upstream, applied } = await readState(session);
      if (upstream === undefined || session.dialect.hasReached(applied, upstream.received)) return true;
      if (upstream.applyError !== 0) throw new ReplicaNotReady(node.name, `it cannot apply all the transactions it received: ${upstream.problem}`);
      if (performance.now() < lockCheckAt) return undefined;
      // A reader's lock must not hold up the promotion.
      if ((await whyBlocked(session)) !== undefined) await endClients(session, credentials);
      lockCheckAt = performance.now() + LOCK_CHECK_INTERVAL_MS;
      return undefined;
    },
    { timeoutMs: APPLY_TIMEOUT_MS, onTimeout: () => new PromotionTimedOut(node.name, 'it has not applied all the transactions it received.') },
  );
};

/** On a replica, the policy takes effect at promotion. */
export const setSyncPolicy = async (server: Server, node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void> => {
  const requiredAcks = server.dialect.requiredAcksOf(policy);
  const role = await roleOf(node);
  if (role === undefined) throw new WrongNodeState(node.name, 'it has no data yet.');
  const next = { ...role, requiredAcks };
  await server.saveRole(node, next);
  await withSession(server.dialect, node, credentials.superuser, (session) => applyRole(session, next));
};

/** A streaming replica applies a write within milliseconds. */
const CONFIRM_TIMEOUT_MS = 1_000;

/** Returns the connected replicas by the addresses that they report. */
const connectedReplicas = async (session: Session): Promise<Address[]> =>
  (await session.query(session.dialect.listReplicas)).map((row) => ({ host: row['Host'] ?? '', port: Number(row['Port']) }));

/** Waits until the replica reports that it has applied the position. */
const confirm = async ({ dialect, authority }: Pick<Session, 'dialect' | 'authority'>, replica: Address, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  const name = `${replica.host}:${replica.port}`;
  const late = (): Error => new ReplicaNotReady(name, `it did not acknowledge ${position} in ${timeoutMs} ms.`);
  const look = async (session: Session): Promise<true | undefined> => (dialect.hasReached((await readState(session)).applied, position) ? true : undefined);
  try {
    await withSessionAt(dialect, name, replica, credentials.superuser, (session) => waitFor(() => look(session), { timeoutMs, onTimeout: late }), { timeoutMs, authority });
  } catch (error) {
    if (isConnectionProblem(error)) throw late();
    throw error;
  }
};

const ANSWER_TIMEOUT_MS = 5_000;

/** The fence would wait for such a replica while writes are paused, and then fail. */
const refuseIfSilent = async (dialect: Dialect, replica: ServerAddress, { superuser }: EngineCredentials): Promise<void> => {
  try {
    await withSession(dialect, replica, superuser, (session) => session.query('SELECT 1'), { timeoutMs: ANSWER_TIMEOUT_MS });
  } catch (error) {
    if (!isConnectionProblem(error)) throw error;
    throw new ReplicaNotReady(replica.name, `it is connected to the primary, but does not answer (${messageOf(error)}). Reboot or remove it first.`);
  }
};

/** Checks that the candidate is streaming, and that it and the other connected replicas respond. */
export const prepareSwitchover = async (
  dialect: Dialect,
  primary: EngineNode,
  candidate: EngineNode,
  credentials: EngineCredentials,
  others: readonly ServerAddress[],
): Promise<void> => {
  const position = await withSession(dialect, primary, credentials.superuser, async (session) => {
    const state = await readState(session);
    if (state.readOnly) throw new WrongNodeState(primary.name, 'it is not the primary.');
    await refuseWhileWaitingForRoom(session);
    const connected = await connectedReplicas(session);
    const isConnected = (node: ServerAddress): boolean => amongMembers(connected, [node]).length > 0;
    if (!isConnected(candidate)) throw new ReplicaNotReady(candidate.name, `it is not replicating from ${primary.name}.`);
    await Promise.all(others.filter(isConnected).map((other) => refuseIfSilent(dialect, other, credentials)));
    await noteDisabledEvents(session, candidate);
    return state.position;
  });
  try {
    await confirm({ dialect, authority: candidate.authority }, addressOf(candidate), position, credentials, CONFIRM_TIMEOUT_MS);
  } catch (error) {
    if (error instanceof ReplicaNotReady) throw new ReplicaNotReady(candidate.name, error.message);
    throw error;
  }
};

/**
 * Makes the primary read-only, disconnects all clients, and waits until every connected member has applied its last write.
 * Then saves the role, so that the node stays fenced after a restart.
 *
 * @throws StopTimedOut when that takes too long; the primary then serves again.
 * @throws WaitsForRoom while a commit waits for room on the disk.
 */
export const fence = async (
  server: Server,
  node: EngineNode,
  credentials: EngineCredentials,
  timeoutMs: number,
  members?: readonly ServerAddress[],
): Promise<LogPosition> => {
  const role = await roleOf(node);
  if (role === undefined || role.role === 'replica') throw new WrongNodeState(node.name, 'it is not the primary.');
  await server.start(node, credentials);
  return withSession(server.dialect, node, credentials.superuser, async (session) => {
    if (role.role === 'primary') {
      await refuseWhileWaitingForRoom(session);
      try {
        await refuseWrites(session, credentials, timeoutMs, members);
      } catch (error) {
        // Another operation may have made it a replica while this one waited.
        await node.machine.assertFencingToken();
        await applyRole(session, role);
        if (!(error instanceof ReplicaNotReady) && !LOCKED.includes(errorCode(error))) throw error;
        throw new StopTimedOut(node.name, `not every replica caught up with it within ${timeoutMs} ms; it is serving again. ${String(error)}`);
      }
      await becomeFenced(server, node, role, session);
    }
    return (await readState(session)).position;
  });
};

/** Error codes of a statement that timed out waiting for a lock. */
const LOCKED = ['ER_LOCK_WAIT_TIMEOUT', 'PROTOCOL_SEQUENCE_TIMEOUT'];

const refuseWrites = async (session: Session, credentials: EngineCredentials, timeoutMs: number, members?: readonly ServerAddress[]): Promise<void> => {
  // A one-time event due now would fail and never run again.
  await session.query('SET GLOBAL event_scheduler = OFF');
  await endClients(session, credentials, { mayRefuse: true });
  // Waits for commits in progress and for table locks.
  await session.query(`SET SESSION lock_wait_timeout = ${Math.max(1, Math.floor(timeoutMs / 1000))}`);
  await session.query(session.dialect.refuseWrites, [], timeoutMs + 1_000);
  await endClients(session, credentials, { mayRefuse: true });
  const { position } = await readState(session);
  // A capture tool may register as a replica, with any address.
  const replicas = await withoutReaders(session, credentials, () => connectedReplicas(session));
  await Promise.all(amongMembers(replicas, members).map(({ reachedAt }) => confirm(session, reachedAt, position, credentials, timeoutMs)));
};

const becomeFenced = async (server: Server, node: EngineNode, role: Role, session: Session): Promise<void> => {
  const fenced: Role = { role: 'fenced', ...lasting(role) };
  await server.saveRole(node, fenced);
  await applyRole(session, fenced);
};

/** Accounts of the server's own threads and of unauthenticated connections. */
const SERVERS_OWN = ['system user', 'event_scheduler', 'unauthenticated user'];

type OwnAccounts = Record<'superuser' | 'replication', { readonly user: string }>;

/** The commands of replicas, of the group's other members, and of the server's own threads. */
const OF_SERVERS = /^(?:Binlog Dump|Group Replic|Daemon$)/;

/** Ends every connection but our own accounts' and the replicas': clients come back through the endpoint. With `mayRefuse`, throws WaitsForRoom. */
export const endClients = async (session: Session, { superuser, replication }: OwnAccounts, { mayRefuse = false } = {}): Promise<void> => {
  const spared = [...SERVERS_OWN, superuser.user, replication.user];
  const clients = (await listConnections(session)).filter(({ user, command }) => !spared.includes(user) && !OF_SERVERS.test(command));
  if (mayRefuse) await refuseWhileWaitingForRoom(session, clients);
  for (const { id } of clients) await killConnection(session, id);
};

/** Ends the sessions in which a driver that was paused could still tell the server that it is the primary. */
export const endOtherDrivers = async (session: Session, { superuser }: EngineCredentials): Promise<void> => {
  const [own] = await session.query('SELECT CONNECTION_ID() AS id');
  const others = (await listConnections(session)).filter(({ id, user }) => user === superuser.user && id !== Number(own?.['id']));
  for (const { id } of others) await killConnection(session, id);
};

/** Undoes `fence`. Returns when the node accepts writes. */
export const unfence = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const role = await roleOf(node);
  if (role === undefined || role.role === 'replica') throw new WrongNodeState(node.name, 'it is not a fenced primary.');
  if (role.role === 'primary' && (await resumeOnFullDisk(server, node, credentials))) return;
  await server.start(node, credentials);
  await promote(server, node, credentials);
};

/** Undoes a fence that a full disk has stopped before the server became read-only. Returns false in any other case. */
const resumeOnFullDisk = async ({ dialect }: Server, node: EngineNode, { superuser }: EngineCredentials): Promise<boolean> => {
  try {
    return await withSession(dialect, node, superuser, async (session) => {
      if (!(await lacksOnlyRoom(session, node.machine))) return false;
      await session.query('SET GLOBAL event_scheduler = ON');
      return true;
    });
  } catch (error) {
    if (!isConnectionProblem(error)) throw error;
    return false;
  }
};

/** Waits until the node has applied everything up to the position. */
export const waitForPosition = async (dialect: Dialect, node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  let seen = 'nothing';
  await withSession(dialect, node, credentials.superuser, (session) =>
    waitFor(
      async () => {
        const state = await readState(session);
        seen = state.position;
        return dialect.hasReached(state.applied, position) ? true : undefined;
      },
      { timeoutMs, onTimeout: () => new ReplicaNotReady(node.name, `it reached only ${seen} instead of ${position} within ${timeoutMs} ms.`) },
    ),
  );
};

const TOOL_TIMEOUT_MS = 30_000;
const IN_FORCE_TIMEOUT_MS = 15_000;

/**
 * Writes the certificate files and reloads them over the local socket, which also works after the certificate has expired. A MariaDB server started
 * without a certificate needs a restart to load one: a replica is restarted, and a primary gets its certificate once it is a replica.
 */
export const certify = async (server: Server, node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> => {
  const certified = await writeIdentity(node, identity);
  const role = await roleOf(node);
  if (credentials === undefined || role === undefined) return true;
  await server.saveRole(certified, role);
  if (!(await server.isRunning(node))) return true;
  const { dialect } = server;
  if (!(await dialect.takesCertificate(async (sql) => askOnMachine(server, node, credentials, sql)))) {
    if (role.role !== 'replica') return false;
    await server.stopCleanly(node, credentials, TOOL_TIMEOUT_MS);
    await server.start(certified, credentials);
  }
  await reloadCertificate(server, certified, identity, credentials);
  if (role.isStandby) return true;
  if (role.role === 'primary') await withSession(dialect, certified, credentials.superuser, (session) => refuseClear(session, certified, credentials));
  return true;
};

/** Has the running server read those files, and waits until it shows the certificate. */
export const reloadCertificate = async (server: Server, node: EngineNode, identity: ServerIdentity, credentials: EngineCredentials): Promise<void> => {
  await askOnMachine(server, node, credentials, server.dialect.reloadCertificate(pathOn(node, CERTIFICATE_FILES.identity), pathOn(node, CERTIFICATE_FILES.authority)));
  await waitUntilShown(server.dialect, node, identity, credentials);
};

const askOnMachine = async (server: Server, node: EngineNode, { superuser: login }: EngineCredentials, sql: string): Promise<string> => {
  const program = await server.program(node, server.dialect.clientProgram);
  // The socket path is limited to 107 bytes, so it is relative to the directory where commands run.
  const argv = [program, '--no-defaults', '--protocol=socket', `--socket=${LAYOUT.data}/server.sock`, `--user=${login.user}`, '--batch', '--skip-column-names'] as const;
  const options = server.dialect.socketOptions.map((option) => `--${option}`);
  return (await node.machine.run({ argv: [...argv, ...options], env: { MYSQL_PWD: login.password }, stdin: sql, timeoutMs: TOOL_TIMEOUT_MS })).stdout.trim();
};

/** Reconnects for each check, because a session keeps the certificate that it started with. */
const waitUntilShown = async (dialect: Dialect, node: EngineNode, { certificate }: ServerIdentity, { superuser }: EngineCredentials): Promise<void> => {
  const until = Date.parse(new X509Certificate(certificate).validTo);
  const isShown = (session: Session): Promise<boolean> => session.query("SHOW STATUS LIKE 'Ssl_server_not_after'").then(([row]) => Date.parse(row?.['Value'] ?? '') === until);
  await waitFor(async () => ((await withSession(dialect, node, superuser, isShown)) ? true : undefined), {
    timeoutMs: IN_FORCE_TIMEOUT_MS,
    intervalMs: 50,
    onTimeout: () => new SettingNotInForce(node.name, `it is not serving its new certificate after ${IN_FORCE_TIMEOUT_MS} ms.`),
  });
};

/** The statements that require TLS for the application and the administrator. None on nodes with a loopback address. */
export const refusingClear = (node: EngineNode, { application, administrator }: EngineCredentials): string[] => {
  if (node.onlyEncrypted !== true || isOnLoopback(node)) return [];
  return [application.user, ...(administrator === undefined ? [] : [administrator.username])].map((user) => `ALTER USER IF EXISTS ${escape(user)}@'%' REQUIRE SSL`);
};

export const refuseClear = async (session: Session, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  for (const statement of refusingClear(node, credentials)) await session.query(statement);
};
