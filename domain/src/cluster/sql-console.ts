// The SQL console: its limits, which statements it sends, and how they are recorded.
import type { SqlSyntax } from '../catalogue/client-spec.js';
import { presentQuery, QUERY_CHARACTERS_MAX } from './sql-objects.js';

export const CONSOLE_LIMITS = {
  statementCharacters: 100_000,
  rows: { usual: 1_000, max: 10_000 },
  timeoutMs: { usual: 30_000, max: 300_000 },
  valueCharacters: 20_000,
  /** Of the columns and rows as JSON. */
  resultBytes: 1024 * 1024,
  /** What is read from the server. Client libraries hold a whole row in memory, so a larger one cannot be cut. */
  receivedBytes: 8 * 1024 * 1024,
  notices: 20,
  atOnce: { perCluster: 4, perWorker: 16 },
} as const;

export const EXPLAIN_MODES = ['plan', 'analyze'] as const;
export type ExplainMode = (typeof EXPLAIN_MODES)[number];

/** One statement, for a session of its own. */
export interface ConsoleStatement {
  readonly user: string;
  readonly password: string;
  readonly database: string;
  readonly text: string;
  readonly mayWrite: boolean;
  readonly explain?: ExplainMode | undefined;
  readonly rowsMax: number;
  readonly timeoutMs: number;
}

export interface StatementResult {
  readonly columns: readonly string[];
  /** Values as the server prints them. */
  readonly rows: readonly (readonly (string | null)[])[];
  /** The limit at which the rows end early. */
  readonly cutAt?: 'rows' | 'bytes';
  /** How many values end early. */
  readonly cutValues: number;
  /** Of a statement that changes rows. */
  readonly changedRows?: number;
  readonly notices: readonly string[];
  readonly durationMs: number;
  /** `code` is the server's, `time-limit`, `size-limit` or `connection-lost`. */
  readonly error?: { readonly code: string; readonly message: string };
}

/** Stands for a literal. */
const LITERAL = '?';
/** Stands for the rest of a statement. */
const REST = '[hidden]';

/**
 * Returns the statement without literals and comments. It ends early where settings or dialects decide where one of them ends: at a backslash before a
 * quote, and at a comment within a comment. A comment that MySQL executes counts as code.
 */
export const withoutLiterals = (text: string, { nameQuote, lineComment }: SqlSyntax): string => {
  const tokens = new RegExp(
    [
      String.raw`(?<space>\s+|${lineComment})`,
      String.raw`(?<code>/\*M?!\d*|[\p{L}_][\p{L}\p{N}_$]*|\$\d+)`,
      String.raw`(?<number>\d[\w.]*)`,
      String.raw`(?<opening>/\*|['"${nameQuote}]|\$[\p{L}\p{N}_]*\$)`,
      '[^]',
    ].join('|'),
    'uy',
  );
  const parts: string[] = [];
  const separate = (): unknown => parts.at(-1) === ' ' || parts.push(' ');
  for (let found = tokens.exec(text); found !== null; found = tokens.exec(text)) {
    const { space, number, opening } = found.groups as Readonly<Record<string, string | undefined>>;
    if (space !== undefined) separate();
    else if (opening === undefined) parts.push(number === undefined ? found[0] : LITERAL);
    else {
      const closing = opening === '/*' ? '*/' : opening;
      const end = text.indexOf(closing, tokens.lastIndex);
      if (end === -1 || isAmbiguous(opening, text.slice(tokens.lastIndex, end))) return `${parts.join('')}${REST}`.trim();
      tokens.lastIndex = end + closing.length;
      if (opening === '/*') separate();
      else parts.push(opening === nameQuote ? text.slice(found.index, tokens.lastIndex) : LITERAL);
    }
  }
  return parts.join('').trim();
};

const isAmbiguous = (opening: string, inner: string): boolean => (opening === '/*' ? `${inner}*`.includes('/*') : inner.endsWith('\\'));

/** A password that was typed without quotes is no literal, so these end at their keyword. */
const UP_TO_PASSWORD = /^(?:(?:create|alter) (?:role|user|group)\b.*?|set )password\b|^.*?\bidentified\b/is;

/** Returns the statement as the audit keeps it. */
export const statementForAudit = (text: string, syntax: SqlSyntax): string => {
  const plain = withoutLiterals(text, syntax);
  const characters = Array.from(plain.replaceAll(/[\p{Cc}\p{Cf}]/gu, '\uFFFD'));
  const short = characters.length > QUERY_CHARACTERS_MAX ? `${characters.slice(0, QUERY_CHARACTERS_MAX).join('')}…` : characters.join('');
  const beforePassword = UP_TO_PASSWORD.exec(short)?.[0];
  return beforePassword === undefined ? presentQuery(short) : `${beforePassword} ${REST}`;
};

const READING = /^[( ]*(?:select|with|table|values|show|explain|describe|desc)\b/i;

/**
 * Returns why a read-only session does not take the statement. The server refuses writes by itself; this keeps out what could end or change its
 * read-only transaction, and what it allows in one.
 */
export const whyNotReadOnly = ({ text, explain }: Pick<ConsoleStatement, 'text' | 'explain'>, syntax: SqlSyntax): string | undefined => {
  if (explain === undefined && !READING.test(withoutLiterals(text, syntax))) {
    return 'A read-only statement must begin with SELECT, WITH, TABLE, VALUES, SHOW, DESCRIBE or EXPLAIN.';
  }
  // In the whole text, since settings decide what is a literal.
  return /into/i.test(text) && /outfile|dumpfile/i.test(text) ? 'A read-only statement must not contain INTO with OUTFILE or DUMPFILE.' : undefined;
};

/** Catches a mistake, and is no barrier: a statement can also build another. */
export const dropsDatabase = (text: string, syntax: SqlSyntax): boolean => {
  const [, kind = ''] = /^drop (\w+)/i.exec(withoutLiterals(text, syntax)) ?? [];
  return syntax.databaseWords.includes(kind.toLowerCase());
};
