// What `mysqldump` and `mariadb-dump` would stop at, or write wrongly.
import { Transform } from 'node:stream';
import { escape, escapeId } from 'mysql2';
import type { PasswordLogin } from '@holdfast/domain';
import type { Dialect, Row } from '../dialect.js';
import { isUserDatabase } from '../migration/catalog.js';
import { type Ask, type ExactColumn, PRINTED_MEMBER, readExactColumns } from '../migration/exact-columns.js';
import { INVALID_VIEW } from '../migration/difference-checks.js';
import { withSessionAt } from '../session.js';

export interface DumpSurvey {
  /** Views whose columns the server cannot list. `name` is `database.view`; the statement is empty if the account may not read it. */
  readonly brokenViews: readonly { readonly name: string; readonly statement: string }[];
  /** Routines whose bodies the account may not read, as `database.routine`. */
  readonly hiddenRoutines: readonly string[];
  readonly exactColumns: readonly ExactColumn[];
}

const QUERY_TIMEOUT_MS = 120_000;

type Access = PasswordLogin & { readonly host: string; readonly port: number; readonly authority?: string | undefined };

/** Looks at the users' databases that `isDumped` chooses. */
export const surveyForDump = (
  dialect: Dialect,
  { host, port, user, password, authority }: Access,
  isDumped: (database: string) => boolean,
): Promise<DumpSurvey> =>
  withSessionAt(
    dialect,
    'The cluster',
    { host, port },
    { user, password },
    async (session) => {
      const ask: Ask = async (statements, tolerated) => {
        const results: (readonly Row[])[] = [];
        for (const statement of statements) {
          const rows = session.query(statement, [], QUERY_TIMEOUT_MS);
          results.push(await rows.catch((error: unknown) => (tolerated.includes((error as { errno: number }).errno) ? [] : rows)));
        }
        return results;
      };
      const [, all = []] = await ask(["SET sql_mode = ''", 'SHOW DATABASES'], []);
      const databases = all.map((row) => row['Database'] ?? '').filter((name) => isUserDatabase(name) && isDumped(name));
      const chosen = escape(['', ...databases]);
      const [views = [], routines = []] = await ask(
        [
          `SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name FROM information_schema.TABLES WHERE TABLE_SCHEMA IN (${chosen}) AND TABLE_TYPE = 'VIEW'`,
          `SELECT ROUTINE_SCHEMA AS db, ROUTINE_NAME AS name FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA IN (${chosen})
            AND ROUTINE_DEFINITION IS NULL ORDER BY 1, 2`,
        ],
        [],
      );
      const showing = (what: string, of: readonly Row[]): Promise<(readonly Row[])[]> =>
        ask(
          of.map(({ db, name }) => `SHOW ${what} ${escapeId(db, true)}.${escapeId(name, true)}`),
          INVALID_VIEW,
        );
      const columns = await showing('FIELDS FROM', views);
      const broken = views.filter((_, at) => columns[at]?.length === 0);
      const statements = await showing('CREATE VIEW', broken);
      return {
        brokenViews: broken.map(({ db, name }, at) => ({ name: `${db}.${name}`, statement: statements[at]?.[0]?.['Create View'] ?? '' })),
        hiddenRoutines: routines.map(({ db, name }) => `${db}.${name}`),
        exactColumns: await readExactColumns(ask, databases),
      };
    },
    { authority, timeoutMs: QUERY_TIMEOUT_MS },
  );

const NAME = '`(?:[^`]|``)*`';
/** Only lines of rows are longer. They are passed on in pieces. */
const LINE_BYTES_MAX = 4 * 1024 ** 2;

/** Replaces the `?` that a dump has in place of the characters of these columns. @param database that of the tables before the first USE */
export const withExactColumns = (columns: readonly ExactColumn[], database: string): Transform => {
  const nameAfter = (start: string, line: string): string | undefined => {
    const name = new RegExp(`^${start}(${NAME})`).exec(line)?.[1];
    return name && Buffer.from(name.slice(1, -1).replaceAll('``', '`'), 'latin1').toString();
  };
  let table: string | undefined;
  const corrected = (line: string): string => {
    if (line.startsWith('USE ')) database = nameAfter('USE ', line) ?? database;
    else if (line.startsWith('CREATE TABLE ')) table = nameAfter('CREATE TABLE ', line);
    else if (line.startsWith(')')) table = undefined;
    const name = table === undefined ? undefined : nameAfter('  ', line);
    const exact = name === undefined ? undefined : columns.find((it) => it.database === database && it.table === table && it.column === name);
    if (exact?.type) line = line.replace(new RegExp(`^(  ${NAME} )\\w+\\((?:${PRINTED_MEMBER},?)+\\)`), `$1${exact.type}`);
    if (exact?.default) line = line.replace(new RegExp(`^(  ${NAME} (?:${PRINTED_MEMBER}|[^'])*? DEFAULT )${PRINTED_MEMBER}`), `$1${exact.default}`);
    return line;
  };
  // In latin1 every byte is a character, so binary values pass unchanged.
  let [rest, isCut] = ['', false];
  return new Transform({
    transform: (chunk: Buffer, _encoding, done) => {
      const lines = (rest + chunk.toString('latin1')).split('\n');
      rest = lines.pop() ?? '';
      let text = lines.map((line, at) => `${at === 0 && isCut ? line : corrected(line)}\n`).join('');
      isCut = (isCut && lines.length === 0) || rest.length > LINE_BYTES_MAX;
      if (isCut) [text, rest] = [text + rest, ''];
      done(null, Buffer.from(text, 'latin1'));
    },
    flush: (done) => done(null, Buffer.from(rest, 'latin1')),
  });
};
