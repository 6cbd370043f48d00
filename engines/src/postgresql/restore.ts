import { CLIENT_LOGINS, CommandFailed, type EngineCredentials, MIB, POOL_USERS, type RestoreJob, type ServerBackup, type StoredObject } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { readScript } from '@holdfast/infra/scripts';
import { POSTGRESQL_CHECK } from './spec/check.js';
import { BackupDamaged, BackupRefused, requireWitness, withinRoom } from '../kit/backup-workspace.js';
import { NotEnoughDisk, WrongNodeState } from '../kit/node-errors.js';
import { once } from '../kit/resumable.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { detailsOf, type Replay } from './archived-log.js';
import { CAPTURE_ROLES } from './change-capture/consumers.js';
import { renderSharedConfig, sharedSettingsFor } from './configuration.js';
import { protectSuperuser } from './extensions/settings.js';
import { LAYOUT, majorOf } from './layout.js';
import { forgetMigrations } from './migration/target.js';
import { disableJobs, holdJobs } from './restore-jobs.js';
import { rebuildRestoredIndexes } from './stale-indexes.js';
import { forgetUpgrades } from './upgrade/ending.js';
import { setLogins } from './passwords.js';
import { renameDirectory } from './start.js';
import { readAllTables } from './read-tables.js';
import { findReplayTo } from './replay-listing.js';
import { batchSegments, fetchScript, listOf } from './restore-fetch.js';
import { inResumedFolder, removeWorkFolder, Sandbox, sizedForRestore } from './sandbox.js';
import type { Server } from './server.js';
import { quoteLiteral, type Session } from './sql.js';
import { ensureUsers, resetPassword, userOf } from './users.js';

const SANDBOX_MEMORY_BYTES = 256 * MIB;
const REPLAYED_LOG_BYTES = 512 * MIB;
/** The source's limit may have been raised after the backup. */
export const PREPARED_TRANSACTIONS_MIN = 200;

const UNPACK_SCRIPT = readScript(import.meta.url, 'scripts/unpack.sh');

/** Leaves a cleanly stopped data directory on a new timeline. */
export const restore = async (server: Server, job: RestoreJob): Promise<void> => {
  const { node, credentials, chain, at } = job;
  const { machine } = node;
  const order = JSON.stringify({ objects: chain.map(archiveOf), at });
  if (await machine.fileExists(LAYOUT.data)) {
    if ((await readIfThere(machine, LAYOUT.restored)) === order) return removeWorkFolder(node, LAYOUT.sandbox);
    throw new WrongNodeState(node.name, 'it already has data. A backup can only be restored to a new node.');
  }
  await withRestored(server, job, 'restore', async (sandbox) => {
    if (job.locksUsers) await sandbox.session.query('update pg_authid set rolpassword = null where rolpassword is not null');
    await detachFromSource(sandbox.session, credentials, majorOf(node.engineVersion));
    await protectSuperuser(sandbox.session, node, credentials);
    if (job.withoutJobs) await disableJobs(sandbox, node);
    else if (job.isInPlace) await holdJobs(sandbox, node);
    await forgetUpgrades((script, database) => sandbox.psql(script, database));
    await forgetMigrations((script, database) => sandbox.psql(script, database));
    await rebuildRestoredIndexes(sandbox, node);
    // Only their coordinator may end prepared transactions, and the server does not start without room for them.
    const prepared = await sandbox.session.query('select from pg_prepared_xacts');
    if (prepared.length > 0) {
      const limits = { ...sharedSettingsFor(node), ...roomForPrepared(job, prepared.length) };
      await machine.writeFile(LAYOUT.sharedConfig, renderSharedConfig(limits), { mode: 0o600 });
    }
    await sandbox.stop();
    await sandbox.run('initdb', '--sync-only', '--pgdata', sandbox.data);
    // Only this reports a failed write to a file that the kernel has forgotten since.
    await sandbox.shell('sync --file-system data');
    await machine.writeFile(LAYOUT.restored, order);
    await renameDirectory(node, `${LAYOUT.sandbox}/data`, LAYOUT.data);
  });
};

