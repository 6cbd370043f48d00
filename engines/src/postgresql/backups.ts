import { CommandFailed, type EngineBackups, type EngineNode, type ServerBackup, type StoredObject } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { BackupRefused, NoRoomForBackup } from '../kit/backup-workspace.js';
import { isOnLoopback } from '../kit/connection-checks.js';
import { WrongNodeState } from '../kit/node-errors.js';
import { once, removeReadBack } from '../kit/resumable.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { unlessAborted } from '@holdfast/infra/waiting';
import { type BackupDetails, detailsOf, SEGMENT_BYTES } from './archived-log.js';
import { logArchiving, ownClientEnvironment } from './archiving.js';
import { conninfoOf } from './configuration.js';
import { extensionsInUse } from './extensions/settings.js';
import { inspectorOfBackups } from './inspection.js';
import { LAYOUT, majorOf, pathOn } from './layout.js';
import { historyFileOf, parseTimelineHistory } from './log-position.js';
import { upstreamSettings } from './start.js';
import { admitClients } from './admit-clients.js';
import { howToResumeJobs, releaseJobs } from './restore-jobs.js';
import { restore, verify } from './restore.js';
import { inResumedFolder, removeWorkFolder } from './sandbox.js';
import { isInRecovery, type Server, TOOL_TIMEOUT_MS } from './server.js';
import { errorCode, oneRow, type Session, withSession } from './sql.js';
import { startSummarizer } from './settings.js';
import { guardSummarizer } from './summarizer-guard.js';

type Take = Parameters<EngineBackups['take']>[0];

const CHECKPOINT_TIMEOUT_MS = 30 * 60_000;
/** A backup begins two WAL segments, and a server that cannot create one stops. */
const FREE_BYTES_MIN = 4 * SEGMENT_BYTES;

/** Exit code when the server has invalidated the backup's slot. The last line of standard error is then max_slot_wal_keep_size. */
const SLOT_EXCEEDED = 9;
const BACKUP_STREAM = readScript(import.meta.url, 'scripts/stream-backup.pl');
const STREAM_SCRIPT = 'LC_ALL=C perl stream.pl "$@" 2> errors || { status=$?; cat errors >&2; exit $status; }';

/** pg_basebackup would otherwise make two system calls for every 32 KiB. */
const BUFFERED = ['stdbuf', '--output=256K'];

/** How the server refuses an incremental backup. From basebackup_incremental.c and walsummarizer.c. */
const NOT_INCREMENTAL = /ERROR: .*(?:WAL summar|manifest)/;

export const postgresqlBackups = (server: Server): EngineBackups => ({
  take: (job) => inResumedFolder(job, LAYOUT.backup, (resumed, folder) => take(server, resumed, folder)),
  restore: (job) => restore(server, job),
  verify: (job) => verify(server, job),
  cleanUp: async (node) => {
    for (const folder of [LAYOUT.backup, LAYOUT.sandbox]) await removeWorkFolder(node, folder);
    await removeReadBack(node);
  },
  admitClients,
  howToResumeJobs,
  releaseJobs,
  guard: (node, credentials) => guardSummarizer(server, node, credentials),
  log: logArchiving(server),
  inspection: inspectorOfBackups(server),
});

interface Start extends Pick<BackupDetails, 'system' | 'preparedTransactions' | 'locksPerTransaction'> {
  readonly bytes: number;
  readonly isSummarized: boolean;
  readonly used: Pick<ServerBackup, 'extensions'>;
}

const prepare = async (server: Server, { node, credentials, signal }: Take, session: Session): Promise<Start> => {
  if ((await node.machine.metrics()).diskFreeBytes < FREE_BYTES_MIN) throw new NoRoomForBackup(node.name, `a backup needs ${FREE_BYTES_MIN / 2 ** 20} MiB of free disk space for WAL. Free disk space, or use a larger machine.`);
  const isSummarized = (await canCombine(server, node)) && (await startSummarizer(node, session));
  // A replica's backup ends at its minimum recovery point. A restartpoint with nothing to do, as the backup's will be, moves that to the end of replay.
  if (await isInRecovery(session)) await unlessAborted(session.query('checkpoint'), signal);
  const source = await oneRow<Omit<Start, 'isSummarized' | 'used'>>(
    session,
    `select system_identifier::text as system, (select sum(pg_tablespace_size(oid))::float8 from pg_tablespace) as bytes,
            current_setting('max_prepared_transactions') as "preparedTransactions", current_setting('max_locks_per_transaction') as "locksPerTransaction"
     from pg_control_system()`,
  );
  return { ...source, isSummarized, used: await extensionsInUse(node, credentials) };
};

/** The manifest is the last that the server sends. Commits carry the primary's time, which may be ahead of this node's. */
const END_OF_BACKUP = `select ceil(1000 * extract(epoch from
  least(now(), modification + interval '5 s') + greatest(pg_last_xact_replay_timestamp() - now(), '0')))::float8 as ms,
  array(select oid from pg_database where datconnlimit = -2)::text as "invalidDatabases" from pg_stat_file($1)`;

/** Every archive has at least one segment of WAL besides the data. */
const WAL_BYTES_MIN = 16 * 2 ** 20;

