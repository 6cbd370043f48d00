import { CommandFailed, type Divergence, type EngineCredentials, type EngineNode, type KeptData, type LogPosition, type Rejoined } from '@holdfast/domain';
import { copyToKept, freeBytesBesideKept, hasRoomBesideKept, moveToKept, planToKeep, sizeOnDisk } from '../kit/kept-data.js';
import { readIfThere, removeStalePidFiles } from '@holdfast/infra/machine-files';
import { NoRoomForFormerData, NotEnoughDisk, ServerDidNotStart, WrongNodeState } from '../kit/node-errors.js';
import { runWhileWriting } from '@holdfast/infra/waiting';
import { conninfoOf } from './configuration.js';
import { noteEndOfLog, removeShipper, SLOT as ARCHIVE_SLOT } from './archiving.js';
import { removeUpgradeFiles } from './in-place/work-folder.js';
import { cloneFrom, type Copy, copyBytesOf } from './copy.js';
import { LAYOUT, majorOf, pathOn } from './layout.js';
import {
  formatLsn,
  historyFileOf,
  isCleanlyStopped,
  type LogRelation,
  parseLsn,
  parseTimelineHistory,
  relationOf,
  restPosition,
  segmentSuffix,
  timelineAtRest,
  type UpstreamLog,
  wasReplica,
} from './log-position.js';
import { removeMigrationFiles } from './migration/leftovers.js';
import { alignPassfile } from './passfile.js';
import { followUpstream, renameDirectory, upstreamSettings } from './start.js';
import { findRefusal, isInRecovery, TOOL_TIMEOUT_MS } from './server.js';
import { oneRow, type Session, withSession } from './sql.js';
import { isFollowing, reserveReplica, waitForStreaming } from './streaming.js';

/** How long a former primary, which serves no clients, may take to shut down before it is killed. */
const STOP_TIMEOUT_MS = 60_000;
/** Copying this much takes about ten minutes, during which the cluster lacks a replica. Above this size, only the WAL is kept. */
const WHOLE_COPY_BYTES_MAX = 64 * 1024 ** 3;
/** A record's header: it holds the position of the record before it, and a checksum over the record. */
const RECORD_HEADER_BYTES = 24n;

/** A rejoin takes the same arguments as a copy. */
type Rejoin = Copy;

/**
 * Turns a former primary into a replica by the cheapest safe method: as it is, by rewind, or by a new copy. Tries the next method if the server
 * cannot stream. Data that the upstream may not have is moved aside first.
 */
export const rejoinAsReplica = async (rejoin: Rejoin): Promise<Rejoined> => {
  const { server, node, upstream, credentials } = rejoin;
  const log = await withSession(upstream, credentials.superuser, (session) => readUpstreamLog(upstream, session));
  const memory = new Memory(rejoin, log);
  await reserveReplica(upstream, node.name, credentials);
  await alignPassfile(node, upstream, credentials);
  const isCondemned = await node.machine.fileExists(LAYOUT.condemned);
  if (!isCondemned && (await isFollowing(node, upstream, credentials))) return memory.finished();

  await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
  await removeUpgradeFiles(server, node);
  await memory.begin();
  const possible = await possibleWays(rejoin, log);
  let { relation } = possible;
  for (const way of isCondemned ? ONLY_CLONE.ways : possible.ways) {
    rejoin.signal.throwIfAborted();
    await memory.write({ way });
    if (await attempt(rejoin, way, relation, memory)) return memory.finished();
    await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
    // The server reports divergence but not its position, which must be after the compared range.
    if (way === 'as-is') relation = { kind: 'diverged', forkedAt: possible.equalUntil };
  }
  throw new WrongNodeState(node.name, `${upstream.name} is not streaming to it, even after a new copy.`, await server.logTail(node));
};

export const requireRoomForCopy = async ({ machine, name }: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const [copyBytes, { diskFreeBytes }] = await Promise.all([withSession(upstream, credentials.superuser, copyBytesOf), machine.metrics()]);
  if (diskFreeBytes >= copyBytes || !(await machine.fileExists(LAYOUT.data))) return;
  const freeBytes = diskFreeBytes + (await sizeOnDisk(machine, LAYOUT.data));
  if (freeBytes < copyBytes) throw new NotEnoughDisk(name, upstream.name, copyBytes, freeBytes);
};

