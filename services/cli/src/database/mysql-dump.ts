import type { Transform } from 'node:stream';
import type { Credentials } from '../clusters/credentials.js';
import type { CliContext } from '../context.js';
import { escapeLine } from '../output/format.js';
import { traitsOf } from '@holdfast/engines/specs';

/** What a dump needs besides its usual options. */
export interface DumpPlan {
  readonly options: readonly string[];
  /** The dump is written through it. */
  readonly filter?: Transform;
  readonly finish: (hasSucceeded: boolean) => void;
}

/** With these options the dump is not SQL on standard output. */
const ELSEWHERE = /^(--result[-_]file|--tab\b|--dir\b|--xml|-[rTX])/;

/** Asks the server what the dump program would stop at, or write wrongly. @param more the user's arguments for that program */
export const planMysqlDump = async (context: CliContext, credentials: Credentials, more: readonly string[]): Promise<DumpPlan | undefined> => {
  if (traitsOf(credentials.engine).client.scheme !== 'mysql') return undefined;
  const { MARIADB, MYSQL, surveyForDump, withExactColumns } = await import('@holdfast/engines/mysql');
  const { engine, database = '' } = credentials;
  const warn = (text: string): void => void context.streams.err.write(`${escapeLine(text)}\n`);
  const isDumped = (name: string): boolean => name === database || (more.some((word) => /^(--databases|-B)$/.test(word)) && more.includes(name));
  // The dump program may have been given other options for its connection, and reports a server that is away by itself.
  const survey = await surveyForDump(engine === 'mysql' ? MYSQL : MARIADB, credentials, isDumped).catch((error: unknown) => {
    warn(`The database was not checked for broken views and four-byte characters in definitions: ${error instanceof Error ? error.message : String(error)}`);
  });
  const { brokenViews = [], hiddenRoutines = [], exactColumns = [] } = survey ?? {};
  const isElsewhere = more.some((word) => ELSEWHERE.test(word));
  const finish = (hasSucceeded: boolean): void => {
    if (!hasSucceeded) {
      if (hiddenRoutines.length === 0 || more.includes('--skip-routines')) return;
      warn(
        `These routines belong to other accounts: ${hiddenRoutines.slice(0, 10).join(', ')}. Dump with --administrator, ` +
          `or leave them out with -- --skip-routines.`,
      );
      return;
    }
    for (const { name, statement } of brokenViews) {
      warn(`The view ${name} is invalid or lacks its definer, and is ${isElsewhere ? 'left out' : 'only a comment at the end of the dump'}.`);
      if (!isElsewhere) context.streams.out.write(`${`Invalid view ${name}:\n${statement};`.replaceAll(/^/gm, '-- ')}\n`);
    }
    for (const { database: schema, table, column } of exactColumns.filter(({ isUncertain }) => isUncertain || isElsewhere)) {
      warn(`A ? in the definition of ${schema}.${table}.${column} may stand for another character.${isElsewhere ? ' Dump to standard output instead.' : ''}`);
    }
  };
  const options = brokenViews.map(({ name }) => `--ignore-table=${name}`);
  return { options, finish, ...(exactColumns.length > 0 && !isElsewhere && { filter: withExactColumns(exactColumns, database) }) };
};
