// Rows are backed up in pieces of whole partitions, so that a node needs room for one piece and not for a second copy of its data.
import type { EngineNode } from '@holdfast/domain';
import { BackupRefused, bytesOf } from '../../kit/backup-workspace.js';
import { literal, qualified, type Sql, type TableName } from '../sql.js';
import { columnsOn, isInner, isMergeTree, mayHaveRows, tablesOn } from '../tables.js';
import { placeOf } from './folder.js';
import { INTO_EXISTING } from './schema.js';

/** Each piece is named in an event, so there must be few. */
const PIECES = 32;

/** A partition, or a whole table. */
export interface Slice extends TableName {
  readonly partition?: string;
  readonly bytes: number;
}

export type Piece = readonly Slice[];

/** @param withReplicated false where another node saves those */
export const slicesOn = async (sql: Sql, withReplicated: boolean): Promise<Slice[]> => {
  const tables = await tablesOn(sql);
  const partitions = await sql.run<Required<Slice>>(
    'SELECT database, table, partition_id AS partition, sum(bytes_on_disk) AS bytes FROM system.parts WHERE active AND rows > 0 GROUP BY ALL ORDER BY ALL',
  );
  return tables
    .filter((table) => mayHaveRows(table) && (withReplicated || !table.engine.startsWith('Replicated')))
    .flatMap((found): Slice[] => {
      const own = partitions.filter(({ database, table }) => database === found.database && table === found.table);
      // Lightweight updates are partitions of their own, which make sense only with the rows that they change.
      if (isMergeTree(found) && !isInner(found) && !own.some(({ partition }) => partition.startsWith('patch-'))) return own;
      const owner = isInner(found) ? tables.find(({ uuid }) => found.table === `.inner_id.${uuid}`) : found;
      return owner === undefined ? [] : [{ database: owner.database, table: owner.table, bytes: found.bytes ?? 0 }];
    });
};

/** The server parses at most 256 KiB of a statement. */
const SLICES_MAX = 1_000;

export const piecesOf = (slices: readonly Slice[], bytesMin: number): Piece[] => {
  const limit = Math.max(bytesMin, bytesOf(slices) / PIECES);
  const pieces: Slice[][] = [];
  for (const slice of slices) {
    const last = pieces.at(-1);
    if (last !== undefined && last.length < SLICES_MAX && bytesOf(last) + slice.bytes <= limit) last.push(slice);
    else pieces.push([slice]);
  }
  return pieces;
};

export const tablesIn = (piece: Piece): string[] => [...new Set(piece.map(qualified))];

/** By qualified name: a table's UUID and columns. */
type Shapes = Readonly<Record<string, readonly string[]>>;

export const shapesOn = async (sql: Sql): Promise<Shapes> => {
  const columns = await columnsOn(sql);
  return Object.fromEntries((await tablesOn(sql)).map((table) => [qualified(table), [table.uuid, ...(columns.get(qualified(table)) ?? [])]]));
};

/** Earlier pieces are restored into the later schema, which is right only if it has merely gained columns. */
export const requireSameTables = async (sql: Sql, piece: Piece, before: Shapes): Promise<void> => {
  const now = await shapesOn(sql);
  const changed = tablesIn(piece).find((table) => before[table]?.some((part) => now[table]?.includes(part) !== true));
  if (changed !== undefined)
    throw new BackupRefused(sql.server.name, `${changed} or one of its columns was dropped, renamed or changed during the backup. Take another.`);
};

export const backupStatement = (node: EngineNode, piece: Piece): string => {
  // Of several elements for one table, the server silently keeps only one.
  const elements = tablesIn(piece).map((table) => {
    const ids = piece.flatMap((slice) => (qualified(slice) === table && slice.partition !== undefined ? [`ID ${literal(slice.partition)}`] : []));
    return `TABLE ${table}${ids.length === 0 ? '' : ` PARTITIONS ${ids.join(', ')}`}`;
  });
  return `BACKUP ${elements.join(', ')} TO ${placeOf(node, 'rows')}`;
};

/** First removes what an earlier attempt has restored of the piece. */
export const restoreStatements = (node: EngineNode, piece: Piece): string[] => {
  const restore = `RESTORE ALL FROM ${placeOf(node, 'rows')} SETTINGS ${INTO_EXISTING}`;
  const removal = ({ partition, ...table }: Slice): string =>
    partition === undefined ? `TRUNCATE TABLE ${qualified(table)}` : `ALTER TABLE ${qualified(table)} DROP PARTITION ID ${literal(partition)}`;
  // The schema was restored without some views, which may have rows of their own.
  return [`${restore}, structure_only = 1`, ...piece.map(removal), `${restore}, allow_non_empty_tables = 1`];
};
