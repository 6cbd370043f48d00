// MySQL keeps a sample of each statement. MariaDB keeps only its digest, whose placeholders get an arbitrary value.
import type { ExpensiveStatement, StatementPlan, StatementPlanner } from '@holdfast/domain';
import { escapeId } from 'mysql2';
import { REPORT } from './administration/queries.js';
import type { Dialect } from './dialect.js';
import { isConnectionProblem, messageOf, type Row, type Session, withSession } from './session.js';

const PICOSECONDS_PER_MS = 1e9;
const EXPLAIN_SECONDS = 20;

/** Holdfast's own sessions have no default database. */
const EXPENSIVE = `SELECT * FROM performance_schema.events_statements_summary_by_digest
  WHERE SCHEMA_NAME IS NOT NULL AND DIGEST_TEXT REGEXP '^[( ]*(SELECT|INSERT|REPLACE|UPDATE|DELETE|WITH) ' AND DIGEST_TEXT NOT REGEXP ?
  ORDER BY SUM_TIMER_WAIT DESC LIMIT ?`;
const OF_CATALOG = '(information|performance)_schema|^SELECT @@';

const statementOf = (row: Row): ExpensiveStatement => {
  const sample = row['QUERY_SAMPLE_TEXT'];
  return {
    database: row['SCHEMA_NAME'] ?? '',
    calls: Number(row['COUNT_STAR']),
    totalMs: Number(row['SUM_TIMER_WAIT']) / PICOSECONDS_PER_MS,
    text: row['DIGEST_TEXT'] ?? '',
    ...(sample && !sample.endsWith('...') && { sample }),
  };
};

/** A quoted number can use an index of numbers and one of texts. */
const filledIn = (digest: string): string =>
  digest
    .replace(/\b(LIMIT|OFFSET) \?(?:, \.\.\.)?/g, '$1 1')
    .replace(/\?, \.\.\.|(?<=\()\.\.\.(?=\))/g, `'1', '2'`)
    .replaceAll('?', `'1'`);

const lineOf = ({ table, type, key, Extra }: Row): string =>
  [table ?? 'no table', type && `by ${type}`, key && `using ${key}`, ...(Extra?.match(/temporary|filesort|hash join/g) ?? [])].filter(Boolean).join(' ');

/** The optimizer may evaluate a subquery or a stored function. The transaction is never committed. */
const explainIn = async (session: Session, { database, text, sample }: ExpensiveStatement): Promise<StatementPlan> => {
  try {
    await session.query(`USE ${escapeId(database, true)}`);
    await session.query('START TRANSACTION');
    return { lines: (await session.query(`EXPLAIN FORMAT=TRADITIONAL ${sample ?? filledIn(text)}`, [], 2_000 * EXPLAIN_SECONDS)).map(lineOf) };
  } catch (error) {
    if (isConnectionProblem(error)) throw error;
    // A syntax error quotes the rest of the sample.
    return { error: messageOf(error).replace(/ near '([a-z_]*)[^]*/i, ` near '$1…'`) };
  }
};

/** Through these, a stored function runs with the rights of whoever sends the statement. */
const RUN_AS_CALLER = `SELECT ROUTINE_NAME AS name FROM information_schema.ROUTINES WHERE ROUTINE_TYPE = 'FUNCTION' AND SECURITY_TYPE = 'INVOKER' AND ROUTINE_SCHEMA <> 'sys'
  UNION SELECT TABLE_NAME FROM information_schema.VIEWS WHERE SECURITY_TYPE = 'INVOKER' AND TABLE_SCHEMA <> 'sys'`;

/** The server ignores case and accents in a function's name. A versioned comment puts digits before a word. */
const wordsOf = (text: string): string[] =>
  text
    .normalize('NFD')
    .replaceAll(/\p{M}/gu, '')
    .replaceAll('ß', 's')
    .toUpperCase()
    .match(/[A-Z]+/g) ?? [];

const findRunAsCaller = async (session: Session, { text, sample = text }: ExpensiveStatement): Promise<string | undefined> => {
  const words = wordsOf(sample);
  return (await session.query(RUN_AS_CALLER)).map(({ name }) => name ?? '').find((name) => wordsOf(name).every((word) => words.includes(word)));
};

export const mysqlPlanner = (dialect: Dialect): StatementPlanner => ({
  expensive: (node, { superuser }, limit, scope) => {
    const read = async (session: Session): Promise<ExpensiveStatement[] | undefined> => {
      const [row] = await session.query('SELECT @@global.performance_schema AS is_on');
      return row?.['is_on'] === '1' ? (await session.query(EXPENSIVE, [scope ? OF_CATALOG : '^$', limit])).map(statementOf) : undefined;
    };
    return withSession(dialect, node, superuser, read, REPORT);
  },
  explain: async (node, { superuser, administrator, application }, statement) => {
    const name = await withSession(dialect, node, superuser, (session) => findRunAsCaller(session, statement), REPORT);
    if (name !== undefined) return { error: `It was not planned, since ${name} has SQL SECURITY INVOKER and would get the administrator's rights.` };
    const login = administrator ? { user: administrator.username, password: administrator.password } : application;
    const ownSession = dialect.software === 'mariadb' ? `SET max_statement_time = ${EXPLAIN_SECONDS}` : `SET max_execution_time = ${EXPLAIN_SECONDS * 1000}`;
    return withSession({ ...dialect, ownSession }, node, login, (session) => explainIn(session, statement));
  },
});
