import { createHash } from 'node:crypto';
import {
  CommandFailed, isDigestName, type Configured, type EngineCredentials, type EngineNode, type LoginWithOwnPassword, MIB, type NodeSettings, type PasswordLogin, type ServerSize,
} from '@holdfast/domain';
import { escape } from 'mysql2';
import { checkRestored } from '../kit/backup-workspace.js';
import { EngineNodeError, LOG_TAIL_LINES, ServerDidNotStart, StopTimedOut, WrongNodeState } from '../kit/node-errors.js';
import { waitFor, whileWriting } from '@holdfast/infra/waiting';
import { ensureUsers, renderAccounts } from './accounts.js';
import { closeCheckAccount } from './check-account.js';
import { installComponents, tryToInstallComponents } from './components.js';
import type { Dialect, Setting } from './dialect.js';
import { adminPortOf, KEPT_DEFAULTS_FILE, LAYOUT, pathOn, pathsOf, roleOf, SERVICE, type Role, type ServerPaths } from './layout.js';
import { DEFAULTS, setParameters } from './parameters.js';
import { applyBeforeStop } from './relay-log.js';
import { errorCode, isConnectionProblem, withSession, type Session } from './session.js';
import { AFTER_SLOW_STOP, shutDown, timeSince } from './shutdown.js';
import { renderTuning } from './sizes.js';
import { bufferPoolBytes } from './spec/tuning.js';
import { readState, type ReplicationState } from './state.js';
import { awaitTimeZones, loadTimeZones } from './time-zones.js';
import { dismissWaitingClients, writeStopScript } from './waiting-commits.js';

/** Startup fails if the server keeps exiting for this long. */
const GONE_TIMEOUT_MS = 60_000;
const START_POLL_MS = 20;
const TOOL_TIMEOUT_MS = 120_000;
/** Servers have been seen to ignore a shutdown request for minutes. Used only for a server that has no clients. */
const KILL_AFTER_MS = 15_000;

export const waitsForReplicas = (role: Role | undefined): boolean => role?.role === 'primary' && role.requiredAcks > 0;

/** True if the role cannot be read, as when the data disk is missing: that must not keep a server from being halted. */
const mayWaitForReplicas = (node: EngineNode): Promise<boolean> =>
  roleOf(node).then(
    (role) => role === undefined || waitsForReplicas(role),
    () => true,
  );

const hasService = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(SERVICE)).state !== 'absent';

/** The server of one node: its programs, files and service. */
export class Server {
  /** Programs do not move while this process lives. */
  private readonly programs = new Map<string, string>();

  constructor(readonly dialect: Dialect) {}

  async install(node: EngineNode): Promise<string> {
    const { binDirectory } = await node.machine.ensureSoftware(this.dialect.software, node.engineVersion);
    this.programs.set(`${node.machine.id} ${node.engineVersion}`, binDirectory);
    return binDirectory;
  }

  async program(node: EngineNode, name: string): Promise<string> {
    return `${this.programs.get(`${node.machine.id} ${node.engineVersion}`) ?? (await this.install(node))}/${name}`;
  }

  /** Writes the role, then the configuration derived from it. Takes effect at the next start. */
  async saveRole(node: EngineNode, role: Role): Promise<void> {
    const { machine } = node;
    const { bind: address, peers: announced } = machine.addresses;
    const config = renderConfig(this.dialect, { ...node, address, announced, paths: pathsOf(node), encrypts: node.authority !== undefined, role });
    await machine.writeFile(LAYOUT.role, JSON.stringify(role), { mode: 0o600 });
    await machine.writeFile(LAYOUT.config, config, { mode: 0o600 });
  }

  /** Makes an empty data directory, unless the node was filled from a backup. */
  async initialise(node: EngineNode): Promise<void> {
    const { machine } = node;
    if (await checkRestored(node)) return;
    await machine.removePath(LAYOUT.data);
    await machine.run({ argv: ['mkdir', '-m', '700', pathOn(node, LAYOUT.data)], timeoutMs: TOOL_TIMEOUT_MS });
    await this.dialect.initialise(this, node);
  }

