// Which tables may be rebalanced, and which part moves next.
import { CLUSTER } from './layout.js';
import { literal } from './sql.js';
import { titleOf, type Table } from './tables.js';

/** The others replace or cancel rows, which works only within one shard. */
const ENGINES = ['MergeTree', 'SummingMergeTree', 'AggregatingMergeTree'];
const RANDOM_KEY = /^, rand(?:32|64)?\(\)[,)]/i;
/** Shards that differ by less than this share of the mean count as even. */
const TOLERANCE = 0.1;
/** A part that is a larger share of the difference between two shards would mostly reverse it. */
const GAP_SHARE_MAX = 0.75;

/** With any other key, or with none, queries may rely on which rows are together. */
const isSpreadAtRandom = ({ database, table }: Table, all: readonly Table[]): boolean => {
  const starts = [CLUSTER, '{cluster}'].map((cluster) => `Distributed(${[cluster, database, table].map(literal).join(', ')}`);
  const keys = all
    .flatMap(({ engineFull }) => starts.filter((start) => engineFull.startsWith(start)).map((start) => engineFull.slice(start.length)))
    .filter((rest) => rest.startsWith(','));
  return keys.length > 0 && keys.every((key) => RANDOM_KEY.test(key));
};

/** The next refresh would drop the rows that came, and bring back those that went. */
const isRefreshed = (table: Table, all: readonly Table[]): boolean => {
  const unquoted = (text: string): string => text.replaceAll(/[`\\]/g, '');
  return all.some(({ definition }) => / REFRESH (?:EVERY|AFTER) /.test(definition) && unquoted(definition).includes(` TO ${unquoted(titleOf(table))} `));
};

/** @param all the tables of every shard */
export const mayBeRebalanced = (table: Table, all: readonly Table[]): boolean =>
  ENGINES.includes(table.engine) && isSpreadAtRandom(table, all) && !isRefreshed(table, all);

/** What one shard has of a table. Rows are counted, since a move or a merge changes the bytes. */
export interface Share {
  readonly rows: number;
  /** How many bytes it may take. */
  readonly room: number;
  /** Those that may move. */
  readonly parts: readonly { readonly rows: number; readonly size: number }[];
}

/** From the fullest shard to the emptiest, the part that brings one of them nearest to the mean. Undefined if no move helps. */
export const nextMove = <S extends Share>(shares: readonly S[]): { from: S; to: S; part: S['parts'][number] } | undefined => {
  const mean = shares.reduce((sum, { rows }) => sum + rows, 0) / shares.length;
  const rising = shares.toSorted((one, other) => one.rows - other.rows);
  for (const to of rising.filter(({ rows }) => rows < mean)) {
    for (const from of rising.filter(({ rows }) => rows > mean && rows - to.rows > TOLERANCE * mean).reverse()) {
      const wanted = Math.min(from.rows - mean, mean - to.rows);
      const [part] = from.parts
        .filter(({ rows, size }) => rows <= GAP_SHARE_MAX * (from.rows - to.rows) && size <= to.room)
        .sort((one, other) => Math.abs(one.rows - wanted) - Math.abs(other.rows - wanted));
      if (part !== undefined) return { from, to, part };
    }
  }
  return undefined;
};
