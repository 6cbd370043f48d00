export { millisecondsOf } from '../client/arguments.js';

/** A column: its header, and its value for a row; undefined shows as `-`. */
export interface Column<Row> {
  readonly header: string;
  cell(row: Row): string | number | undefined;
  /** Colours the padded cell, in a terminal only. */
  paint?(text: string, row: Row): string;
}

export interface TableStyle {
  /** Aligned columns for a terminal, tab-separated values otherwise. */
  readonly terminal: boolean;
  readonly headers: boolean;
  /** For headers that are names in a database. */
  readonly keepsCase?: true;
}

const GAP = '  ';

/** As `gh` does: upper-case headers in a terminal, tab-separated values without headers otherwise. */
export const renderTable = <Row>(rows: readonly Row[], columns: readonly Column<Row>[], style: TableStyle): string => {
  const cells = rows.map((row) => columns.map((column) => textOf(column.cell(row))));
  if (!style.terminal) return cells.map((line) => `${line.join('\t')}\n`).join('');
  const header = columns.map(({ header: name }) => (style.keepsCase ? name : name.toUpperCase()));
  const widths = columns.map((_, index) => Math.max(0, ...(style.headers ? [header, ...cells] : cells).map((line) => width(line[index] ?? ''))));
  const padded = (line: readonly string[]): string[] => line.map((cell, index) => pad(cell, widths[index] ?? 0));
  const body = cells.map((line, row) => padded(line).map((cell, index) => columns[index]?.paint?.(cell, rows[row] as Row) ?? cell));
  return [...(style.headers ? [padded(header)] : []), ...body].map((line) => `${line.join(GAP).trimEnd()}\n`).join('');
};

const textOf = (value: string | number | undefined): string => (value === undefined || value === '' ? '-' : escapeLine(String(value)));
const width = (text: string): number => [...text].length;
const pad = (text: string, columns: number): string => text + ' '.repeat(columns - width(text));

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const;

/** `0.8 s`, `133 ms`, `3 min 20 s`. */
export const showDuration = (ms: number): string => {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(ms / 1_000).toFixed(1)} s`;
  const seconds = Math.round(ms / 1_000);
  const rest = seconds % 60;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min${rest === 0 ? '' : ` ${rest} s`}`;
  const minutes = Math.round((seconds % 3_600) / 60);
  return `${Math.floor(seconds / 3_600)} h${minutes === 0 ? '' : ` ${minutes} min`}`;
};

/** `12 KiB`, by powers of 1024. */
export const showBytes = (bytes: number): string => {
  const unit = Math.min(UNITS.length - 1, bytes < 1 ? 0 : Math.floor(Math.log2(bytes) / 10));
  const amount = bytes / 1024 ** unit;
  return `${Number.isInteger(amount) ? amount : amount.toFixed(1)} ${UNITS[unit]}`;
};

/** Local time for people, RFC 3339 for programs. */
export const showTime = (at: string, terminal: boolean): string => {
  if (!terminal) return at;
  const time = new Date(at);
  const two = (value: number): string => String(value).padStart(2, '0');
  const day = `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())}`;
  return `${day} ${two(time.getHours())}:${two(time.getMinutes())}:${two(time.getSeconds())}.${String(time.getMilliseconds()).padStart(3, '0')}`;
};

/**
 * Control characters (C0, DEL, C1) and bidirectional overrides. Output of nodes and names must not move the cursor, set the terminal's title or
 * hide text.
 */
// eslint-disable-next-line no-control-regex -- they are what is looked for
const UNSAFE = /[\u0000-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;
// eslint-disable-next-line no-control-regex -- likewise
const UNSAFE_BUT_LINES = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

const codeOf = (character: string): string => {
  const code = character.charCodeAt(0);
  if (character === '\n') return '\\n';
  if (character === '\t') return '\\t';
  return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
};

/** Text for one line or one cell. */
export const escapeLine = (text: string): string => text.replaceAll(UNSAFE, codeOf);

/** Text of several lines; line ends and tabs stay. */
export const escapeLines = (text: string): string => text.replaceAll(UNSAFE_BUT_LINES, codeOf);

/** A message that may end with a program's output. Each further line is marked, so that none can pass for one of Holdfast's. */
export const escapeMessage = (text: string): string => text.trimEnd().split('\n').map(escapeLine).join('\n  | ');

/** JSON for a terminal: the same document, with unsafe characters written as JSON's own escapes. */
export const toSafeJson = (value: unknown): string =>
  escapeJson(JSON.stringify(value, undefined, 2));

/** One line of JSON. */
export const toSafeJsonLine = (value: unknown): string => escapeJson(JSON.stringify(value));

const escapeJson = (text: string): string =>
  text.replaceAll(UNSAFE_BUT_LINES, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