export const verify = (server: Server, job: RestoreJob): Promise<string> =>
  withRestored(server, job, 'verify', async (sandbox) => {
    const { databases, tables, rows } = await readAllTables(sandbox, job.node);
    await sandbox.stop();
    return `All files match their checksums, the server recovered${job.at === undefined ? '' : ` to ${job.at}`}, and ${rows} rows were read from ${tables} tables and catalogs in ${counted(databases, 'database')}.`;
  });

const lastOf = ({ chain }: RestoreJob): ServerBackup => chain.at(-1) ?? chain[0];
const archiveOf = ({ objects }: ServerBackup): StoredObject => objects[0] as StoredObject;
const archivedBytes = ({ chain }: RestoreJob): number => chain.reduce((sum, backup) => sum + archiveOf(backup).bytes, 0);

export const roomForPrepared = (job: RestoreJob, count: number): Record<string, string> => {
  const { preparedTransactions, locksPerTransaction } = detailsOf(lastOf(job));
  return { max_prepared_transactions: String(Math.max(Number(preparedTransactions), count)), max_locks_per_transaction: locksPerTransaction };
};

const withRestored = <T>(server: Server, job: RestoreJob, purpose: 'restore' | 'verify', work: (sandbox: Sandbox) => Promise<T>): Promise<T> =>
  inResumedFolder(job, LAYOUT.sandbox, async (resumed, folder) => {
    const { node, chain, at } = job;
    refuseIfImpossible(job);
    const run = async (watched: RestoreJob, sizes: Record<string, string> = {}): Promise<T> => {
      // With fsync, the server would write every replayed segment to the disk, and wait for that. After a reboot the work starts again anyway.
      const settings = { ...roomForPrepared(job, PREPARED_TRANSACTIONS_MIN), ...sizes, fsync: 'off' };
      const sandbox = new Sandbox(server, watched, folder, settings);
      const replay = at === undefined ? undefined : await once('plan', () => prepareReplay(sandbox, watched, at));
      await unpack(sandbox, watched, { checksEveryByte: purpose === 'verify' });
      await recoverUnpacked(sandbox, watched, replay);
      return work(sandbox);
    };
    const diskBytes = archivedBytes(job) + (chain.length > 1 ? lastOf(job).dataBytes : 0) + (at === undefined ? 0 : REPLAYED_LOG_BYTES);
    if (purpose === 'verify') return withinRoom(resumed, { diskBytes, memoryBytes: SANDBOX_MEMORY_BYTES }, run);
    const { diskFreeBytes } = await once('room', () => node.machine.metrics());
    if (diskFreeBytes < diskBytes) throw new NotEnoughDisk(node.name, 'the backup', diskBytes, diskFreeBytes);
    return run(resumed, sizedForRestore(node, diskFreeBytes - diskBytes));
  });

export const refuseIfImpossible = (job: RestoreJob): void => {
  const { node, chain } = job;
  const { major } = detailsOf(lastOf(job));
  if (!major) throw new BackupRefused(node.name, 'it runs PostgreSQL, but the backup is from another engine. Use a cluster of the same engine and version.');
  if (Number(major) !== majorOf(node.engineVersion)) throw new BackupRefused(node.name, `it has PostgreSQL ${majorOf(node.engineVersion)}, and the backup can only be restored with ${major}.`);
  if (chain[0].isIncremental) throw new BackupRefused(node.name, 'an incremental backup cannot be restored without the full backup that it builds on.');
};

