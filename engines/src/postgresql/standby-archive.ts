// Brings a standby's node forward with archived WAL. The segments are put into pg_wal, where a delayed node keeps them until they are due.
import type { Following, StandbyDriver } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { NotEnoughDisk, ReplicaNotReady } from '../kit/node-errors.js';
import { hex, SEGMENT_BYTES, segmentFile, segmentOf, type ArchivedFile } from './archived-log.js';
import { LAYOUT, slotNameOf } from './layout.js';
import { historyFileOf, parseLsn, parseTimelineHistory } from './log-position.js';
import { oneRow, withSession } from './sql.js';

const BATCH_SEGMENTS = 32;
/** Marks lie between the segments. */
const PAGE_NAMES = 1_000;
const BATCH_TIMEOUT_MS = 60 * 60_000;
const STALL_MS = 5 * 60_000;
const FOLDER = 'standby-wal';
const PULL = `rm -rf ${FOLDER} && mkdir -m 700 ${FOLDER} && "$@" > /dev/null && sync -d ${FOLDER}/* && mv ${FOLDER}/* ${LAYOUT.data}/pg_wal/ && rmdir ${FOLDER}`;

type Job = Parameters<NonNullable<StandbyDriver['replayArchive']>>[0];

interface SourceLog {
  readonly system: string;
  /** Oldest first. */
  readonly timelines: readonly { readonly timeline: number; readonly start: bigint }[];
  /** The first segment that the source has, and retains for the node. A refused attempt to stream can move the slot back to WAL that is gone. */
  readonly retained: number;
}

export const replayArchive = async (job: Job): Promise<void> => {
  const { node, repository, signal } = job;
  let log = await readSourceLog(job);
  const folder = `log/${log.system}/`;
  let next = await awaitReplay(job, 0);
  while (next < log.retained) {
    const batch = await listBatch(job, log, next);
    if (batch.length === 0) break;
    const [neededBytes, { diskFreeBytes }] = [3 * BATCH_SEGMENTS * SEGMENT_BYTES, await node.machine.metrics()];
    if (diskFreeBytes < neededBytes) throw new NotEnoughDisk(node.name, 'the archived WAL', neededBytes, diskFreeBytes);
    const pairs = batch.flatMap(({ name, file }) => [name.slice(folder.length), `${FOLDER}/${file}`]);
    await node.machine.run({ argv: ['sh', '-c', PULL, 'sh', repository.program, 'pull-all', folder, ...pairs], timeoutMs: BATCH_TIMEOUT_MS, signal });
    // The next batch is fetched while this one is replayed.
    await awaitReplay(job, next);
    next += batch.length;
    log = await readSourceLog(job);
  }
  // Until then it may still ask the source for an earlier segment, and be refused.
  await awaitReplay(job, next - 1);
};

/** The source's history says which of the archive's timelines count. */
const readSourceLog = ({ node, source, credentials }: Following): Promise<SourceLog> =>
  withSession(source, credentials.superuser, async (session) => {
    const { system, file, retained, oldest } = await oneRow<Record<'system' | 'file' | 'retained' | 'oldest', string>>(
      session,
      `select system_identifier::text as system, pg_walfile_name(pg_current_wal_lsn()) as file,
              coalesce((select restart_lsn from pg_replication_slots where slot_name = $1), pg_current_wal_lsn())::text as retained,
              (select min(substr(name, 9)) from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$') as oldest
       from pg_control_system()`,
      [slotNameOf(node.name)],
    );
    const timeline = Number.parseInt(file.slice(0, 8), 16);
    const read = (): Promise<{ text: string }> => oneRow(session, 'select pg_read_file($1) as text', [`pg_wal/${historyFileOf(timeline)}`]);
    const switches = timeline === 1 ? [] : parseTimelineHistory((await read()).text);
    const starts = [0n, ...switches.map(({ switchedAt }) => parseLsn(switchedAt))];
    const timelines = [...switches.map((each) => each.timeline), timeline].map((number, at) => ({ timeline: number, start: starts[at] ?? 0n }));
    const oldestLsn = (BigInt(`0x${oldest.slice(0, 8)}`) << 32n) + BigInt(`0x${oldest.slice(8)}`) * BigInt(SEGMENT_BYTES);
    return { system, timelines, retained: Math.max(segmentOf(parseLsn(retained)), segmentOf(oldestLsn)) };
  });

/** The segments from `first` on, up to a gap. See archived-log.ts for their names. */
const listBatch = async ({ repository }: Job, { system, timelines, retained }: SourceLog, first: number): Promise<ArchivedFile[]> => {
  const batch: ArchivedFile[] = [];
  let listed: readonly string[] = [];
  for (let segment = first; segment < Math.min(retained, first + BATCH_SEGMENTS); segment += 1) {
    const { timeline, start } = timelines.findLast((each) => segmentOf(each.start) <= segment) as SourceLog['timelines'][number];
    const file = segmentFile(timeline, segment);
    const prefix = `log/${system}/${file}-${hex(Number(start >> 32n))}${hex(Number(start & 0xffffffffn))}-`;
    const find = (): string | undefined => listed.find((name) => name.startsWith(prefix) && name.endsWith('.wal'));
    if (find() === undefined) listed = await repository.listPage(`log/${system}/`, { after: prefix, skip: [], limit: PAGE_NAMES });
    const name = find();
    if (name === undefined) break;
    batch.push({ name, file });
  }
  return batch;
};

const REPLAY = `
  select pg_last_wal_replay_lsn()::text as replayed,
         exists (select from pg_stat_activity where backend_type = 'startup' and wait_event = 'RecoveryApplyDelay') or pg_is_wal_replay_paused() as "isWaiting"`;

/** Waits until replay is in this segment, or waits on purpose. Returns the segment that it is in. */
const awaitReplay = ({ node, credentials, signal }: Following, segment: number): Promise<number> =>
  withSession(node, credentials.superuser, (session) => {
    let [before, movedAt] = ['', performance.now()];
    const onTimeout = (): Error => new ReplicaNotReady(node.name, `its replay of the archived WAL has stalled at ${before}.`);
    const look = async (): Promise<number | undefined> => {
      const { replayed, isWaiting } = await oneRow<{ replayed: string; isWaiting: boolean }>(session, REPLAY);
      if (replayed !== before) [before, movedAt] = [replayed, performance.now()];
      if (isWaiting || segmentOf(parseLsn(replayed)) >= segment) return segmentOf(parseLsn(replayed));
      if (performance.now() - movedAt > STALL_MS) throw onTimeout();
      return undefined;
    };
    return waitFor(look, { timeoutMs: Infinity, intervalMs: 100, signal, onTimeout });
  });
