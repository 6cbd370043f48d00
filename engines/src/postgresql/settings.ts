import { X509Certificate } from 'node:crypto';
import {
  type Configured, type EngineCredentials, type EngineNode, messageOf, type NodeSettings, type ServerIdentity, type SyncPolicy,
} from '@holdfast/domain';
import { isOfOtherVersions } from './spec/parameters.js';
import { namesIn } from './spec/parameter-values.js';
import { isOnLoopback, ServerNotProven, writeIdentity } from '../kit/connection-checks.js';
import { ParameterRefused, SettingNotInForce } from '../kit/node-errors.js';
import { waitFor } from '@holdfast/infra/waiting';
import { renderSyncConfig, synchronousStandbyNames } from './configuration.js';
import { loadLibrariesOf, protectSuperuser } from './extensions/settings.js';
import { withKeptSession } from './kept-session.js';
import { LAYOUT, majorOf, pathOn, SERVICE } from './layout.js';
import { resetLogin, usersWithOtherPassword } from './passwords.js';
import { isInRecovery, TOOL_TIMEOUT_MS, type Server } from './server.js';
import { resetLimits, restartsOf } from './settings-limits.js';
import { pendingRestartOf } from './settings-pending.js';
import { inEachDatabase, isConnectionProblem, oneRow, OWNED_RELOADABLE, quoteIdentifier, quoteLiteral, resetOwnedSettings, withSession, type Session } from './sql.js';
import { ensureAdministratorFunctions, ensureDatabase, ensureUsers, userOf } from './users.js';
import { extensionOfParameter } from './spec/extensions.js';
import { whyClosed } from './spec/parameters.js';

const IN_FORCE_TIMEOUT_MS = 15_000;

/** Groups of the manual's chapter "Server Configuration", as pg_settings names them, whose parameters are for users. */
const OPEN_CATEGORIES =
  /^(?:Autovacuum|Client Connection Defaults \/ (?:Locale and Formatting|Statement Behavior)|Connections and Authentication \/ TCP Settings|Lock Management|Query Tuning|Reporting and Logging \/ (?:What|When) to Log|Resource Usage|Statistics|Vacuuming|Write-Ahead Log \/ (?:Checkpoints|Settings))/;
const FURTHER_OPEN_PARAMETERS =
  /^(?:max_connections|max_wal_senders|hot_standby_feedback|max_slot_wal_keep_size|max_standby_.*|track_commit_timestamp|(?:pg_stat_statements|plpgsql|timescaledb)\..*)$/;

/** On a node that is behind on purpose, it would keep the source from removing dead rows. */
export const FEEDBACK = 'hot_standby_feedback';
export const isLate = ({ standby }: EngineNode): boolean => (standby?.delayMs ?? standby?.stopAt) !== undefined;

/**
 * Applies configuration files, parameters, users and privileges to a running node, changing only what differs.
 * Everything that a reload can change is in effect on return.
 */
