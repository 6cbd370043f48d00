// Names of archived logs as the archivers write them, for archives too large to be stored in a test.
import type { Backup, LogArchiving, PageRequest, ServerBackup } from '@holdfast/domain';
import { condense as condenseBinlogs } from '../../engines/src/mysql/backups/archive-runs.js';
import * as binlogs from '../../engines/src/mysql/backups/archive.js';
import * as wal from '../../engines/src/postgresql/archived-log.js';
import { condense as condenseWal } from '../../engines/src/postgresql/archived-runs.js';
import { formatLsn } from '../../engines/src/postgresql/log-position.js';

export const EPOCH_MS = Date.UTC(2027, 0, 1);

/** What `listPage` must return for these sorted names. It does not read those that it skips. */
export const pageOf = (sorted: readonly string[], prefix: string, { after, skip, limit }: PageRequest): string[] => {
  const firstFrom = (name: string): number => {
    let [low, high] = [0, sorted.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (String(sorted[middle]) < name) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const ranges = skip.toSorted((one, other) => (one.from < other.from ? 1 : -1));
  const page: string[] = [];
  for (let at = Math.max(firstFrom(prefix), after === undefined ? 0 : firstFrom(`${after}\0`)); page.length < limit;) {
    const name = sorted[at];
    if (!name?.startsWith(prefix)) break;
    const range = ranges.at(-1);
    if (range !== undefined && range.from <= name) at = Math.max(at, firstFrom(String(ranges.pop()?.to)));
    else at = page.push(name) && at + 1;
  }
  return page;
};

/** A primary that archives. Each call returns the names that it stores. */
export interface Archiver {
  /** Writes one segment. */
  write(): string[];
  idle(): string[];
  /** A replica that lacks so many segments takes over. */
  failOver(behind: number): string[];
  backUp(): ServerBackup;
}

export interface GeneratedEngine {
  readonly name: string;
  driver(segmentsMax?: number): Pick<LogArchiving, 'restorableUntil' | 'obsolete' | 'condense'>;
  archiver(): Archiver;
}

const STEP_MS = 50_000;
const serverBackup = (nowMs: number, details: Record<string, string>): ServerBackup => ({
  objects: [],
  isIncremental: false,
  dataBytes: 0,
  consistentAt: new Date(nowMs).toISOString(),
  details,
});

export const scheduled = (part: ServerBackup, era = 0): Backup => ({ parts: [part], era, origin: 'scheduled' }) as unknown as Backup;

export const POSTGRESQL: GeneratedEngine = {
  name: 'postgresql',
  driver: (segmentsMax) => ({ ...wal, condense: (runs, names) => condenseWal(runs, names, segmentsMax) }),
  archiver: () => {
    let [nowMs, next, timeline, start, node] = [EPOCH_MS, 250, 1, 0, 0];
    const position = (segment: number): string => formatLsn(BigInt(segment * wal.SEGMENT_BYTES));
    const startHex = (): string => wal.hex(start * wal.SEGMENT_BYTES).padStart(16, '0');
    const nameOf = (segment: number, kind: string): string => `log/7/${wal.segmentFile(timeline, segment)}-${startHex()}-n${node}-${(nowMs += 1)}.${kind}`;
    const write = (): string[] => {
      nowMs += STEP_MS;
      return [nameOf(next, 'wal'), nameOf(next++, 'mark')];
    };
    return {
      write,
      idle: () => {
        nowMs += STEP_MS;
        return [nameOf(next - 1, 'mark')];
      },
      failOver: (behind) => {
        const parent = `${wal.hex(timeline)}-${startHex()}`;
        next = Math.max(Math.ceil(start), 250, next - behind);
        [nowMs, timeline, start, node] = [nowMs + STEP_MS, timeline + 1, next + 0.5, node + 1];
        return [`log/7/${wal.hex(timeline)}-${startHex()}-${parent}-n${node}-${nowMs}.history`, ...write()];
      },
      backUp: () => {
        const lsn = position(next + 0.25);
        return serverBackup((nowMs += 1), { system: '7', timeline: String(timeline), timelineStart: position(start), startLsn: lsn, endLsn: lsn });
      },
    };
  },
};

export const MYSQL: GeneratedEngine = {
  name: 'mysql',
  driver: (segmentsMax) => ({ ...binlogs, condense: (runs, names) => condenseBinlogs(runs, names, segmentsMax) }),
  archiver: () => {
    let [nowMs, position, timeline, fork] = [EPOCH_MS, 0, 0, 0];
    const store = (count: number): string[] => [`log/binlog-${String(timeline).padStart(13, '0')}-${(nowMs += STEP_MS)}-${position}-${(position += count)}`];
    return {
      write: () => store(10),
      idle: () => store(0),
      failOver: (behind) => {
        const parent = timeline;
        [timeline, fork] = [(nowMs += STEP_MS), (position = Math.max(fork, position - 7 * behind))];
        return [`log/promotion-${timeline}-${parent}-${fork}`, ...store(10)];
      },
      backUp: () => serverBackup((nowMs += 1), { timeline: String(timeline), from: String(position), to: String(position) }),
    };
  },
};

/** An archive of so many segments, with backups at equal distances. */
export const steadyArchive = (engine: GeneratedEngine, segments: number, backupCount: number): { archiver: Archiver; names: string[]; backups: Backup[] } => {
  const [archiver, names, backups] = [engine.archiver(), [] as string[], [] as Backup[]];
  for (let at = 0; at < segments; at++) {
    if (at % Math.ceil(segments / backupCount) === 0) backups.push(scheduled(archiver.backUp()));
    names.push(...archiver.write());
  }
  return { archiver, names: names.sort(), backups };
};
