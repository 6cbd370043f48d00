// Brings a standby's node forward with archived binary logs. They become its relay log, so the server applies, delays and logs them as it does all others.
import type { ServerBackup, StandbyDriver } from '@holdfast/domain';
import { LONGEST_MS } from '@holdfast/infra/waiting';
import { peerOf } from '../../kit/members.js';
import { NotEnoughDisk } from '../../kit/node-errors.js';
import { countTransactions, planReplay, type ReplayStep, restorableUntil } from '../backups/archive.js';
import { listUpTo } from '../backups/replay-listing.js';
import type { Session } from '../dialect.js';
import { pathOn, roleOf } from '../layout.js';
import { firstInLog } from '../mariadb-log.js';
import { setUpstream } from '../replica.js';
import type { Server } from '../server.js';
import { withSession } from '../session.js';
import { readState } from '../state.js';
import { noteStandby, readLog, runApplier, SESSION_LIMITS, type Steering } from './applier.js';
import { delayFor, PAUSED_SECONDS, STOPPED_SECONDS } from './delay.js';
import { awaitApplier, setReplay, tooLate } from './replay.js';

const FOLDER = 'standby-binlog';
const PULL_SEGMENTS = 8;
/** No further segments are fetched once less than this share of the room is left. */
const ROOM_LEFT_SHARE = 0.5;
/** Of a batch that is due. What is not yet due is fetched at once, as far as there is room. */
const BATCH_SEGMENTS = 64;
const ROOM_BYTES_MIN = 256 * 1024 ** 2;

type Archive = Parameters<NonNullable<StandbyDriver['replayArchive']>>[0];
type Job = Archive & Steering;

export const replayArchive = async (server: Server, archive: Archive): Promise<void> => {
  const { node, credentials } = archive;
  await server.start(node, credentials);
  try {
    await withSession(server.dialect, node, credentials.superuser, (session) => replayIn({ ...archive, server, session }), SESSION_LIMITS);
  } finally {
    await node.machine.removePath(FOLDER);
  }
};

const replayIn = async (job: Job): Promise<void> => {
  const { node, session, source, credentials } = job;
  const { stopAt } = { ...node.standby };
  const seconds = stopAt === undefined ? delayFor(node.standby) : 0;
  if (stopAt !== undefined && (await setReplay(job, { stopAt })) === 'too-late') throw tooLate(node.name, stopAt);
  let position = countTransactions((await readState(session)).position);
  const steps = await plan(job, position);
  for (;;) {
    // The source goes on dropping its log meanwhile.
    const dropped = await withSession(session.dialect, source, credentials.superuser, (theirs) => countDropped(job, theirs));
    const wanted = steps
      .map((step) => ({ ...step, until: Math.min(step.until, dropped) }))
      .filter(({ segment, until }) => until > Math.max(position, segment.from));
    if (wanted.length === 0) return;
    const isDue = wanted.slice(0, BATCH_SEGMENTS).every(({ segment }) => segment.timeMs < Date.now() - seconds * 1000);
    const fetched = await fetchSegments(job, isDue ? wanted.slice(0, BATCH_SEGMENTS) : wanted);
    const { loaded, isLate } = await load(job, fetched, seconds);
    await awaitApplier(job, (now) => now.isDelaying || countTransactions(now.position) >= loaded, Infinity);
    if (stopAt !== undefined) await runApplier(job, isLate ? STOPPED_SECONDS : PAUSED_SECONDS, true);
    position = countTransactions((await readState(session)).position);
    if (position < (fetched.at(-1)?.until ?? Infinity)) return;
  }
};

/** Plans as for a backup at this position, which is a part of the source's history: `follow` has checked that. */
const plan = async ({ source, repository }: Job, position: number): Promise<readonly ReplayStep[]> => {
  const details = { timeline: String((await roleOf(source))?.promotedAt ?? 0), from: String(position), to: String(position) };
  const takenAt = (ms: number): ServerBackup => ({ details, consistentAt: new Date(ms).toISOString(), objects: [], dataBytes: 0, isIncremental: false });
  const names = await listUpTo(repository.listPage, takenAt(Date.now()), Infinity);
  return planReplay(takenAt(0), names, Date.parse(restorableUntil(takenAt(0), names))) ?? [];
};

/** The number of transactions that precede the source's log. */
const countDropped = async ({ source }: Job, theirs: Session): Promise<number> => {
  if (theirs.dialect.software === 'mysql') return countTransactions((await theirs.query('SELECT @@global.gtid_purged AS purged'))[0]?.['purged'] ?? '');
  const { position } = await readState(theirs);
  const first = await firstInLog(source);
  return first === undefined ? countTransactions(position) : countTransactions(first) - 1;
};

const fileOf = ({ segment }: ReplayStep): string => segment.name.slice('log/'.length);

/** Returns those that it had room for. */
const fetchSegments = async ({ node, repository, signal }: Job, steps: readonly ReplayStep[]): Promise<ReplayStep[]> => {
  const { machine } = node;
  await machine.removePath(FOLDER);
  const { diskFreeBytes: roomBytes } = await machine.metrics();
  if (roomBytes < ROOM_BYTES_MIN) throw new NotEnoughDisk(node.name, 'the archived binary log', ROOM_BYTES_MIN, roomBytes);
  const fetched: ReplayStep[] = [];
  do {
    const next = steps.slice(fetched.length, fetched.length + PULL_SEGMENTS);
    const pairs = next.flatMap((step) => [fileOf(step), `${FOLDER}/${fileOf(step)}`]);
    const script = `mkdir -p -m 700 ${FOLDER} && "$@" > /dev/null`;
    await machine.run({ argv: ['sh', '-c', script, 'sh', repository.program, 'pull-all', 'log/', ...pairs], timeoutMs: LONGEST_MS, signal });
    fetched.push(...next);
  } while (fetched.length < steps.length && (await machine.metrics()).diskFreeBytes > roomBytes * ROOM_LEFT_SHARE);
  return fetched;
};

/** Replaces the relay log, and starts the applier. The server reads the list of those files only when it gets its first upstream. */
const load = async (job: Job, steps: readonly ReplayStep[], delaySeconds: number): Promise<{ loaded: number; isLate: boolean }> => {
  const { node, source, session, credentials } = job;
  await noteStandby(job, { isSteered: true, link: undefined, loaded: undefined });
  await session.query('STOP REPLICA');
  await session.query('RESET REPLICA ALL');
  const position = countTransactions((await readState(session)).position);
  const lines = steps.map((step) => `${fileOf(step)} ${step.segment.from} ${step.until}\n`).join('');
  const [reached, offset, late] = await readLog(job, node.standby?.stopAt, ['load', pathOn(node, FOLDER), String(position)], lines);
  const loaded = Number(reached);
  const upstream = { ...peerOf(source), isEncrypted: source.authority !== undefined };
  await setUpstream(session, node, upstream, credentials, { delaySeconds, relayPlace: ['relay.000001', Number(offset)] });
  await session.query('START REPLICA SQL_THREAD');
  await noteStandby(job, { loaded });
  return { loaded, isLate: late !== undefined };
};
