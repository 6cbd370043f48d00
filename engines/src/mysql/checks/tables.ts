// Keys near their end, and free space in tables.
import type { Observation } from '@holdfast/domain';
import { escape } from 'mysql2';
import { messageOf, type Row, type Session } from '../session.js';
import { quotedName, readCatalogue } from './catalogue.js';

const TABLES_MAX = 50_000;
/** Each takes a statement. */
const SEQUENCES_MAX = 1_000;
const FAILURES_MAX = 3;
const BITS: Readonly<Record<string, bigint>> = { tinyint: 8n, smallint: 16n, mediumint: 24n, int: 32n, bigint: 64n };

const TABLES = `SELECT TABLE_NAME AS name, TABLE_TYPE AS type, ENGINE AS engine, AUTO_INCREMENT AS next, DATA_LENGTH + INDEX_LENGTH AS used, DATA_FREE AS free
  FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? AND TABLE_TYPE <> 'VIEW' LIMIT ${TABLES_MAX + 1}`;
const COLUMNS = `SELECT TABLE_NAME AS tbl, COLUMN_NAME AS name, DATA_TYPE AS type, COLUMN_TYPE AS full_type, EXTRA AS extra, COLUMN_DEFAULT AS fallback,
    COLUMN_COMMENT AS comment, IS_NULLABLE AS nullable
  FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = ? AND DATA_TYPE IN (?) AND (EXTRA LIKE '%auto_increment%' OR COLUMN_DEFAULT LIKE 'nextval(%')`;

const REWRITES =
  'That copies the table and blocks writes to it meanwhile, so choose a quiet time. Foreign keys on the column must be dropped first and widened too.';

export const readTables = async (session: Session, database: string, skip: (reason: string) => void): Promise<Observation[]> => {
  const tables = await readCatalogue(session, TABLES, [database], skip);
  if (tables.length > TABLES_MAX) skip(`Only the first ${TABLES_MAX} tables are read.`);
  const columns = await readCatalogue(session, COLUMNS, [database, Object.keys(BITS)], skip);
  const nextOf = new Map(tables.map((row) => [row['name'], row['next']]));
  const keys = columns.flatMap((column): Observation[] => {
    const next = nextOf.get(column['tbl']);
    if (next == null || !isAutomatic(column)) return [];
    return [{ ...limitOf(database, column), name: `The key ${column['tbl']}.${column['name']}`, first: 0n, value: BigInt(next) - 1n }];
  });
  const sequences = tables.filter(({ type }) => type === 'SEQUENCE').map(({ name }) => name ?? '');
  return [...keys, ...(await readSequences(session, database, sequences, columns, skip)), ...tables.flatMap((row) => spaceOf(database, row))];
};

const isAutomatic = ({ extra }: Row): boolean => extra?.includes('auto_increment') === true;

const lastOf = ({ type, full_type: full }: Row): bigint => 2n ** ((BITS[type ?? ''] ?? 64n) - (full?.includes('unsigned') ? 0n : 1n)) - 1n;

/** MODIFY replaces the whole definition, so it repeats what the column has. */
const limitOf = (database: string, column: Row): Omit<Extract<Observation, { type: 'key' }>, 'name' | 'first' | 'value'> => {
  const { tbl, name, type, full_type: full, extra, fallback, comment, nullable } = column;
  const isUnsigned = full?.includes('unsigned') === true;
  const definition = [
    isUnsigned || type === 'bigint' ? 'BIGINT UNSIGNED' : 'BIGINT',
    nullable === 'NO' && 'NOT NULL',
    isAutomatic(column) ? 'AUTO_INCREMENT' : `DEFAULT ${fallback}`,
    extra?.includes('INVISIBLE') && 'INVISIBLE',
    comment && `COMMENT ${escape(comment)}`,
  ];
  const statement = `ALTER TABLE ${quotedName(database, tbl ?? '')} MODIFY ${quotedName(name ?? '')} ${definition.filter(Boolean).join(' ')};`;
  const remedy =
    type === 'bigint' && isUnsigned
      ? { advice: 'No integer type is wider. Give the rows with the highest keys lower ones, and lower the counter.' }
      : { advice: `Widen the column. ${REWRITES}`, statement };
  return { type: 'key', database, last: lastOf(column), limitedBy: `the ${type}${isUnsigned ? ' unsigned' : ''} column ${tbl}.${name}`, remedy };
};

/** Only MariaDB has sequences. */
const readSequences = async (
  session: Session,
  database: string,
  names: readonly string[],
  columns: readonly Row[],
  skip: (reason: string) => void,
): Promise<Observation[]> => {
  if (names.length > SEQUENCES_MAX) skip(`Only the first ${SEQUENCES_MAX} sequences are read.`);
  const found: Observation[] = [];
  let failures = 0;
  for (const name of names.slice(0, SEQUENCES_MAX)) {
    const quoted = quotedName(database, name);
    try {
      // LASTVAL fails the statement if a view has taken the sequence's place, whose functions would run with Holdfast's rights.
      const [row] = await session.query(`SELECT LASTVAL(${quoted}) AS own, s.* FROM ${quoted} s`);
      const fed = columns.filter(({ fallback }) => fallback === `nextval(${quoted})`).sort((one, other) => Number(lastOf(one) - lastOf(other)));
      if (row !== undefined) found.push(...sequenceKey(database, name, row, fed[0]));
    } catch (error) {
      skip(`The server says: ${messageOf(error)}`);
      if (++failures === FAILURES_MAX) break;
    }
  }
  return found;
};

const sequenceKey = (database: string, name: string, row: Row, narrowest: Row | undefined): Observation[] => {
  const number = (column: string): bigint => BigInt(row[column] ?? 0);
  const ascends = number('increment') >= 0n;
  const [begin, last] = ascends ? [number('minimum_value'), number('maximum_value')] : [number('maximum_value'), number('minimum_value')];
  const first = begin > 0n === ascends ? begin : number('start_value') < 0n === ascends ? number('start_value') : 0n;
  const common = { name: `The sequence ${name}`, first, value: number('next_not_cached_value') };
  if (ascends && narrowest !== undefined && lastOf(narrowest) < last) return [{ ...limitOf(database, narrowest), ...common }];
  if (row['cycle_option'] === '1') return [];
  const remedy = {
    advice: 'Raise the sequence’s limit.',
    statement: `ALTER SEQUENCE ${quotedName(database, name)} ${ascends ? 'NO MAXVALUE' : 'NO MINVALUE'};`,
  };
  return [{ type: 'key', database, ...common, last, limitedBy: 'the sequence', remedy }];
};

/** InnoDB counts free extents beside the table's length; other engines count free space within it. */
const spaceOf = (database: string, { name, engine, used, free }: Row): Observation[] => {
  const wastedBytes = Number(free ?? 0);
  if (wastedBytes === 0 || engine === 'MEMORY') return [];
  const remedy = {
    advice: 'New rows will reuse the space. To give it back, rebuild the table. That needs room for a copy, and replicas fall behind while they repeat it.',
    statement: `OPTIMIZE TABLE ${quotedName(database, name ?? '')};`,
  };
  return [{ type: 'space', database, name: `The table ${name}`, bytes: Number(used) + (engine === 'InnoDB' ? wastedBytes : 0), wastedBytes, remedy }];
};
