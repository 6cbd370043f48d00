import type { Divergence, EngineCredentials, EngineNode, KeptData, LogPosition, Rejoined } from '@holdfast/domain';
import { CommandFailed } from '@holdfast/domain';
import { copyToKept, freeBytesBesideKept, hasRoomBesideKept, moveToKept, planToKeep, readIfThere, sizeOnDisk } from '../../engine-support/kept-data.js';
import { NoRoomForFormerData, NotEnoughDisk, ServerDidNotStart, WrongNodeState } from '../../engine-support/node-errors.js';
import { runWhileWriting } from '../../engine-support/waiting.js';
import { conninfoOf } from './configuration.js';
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
import { renameDirectory } from './primary.js';
import { followUpstream, upstreamSettings } from './replica.js';
import { findRefusal, isInRecovery, TOOL_TIMEOUT_MS } from './server.js';
import { oneRow, type Session, withSession } from './sql.js';
import { isFollowing, reserveReplica, waitForStreaming } from './streaming.js';

/** A former primary is not served from any more: its clean stop may take this long, then it is ended by force. */
const STOP_TIMEOUT_MS = 60_000;
/** Copying this much takes about ten minutes on an ordinary disk; meanwhile the cluster has a replica less. Of more, only the log is kept. */
const WHOLE_COPY_BYTES_MAX = 64 * 1024 ** 3;
/** A record's header: it holds the position of the record before it, and a checksum over the record. */
const RECORD_HEADER_BYTES = 24n;

/** What one rejoin works with: all that a copy needs, too. */
type Rejoin = Copy;

/**
 * Makes a former primary a replica in the cheapest way that is certain to be right, and goes on to the next one when the server
 * itself refuses: as it is, by rewind, by a new copy. Data that the upstream may not have is moved aside first.
 */
