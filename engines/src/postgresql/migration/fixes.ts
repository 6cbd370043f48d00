// The statements in the prechecks' fixes. Each is complete, so that it can be pasted into psql.
import { majorOf } from '../layout.js';
import { extensionNamed } from '../spec/extensions.js';
import { quoteIdentifier } from '../sql.js';

/** A fix is cut off at 2,000 characters when it is recorded, which must not happen within a statement. */
const CHARACTERS_MAX = 1_500;
const MORE = 'Validate again for the rest.';
const LEFT_OUT = 'Statements that are not safe to paste are left out.';
/** Some names arrive as the source has quoted them. Outside quotes, nothing may begin a second statement, a comment or a command of psql. */
const ONE_STATEMENT = /^(?:[\w .,()]|"[^"]*"|'(?:[^'\\]|\\\\)*')*;$/;

/** Statements, and the sentence that introduces them. */
type Group = readonly [lead: string, statements: readonly string[]];

/** As many whole statements as fit. A group without statements is left out. */
export const statementsOf = (groups: readonly Group[]): string => {
  let [text, note] = ['', ''];
  for (const [lead, statements] of groups) {
    // A control character is recorded as a space, which would name another object.
    const safe = statements.filter((statement) => ONE_STATEMENT.test(statement) && !/\p{Cc}/u.test(lead + statement));
    if (safe.length < statements.length) note = LEFT_OUT;
    for (const [at, statement] of [...new Set(safe)].entries()) {
      const longer = [text, at === 0 ? lead : '', statement].filter((part) => part !== '').join(' ');
      if (longer.length > CHARACTERS_MAX) return `${text} ${MORE}`.trim();
      text = longer;
    }
  }
  return `${text} ${note}`.trim();
};

interface Listing {
  readonly name: string;
  readonly lists: Readonly<Record<string, readonly string[]>>;
}

/** The statements for the entries of one list, under the name of the database that they must be run in. */
export const perDatabase = (databases: readonly Listing[], list: string, statement: (entry: string) => string | readonly string[]): string =>
  statementsOf(databases.map(({ name, lists }) => [`In database ${quoteIdentifier(name)}:`, (lists[list] ?? []).flatMap(statement)]));

/** Names those of the refused extensions that the cluster can get, with their packages. Empty, or ends with a space. */
export const addExtensions = (refused: readonly string[], engineVersion: string): string => {
  const addable = refused.flatMap((each) => (each.includes('(the cluster has') ? [] : (extensionNamed(each.replace(/ .*/s, '')) ?? [])));
  const wanted = addable.filter(({ name }) => name !== 'timescaledb');
  if (wanted.length === 0) return '';
  const packages = wanted.flatMap(({ source, isUnlisted }) => (isUnlisted ? [] : (source?.apt[0]?.leading.replace('#', String(majorOf(engineVersion))) ?? [])));
  const words = [...new Set(wanted.map(({ name }) => name)), ...(wanted.some(({ risk }) => risk !== undefined) ? ['--allow-superuser'] : [])];
  const needs = packages.length === 0 ? '' : ` Its nodes need ${[...new Set(packages)].join(', ')}.`;
  return `Add them to the cluster first: ./holdfast clusters extensions add CLUSTER ${words.join(' ')}.${needs} `;
};

/** @param refused each begins with an extension's name and version */
export const dropExtensions = (databases: readonly Listing[], refused: readonly string[]): string => {
  const drop = (entry: string): string[] =>
    refused.some((each) => each.startsWith(`${entry} (`)) ? [`DROP EXTENSION ${quoteIdentifier(entry.replace(/ \S*$/, ''))};`] : [];
  return `Drop them on the source if you do not need them. ${perDatabase(databases, 'extensions', drop)}`;
};

/** PostgreSQL's own roles cannot be renamed. */
export const renameRoles = (roles: readonly string[]): string => {
  const rename = (role: string): string[] =>
    role.startsWith('pg_') ? [] : [`ALTER ROLE ${quoteIdentifier(role)} RENAME TO ${quoteIdentifier(`old_${role}`)};`];
  return statementsOf([['Renaming stops their clients from logging in, and clears MD5 passwords. To rename them on the source:', roles.flatMap(rename)]]);
};

export type OpenTransaction =
  { readonly pid: number; readonly user: string | null; readonly since: string } | { readonly gid: string; readonly database: string };

export const described = (open: OpenTransaction): string =>
  'pid' in open ? `session ${open.pid} of ${open.user ?? ''}, since ${open.since}` : `prepared transaction ${open.gid}`;

/** No statement is offered: either could contradict what the transaction's other participants have done. */
const LEAVE_PREPARED = 'Let the transaction manager finish prepared transactions. If it is gone, look up its decision before you commit or roll one back.';

export const endTransactions = (transactions: readonly OpenTransaction[]): string => {
  const sessions = transactions.flatMap((open) => ('pid' in open ? `SELECT pg_terminate_backend(${open.pid});` : []));
  const prepared = transactions.some((open) => 'gid' in open) ? LEAVE_PREPARED : '';
  return `${statementsOf([['Wait for the sessions, or terminate them:', sessions]])} ${prepared}`.trim();
};
