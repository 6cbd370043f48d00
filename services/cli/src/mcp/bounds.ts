// Keeps results small enough for an agent's context: lists come in pages, and what is still too large is cut.
import { z } from 'zod';
import { CliFailure, EXIT } from '../problem.js';

/** About 8,000 tokens of JSON. */
export const RESULT_CHARACTERS_MAX = 24_000;
/** Leaves room for the notes on what was cut. */
const CONTENT_CHARACTERS_MAX = RESULT_CHARACTERS_MAX - 2_000;
const NOTES_MAX = 10;
const PATH_CHARACTERS_MAX = 100;

export const PAGE = {
  limit: z.int().min(1).max(100).default(20).describe('The most rows to return. Large rows come in smaller pages.'),
  cursor: z.string().max(1000).optional().describe('`nextCursor` of the previous page.'),
};

export interface PageWish {
  readonly limit: number;
  readonly cursor?: string | undefined;
}

const sizeOf = (value: unknown): number => JSON.stringify(value).length;

/** Reads smaller pages until one fits. Cutting a page instead would make its cursor skip rows. */
export const fittingPage = async (limit: number, read: (limit: string) => object | Promise<object>): Promise<object> => {
  const page = await read(String(limit));
  return limit === 1 || sizeOf(page) <= CONTENT_CHARACTERS_MAX ? page : fittingPage(Math.floor(limit / 2), read);
};

/** Pages a list that the API returns whole. `around` puts a page's rows into the result. Throws CliFailure for a cursor of another list. */
export const pageOf = async <Row>(
  rows: readonly Row[],
  { limit, cursor = '0' }: PageWish,
  around: (rows: readonly Row[]) => object = (items) => ({ items }),
): Promise<object> => {
  if (!/^\d{1,9}$/.test(cursor)) {
    const problem = { title: 'Invalid cursor', code: 'invalid-cursor', detail: 'The cursor does not come from this tool.' };
    throw new CliFailure(EXIT.refused, problem, 'Leave it out to get the first page.');
  }
  return fittingPage(limit, (count) => {
    const end = Number(cursor) + Number(count);
    return { ...around(rows.slice(Number(cursor), end)), total: rows.length, ...(end < rows.length && { nextCursor: String(end) }) };
  });
};

/** Shortens the longest lists, records and texts until the result fits, and names them in `cut`. */
export const bounded = (result: object): object => {
  if (sizeOf(result) <= RESULT_CHARACTERS_MAX) return result;
  for (let entriesMax = 512; ; entriesMax = Math.floor(entriesMax * 0.75)) {
    const notes: string[] = [];
    const short = shortened(result, '', entriesMax, notes) as object;
    const more = notes.length > NOTES_MAX ? [`and ${notes.length - NOTES_MAX} more`] : [];
    if (sizeOf(short) <= CONTENT_CHARACTERS_MAX || entriesMax === 0) return { cut: [...notes.slice(0, NOTES_MAX), ...more], ...short };
  }
};

/** Objects up to this size are taken for structures, whose fields all stay. */
const FIELDS_KEPT = 64;
const CHARACTERS_PER_ENTRY = 20;
const CHARACTERS_KEPT = 300;

const shortened = (value: unknown, path: string, entriesMax: number, notes: string[]): unknown => {
  const keep = (count: number, max: number, unit: string): number => {
    if (count > max) notes.push(`${path.slice(1, PATH_CHARACTERS_MAX)}: only the first ${max} of ${count} ${unit}`);
    return max;
  };
  if (typeof value === 'string') return value.slice(0, keep(value.length, CHARACTERS_KEPT + entriesMax * CHARACTERS_PER_ENTRY, 'characters'));
  if (typeof value !== 'object' || value === null) return value;
  const below = (each: unknown, key: string | number): unknown => shortened(each, `${path}.${key}`, entriesMax, notes);
  if (Array.isArray(value)) return value.slice(0, keep(value.length, entriesMax, 'entries')).map(below);
  const fields = Object.entries(value);
  const kept = fields.slice(0, keep(fields.length, entriesMax === 0 && fields.length > FIELDS_KEPT ? 0 : Math.max(entriesMax, FIELDS_KEPT), 'fields'));
  return Object.fromEntries(kept.map(([key, each]) => [key, below(each, key)]));
};