export const rejoinAsReplica = async (rejoin: Rejoin): Promise<Rejoined> => {
  const { server, node, upstream, credentials } = rejoin;
  const log = await withSession(upstream, credentials.superuser, (session) => readUpstreamLog(upstream, session));
  const memory = new Memory(rejoin, log);
  await reserveReplica(upstream, node.name, credentials);
  const isCondemned = await node.machine.fileExists(LAYOUT.condemned);
  if (!isCondemned && (await isFollowing(node, upstream, credentials))) return memory.finished();

  await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
  await memory.begin();
  const possible = await possibleWays(rejoin, log);
  let { relation } = possible;
  for (const way of isCondemned ? ONLY_CLONE.ways : possible.ways) {
    rejoin.signal.throwIfAborted();
    await memory.write({ way });
    if (await attempt(rejoin, way, relation, memory)) return memory.finished();
    await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
    // The server itself says that the logs part, only not where: behind what was compared.
    if (way === 'as-is') relation = { kind: 'diverged', forkedAt: possible.equalUntil };
  }
  throw new WrongNodeState(node.name, `${upstream.name} does not feed it, not even after a new copy.`, await server.logTail(node));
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
  if (!(await withSession(node, credentials.superuser, isInRecovery))) return { problem: `it takes writes, on a timeline that has diverged from that of ${primary.name}`, needsCopy: false };
  const refusal = await findRefusal(node);
  return { problem: `it does not replay the log of ${primary.name}${refusal === undefined ? '' : ` (${refusal})`}`, needsCopy: false };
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
 * A copy is always the last resort, and the only way for what is not a whole directory of this cluster. Where the machine has no
 * pg_rewind of the server's major, what has diverged is copied; the answer and its fact say so.
 */
const possibleWays = async (rejoin: Rejoin, log: UpstreamLog): Promise<Possible> => {
  const { server, node } = rejoin;
  if (!(await node.machine.fileExists(`${LAYOUT.data}/PG_VERSION`))) return { ...ONLY_CLONE, relation: { kind: 'prefix' } };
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
  // pg_rewind takes two logs on timelines of one number for the same, and does nothing.
  const canRewind = timeline !== log.timeline && (await isOfServersMajor(node, await server.program(node, 'pg_rewind')));
  const beyondAsIs: Rejoined['way'][] = canRewind ? ['rewind', 'clone'] : ['clone'];
  return { ways: relation.kind === 'prefix' ? ['as-is', ...beyondAsIs] : beyondAsIs, relation, equalUntil: formatLsn(common) };
};

/**
 * Compares the newest log file that both have in common, up to `end`. Histories alone do not tell two replicas apart that were
 * promoted at the same position. `gone`: the upstream has removed that file, so it cannot feed the node either.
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

/** Whether the node streams, or at least was not refused, after going this way. */
const attempt = async (rejoin: Rejoin, way: Rejoined['way'], relation: LogRelation, memory: Memory): Promise<boolean> => {
  const { server, node, upstream, credentials, signal } = rejoin;
  if (way === 'rewind' && !(await rewind(rejoin, relation, memory))) return false;
  if (way === 'clone') {
    await clearForCopy(rejoin, relation, memory);
    await node.machine.removePath(LAYOUT.condemned);
    await cloneFrom(rejoin);
  }
  await forgetSlots(node);
  try {
    await followUpstream(server, node, upstream, credentials);
  } catch (error) {
    if (error instanceof ServerDidNotStart && way !== 'clone') return false;
    throw error;
  }
  await waitForStreaming(server, node, credentials, signal);
  return (await findRefusal(node)) === undefined;
};

/** A former primary's slots would keep its log for ever now that nobody streams from it. The server is stopped, so they are only files. */
const forgetSlots = async (node: EngineNode): Promise<void> => {
  const path = `${LAYOUT.data}/pg_replslot`;
  await node.machine.removePath(path);
  await node.machine.run({ argv: ['mkdir', '-m', '700', pathOn(node, path)], timeoutMs: TOOL_TIMEOUT_MS });
};

/**
 * Moves the data directory aside where the disk has room for it beside a new copy; else only the log that the upstream does not
 * have, and removes the rest.
 *
 * @throws NoRoomForFormerData before anything is removed, when that log is not all there any more
 * @throws NotEnoughDisk before anything is removed, when the copy would not fit even then
 */
const clearForCopy = async ({ node, upstream, credentials, signal }: Rejoin, relation: LogRelation, memory: Memory): Promise<void> => {
  const { machine } = node;
  // What a rewind has begun to change: its former state was kept before.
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

/** The files of the log from a position on, and of its timelines; undefined where the log does not reach back so far any more. */
const logSince = async (node: EngineNode, position: LogPosition, segmentBytes: number): Promise<string[] | undefined> => {
  const { stdout } = await node.machine.run({ argv: ['ls', pathOn(node, `${LAYOUT.data}/pg_wal`)], timeoutMs: TOOL_TIMEOUT_MS });
  const first = segmentSuffix(parseLsn(position), BigInt(segmentBytes));
  const names = stdout.split('\n');
  const files = names.filter((name) => /^[0-9A-F]{24}$/.test(name));
  if (!files.some((name) => name.slice(8) <= first)) return undefined;
  return [...names.filter((name) => name.endsWith('.history')), ...files.filter((name) => name.slice(8) >= first)].map((name) => `${LAYOUT.data}/pg_wal/${name}`);
};

/**
 * Undoes what the upstream does not have, after a copy of it was kept. The directory carries another name meanwhile: after a kill,
 * or when pg_rewind fails in the middle, nobody can tell its state, and it is copied anew. Answers false when this way is closed.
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
  await renameDirectory(node, LAYOUT.rewinding, LAYOUT.data);
  return true;
};

/** Copies the data directory, or at least the log that is about to be undone. Answers false when not even that fits, or is all there. */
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

/** 18's pg_rewind fails on a server of 17, after it has begun to write. False also where there is none: its exit code is then 126 or 127. */
const isOfServersMajor = async (node: EngineNode, program: string): Promise<boolean> => {
  const { exitCode, stdout } = await node.machine.exec({ argv: [program, '--version'], timeoutMs: TOOL_TIMEOUT_MS });
  const version = /(\d+)(\.\d+)*/.exec(stdout)?.[0] ?? '';
  return exitCode === 0 && majorOf(version) === majorOf(node.engineVersion);
};

/**
 * pg_rewind needs a directory that was stopped cleanly. After a crash the server itself repairs that, alone with one
 * session on its standard input, so that no client can write.
 */
const recoverFromCrash = async ({ server, node, signal }: Rejoin): Promise<void> => {
  if (isCleanlyStopped(await server.controlData(node))) return;
  await node.machine.removePath(`${LAYOUT.data}/standby.signal`);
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
  if (await isInRecovery(session)) throw new WrongNodeState(upstream.name, 'it is not a primary, so no former primary can follow it.');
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
}

/** What a rejoin has done so far, in a file on the node: a call that is repeated after a kill, or after its end, answers the same. */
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

  /** Goes on with what a killed call wrote, and forgets earlier rejoins. */
  async begin(): Promise<void> {
    const found = await this.read();
    this.current = found?.finished === false ? found : this.blank;
  }

  /** The answer; `as-is` when another call than a rejoin made the node follow its upstream. */
  async finished(): Promise<Rejoined> {
    const { way = 'as-is', kept } = (await this.read()) ?? this.blank;
    await this.write({ way, ...(kept === undefined ? {} : { kept }), finished: true });
    return { way, ...(kept === undefined ? {} : { kept }) };
  }

  /** Of several, the answer names the first: what is kept after a rewind is what the rewind made. */
  async keep(contents: KeptData['contents']): Promise<KeptData> {
    const kept = await planToKeep(this.rejoin.node.machine, contents);
    if (this.current.kept === undefined) await this.write({ kept });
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
    return found.upstream === this.blank.upstream && found.timeline === this.blank.timeline ? found : undefined;
  }
}