/** Stores two objects: the archive, and a copy of its manifest, so that an incremental backup need not download its whole parent. */
const take = async (server: Server, job: Take, folder: string): Promise<ServerBackup> => {
  const { node, credentials, repository, prefix, parent, signal, onProgress } = job;
  const ask = <T>(label: string, work: (session: Session) => Promise<T>): Promise<T> =>
    once(label, () => withSession(node, credentials.superuser, work, { queryTimeoutMs: CHECKPOINT_TIMEOUT_MS }));
  const { bytes, isSummarized, used, ...source } = await ask('start', (session) => prepare(server, job, session));
  const conninfo = await ownConninfo(job);
  const program = [...BUFFERED, await server.program(node, 'pg_basebackup')];
  const command = [...program, '--dbname', conninfo, '--pgdata=-', '--format=tar', '--checkpoint=fast', '--no-password'];
  const argv = ['bash', '-c', STREAM_SCRIPT, 'bash', pathOn(node, LAYOUT.data), await server.program(node, 'psql'), ...command] as const;
  await node.machine.writeFile(`${folder}/stream.pl`, BACKUP_STREAM);
  const stream = (...options: string[]): Promise<StoredObject> =>
    repository.put(
      `${prefix}base.tar`,
      { argv: [...argv, ...options], env: ownClientEnvironment(node, credentials), cwd: folder },
      { signal, onProgress: ({ doneBytes }) => onProgress?.({ doneBytes, ...(options.length === 0 ? { totalBytes: Math.max(bytes + WAL_BYTES_MIN, doneBytes) } : {}) }) },
    ).catch(explainLostSlot(node));
  const increment = isSummarized && parent && detailsOf(parent).system === source.system ? await once('increment', () => tryIncremental(job, parent, folder, stream)) : undefined;
  const archive = increment ?? (await stream());
  const { ms, ...atEnd } = await ask('end', (session) => oneRow<{ ms: number; invalidDatabases: string }>(session, END_OF_BACKUP, [`${folder}/backup_manifest`]));
  const details: BackupDetails = { ...source, ...atEnd, major: String(majorOf(node.engineVersion)), ...(await logRange(node, folder)) };
  const manifest = await repository.put(`${prefix}backup_manifest`, { argv: ['cat', `${folder}/backup_manifest`] }, { signal });
  return { objects: [archive, manifest], isIncremental: increment !== undefined, consistentAt: new Date(ms).toISOString(), dataBytes: bytes, details, ...used };
};

/** Since this version, libpq obeys PGREQUIREAUTH, so that the server must prove that it knows the password. */
const REQUIRES_SCRAM_SINCE = 16;

/**
 * The connection from pg_basebackup to its own node's server. It skips TLS if pg_hba.conf has the rule for that, which earlier releases did not write,
 * and if the version is safe without it: see decision 0070. `allow` falls back to TLS while the server has not loaded the rule.
 */
const ownConninfo = async ({ node, credentials }: Take): Promise<string> => {
  const verified = conninfoOf({ ...upstreamSettings(node, node, credentials), nodeName: 'pg_basebackup' }, {}, ['wal_sender_timeout=0']);
  const hasRule = (await readIfThere(node.machine, LAYOUT.hba))?.includes('\nhostnossl replication ') === true;
  // The last value of a keyword counts.
  return hasRule && (isOnLoopback(node) || majorOf(node.engineVersion) >= REQUIRES_SCRAM_SINCE) ? `${verified} sslmode=allow` : verified;
};

const explainLostSlot = ({ name }: EngineNode) => (error: unknown): never => {
  if (!(error instanceof CommandFailed && error.exitCode === SLOT_EXCEEDED)) throw error;
  const why = `its backup fell further behind the WAL than max_slot_wal_keep_size (${error.outputTail.trim().split('\n').at(-1)}) allows.`;
  throw new BackupRefused(name, `${why} Raise that parameter, or back up at a quieter time or to a faster repository.`);
};

const canCombine = async (server: Server, node: EngineNode): Promise<boolean> =>
  (await node.machine.exec({ argv: ['test', '-x', await server.program(node, 'pg_combinebackup')], timeoutMs: TOOL_TIMEOUT_MS })).exitCode === 0;

/** Undefined when the parent's manifest is lost, or the server cannot tell what has changed since. */
const tryIncremental = async ({ node, repository, signal }: Take, parent: ServerBackup, folder: string, stream: (option: string) => Promise<StoredObject>): Promise<StoredObject | undefined> => {
  try {
    await repository.get(parent.objects[1] as StoredObject, { argv: ['dd', 'bs=1M', `of=${folder}/parent_manifest`] }, { signal });
    return await stream('--incremental=parent_manifest');
  } catch (error) {
    if (['object-missing', 'object-damaged'].includes(errorCode(error))) return undefined;
    if (NOT_INCREMENTAL.test((await readIfThere(node.machine, `${folder}/errors`)) ?? '')) return undefined;
    throw error;
  }
};

/** The manifest has a line for each timeline, newest first. */
const logRange = async ({ machine, name }: EngineNode, folder: string): Promise<Pick<BackupDetails, 'timeline' | 'timelineStart' | 'startLsn' | 'endLsn'>> => {
  const { stdout } = await machine.run({ argv: ['grep', '-o', '^{ "Timeline": .*}', `${folder}/backup_manifest`], timeoutMs: TOOL_TIMEOUT_MS });
  const ranges = JSON.parse(`[${stdout.trim().replaceAll('\n', ',')}]`) as { Timeline: number; 'Start-LSN': string; 'End-LSN': string }[];
  const [newest, oldest] = [ranges[0], ranges.at(-1)];
  if (!newest || !oldest) throw new WrongNodeState(name, 'the manifest of its backup lists no WAL range.');
  const history = newest.Timeline === 1 ? '' : await machine.readFile(`${LAYOUT.data}/pg_wal/${historyFileOf(newest.Timeline)}`);
  return { timeline: String(newest.Timeline), timelineStart: parseTimelineHistory(history).at(-1)?.switchedAt ?? '0/0', startLsn: oldest['Start-LSN'], endLsn: newest['End-LSN'] };
};
