// Splits a SQL file as the engine's own client does. Servers get one statement at a time, so a wrong split fails instead of running two.
import { SCHEMA_LIMITS, SqlChangeRefused, type ScriptStatement, type ScriptUnit } from '@holdfast/domain';

/** Patterns for tokens must be sticky. The others see a statement in lower case, with one space between tokens, and `?` for what is quoted. */
export interface ScriptGrammar {
  readonly ignored: RegExp;
  /** A whole string or quoted name. */
  readonly quoted: RegExp;
  /** Begins one of those. */
  readonly quote: RegExp;
  /** The bounds of a comment that the server executes. */
  readonly codeComment?: RegExp;
  readonly nestsComments?: true;
  /** The client's command that sets the delimiter, which is the first group. Without one, parentheses and routines' bodies may hold semicolons. */
  readonly delimiter?: RegExp;
  readonly begins: RegExp;
  /** What commits the open transaction. */
  readonly commits?: RegExp;
  /** Sees the statement as it is written, and finds code in quotes that leaves state in the session. */
  readonly leavesInBody?: RegExp;
  readonly refused: readonly (readonly [RegExp, why: string])[];
  readonly session: readonly (readonly [RegExp, ScriptStatement['session']])[];
}

const STATEMENTS_MAX = SCHEMA_LIMITS.statements;
const TOKEN = /[\p{L}\p{N}_][\p{L}\p{N}_$]*|[^]/uy;
const ROUTINE = /^create (?:or replace )?(?:function|procedure) /;
const COMMITS = /^(?:commit|end)(?: work| transaction)?$/;
export const CLIENT_COMMAND = 'is a command of the client program, which no server runs. Remove it, or put what it reads into the file';

const REFUSED: ScriptGrammar['refused'] = [
  [/^(?:(?:commit|end|abort|xa|prepare transaction)\b|rollback\b(?!.* to ))/, 'ends a transaction in another way than a plain COMMIT. Remove it'],
  [/^drop database\b/, 'drops a database. Use ./holdfast databases drop'],
];

type Found = ScriptStatement & { readonly words: string };

const refusal = (line: number, why: string): SqlChangeRefused => new SqlChangeRefused('bad-sql-file', `Line ${line} of the file ${why}.`);

/** Throws SqlChangeRefused. */
export const splitScript = (file: string, grammar: ScriptGrammar): ScriptUnit[] => {
  const units = unitsOf(new Scanner(file.replace(/^\uFEFF/, ''), grammar).statements(), grammar);
  if (units.length === 0) throw new SqlChangeRefused('bad-sql-file', 'The file has no statement.');
  const count = units.flatMap(({ statements }) => statements).length;
  if (count > STATEMENTS_MAX) throw new SqlChangeRefused('bad-sql-file', `The file has ${count} statements, and may have ${STATEMENTS_MAX}. Split it.`);
  return units;
};

/** For the patterns of a grammar. */
export const wordsOf = (statement: string, grammar: ScriptGrammar): string => new Scanner(statement, grammar).statements().next().value?.words ?? '';

const unitsOf = (found: Iterable<Found>, grammar: ScriptGrammar): ScriptUnit[] => {
  const units: ScriptUnit[] = [];
  let open: { readonly opening: Found; readonly statements: ScriptStatement[] } | undefined;
  const commit = (): void => {
    const [first, ...rest] = open?.statements ?? [];
    if (open !== undefined && first !== undefined) units.push({ opening: open.opening.text, statements: [first, ...rest] });
    open = undefined;
  };
  for (const each of found) {
    const { words, line, text } = each;
    if (COMMITS.test(words)) commit();
    else if (grammar.begins.test(words)) {
      if (open !== undefined) throw refusal(line, `begins a transaction inside that of line ${open.opening.line}. Add a COMMIT`);
      open = { opening: each, statements: [] };
    } else {
      const [, why] = [...REFUSED, ...grammar.refused].find(([pattern]) => pattern.test(words)) ?? [];
      if (why !== undefined) throw refusal(line, why);
      const session = grammar.leavesInBody?.test(text) === true ? 'leaves' : grammar.session.find(([pattern]) => pattern.test(words))?.[1];
      const statement = { line, text, ...(session && { session }) };
      if (grammar.commits?.test(words) === true) commit();
      if (open === undefined) units.push({ statements: [statement] });
      else open.statements.push(statement);
    }
  }
  if (open !== undefined) throw refusal(open.opening.line, 'begins a transaction that has no COMMIT. The file may be cut short');
  return units;
};

