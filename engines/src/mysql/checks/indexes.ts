import type { FindingRemedy, Observation, SeenIndex, UseMarks } from '@holdfast/domain';
import { CHECK_RARE_USES, CHECKED_MAX } from '../../kit/checks.js';
import type { Dialect } from '../dialect.js';
import type { Row, Session } from '../session.js';
import { quotedName, readCatalogue, WITHOUT_PARTITION, type Scope } from './catalogue.js';

const COLUMNS_MAX = 2 * CHECKED_MAX.indexes;
const HIDDEN = 'hidden';

const columnsSql = ({ software }: Dialect, where: string): string => `
  SELECT TABLE_NAME AS tbl, INDEX_NAME AS name, SEQ_IN_INDEX AS place, NON_UNIQUE AS repeats, INDEX_TYPE AS method, COMMENT AS state, COLUMN_NAME AS col,
    SUB_PART AS part, COLLATION AS direction, ${software === 'mariadb' ? "IGNORED = 'YES' AS hidden" : "IS_VISIBLE = 'NO' AS hidden, EXPRESSION AS expression"}
  FROM information_schema.STATISTICS WHERE ${where} LIMIT ${COLUMNS_MAX + 1}`;
const foreignKeysSql = (where: string): string => `
  SELECT TABLE_NAME AS tbl, COLUMN_NAME AS col, REFERENCED_TABLE_NAME AS other, REFERENCED_COLUMN_NAME AS other_col
  FROM information_schema.KEY_COLUMN_USAGE WHERE ${where} AND REFERENCED_TABLE_NAME IS NOT NULL AND ORDINAL_POSITION = 1`;
const SIZES = `SELECT ${WITHOUT_PARTITION} AS tbl, index_name AS name, SUM(stat_value) * @@innodb_page_size AS bytes
  FROM mysql.innodb_index_stats WHERE database_name = ? AND stat_name = 'size' AND index_name <> 'PRIMARY' GROUP BY 1, 2`;

const idOf = (...names: readonly (string | null | undefined)[]): string => JSON.stringify(names);

export const readIndexes = async (
  session: Session,
  { database, where }: Scope,
  skip: (reason: string) => void,
): Promise<{ valid: SeenIndex[]; invalid: Observation[] }> => {
  const rows = await readCatalogue(session, columnsSql(session.dialect, where), skip);
  // An index with some of its columns would pass for a duplicate.
  if (rows.length > COLUMNS_MAX) throw new Error(`its indexes have more than ${COLUMNS_MAX} columns, which is more than Holdfast reads.`);
  const foreignKeys = await readCatalogue(session, foreignKeysSql(where), skip);
  const referring = new Set(foreignKeys.flatMap((row) => [idOf(row['tbl'], row['col']), idOf(row['other'], row['other_col'])]));
  const sizes = new Map((await session.query(SIZES, [database])).map(({ tbl, name, bytes }) => [idOf(tbl, name), Number(bytes)]));
  const byIndex = new Map<string, Row[]>();
  for (const row of rows) byIndex.set(idOf(row['tbl'], row['name']), [...(byIndex.get(idOf(row['tbl'], row['name'])) ?? []), row]);
  const [valid, invalid] = [[] as SeenIndex[], [] as Observation[]];
  for (const [id, parts] of byIndex) {
    const [first = {}] = parts.sort((one, other) => Number(one['place']) - Number(other['place']));
    const [table, name] = [first['tbl'] ?? '', `${first['tbl']}.${first['name']}`];
    if (first['state'] === 'disabled') {
      const remedy = {
        advice: 'The table’s indexes were disabled, as for a bulk load. Enable them.',
        statement: `ALTER TABLE ${quotedName(database, table)} ENABLE KEYS;`,
      };
      invalid.push({ type: 'invalid-index', database, name, table, remedy });
      continue;
    }
    valid.push({
      ...{ id, name, table, bytes: sizes.get(id) },
      // No query uses a hidden index, so it replaces no other.
      form: first['hidden'] === '1' ? `${HIDDEN} ${id}` : (first['method'] ?? ''),
      columns: parts.map(({ col, expression, part, direction }) => idOf(col ?? expression, part, direction)),
      servesPrefixes: first['method'] === 'BTREE',
      isUnique: first['repeats'] === '0',
      isRequired: first['name'] === 'PRIMARY',
      // The performance schema counts neither the checks of foreign keys nor searches in full-text indexes.
      worksUncounted: first['method'] !== 'BTREE' || referring.has(idOf(table, first['col'])),
    });
  }
  return { valid, invalid };
};

export const droppingIndex = ({ software }: Dialect, database: string, { id, form }: SeenIndex, why: 'duplicate' | 'unused'): FindingRemedy => {
  const [table = '', name = ''] = JSON.parse(id) as string[];
  const [altering, index] = [`ALTER TABLE ${quotedName(database, table)}`, quotedName(name)];
  const statement = `${altering} DROP INDEX ${index};`;
  // InnoDB ends each index with the primary key, so a longer index keeps equal values in another order.
  const unless = 'unless a query names it in a hint, or the other index is longer and a query sorts its matches by the primary key';
  if (why === 'duplicate') return { advice: `Drop it, ${unless}.`, statement };
  if (form.startsWith(HIDDEN)) return { advice: 'It is hidden from queries already. If none has become slower, drop it.', statement };
  return {
    advice: `${CHECK_RARE_USES} The server may not count searches that find no row, so hide the index first, which can be undone at once.`,
    statement: `${altering} ALTER INDEX ${index} ${software === 'mariadb' ? 'IGNORED' : 'INVISIBLE'};`,
  };
};

/** The time spent tells a count from the same count after a restart. */
const USES = `SELECT OBJECT_NAME AS tbl, INDEX_NAME AS name, CONCAT(COUNT_STAR, ' ', SUM_TIMER_WAIT) AS mark
  FROM performance_schema.table_io_waits_summary_by_index_usage WHERE OBJECT_SCHEMA = ? AND INDEX_NAME <> 'PRIMARY' AND COUNT_STAR > 0`;
const COUNTS = "SELECT 1 FROM performance_schema.setup_instruments WHERE NAME = 'wait/io/table/sql/handler' AND ENABLED = 'YES'";
const LOST = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Performance_schema_index_stat_lost', 'Performance_schema_table_instances_lost') AND Value > 0";

const HOW_TO_COUNT = {
  mariadb: 'Set performance_schema=ON with ./holdfast clusters configure, and reboot the nodes.',
  mysql: 'It is on for nodes with at least 2 GiB of memory.',
};

export const readUses = async (session: Session, database: string): Promise<UseMarks> => {
  const { nodeName, dialect } = session;
  if ((await session.query(COUNTS)).length === 0)
    throw new Error(`${nodeName} counts no uses without the performance schema. ${HOW_TO_COUNT[dialect.software]}`);
  if ((await session.query(LOST)).length > 0) throw new Error(`${nodeName} has more tables or indexes than its performance schema can count.`);
  return new Map((await session.query(USES, [database])).map(({ tbl, name, mark }) => [idOf(tbl, name), mark ?? '']));
};