export const configure = async (server: Server, node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> => {
  // A reset stays recorded when the cluster changes its version.
  const parameters = Object.entries({ ...settings.parameters, ...(isLate(node) && { [FEEDBACK]: null }) }).filter(([name, value]) => value !== null || !isOfOtherVersions(name, node.engineVersion));
  const forNextStart = await withSession(node, credentials.superuser, async (session) => {
    const found: string[] = [];
    await loadLibrariesOf(session, node, Object.keys(settings.parameters ?? {}));
    for (const [name, value] of parameters) if (await isNewForNextStart(node, session, name, value)) found.push(`${name}=${value}`);
    return found;
  });
  if (forNextStart.length > 0) await refuseUnlessItStarts(server, node, forNextStart);
  await server.writeConfiguration(node, credentials, (await node.machine.fileExists(LAYOUT.sharedConfig)) ? undefined : node);
  await resetLimits(node, settings.parameters ?? {});
  const isPrimary = await withSession(node, credentials.superuser, async (session) => !(await isInRecovery(session)));
  if (isPrimary) await prepareForUsers(server, node, credentials);
  return withSession(node, credentials.superuser, async (session) => {
    if (isPrimary && typeof settings.parameters?.['transaction_timeout'] === 'string') await exemptFromTransactionTimeout(session, credentials);
    await loadLibrariesOf(session, node, Object.keys(settings.parameters ?? {}));
    for (const [name, value] of parameters) await setParameter(node, session, name, value);
    for (const login of isPrimary ? (settings.resetPasswords ?? []) : []) await resetLogin(session, credentials, login);
    await reloadAndWait(node, session);
    return { ...(await restartsOf(server, node, session)), changedPasswords: await usersWithOtherPassword(session, credentials) };
  });
};

/**
 * Reports whether the value has changed and needs a restart. Uses pg_settings: names are case-insensitive, and parameters differ between versions.
 *
 * @throws ParameterRefused when users may not set the parameter; they may still reset it to Holdfast's value
 */
const isNewForNextStart = async (node: EngineNode, session: Session, name: string, value: string | null): Promise<boolean> => {
  const [found] = await session.query<{ name: string; category: string; context: string; before: string | null }>(
    `select name, category, context, (select setting from pg_file_settings as file
                                      where file.name = pg_settings.name and sourcefile like '%/postgresql.auto.conf' order by seqno desc limit 1) as before
     from pg_settings where lower(name) = lower($1)`,
    [name],
  );
  if (!found && extensionOfParameter(name)?.isPreloaded === true && (await pendingRestartOf(session)).includes('shared_preload_libraries')) {
    throw new ParameterRefused(node.name, `it has not loaded the extension of ${name} yet. First run ./holdfast clusters configure CLUSTER --restart`);
  }
  if (!found) throw new ParameterRefused(node.name, `PostgreSQL ${majorOf(node.engineVersion)} has no parameter ${name}.`);
  const isOpen = OPEN_CATEGORIES.test(found.category) || FURTHER_OPEN_PARAMETERS.test(found.name) || extensionOfParameter(found.name, node.extensions) !== undefined;
  const why = whyClosed(found.name, value) ?? (isOpen || value === null ? undefined : `${name} is managed by Holdfast and cannot be changed.`);
  if (why !== undefined) throw new ParameterRefused(node.name, why);
  return value !== null && found.context === 'postmaster' && found.before !== value;
};

/**
 * Allocates what a starting server would, in a scratch directory, and exits. initdb uses `--check` in the same way to probe a machine's limits.
 * The address space is limited because operating systems overcommit memory.
 */
const TRY_TO_START = `
trap 'rm -rf start-check' EXIT
rm -rf start-check && mkdir -m 700 start-check start-check/pg_notify && cp ${LAYOUT.data}/PG_VERSION ${LAYOUT.data}/postgresql.auto.conf start-check || exit
ulimit -v "$1" && shift && "$@"`;
const HAS_CHECK_SINCE = 15;
/** What the program itself and its libraries take of the address space; less than 200 MB were seen. */
const PROGRAM_BYTES = 512 * 1024 ** 2;

/** Tests the settings first: a server that does not start cannot run ALTER SYSTEM to correct them. */
const refuseUnlessItStarts = async (server: Server, node: EngineNode, settings: readonly string[]): Promise<void> => {
  const { machine } = node;
  const { memoryTotalBytes } = await machine.metrics();
  const { exitCode, stderr } = await machine.exec({
    argv: [
      ...(['sh', '-c', TRY_TO_START, 'sh', String(Math.floor((memoryTotalBytes + PROGRAM_BYTES) / 1024))] as const),
      ...[await server.program(node, 'postgres'), ...(majorOf(node.engineVersion) >= HAS_CHECK_SINCE ? ['--check'] : ['--boot', '-x0'])],
      ...['-D', 'start-check', '-c', `config_file=${pathOn(node, LAYOUT.config)}`],
      ...settings.flatMap((setting) => ['-c', setting]),
    ],
    timeoutMs: TOOL_TIMEOUT_MS,
  });
  if (exitCode === 0) return;
  const reason = /FATAL: +(.*)/.exec(stderr)?.[1] ?? stderr.trim();
  throw new ParameterRefused(node.name, `PostgreSQL would not start again on this machine with ${settings.join(', ')}: ${reason}`);
};

/** The driver's connections turn the other timeouts off themselves. Servers before 17 would refuse a connection that names this one. */
const exemptFromTransactionTimeout = async (session: Session, { superuser, replication }: EngineCredentials): Promise<void> => {
  for (const { user } of [superuser, replication]) await session.query(`alter role ${quoteIdentifier(user)} set transaction_timeout = 0`);
};

/** The open parameters whose elements ALTER SYSTEM quotes (GUC_LIST_QUOTE): one literal would become one name, commas and all. */
const QUOTED_LISTS = ['search_path', 'temp_tablespaces'];

const literalsOf = (name: string, value: string): string =>
  ((QUOTED_LISTS.includes(name) ? namesIn(value) : undefined) ?? [value]).map(quoteLiteral).join(', ');

/** ALTER SYSTEM validates the value before storing it. Copies of the node inherit the setting. */
const setParameter = async (node: EngineNode, session: Session, name: string, value: string | null): Promise<void> => {
  try {
    await session.query(value === null ? `alter system reset ${quoteIdentifier(name)}` : `alter system set ${quoteIdentifier(name)} = ${literalsOf(name, value)}`);
  } catch (error) {
    if (isConnectionProblem(error)) throw error;
    throw new ParameterRefused(node.name, `PostgreSQL rejected ${name} = ${value ?? 'default'}: ${messageOf(error)}`);
  }
};

/** Users, the application's database, and what the administrator may use in each database. */
export const prepareForUsers = async ({ flavour }: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { superuser, application } = credentials;
  const administrator = userOf(credentials, 'administrator');
  const major = majorOf(node.engineVersion);
  await withSession(node, superuser, async (session) => {
    await ensureUsers(session, credentials, major);
    await protectSuperuser(session, node, credentials);
    // The view shows the statements of all databases.
    await session.query('create extension if not exists pg_stat_statements schema public');
    // Before version 15, any user could create objects in template1, and so in every database created later.
    await session.query('revoke connect on database template1 from public');
    await ensureDatabase(session, application);
  });
  // Includes the template, and so every database created from it later.
  if (administrator) await inEachDatabase(node, superuser, (session) => ensureAdministratorFunctions(session, administrator, major), { atOnce: 3 });
  if (flavour.extensions.length === 0) return;
  await withSession(node, { ...superuser, database: application.database }, async (session) => {
    // Only a superuser may make an extension that the server preloads; replicas get it with the rest of the database.
    for (const name of flavour.extensions) await session.query(`create extension if not exists ${quoteIdentifier(name)} schema public`);
  });
};

/** Resets ALTER SYSTEM overrides of the driver's settings, then reloads the configuration. */
export const reloadConfiguration = async (session: Session): Promise<void> => {
  await resetOwnedSettings(session, OWNED_RELOADABLE);
  await session.query('select pg_reload_conf()');
};

export const waitUntilInForce = async (node: EngineNode, session: Session, setting: string, expected: string): Promise<void> => {
  await waitFor(
    async () => {
      const { value } = await oneRow<{ value: string }>(session, 'select current_setting($1) as value', [setting]);
      return value === expected ? true : undefined;
    },
    {
      timeoutMs: IN_FORCE_TIMEOUT_MS,
      onTimeout: () => new SettingNotInForce(node.name, `it did not apply ${setting} within ${IN_FORCE_TIMEOUT_MS} ms.`),
    },
  );
};

/** Returns when this session, and so every new session, has reloaded the configuration. */
export const reloadAndWait = async (node: EngineNode, session: Session): Promise<void> => {
  const loadedAt = async (): Promise<string> => (await oneRow<{ at: string }>(session, 'select pg_conf_load_time()::text as at')).at;
  const before = await loadedAt();
  await reloadConfiguration(session);
  await waitFor(async () => ((await loadedAt()) === before ? undefined : true), {
    timeoutMs: IN_FORCE_TIMEOUT_MS,
    onTimeout: () => new SettingNotInForce(node.name, `it did not reload its configuration within ${IN_FORCE_TIMEOUT_MS} ms.`),
  });
};

/** Sets which replicas must confirm a commit, and returns when that is in effect. On a replica, it takes effect at promotion. */
export const setSyncPolicy = async (node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void> => {
  const names = synchronousStandbyNames(policy);
  await node.machine.writeFile(LAYOUT.syncConfig, renderSyncConfig(policy), { mode: 0o600 });
  await withKeptSession(node, credentials.superuser, async (session) => {
    await reloadConfiguration(session);
    await waitUntilInForce(node, session, 'synchronous_standby_names', names);
    if (await isInRecovery(session)) return;
    const members = policy.required === 0 ? [] : [...policy.among];
    await waitFor(
      async () => {
        // Each WAL sender applies the setting independently, so wait until all report it.
        const different = await session.query(
          `select application_name from pg_stat_replication
           where state = 'streaming' and (sync_state = 'quorum') is distinct from (application_name = any($1))`,
          [members],
        );
        return different.length === 0 ? true : undefined;
      },
      {
        timeoutMs: IN_FORCE_TIMEOUT_MS,
        onTimeout: () => new SettingNotInForce(node.name, 'its WAL senders did not apply the synchronous replication setting.'),
      },
    );
  });
};

/**
 * Incremental backups need the WAL summarizer. It runs only on nodes that backups are taken from, because it can do harm: a promotion waits
 * for it, and while it cannot read a segment, all later WAL is kept without a limit. Without it, the next backup is a full one.
 */
const SUMMARIZES_SINCE = 17;

const canSummarize = (node: EngineNode): boolean => majorOf(node.engineVersion) >= SUMMARIZES_SINCE;

/** Reports whether the summarizer runs. It is not started while a segment renamed by a promotion remains: it would be stuck there. */
export const startSummarizer = async (node: EngineNode, session: Session): Promise<boolean> => {
  if (!canSummarize(node) || (await stopStuckSummarizer(node, session))) return false;
  if (await isSummarizing(node, session)) return true;
  if ((await session.query(`select from pg_ls_waldir() where name like '%.partial'`)).length > 0) return false;
  await turn(node, session, 'on');
  return true;
};

export const stopSummarizer = async (node: EngineNode, session: Session): Promise<void> => {
  if (await isSummarizing(node, session)) await turn(node, session, 'off');
};

export const STUCK_SUMMARIZER = `select 1 from pg_get_wal_summarizer_state(), pg_control_checkpoint()
  where current_setting('summarize_wal')::boolean and pending_lsn > '0/0'
    and redo_lsn - pending_lsn > greatest(pg_size_bytes(current_setting('max_slot_wal_keep_size')), pg_size_bytes(current_setting('max_wal_size')))`;

/** Stops the summarizer if it retains more WAL than a slot may. Reports whether it was stopped. */
export const stopStuckSummarizer = async (node: EngineNode, session: Session): Promise<boolean> => {
  if (!canSummarize(node)) return false;
  const stuck = await session.query(STUCK_SUMMARIZER);
  if (stuck.length > 0) await turn(node, session, 'off');
  return stuck.length > 0;
};

export const isSummarizing = async (node: EngineNode, session: Session): Promise<boolean> =>
  canSummarize(node) && (await session.query(`select where current_setting('summarize_wal')::boolean`)).length > 0;

const turn = async (node: EngineNode, session: Session, value: 'on' | 'off'): Promise<void> => {
  await session.query(`alter system set summarize_wal = ${value}`);
  await session.query('select pg_reload_conf()');
  await waitUntilInForce(node, session, 'summarize_wal', value);
};

/**
 * Writes the certificate files and reloads. Neither needs a database connection, so an expired certificate can be replaced too.
 * Open sessions are not affected.
 */
export const certify = async (server: Server, node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> => {
  const { machine } = node;
  if (!(await canEncrypt(server, node))) return false;
  const certified = await writeIdentity(node, identity);
  if (credentials === undefined || !(await server.isRunning(node))) return true;
  await server.writeConfiguration(certified, credentials);
  await machine.reloadService(SERVICE);
  await waitUntilShown(certified, identity, credentials);
  return true;
};

/** Programs of this computer, which all its local machines share. */
const encryptingPrograms = new Set<string>();

/** A server that was built without TLS names no ciphers. */
const canEncrypt = async (server: Server, node: EngineNode): Promise<boolean> => {
  const postgres = await server.program(node, 'postgres');
  if (isOnLoopback(node) && encryptingPrograms.has(postgres)) return true;
  const script = '"$1" --describe-config | grep "^ssl_ciphers"';
  const { stdout } = await node.machine.run({ argv: ['sh', '-c', script, 'sh', postgres], timeoutMs: TOOL_TIMEOUT_MS });
  if (stdout.includes('\tnone\t')) return false;
  if (isOnLoopback(node)) encryptingPrograms.add(postgres);
  return true;
};

const waitUntilShown = async (node: EngineNode, { certificate }: ServerIdentity, { superuser }: EngineCredentials): Promise<void> => {
  const { fingerprint256 } = new X509Certificate(certificate);
  await waitFor(
    async () => {
      try {
        return (await withSession(node, superuser, async ({ fingerprint }) => fingerprint)) === fingerprint256 ? true : undefined;
      } catch (error) {
        // Until the reload, the server presents the old certificate or none.
        if (error instanceof ServerNotProven || isConnectionProblem(error)) return undefined;
        throw error;
      }
    },
    { timeoutMs: IN_FORCE_TIMEOUT_MS, onTimeout: () => new SettingNotInForce(node.name, `it is not using its new certificate after ${IN_FORCE_TIMEOUT_MS} ms.`) },
  );
};
