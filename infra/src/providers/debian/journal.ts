import type { LogPlace, ServiceLogLine } from '@holdfast/domain';
import { ROOT_DIRECTORY } from './transport.js';

/** The journal splits lines at 48 KiB. Even written as a list of bytes, two such lines fit. */
const READ_BYTES = 512 * 1024;
/** Written when a registered host becomes a machine. Its journal still has the lines of earlier machines, which may have been another project's. */
const OF_THE_BEGINNING = `${ROOT_DIRECTORY}/before/accounts`;

interface Entry {
  readonly __CURSOR: unknown;
  readonly __REALTIME_TIMESTAMP?: unknown;
  /** A message with control characters is a list of bytes. */
  readonly MESSAGE?: unknown;
}

/** Prints the second in which the machine began, and then the entries. A line's id is the journal's cursor. */
export const journalCommand = (place: LogPlace, matches: readonly string[]): [string, ...string[]] => {
  // journalctl takes either a time or a cursor.
  const since = place.side === 'start' ? '--since="@$began"' : '';
  const script = `began=$(stat -c %Y ${OF_THE_BEGINNING} 2> /dev/null || echo 0); echo "$began"; journalctl ${since} "$@" | head -c ${READ_BYTES}`;
  return [
    ...(['sh', '-c', script, 'sh', '--output=json', '--output-fields=MESSAGE', '--all', '--quiet', '--no-pager'] as const),
    ...(isBackwards(place) ? ['--reverse'] : []),
    ...('id' in place ? [`--cursor=${place.id}`] : []),
    ...matches,
  ];
};

/** The last line of the output may be cut off. */
export const journalLines = (place: LogPlace, output: string): ServiceLogLine[] => {
  const [began, ...entries] = output.split('\n').slice(0, -1);
  const read = entries.map((entry) => lineOf(JSON.parse(entry) as Entry)).filter(({ atMs = Infinity }) => atMs >= Number(began) * 1000);
  const lines = isBackwards(place) ? read.reverse() : read;
  if (place.side === 'before') return lines.filter(({ id }) => id !== place.id);
  const afterId = place.side === 'after' ? place.id : place.side === 'end' ? place.afterId : undefined;
  const [first, named] = [lines[0], lines.findIndex(({ id }) => id === afterId)];
  if (afterId === undefined || first === undefined || named >= 0) return lines.slice(named + 1);
  // At a cursor whose entry was removed, journalctl begins with the next one that it has.
  return lines.with(0, { ...first, missed: place.side === 'end' ? entriesBetween(afterId, first.id) : 'unknown' });
};

const isBackwards = ({ side }: LogPlace): boolean => side === 'end' || side === 'before';

const lineOf = ({ __CURSOR: id, __REALTIME_TIMESTAMP: microseconds, MESSAGE: text }: Entry): ServiceLogLine => ({
  id: String(id),
  text: Array.isArray(text) ? Buffer.from(text).toString() : typeof text === 'string' ? text : '',
  ...(Number.isSafeInteger(Number(microseconds)) && { atMs: Math.floor(Number(microseconds) / 1000) }),
});

/** By the sequence numbers in two cursors. They also count the entries of other services, but counting exactly would read a whole flood. */
const entriesBetween = (earlier: string, later: string): number | 'unknown' => {
  const [from, to] = [earlier, later].map((cursor) => /^s=(\w+);i=([\da-f]{1,12});/.exec(cursor));
  const count = from && to && from[1] === to[1] ? Number(`0x${to[2]}`) - Number(`0x${from[2]}`) - 1 : -1;
  return count >= 0 ? count : 'unknown';
};