/** Chooses the archived files that the server may fetch. */
export const prepareReplay = async (sandbox: Sandbox, job: RestoreJob, at: string): Promise<Replay> => {
  const { machine, name } = job.node;
  const [backup, atMs] = [lastOf(job), Date.parse(at)];
  const replay = await findReplayTo(job.repository.listPage, backup, atMs);
  if (!(atMs >= Date.parse(backup.consistentAt) && atMs <= replay.untilMs)) {
    throw new BackupRefused(name, `the backup and the archived WAL cover ${backup.consistentAt} to ${new Date(replay.untilMs).toISOString()}, not ${at}. Choose another time or backup.`);
  }
  if (atMs > Date.parse(backup.consistentAt)) await requireWitness(job, sandbox.folder, replay.witnesses.flatMap((each) => (each.timeMs >= atMs ? each.name : [])));
  await machine.writeFile(`${sandbox.folder}/repository`, job.repository.program);
  await machine.writeFile(`${sandbox.folder}/histories`, listOf(replay.histories));
  await machine.writeFile(`${sandbox.folder}/segments`, listOf(replay.segments));
  await machine.writeFile(`${sandbox.folder}/fetch.sh`, fetchScript(batchSegments(await machine.metrics(), archivedBytes(job))));
  return replay;
};

/**
 * The download is authenticated as it arrives, and the files' names and sizes are compared with the manifest.
 * Comparing their checksums too reads all data from the disk again, which a proof has the time for.
 */
export const unpack = async (sandbox: Sandbox, job: RestoreJob, { checksEveryByte } = { checksEveryByte: false }): Promise<void> => {
  const { chain, repository, signal, onProgress } = job;
  const parts: string[] = [];
  let before = 0;
  for (const archive of chain.map(archiveOf)) {
    const part = chain.length === 1 ? sandbox.data : `${sandbox.folder}/part-${parts.length}`;
    await sandbox.shell('mkdir -p -m 700 "$1"', part);
    await repository.get(archive, { argv: ['sh', '-c', UNPACK_SCRIPT, 'sh', part], cwd: sandbox.folder }, { signal, onProgress: ({ doneBytes }) => onProgress?.({ doneBytes: before + doneBytes, totalBytes: archivedBytes(job) }) });
    // The WAL is checked by its replay.
    await sandbox.run('pg_verifybackup', '--no-parse-wal', '--quiet', ...(checksEveryByte ? [] : ['--skip-checksums']), part).catch((error: unknown) => {
      throw error instanceof CommandFailed && error.exitCode === 1 && !error.outputTail.includes('out of memory') ? new BackupDamaged(job.node.name, error.outputTail.split('\n')) : error;
    });
    parts.push(part);
    before += archive.bytes;
  }
  if (parts.length === 1) return;
  await sandbox.run('pg_combinebackup', '--no-sync', '--no-manifest', '--output', sandbox.data, ...parts);
  await sandbox.shell('rm -rf "$@"', ...parts);
};

const recover = async (sandbox: Sandbox, settings: Record<string, string>): Promise<void> => {
  if (!(await sandbox.recover(settings))) throw await sandbox.failure('its recovery failed.');
};

const fromArchive = ({ timeline }: Replay): Record<string, string> => ({ restore_command: 'sh ../fetch.sh %f %p', recovery_target_timeline: String(timeline), recovery_target_action: 'promote' });

/** Replays every commit up to the time. When the archive has no later one, the server ends without having reached its target. */
export const replayTo = async (sandbox: Sandbox, replay: Replay, at: string, action: 'promote' | 'shutdown'): Promise<{ isReached: boolean; lastCommit: string | undefined }> => {
  await sandbox.shell(': > fetched');
  // The server does not know the abbreviation Z yet when it reads this.
  const isPromoted = await sandbox.recover({ ...fromArchive(replay), recovery_target_action: action, recovery_target_time: at.replace(/Z$/i, '+00') });
  const log = await sandbox.log();
  const isReached = isPromoted || log.includes('shutdown at recovery target');
  if (!isReached) {
    // The server knows that it has reached a time only from a later commit. Here the archive's names say that none is missing.
    if (!log.includes('recovery ended before configured recovery target was reached')) throw await sandbox.failure('its recovery failed.');
    const last = replay.segments.at(-1)?.file ?? '';
    if (!(await sandbox.shell('tail fetched')).includes(last)) throw await sandbox.failure(`the archived WAL cannot be replayed as far as ${last}.`);
  }
  return { isReached, lastCommit: /last completed transaction was at log time (.+)/.exec(log)?.[1] };
};

