// Keys near their end, and free space in tables.
import { MIB, type FindingRemedy, type Observation } from '@holdfast/domain';
import { escape } from 'mysql2';
import { messageOf, type Row, type Session } from '../session.js';
import { quotedName, readCatalogue, WITHOUT_PARTITION, type Scope } from './catalogue.js';

const TABLES_MAX = 50_000;
/** Each takes a statement. */
const SEQUENCES_MAX = 1_000;
const FAILURES_MAX = 3;
const BITS: Readonly<Record<string, bigint>> = { tinyint: 8n, smallint: 16n, mediumint: 24n, int: 32n, bigint: 64n };

const tablesSql = (where: string): string => `
  SELECT TABLE_NAME AS name, TABLE_TYPE AS type, ENGINE AS engine, AUTO_INCREMENT AS next, DATA_LENGTH + INDEX_LENGTH AS used, DATA_FREE AS free
  FROM information_schema.TABLES WHERE ${where} AND TABLE_TYPE <> 'VIEW' LIMIT ${TABLES_MAX + 1}`;
const columnsSql = (where: string): string => `
  SELECT TABLE_NAME AS tbl, COLUMN_NAME AS name, DATA_TYPE AS type, COLUMN_TYPE AS full_type, EXTRA AS extra, COLUMN_DEFAULT AS fallback,
    COLUMN_COMMENT AS comment, IS_NULLABLE AS nullable
  FROM information_schema.COLUMNS WHERE ${where} AND DATA_TYPE IN (${escape(Object.keys(BITS))})
    AND (EXTRA LIKE '%auto_increment%' OR COLUMN_DEFAULT LIKE 'nextval(%')`;

const PARTITIONS = `SELECT ${WITHOUT_PARTITION} AS name, COUNT(*) AS files FROM mysql.innodb_table_stats WHERE database_name = ? GROUP BY 1 HAVING files > 1`;
/** A growing file of InnoDB is up to this much ahead of its rows. */
const RESERVE_BYTES = 7 * MIB;

const REWRITES =
  'That copies the table and blocks writes to it meanwhile, so choose a quiet time. Foreign keys on the column must be dropped first and widened too.';
const IN_GALERA =
  'In this group, writes to every table on every member wait until a table is rebuilt. ' +
  'For a large one, use a tool that copies it in small transactions, such as pt-online-schema-change.';

export const readTables = async (session: Session, { database, where }: Scope, isGalera: boolean, skip: (reason: string) => void): Promise<Observation[]> => {
  const tables = await readCatalogue(session, tablesSql(where), skip);
  if (tables.length > TABLES_MAX) skip(`Only the first ${TABLES_MAX} tables are read.`);
  const columns = await readCatalogue(session, columnsSql(where), skip);
  const nextOf = new Map(tables.map((row) => [row['name'], row['next']]));
  const keys = columns.flatMap((column): Observation[] => {
    const next = nextOf.get(column['tbl']);
    if (next == null || !isAutomatic(column)) return [];
    return [{ ...limitOf(database, column), name: `The key ${column['tbl']}.${column['name']}`, first: 0n, value: BigInt(next) - 1n }];
  });
  const sequences = tables.filter(({ type }) => type === 'SEQUENCE').map(({ name }) => name ?? '');
  const files = new Map((await session.query(PARTITIONS, [database])).map((row) => [row['name'], Number(row['files'])]));
  const spaces = tables.flatMap((row) => spaceOf(database, row, files.get(row['name']) ?? 0));
  const found = [...keys, ...(await readSequences(session, database, sequences, columns, skip)), ...spaces];
  return isGalera ? found.map((seen) => ('remedy' in seen ? { ...seen, remedy: inGalera(seen.remedy) } : seen)) : found;
};

/** Free space is not worth an outage, so it gets no statement. */
const inGalera = ({ advice, statement = '', ...rest }: FindingRemedy): FindingRemedy => {
  if (statement.startsWith('OPTIMIZE')) return { advice: `New rows will reuse the space. Only a rebuild gives it back. ${IN_GALERA}` };
  return { ...rest, advice: statement.startsWith('ALTER TABLE') ? `${advice} ${IN_GALERA}` : advice, statement: statement || undefined };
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
const spaceOf = (database: string, { name, engine, used, free }: Row, partitions: number): Observation[] => {
  const wastedBytes = Number(free ?? 0) - partitions * RESERVE_BYTES;
  if (wastedBytes <= 0 || engine === 'MEMORY') return [];
  const remedy = {
    advice: 'New rows will reuse the space. To give it back, rebuild the table. That needs room for a copy, and replicas fall behind while they repeat it.',
    statement: `OPTIMIZE TABLE ${quotedName(database, name ?? '')};`,
  };
  return [{ type: 'space', database, name: `The table ${name}`, bytes: Number(used) + (engine === 'InnoDB' ? Number(free) : 0), wastedBytes, remedy }];
};
