import { createHash } from 'node:crypto';
import { existsSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { LogPlace, ServiceLogLine } from '@holdfast/domain';

const READ_BYTES = 128 * 1024;
/** A longer line is split. */
const LINE_BYTES_MAX = 48 * 1024;
/** Enough for a line's time, and too little for its message. */
const GENERATION_BYTES = 32;
const NEWLINE = 0x0a;

/**
 * Reads the log in a service's folder. The supervisor rotates `log` by copying it to `log.1` and emptying it. A line's id is its offset and its
 * file's generation, a hash of the file's beginning: that is the same in the copy, also while the copy is being made.
 */
export const readLogFiles = async (folder: string, place: LogPlace): Promise<ServiceLogLine[]> => {
  const openBoth = (): Promise<Files> => Promise.all([LogFile.open(join(folder, 'log'), ''), LogFile.open(join(folder, 'log.1'), 'r')]);
  for (let files = await openBoth(); ;) {
    const [lines, afterwards] = [await readAt(files, place), await openBoth()];
    // Otherwise it was rotated meanwhile, which happens at most every ten seconds.
    if (files.every(({ generation }, at) => generation === afterwards[at]?.generation)) return lines;
    files = afterwards;
  }
};

type Files = readonly [current: LogFile, rotated: LogFile];

const readAt = async (files: Files, place: LogPlace): Promise<ServiceLogLine[]> => {
  const [current, rotated] = files;
  const before = async (file: LogFile, offset: number): Promise<ServiceLogLine[]> => {
    const lines = await file.before(offset);
    return lines.length > 0 || file === rotated ? lines : rotated.before(Infinity);
  };
  const oldest = (): Promise<ServiceLogLine[]> => (rotated.generation === undefined || rotated.generation === current.generation ? current : rotated).from(0);
  if (place.side === 'start') return oldest();
  if (place.side === 'end') return onlyAfter(files, await before(current, Infinity), place.afterId);
  const found = locate(files, place.id);
  if (place.side === 'before') return found ? before(found.file, found.offset) : [];
  if (found === undefined) return withMissed(await oldest(), 'unknown');
  const lines = (await found.file.from(found.offset)).slice(place.side === 'after' ? 1 : 0);
  return lines.length > 0 || found.file === current ? lines : current.from(0);
};

/** Returns undefined if neither file has the line any more. The mark `r` and the size tell two files apart that begin alike. */
const locate = ([current, rotated]: Files, id: string): { file: LogFile; offset: number } | undefined => {
  const [, mark, generation, digits] = /^(r?)(\d+)-(\d{1,15})$/.exec(id) ?? [];
  if (digits === undefined) throw new Error('The log has no line with this id.');
  const offset = Number(digits);
  const file = (mark === 'r' ? [rotated] : [current, rotated]).find((each) => each.generation === generation && (each === rotated || offset < each.size));
  return file && { file, offset };
};

/** Estimates the number of lines in between from their bytes. */
const onlyAfter = (files: Files, lines: ServiceLogLine[], afterId: string | undefined): ServiceLogLine[] => {
  if (afterId === undefined) return lines;
  const positionOf = (id = afterId): number => {
    const found = locate(files, id);
    return found === undefined ? NaN : found.offset + (found.file === files[0] ? files[1].size : 0);
  };
  const [named, first] = [positionOf(afterId), positionOf(lines[0]?.id)];
  if (named >= first) return lines.filter(({ id }) => positionOf(id) > named);
  const bytesPerLine = lines.reduce((sum, { text }) => sum + Buffer.byteLength(text) + 1, 0) / lines.length;
  return withMissed(lines, Number.isNaN(named + first) ? 'unknown' : Math.max(0, Math.round((first - named) / bytesPerLine) - 1));
};

const withMissed = (lines: ServiceLogLine[], missed: number | 'unknown'): ServiceLogLine[] => lines.map((line, at) => (at === 0 ? { ...line, missed } : line));

/** Reads whole lines near an offset. A file that does not exist has none. */
class LogFile {
  private constructor(
    private readonly path: string,
    private readonly mark: string,
    /** Undefined until its first line has been written. */
    readonly generation: string | undefined,
    readonly size: number,
  ) {}

  static async open(path: string, mark: string): Promise<LogFile> {
    const beginning = await read(path, 0, GENERATION_BYTES);
    const length = beginning.includes(NEWLINE) ? beginning.indexOf(NEWLINE) : GENERATION_BYTES;
    const generation = beginning.length < length ? undefined : String(createHash('sha256').update(beginning.subarray(0, length)).digest().readUInt32BE());
    return new LogFile(path, mark, generation, statSync(path, { throwIfNoEntry: false })?.size ?? 0);
  }

  /** Begins with the line that holds the offset. Callers choose it, and a password cannot be recognised in the rest of a line. */
  async from(offset: number): Promise<ServiceLogLine[]> {
    const earliest = Math.max(0, offset - LINE_BYTES_MAX);
    const preceding = await read(this.path, earliest, offset - earliest);
    if (preceding.length < offset - earliest) return [];
    const newline = preceding.lastIndexOf(NEWLINE);
    const start = newline < 0 && preceding.length === LINE_BYTES_MAX ? offset : earliest + newline + 1;
    return this.linesIn(await read(this.path, start, READ_BYTES), start);
  }

  async before(offset: number): Promise<ServiceLogLine[]> {
    const end = Math.min(offset, this.size);
    const start = Math.max(0, end - READ_BYTES);
    const lines = this.linesIn(await read(this.path, start, end - start), start);
    // The first may have begun earlier.
    return start === 0 ? lines : lines.slice(1);
  }

  /** Leaves out a last line that is still being written. A line without a time has that of the line before it. */
  private linesIn(bytes: Buffer, offset: number): ServiceLogLine[] {
    const lines: ServiceLogLine[] = [];
    for (let start = 0; ;) {
      const piece = bytes.subarray(start, start + LINE_BYTES_MAX);
      const length = piece.indexOf(NEWLINE);
      if (length < 0 && piece.length < LINE_BYTES_MAX) break;
      const text = piece.toString('utf8', 0, length < 0 ? undefined : length);
      const atMs = timeIn(text) ?? lines.at(-1)?.atMs;
      lines.push({ id: `${this.mark}${this.generation}-${offset + start}`, text, ...(atMs !== undefined && { atMs }) });
      start += length < 0 ? LINE_BYTES_MAX : length + 1;
    }
    // The first lines take the time that follows them, or else that of the last write.
    const atMs = lines.find((line) => line.atMs !== undefined)?.atMs ?? Math.floor(statSync(this.path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now());
    return lines.map((line) => ({ atMs, ...line }));
  }
}

/** `2030-01-31 12:00:00.123 UTC` and its variants. */
const NUMERIC_TIME = /^(?:\[|ts=)?(\d{4})[-.](\d\d)[-.](\d\d)[T ] ?(\d\d?)(:\d\d:\d\d)(?:[.,](\d{3})\d*)?(Z| UTC| GMT|[+-]\d\d:\d\d)?/;
/** `PID:ROLE 31 Jan 2030 12:00:00.123` */
const NAMED_MONTH_TIME = /^\d+:[A-Z] (\d\d [A-Z][a-z]{2} \d{4} [\d:.]{8,12}) /;

/** The time at the beginning of a line. Without a zone it is local time, since the server runs on this computer. */
const timeIn = (text: string): number | undefined => {
  const [, year, month, day, hour, rest, ms = '000', zone = ''] = NUMERIC_TIME.exec(text) ?? [];
  const written = hour ? `${year}-${month}-${day}T${hour.padStart(2, '0')}${rest}.${ms}${zone.replace(/ \w+/, 'Z')}` : NAMED_MONTH_TIME.exec(text)?.[1];
  return Date.parse(written ?? '') || undefined;
};

const read = async (path: string, position: number, length: number): Promise<Buffer> => {
  if (!existsSync(path)) return Buffer.alloc(0);
  const file = await open(path);
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
};