class Scanner {
  private at = 0;
  private delimiter = ';';

  constructor(
    private readonly text: string,
    private readonly grammar: ScriptGrammar,
  ) {
    const garbled = text.indexOf('\uFFFD');
    if (garbled !== -1) throw refusal(this.lineAt(garbled), 'is not UTF-8. Convert the file');
  }

  *statements(): Generator<Found, undefined> {
    while (this.skipIgnored() < this.text.length) {
      const command = this.grammar.delimiter && this.take(this.grammar.delimiter);
      if (command) this.delimiter = command[1] ?? '';
      else {
        const statement = this.statement();
        if (statement.words !== '') yield statement;
      }
    }
  }

  private statement(): Found {
    const { text, grammar } = this;
    const [start, words] = [this.at, [] as string[]];
    let [end, depth] = [start, 0];
    while (this.skipIgnored() < text.length && (depth > 0 || !text.startsWith(this.delimiter, this.at))) {
      const word = this.word();
      if (word !== '') words.push(word);
      end = this.at;
      if (grammar.delimiter === undefined) depth = Math.max(0, depth + nestingOf(word, words, depth));
    }
    this.at += this.delimiter.length;
    if (depth > 0) throw refusal(this.lineAt(start), 'begins a statement with a parenthesis or a BEGIN that is not closed');
    return { line: this.lineAt(start), text: text.slice(start, end), words: words.join(' ') };
  }

  private word(): string {
    const { grammar, at } = this;
    if (grammar.codeComment && this.take(grammar.codeComment)) return '';
    if (this.take(grammar.quoted)) return '?';
    if (this.take(grammar.quote)) throw refusal(this.lineAt(at), 'opens a quote that is not closed');
    const [token = ''] = this.take(TOKEN) ?? [];
    if (token === '\\') throw refusal(this.lineAt(at), CLIENT_COMMAND);
    // As in END$$.
    const word = token.split(this.delimiter)[0] || token;
    this.at = at + word.length;
    return word.toLowerCase();
  }

  /** Returns the new position. */
  private skipIgnored(): number {
    const { text, grammar } = this;
    for (;;) {
      this.take(grammar.ignored);
      const start = this.at;
      if (!text.startsWith('/*', start) || (grammar.codeComment && this.matches(grammar.codeComment))) return start;
      const bounds = grammar.nestsComments ? /\/\*|\*\//g : /\*\//g;
      bounds.lastIndex = start + 2;
      for (let depth = 1; depth > 0;) {
        const bound = bounds.exec(text);
        if (bound === null) throw refusal(this.lineAt(start), 'opens a comment that is not closed');
        depth += bound[0] === '/*' ? 1 : -1;
      }
      this.at = bounds.lastIndex;
    }
  }

  private matches(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.at;
    return pattern.exec(this.text);
  }

  private take(pattern: RegExp): RegExpExecArray | null {
    const match = this.matches(pattern);
    this.at += match?.[0].length ?? 0;
    return match;
  }

  private lineAt(position: number): number {
    return this.text.slice(0, position).split('\n').length;
  }
}

const nestingOf = (word: string, words: readonly string[], depth: number): number => {
  if (word === '(' || word === ')') return word === '(' ? 1 : -1;
  const opens = (word === 'atomic' && words.at(-2) === 'begin') || (word === 'case' && depth > 0);
  const closes = word === 'end' && depth > 0;
  return (opens || closes) && ROUTINE.test(words.slice(0, 5).join(' ')) ? (opens ? 1 : -1) : 0;
};