/** Ends recovery at the job's time, or at the end of the backup. The server then takes writes. @param isResumed whether some of the log was replayed before */
export const recoverUnpacked = async (sandbox: Sandbox, job: RestoreJob, replay: Replay | undefined, isResumed = false): Promise<void> => {
  if (job.at === undefined || !replay?.segments.length) return recover(sandbox, { restore_command: 'false', recovery_target_timeline: detailsOf(lastOf(job)).timeline });
  const archive = fromArchive(replay);
  const { isReached, lastCommit } = await replayTo(sandbox, replay, job.at, 'promote');
  if (!isReached) await recover(sandbox, archive);
  // Replay goes on until the next commit. If that is of DROP DATABASE, the files are gone before it.
  if (await undoDrops(sandbox, lastOf(job))) return;
  await sandbox.stop();
  await sandbox.shell('rm -rf data');
  await unpack(sandbox, job);
  // The last commit may have been replayed before.
  if (isResumed && lastCommit === undefined) return recoverUnpacked(sandbox, job, replay);
  await recover(sandbox, { ...archive, ...(await targetAfter(sandbox, archive, lastCommit)) });
  await undoDrops(sandbox, lastOf(job));
};

/**
 * DROP DATABASE marks its database as invalid at once, and commits only after a checkpoint. Until its files are removed, replay has kept it whole,
 * unless the backup was taken after the mark: the server had then discarded pages. Returns false if a dropped database is still unusable.
 */
const undoDrops = async ({ session }: Sandbox, { details: { invalidDatabases } }: ServerBackup): Promise<boolean> => {
  const isDropped = `datconnlimit = -2${invalidDatabases === undefined ? '' : ` and oid <> all(${quoteLiteral(invalidDatabases)})`}`;
  const hasFiles = `(pg_stat_file(format('base/%s/PG_VERSION', oid), true)).size > 0`;
  if (invalidDatabases !== undefined) await session.query(`update pg_database set datconnlimit = -1 where ${isDropped} and ${hasFiles}`);
  return (await session.query(`select from pg_database where ${isDropped}`)).length === 0;
};

/** A target directly after the transaction that ended at this time. The server names the transaction when it stops before it. */
const targetAfter = async (sandbox: Sandbox, archive: Record<string, string>, time: string | undefined): Promise<Record<string, string>> => {
  const endOfBackup = { recovery_target: 'immediate' };
  if (time === undefined) return endOfBackup;
  await sandbox.recover({ ...archive, recovery_target_time: time, recovery_target_inclusive: 'off', recovery_target_action: 'shutdown' });
  const log = await sandbox.log();
  if (log.includes('before consistent recovery point')) return endOfBackup;
  const xid = /recovery stopping before \w+ of transaction (\d+)/.exec(log)?.[1];
  if (xid === undefined) throw await sandbox.failure('its recovery failed.');
  return { recovery_target_xid: xid };
};

const detachFromSource = async (session: Session, credentials: EngineCredentials, major: number): Promise<void> => {
  // A subscription would take changes away from the source's, and dropping it would drop the slot that the source uses.
  await session.query('update pg_subscription set subenabled = false, subslotname = null');
  await session.query('update pg_authid set rolpassword = null where rolname = any($1)', [[...POOL_USERS, POSTGRESQL_CHECK.account]]);
  await session.query(`update pg_authid set rolpassword = null where rolname in ${CAPTURE_ROLES}`);
  for (const own of [credentials.superuser, credentials.replication]) await resetPassword(session, own);
  for (const login of CLIENT_LOGINS) {
    const account = userOf(credentials, login);
    if (!account) continue;
    // Clusters from before version 0.2 have no administrator.
    if ((await session.query('select from pg_roles where rolname = $1', [account.user])).length === 0) await ensureUsers(session, credentials, major);
    await setLogins(session, account.user, credentials.rotated?.[login] ?? [account]);
  }
};