  /** Starts the server in its saved role. Returns when it accepts connections. */
  async start(node: EngineNode, credentials: EngineCredentials, signal?: AbortSignal): Promise<void> {
    if (await node.machine.fileExists(LAYOUT.unfinished)) throw new WrongNodeState(node.name, 'its copy of the data is incomplete.');
    const role = await roleOf(node);
    if (role === undefined) throw new WrongNodeState(node.name, 'it has no data directory yet.');
    await node.machine.writeFile(LAYOUT.accounts, `${renderAccounts(this.dialect, credentials)}${this.dialect.checkAccount(credentials)}`, { mode: 0o600 });
    // Rewrite the role and the configuration: an interrupted call may have left them inconsistent.
    await this.saveRole(node, role);
    await this.guardShutdown(node, credentials);
    await node.machine.ensureService({ name: SERVICE, argv: [await this.program(node, this.dialect.serverProgram), `--defaults-file=${pathOn(node, LAYOUT.config)}`], stopSignal: 'SIGTERM' });
    await this.waitUntilAccepting(node, credentials, signal);
    // An interrupted stop may have left it on.
    if (this.acknowledgesAtShutdown(role)) await withSession(this.dialect, node, credentials.superuser, (session) => session.query('SET GLOBAL offline_mode = 0'));
  }

  async guardShutdown(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    if (this.dialect.software === 'mysql') await writeStopScript(node, await this.program(node, this.dialect.clientProgram), credentials);
  }

  private acknowledgesAtShutdown(role: Role | undefined): boolean {
    return this.dialect.software === 'mysql' && waitsForReplicas(role);
  }

  /** Keeps a stop from breaking the promise of synchronous replication. */
  async prepareStop(node: EngineNode, { superuser }: EngineCredentials): Promise<void> {
    const role = (await this.isRunning(node)) ? await roleOf(node) : undefined;
    if (role?.standby !== undefined) return;
    if (role?.role !== 'replica' && !this.acknowledgesAtShutdown(role)) return;
    const prepare = role?.role === 'replica' ? applyBeforeStop : dismissWaitingClients;
    try {
      await withSession(this.dialect, node, superuser, (session) => prepare(session, node));
    } catch (error) {
      // A server that hangs, or whose certificate has expired or whose disk is full, must still be stoppable.
      if (!(error instanceof EngineNodeError) && errorCode(error) !== 'ENOSPC') throw error;
    }
  }

  private async waitUntilAccepting(node: EngineNode, credentials: EngineCredentials, signal?: AbortSignal): Promise<void> {
    const failure = async (): Promise<Error> => new ServerDidNotStart(node.name, 'it is not accepting connections.', await this.logTail(node));
    let seenAt = performance.now();
    await waitFor(
      async () => {
        if ((await this.look(node, credentials)) !== undefined) return true;
        if (await this.isRunning(node)) seenAt = performance.now();
        if (performance.now() - seenAt > GONE_TIMEOUT_MS) throw await failure();
        return undefined;
      },
      { ...whileWriting(node.machine, LAYOUT.data), intervalMs: START_POLL_MS, onTimeout: failure, ...(signal && { signal }) },
    );
  }

  /** Returns undefined while the server is unreachable. */
  async look(node: EngineNode, credentials: EngineCredentials): Promise<ReplicationState | undefined> {
    try {
      return await withSession(this.dialect, node, credentials.superuser, readState);
    } catch (error) {
      if (isConnectionProblem(error)) return undefined;
      throw error;
    }
  }

  async isRunning(node: EngineNode): Promise<boolean> {
    return (await node.machine.serviceStatus(SERVICE)).state === 'running';
  }

  /** A shutdown cannot be cancelled, so a server that has not stopped when `shutDown` gives up is killed and restarted. */
  async stopCleanly(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, patience?: 'while-flushing', signal?: AbortSignal): Promise<void> {
    const startedAt = performance.now();
    try {
      if (await hasService(node)) await shutDown(node.machine, timeoutMs, patience, signal);
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error;
      const waited = timeSince(startedAt);
      const logTail = await this.logTail(node);
      await this.stopInAnyCase(node);
      await this.start(node, credentials);
      throw new StopTimedOut(node.name, `it did not stop in ${waited}; it was restarted and is serving again. ${AFTER_SLOW_STOP}`, logTail);
    }
  }

  async stopInAnyCase(node: EngineNode): Promise<void> {
    if (await hasService(node)) await node.machine.stopService(SERVICE, { timeoutMs: KILL_AFTER_MS, killAfterTimeout: true });
  }

  /** Kills what may be a synchronous primary: a shutdown, like switching semi-sync off, could acknowledge the commits that still wait for a replica. */
  async halt(node: EngineNode): Promise<void> {
    if (!(await this.isRunning(node)) || !(await mayWaitForReplicas(node))) return this.stopInAnyCase(node);
    await node.machine.stopService(SERVICE, { timeoutMs: KILL_AFTER_MS, killAfterTimeout: true, signal: 'SIGKILL' });
  }

