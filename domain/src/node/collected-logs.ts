import { DAY_MS } from '../grammar/quantities.js';
import type { ServiceLogLine } from '../ports/machine.js';
import { presentLog, type LogLevel } from './access.js';

/** See docs/how-to/monitor.md. */
export const COLLECTED_LOGS = {
  keptMs: 30 * DAY_MS,
  lineCharacters: 4_000,
  /** A node may log this much at once, and then at the rate below. More is a flood. */
  burstBytes: 2 * 1024 ** 2,
  nodeBytesPerSecond: 16 * 1024,
  /** Of all workers together, since they write to the database that a failover needs. */
  totalBytesPerSecond: 512 * 1024,
} as const;

/** What a row and its index entries take besides the text. It also limits the number of empty lines. */
const ROW_BYTES = 250;

export interface CollectedLine {
  readonly atMs: number;
  readonly level: LogLevel;
  readonly text: string;
  /** Only on Holdfast's own notes: about how many lines are missing here; 0 if that is unknown. */
  readonly dropped?: number;
}

/** The last line that was collected from a node. */
export interface LogCursor {
  readonly id: string;
  readonly atMs: number;
  readonly level: LogLevel;
}

export interface LogBatch {
  /** At least one. */
  readonly lines: readonly CollectedLine[];
  readonly cursor: LogCursor;
}

/** About what a line will take once it is stored. */
export const costOfLine = ({ text }: { readonly text: string }): number => ROW_BYTES + utf8Length(text.slice(0, COLLECTED_LOGS.lineCharacters));

export const costOfLines = (lines: readonly { readonly text: string }[]): number => lines.reduce((sum, line) => sum + costOfLine(line), 0);

/** As many of the first lines as fit, but at least one. */
export const oldestWithin = (lines: readonly ServiceLogLine[], bytes: number): ServiceLogLine[] => {
  let left = bytes;
  const over = lines.findIndex((line) => (left -= costOfLine(line)) < 0);
  return lines.slice(0, over < 0 ? undefined : Math.max(1, over));
};

/** As many of the last lines as fit, but at least one. Those that are left out count as missed. */
export const newestWithin = (lines: readonly ServiceLogLine[], bytes: number): ServiceLogLine[] => {
  const kept = oldestWithin(lines.toReversed(), bytes).reverse();
  const before = lines[0]?.missed ?? 0;
  const missed = before === 'unknown' ? before : before + lines.length - kept.length;
  return kept.map((line, at) => (at === 0 ? { ...line, missed } : line));
};

export interface BatchContext {
  readonly passwords: readonly string[];
  readonly previous: LogCursor | undefined;
  readonly nowMs: number;
  /** Whether lines were skipped on purpose. */
  readonly isFlood: boolean;
}

/**
 * Masks and cuts lines, and puts a note where some are missing. Times never go backwards or into the future, so that the order by time keeps
 * each node's own order. Returns undefined without lines.
 */
export const collectLines = (raw: readonly ServiceLogLine[], { passwords, previous, nowMs, isFlood }: BatchContext): LogBatch | undefined => {
  let atMs = previous?.atMs ?? 0;
  let cursor: LogCursor | undefined;
  const lines = presentLog(raw, passwords, previous?.level).flatMap(({ id, level, text }, at): CollectedLine[] => {
    const { atMs: writtenMs = nowMs, missed = 0 } = raw[at] as ServiceLogLine;
    atMs = Math.max(atMs, Math.min(writtenMs, nowMs));
    cursor = { id, atMs, level };
    const line = { atMs, level, text: cut(text) };
    return missed === 0 ? [line] : [{ atMs, level: 'warning', text: noteOn(missed, isFlood), dropped: missed === 'unknown' ? 0 : missed }, line];
  });
  return cursor && { lines, cursor };
};

const noteOn = (missed: number | 'unknown', isFlood: boolean): string => {
  if (!isFlood) return 'holdfast: Lines may be missing here, since the node rotated or removed its log before they were collected.';
  const amount = missed === 'unknown' ? 'An unknown number of' : `About ${missed.toLocaleString('en')}`;
  return `holdfast: ${amount} lines were dropped here, since the node logged more than ${COLLECTED_LOGS.nodeBytesPerSecond / 1024} KiB a second.`;
};

/** Comes after the masking, since half a password would not be recognised. */
const cut = (text: string): string => {
  const kept = text.slice(0, COLLECTED_LOGS.lineCharacters).replace(/[\ud800-\udbff]$/, '');
  return kept.length === text.length ? text : `${kept} [${(text.length - kept.length).toLocaleString('en')} more characters]`;
};

/** Each half of a surrogate pair counts as three bytes, which is one too many. */
const utf8Length = (text: string): number => {
  let bytes = text.length;
  for (let at = 0; at < text.length; at += 1) bytes += Number(text.charCodeAt(at) > 0x7f) + Number(text.charCodeAt(at) > 0x7ff);
  return bytes;
};