export const condemnData = (node: EngineNode): Promise<void> => node.machine.writeFile(LAYOUT.condemned, '');

/** A standby that streams has the primary's history: the server itself checks that. */
export const findDivergence = async (node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<Divergence | undefined> => {
  if (await isFollowing(node, primary, credentials)) return undefined;
  if (!(await withSession(node, credentials.superuser, isInRecovery))) return { problem: `it accepts writes on a timeline that has diverged from ${primary.name}'s`, needsCopy: false };
  const refusal = await findRefusal(node);
  return { problem: `it is not replaying WAL from ${primary.name}${refusal === undefined ? '' : ` (${refusal})`}`, needsCopy: false };
};

interface Possible {
  /** Cheapest first. */
  readonly ways: readonly Rejoined['way'][];
  readonly relation: LogRelation;
  /** Up to here both logs were found to be the same. */
  readonly equalUntil: LogPosition;
}

const ONLY_CLONE = { ways: ['clone'], equalUntil: '0/0' } as const;

/**
 * A copy is the last resort, and the only method for an incomplete or foreign data directory. If the machine has no pg_rewind of the
 * server's major version, a diverged node is copied too; the result and its fact record that.
 */
const possibleWays = async (rejoin: Rejoin, log: UpstreamLog): Promise<Possible> => {
  const { server, node } = rejoin;
  if (!(await node.machine.fileExists(`${LAYOUT.data}/PG_VERSION`))) return { ...ONLY_CLONE, relation: { kind: 'prefix' } };
  const dataMajor = majorOf(await node.machine.readFile(`${LAYOUT.data}/PG_VERSION`));
  // From before an offline upgrade, so the upstream has all of it.
  if (dataMajor < majorOf(node.engineVersion)) return removeShipper(node).then(() => ({ ...ONLY_CLONE, relation: { kind: 'prefix' } }));
  const control = await server.controlData(node);
  const timeline = timelineAtRest(control);
  const historyText = timeline === 1 ? '' : await readIfThere(node.machine, `${LAYOUT.data}/pg_wal/${historyFileOf(timeline)}`);
  const relation = relationOf({ control, history: historyText === undefined ? undefined : parseTimelineHistory(historyText) }, log);
  if (relation.kind === 'foreign') return { ...ONLY_CLONE, relation };

  const common =
    relation.kind === 'diverged' ? parseLsn(relation.forkedAt) : parseLsn(restPosition(control)) + (wasReplica(control) ? 0n : RECORD_HEADER_BYTES);
  const comparison = await compareLogs(rejoin, common, BigInt(control.segmentBytes));
  if (comparison === 'different') return { ...ONLY_CLONE, relation: { kind: 'diverged', forkedAt: '0/0' } };
  if (comparison === 'gone') return { ...ONLY_CLONE, relation };
  // pg_rewind does nothing if both servers have the same timeline ID.
  const canRewind = timeline !== log.timeline && (await isOfServersMajor(node, await server.program(node, 'pg_rewind')));
  const beyondAsIs: Rejoined['way'][] = canRewind ? ['rewind', 'clone'] : ['clone'];
  return { ways: relation.kind === 'prefix' ? ['as-is', ...beyondAsIs] : beyondAsIs, relation, equalUntil: formatLsn(common) };
};

/**
 * Compares the newest log file that both have in common, up to `end`. Histories alone do not tell two replicas apart that were
 * promoted at the same position. `gone`: the upstream has removed that file, so it cannot stream to the node either.
 */
const compareLogs = async ({ node, upstream, credentials }: Rejoin, end: bigint, segmentBytes: bigint): Promise<'same' | 'different' | 'gone'> => {
  if (end === 0n) return 'gone';
  const suffix = segmentSuffix(end - 1n, segmentBytes);
  const count = String(((end - 1n) % segmentBytes) + 1n);
  const [there] = await withSession(upstream, credentials.superuser, (session) =>
    session.query<{ hash: string }>(
      `select encode(sha256(pg_read_binary_file('pg_wal/' || name, 0, $2::bigint)), 'hex') as hash
       from pg_ls_waldir() where length(name) = 24 and substr(name, 9) = $1 order by name desc limit 1`,
      [suffix, count],
    ),
  );
  if (!there) return 'gone';
  // Names sort by timeline: the last file is of the newest one.
  const script = 'for file in "$1"/????????"$2"; do :; done; head -c "$3" "$file" | sha256sum';
  const { stdout } = await node.machine.run({
    argv: ['sh', '-c', script, 'sh', pathOn(node, `${LAYOUT.data}/pg_wal`), suffix, count],
    timeoutMs: TOOL_TIMEOUT_MS,
  });
  return stdout.startsWith(there.hash) ? 'same' : 'different';
};

/** Tries one method. Reports whether the node then streams, or at least was not rejected. */
const attempt = async (rejoin: Rejoin, way: Rejoined['way'], relation: LogRelation, memory: Memory): Promise<boolean> => {
  const { server, node, upstream, credentials, signal } = rejoin;
  await removeMigrationFiles(node);
  if (node.standby !== undefined) await noteEndOfLog(node, way === 'as-is');
  if (way === 'rewind' && !(await rewind(rejoin, relation, memory))) return false;
  if (way === 'clone') {
    await clearForCopy(rejoin, relation, memory);
    await memory.write({ isReplaced: true });
    await node.machine.removePath(LAYOUT.condemned);
    await cloneFrom(rejoin);
  }
  await forgetSlots(node, way);
  try {
    await followUpstream(server, node, upstream, credentials);
  } catch (error) {
    if (error instanceof ServerDidNotStart && way !== 'clone') return false;
    throw error;
  }
  await waitForStreaming(server, node, upstream, credentials, signal);
  return (await findRefusal(node)) === undefined;
};

/** A former primary's unused slots would retain WAL forever. The server is stopped, so their files can simply be removed. */
const forgetSlots = async (node: EngineNode, way: Rejoined['way']): Promise<void> => {
  // It may hold unarchived WAL that the upstream lacks.
  const kept = way === 'as-is' ? ARCHIVE_SLOT : '';
  const script = 'mkdir -p -m 700 "$1" && find "$1" -mindepth 1 -maxdepth 1 ! -name "$2" -exec rm -r {} +';
  await node.machine.run({ argv: ['sh', '-c', script, 'sh', pathOn(node, `${LAYOUT.data}/pg_replslot`), kept], timeoutMs: TOOL_TIMEOUT_MS });
};

/**
 * Moves the data directory aside if the disk has room for it and a new copy. Otherwise keeps only the WAL that the upstream lacks.
 *
 * @throws NoRoomForFormerData before anything is removed, when part of that WAL is already gone
 * @throws NotEnoughDisk before anything is removed, when the copy would not fit even then
 */
const clearForCopy = async ({ node, upstream, credentials, signal }: Rejoin, relation: LogRelation, memory: Memory): Promise<void> => {
  const { machine } = node;
  // Left by an interrupted rewind. The data was kept before the rewind began.
  await machine.removePath(LAYOUT.rewinding);
  if (!(await machine.fileExists(LAYOUT.data))) return;
  const copyBytes = await withSession(upstream, credentials.superuser, copyBytesOf);
  if (await hasRoomBesideKept(machine, copyBytes)) {
    await moveToKept(machine, await memory.keep('data'), [LAYOUT.data]);
    return;
  }
  const [metrics, ownBytes] = await Promise.all([machine.metrics(), sizeOnDisk(machine, LAYOUT.data, signal)]);
  const log = relation.kind === 'prefix' ? [] : relation.kind === 'diverged' ? await logSince(node, relation.forkedAt, memory.segmentBytes) : undefined;
  if (log === undefined) throw new NoRoomForFormerData(node.name, upstream.name, freeBytesBesideKept(metrics, copyBytes), metrics.diskFreeBytes);
  const freeBytes = metrics.diskFreeBytes + ownBytes - log.length * memory.segmentBytes;
  if (freeBytes < copyBytes) throw new NotEnoughDisk(node.name, upstream.name, copyBytes, freeBytes);
  if (log.length > 0) await moveToKept(machine, await memory.keep('log'), log);
  await machine.removePath(LAYOUT.data);
};

/** Returns the WAL segments from a position on and the history files; undefined if the WAL no longer reaches back that far. */
const logSince = async (node: EngineNode, position: LogPosition, segmentBytes: number): Promise<string[] | undefined> => {
  const { stdout } = await node.machine.run({ argv: ['ls', pathOn(node, `${LAYOUT.data}/pg_wal`)], timeoutMs: TOOL_TIMEOUT_MS });
  const first = segmentSuffix(parseLsn(position), BigInt(segmentBytes));
  const names = stdout.split('\n');
  const files = names.filter((name) => /^[0-9A-F]{24}$/.test(name));
  if (!files.some((name) => name.slice(8) <= first)) return undefined;
  return [...names.filter((name) => name.endsWith('.history')), ...files.filter((name) => name.slice(8) >= first)].map((name) => `${LAYOUT.data}/pg_wal/${name}`);
};

/**
 * Keeps a copy of the diverged data, then runs pg_rewind. The directory is renamed meanwhile: after an interruption or a failure its state
 * is unknown, and a new copy replaces it. Returns false if rewinding is not possible.
 */
const rewind = async (rejoin: Rejoin, relation: LogRelation, memory: Memory): Promise<boolean> => {
  const { server, node, upstream, credentials, signal } = rejoin;
  const program = await server.program(node, 'pg_rewind');
  // Before 16, pg_rewind reads the upstream's timeline from its control file, which only a checkpoint after promotion updates.
  await withSession(upstream, credentials.superuser, (session) => session.query('checkpoint'), { queryTimeoutMs: STOP_TIMEOUT_MS });
  await recoverFromCrash(rejoin);
  if (!(await keepBeforeRewind(rejoin, relation, memory))) return false;
  await node.machine.removePath(LAYOUT.rewinding);
  await renameDirectory(node, LAYOUT.data, LAYOUT.rewinding);
  try {
    await runWhileWriting(node.machine, LAYOUT.rewinding, {
      argv: [
        program,
        ...['--target-pgdata', pathOn(node, LAYOUT.rewinding)],
        ...['--source-server', conninfoOf(upstreamSettings(node, upstream, credentials), { dbname: 'postgres' })],
      ],
      signal,
    });
  } catch (error) {
    if (!(error instanceof CommandFailed) || error.exitCode === 'cancelled') throw error;
    return false;
  }
  await memory.write({ isReplaced: true });
  await renameDirectory(node, LAYOUT.rewinding, LAYOUT.data);
  return true;
};

/** Copies the data directory, or at least the WAL that is about to be undone. Returns false if that WAL does not fit or is incomplete. */
const keepBeforeRewind = async ({ node, signal }: Rejoin, relation: LogRelation, memory: Memory): Promise<boolean> => {
  const { machine } = node;
  const ownBytes = await sizeOnDisk(machine, LAYOUT.data, signal);
  if (ownBytes <= WHOLE_COPY_BYTES_MAX && (await hasRoomBesideKept(machine, ownBytes))) {
    await copyToKept(machine, await memory.keep('data'), [LAYOUT.data], signal);
    return true;
  }
  const log = await logSince(node, relation.kind === 'diverged' ? relation.forkedAt : '0/0', memory.segmentBytes);
  if (log === undefined || !(await hasRoomBesideKept(machine, log.length * memory.segmentBytes))) return false;
  await copyToKept(machine, await memory.keep('log'), log, signal);
  return true;
};

/** pg_rewind 18 fails on a version 17 server after it has begun to write. Also false if the program is missing (exit code 126 or 127). */
const isOfServersMajor = async (node: EngineNode, program: string): Promise<boolean> => {
  const { exitCode, stdout } = await node.machine.exec({ argv: [program, '--version'], timeoutMs: TOOL_TIMEOUT_MS });
  const version = /(\d+)(\.\d+)*/.exec(stdout)?.[0] ?? '';
  return exitCode === 0 && majorOf(version) === majorOf(node.engineVersion);
};

/** pg_rewind needs a clean shutdown. Runs crash recovery in single-user mode, so that no client can write. */
const recoverFromCrash = async ({ server, node, signal }: Rejoin): Promise<void> => {
  if (isCleanlyStopped(await server.controlData(node))) return;
  await node.machine.removePath(`${LAYOUT.data}/standby.signal`);
  await removeStalePidFiles(node.machine, [`${LAYOUT.data}/postmaster.pid`]);
  await runWhileWriting(node.machine, LAYOUT.data, {
    argv: [
      await server.program(node, 'postgres'),
      ...['--single', '-D', pathOn(node, LAYOUT.data), '-c', `config_file=${pathOn(node, LAYOUT.config)}`, 'template1'],
    ],
    stdin: '',
    signal,
  });
};

const readUpstreamLog = async (upstream: EngineNode, session: Session): Promise<UpstreamLog & { segmentBytes: number }> => {
  if (await isInRecovery(session)) throw new WrongNodeState(upstream.name, 'it is not a primary, so a former primary cannot replicate from it.');
  // The timeline in pg_control is that of the last checkpoint, which lags behind a promotion; the log's file name does not.
  const row = await oneRow<{ system: string; position: string; file: string; segment_bytes: string }>(
    session,
    `select (select system_identifier::text from pg_control_system()) as system,
            pg_current_wal_lsn()::text as position, pg_walfile_name(pg_current_wal_lsn()) as file,
            (select setting from pg_settings where name = 'wal_segment_size') as segment_bytes`,
  );
  const timeline = Number.parseInt(row.file.slice(0, 8), 16);
  const history = timeline === 1 ? '' : (await oneRow<{ text: string }>(session, 'select pg_read_file($1) as text', [`pg_wal/${historyFileOf(timeline)}`])).text;
  return { systemIdentifier: row.system, timeline, history: parseTimelineHistory(history), position: row.position, segmentBytes: Number(row.segment_bytes) };
};

interface Remembered extends Partial<Rejoined> {
  readonly upstream: string;
  readonly timeline: number;
  readonly finished: boolean;
  /** The data directory no longer has the writes that the upstream lacks. */
  readonly isReplaced?: true;
}

/** Records the progress of a rejoin in a file on the node, so that a repeated call returns the same result. */
class Memory {
  readonly segmentBytes: number;
  private readonly blank: Remembered;
  private current: Remembered;

  constructor(
    private readonly rejoin: Rejoin,
    log: UpstreamLog & { segmentBytes: number },
  ) {
    this.segmentBytes = log.segmentBytes;
    this.blank = { upstream: rejoin.upstream.name, timeline: log.timeline, finished: false };
    this.current = this.blank;
  }

  /** Resumes from the record of an interrupted call, and discards that of an earlier rejoin. */
  async begin(): Promise<void> {
    const found = await this.read();
    this.current = found?.finished === false ? found : this.blank;
  }

  /** Returns the result; `as-is` if the node began to follow its upstream without a rejoin. */
  async finished(): Promise<Rejoined> {
    const { way = 'as-is', kept } = (await this.read()) ?? this.blank;
    await this.write({ way, ...(kept === undefined ? {} : { kept }), finished: true });
    return { way, ...(kept === undefined ? {} : { kept }) };
  }

  /** If data is kept more than once, the result names the first finished copy: later ones were already changed by the rewind. */
  async keep(contents: KeptData['contents']): Promise<KeptData> {
    const [{ machine }, first] = [this.rejoin.node, this.current.kept];
    const kept = await planToKeep(machine, contents);
    if (this.current.isReplaced) return kept;
    if (first === undefined || !(await machine.fileExists(first.contents === 'data' ? `${first.path}/${LAYOUT.data}` : first.path))) await this.write({ kept });
    return kept;
  }

  async write(change: Partial<Remembered>): Promise<void> {
    this.current = { ...this.current, ...change };
    await this.rejoin.node.machine.writeFile(LAYOUT.rejoined, JSON.stringify(this.current));
  }

  private async read(): Promise<Remembered | undefined> {
    const text = await readIfThere(this.rejoin.node.machine, LAYOUT.rejoined);
    if (text === undefined) return undefined;
    const found = JSON.parse(text) as Remembered;
    // Another failover has interrupted it. What it has kept may be the only copy of the lost writes.
    if (!found.finished) return { ...found, ...this.blank };
    return found.upstream === this.blank.upstream && found.timeline === this.blank.timeline ? found : undefined;
  }
}