  logTail(node: EngineNode): Promise<string[]> {
    return node.machine.serviceLog(SERVICE, LOG_TAIL_LINES);
  }
}

/** Applies the role's settings to a running server. */
export const applyRole = (session: Session, role: Role): Promise<void> =>
  session.dialect.exclusively(session, async () => {
    for (const [name, value] of session.dialect.roleSettings(role)) await session.query(`SET GLOBAL ${name} = ${value}`);
  });

/** Sets parameters on this node, and users and passwords if it is the primary. No parameter that users may set needs a restart. */
export const configure = async (server: Server, node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> => {
  const role = await roleOf(node);
  if (role === undefined) throw new WrongNodeState(node.name, 'it has no data yet.');
  // The configuration of an earlier version does not include the file of parameters.
  await server.saveRole(node, role);
  await server.guardShutdown(node, credentials);
  return configureServer(server.dialect, node, settings, credentials, role.role === 'primary' && !role.isStandby);
};

/** @param keepsUsers whether this server creates the users for the whole cluster */
export const configureServer = (
  dialect: Dialect,
  node: EngineNode,
  { parameters = {}, resetPasswords = [] }: NodeSettings,
  credentials: EngineCredentials,
  keepsUsers: boolean,
): Promise<Configured> =>
  withSession(dialect, node, credentials.superuser, async (session) => {
    const isGalera = await isGaleraMember(session);
    // In a session of its own, which logs nothing.
    await withSession(dialect, node, credentials.superuser, (unlogged) => closeCheckAccount(unlogged, node, credentials, isGalera));
    const lacking = await tryToInstallComponents(session);
    const loadsZones = keepsUsers || isGalera;
    const hasZones = !loadsZones || (await loadTimeZones(session));
    if (!loadsZones) await awaitTimeZones(session, parameters['time_zone'] ?? 'SYSTEM');
    await setParameters(session, node, parameters);
    const notice = [lacking, !hasZones && NO_ZONES].filter(Boolean).join(' ');
    const told = notice === '' ? {} : { notice };
    if (!keepsUsers) return { restartNeeded: [], changedPasswords: [], ...told };
    await ensureUsers(session, credentials);
    const logins = loginsOf(credentials);
    for (const [kind, login] of logins) if (resetPasswords.includes(kind)) await session.query(`ALTER USER ${escape(login.user)}@'%' ${dialect.identifiedBy(login, credentials)}`);
    const changedPasswords: LoginWithOwnPassword[] = [];
    for (const [kind, login] of logins) if (!(await isLetIn(dialect, node, login))) changedPasswords.push(kind);
    return { restartNeeded: [], changedPasswords, ...told };
  });

const NO_ZONES = 'The servers have no named time zones: install the package tzdata where the worker runs, and configure the cluster again.';

/** Galera replicates only InnoDB tables, and MariaDB keeps its time zones in others. */
const isGaleraMember = async (session: Session): Promise<boolean> =>
  session.dialect.software === 'mariadb' && (await session.query('SELECT @@global.wsrep_on AS is_on'))[0]?.['is_on'] === '1';

/** Gives the first server of a cluster what applications expect of it. The others get that with their copies. */
export const prepareForUsers = async (session: Session, credentials: EngineCredentials): Promise<void> => {
  await installComponents(session);
  await loadTimeZones(session);
  await ensureUsers(session, credentials);
};

export const loginsOf = ({ application, administrator }: EngineCredentials): (readonly [LoginWithOwnPassword, PasswordLogin])[] => [
  ['application', application],
  ...(administrator === undefined ? [] : [['administrator', { user: administrator.username, password: administrator.password }] as const]),
];

const isLetIn = async (dialect: Dialect, node: EngineNode, { user, password }: PasswordLogin): Promise<boolean> => {
  try {
    await withSession(dialect, node, { user, password }, (session) => session.query('SELECT 1'));
    return true;
  } catch (error) {
    if (errorCode(error) === 'ER_ACCESS_DENIED_ERROR') return false;
    throw error;
  }
};

/** Binary log retention, for replicas that are down. */
export const LOG_DAYS = 3;
/** The largest value of `max_allowed_packet`. A primary has it while a migration writes to it, since a row takes up to three times its size in a statement. */
export const PACKET_BYTES_MAX = 1024 * MIB;

/** Ends the session of a vanished client after 30 s, which frees its locks. MySQL has only the kernel's settings, which its package recipe lowers. */
const KEEPALIVES: readonly Setting[] = [['tcp_keepalive_time', '10'], ['tcp_keepalive_interval', '5'], ['tcp_keepalive_probes', '4']];

export interface ServerSource extends ServerSize {
  readonly address: string;
  /** Where other nodes reach the server, if not at `address`. */
  readonly announced?: string;
  readonly port: number;
  readonly paths: ServerPaths;
  /** Whether the server has a certificate. */
  readonly encrypts?: boolean;
}

export interface NamedServer {
  readonly name: string;
  readonly machine: { readonly id: string };
}

export interface ConfigSource extends ServerSource, NamedServer {
  readonly role: Role;
}

/**
 * A number of 32 bits, never 0: servers of a cluster must differ in it, and from the source of a migration, which may have the same numbered name.
 * Nodes of earlier releases keep the number that their name gave them.
 */
export const serverIdOf = ({ name, machine }: NamedServer): number =>
  createHash('sha256').update(isDigestName(name) ? name : machine.id).digest().readUInt32BE(0) || 1;

export { bufferPoolBytes };

export const lines = (settings: readonly Setting[]): string => settings.map((setting) => `${setting.join('=')}\n`).join('');

/** Settings of every server, whatever its role. */
export const renderServer = (dialect: Dialect, { address, port, memoryBytes, paths, encrypts = false }: ServerSource): string =>
  `# Written by Holdfast.\n[${dialect.serverProgram}]\n${lines([
    ['datadir', paths.data],
    ['tmpdir', paths.temporary],
    ['bind_address', address],
    ['port', String(port)],
    ...dialect.adminSettings(address, adminPortOf(port)),
    // Relative to the data directory: a socket path is limited to 107 bytes.
    ['socket', 'server.sock'],
    ['pid_file', 'server.pid'],
    ...(encrypts ? [['ssl_cert', paths.identity] as const, ['ssl_key', paths.identity] as const, ['ssl_ca', paths.authority] as const] : []),
    ['skip_name_resolve', '1'],
    // Otherwise CREATE TABLE could put its file anywhere, even in another server's data directory. MySQL disables this by default.
    ...(dialect.software === 'mariadb' ? [['symbolic_links', '0'] as const] : []),
    ...(dialect.software === 'mariadb' ? KEEPALIVES : []),
    ...Object.entries(DEFAULTS),
    ['innodb_buffer_pool_size', String(bufferPoolBytes(memoryBytes))],
    ['innodb_flush_log_at_trx_commit', '1'],
  ])}${dialect.software === 'mariadb' ? `!include ${paths.data}/${KEPT_DEFAULTS_FILE}\n` : ''}`;

/** Settings of a server that replicates, which both dialects know. */
const replication = ({ software }: Dialect, { name, machine, address, announced = address, port, paths, role }: ConfigSource): readonly Setting[] => [
  ['init_file', paths.accounts],
  ['sync_binlog', '1'],
  ['server_id', String(role.serverId ?? serverIdOf({ name, machine }))],
  ['report_host', announced],
  ['report_port', String(port)],
  ['log_bin', 'binlog'],
  ['binlog_expire_logs_seconds', String(LOG_DAYS * 24 * 60 * 60)],
  ['relay_log', 'relay'],
  ['relay_log_recovery', '1'],
  ...(role.standby?.isSteered ? [[software === 'mysql' ? 'skip_replica_start' : 'skip_slave_start', '1'] as const] : []),
  // Otherwise MySQL 9.7 logs the rows that a cascade updates before their parent, and 8.4 stops with error 1452.
  ...(role.hasWayBack ? [['loose_innodb_native_foreign_keys', 'ON'] as const] : []),
  ...(role.isClosed ? [['max_allowed_packet', String(PACKET_BYTES_MAX)] as const] : []),
];

/** The last line of a configuration: the last value of a setting counts. Servers pass over an included file that is not there. */
export const includeParameters = ({ paths }: ServerSource): string => `!include ${paths.parameters}\n`;

const renderConfig = (dialect: Dialect, source: ConfigSource): string =>
  `${renderServer(dialect, source)}${lines([...replication(dialect, source), ...dialect.settings(source.memoryBytes), ...dialect.roleSettings(source.role)])}` +
  `${renderTuning(dialect, source, 'primary-replica')}${includeParameters(source)}`;
