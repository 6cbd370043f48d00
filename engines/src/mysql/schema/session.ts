// The servers cannot tell later whether a transaction has committed. So changes of rows are noted only just before their COMMIT.
import type { Socket } from 'node:net';
import { OPAQUE_MARK, type SchemaSession, type SchemaSessionOptions, type ScriptStatement, type ScriptUnit, type StatementMeasure } from '@holdfast/domain';
import type { QueryError, ResultSetHeader } from 'mysql2';
import { withSmallAnswer } from '../../kit/script-answers.js';
import { wordsOf } from '../../kit/sql-script.js';
import type { Session } from '../session.js';
import { effectsOf, tablesOf, type Tables } from './catalog.js';
import { MYSQL_GRAMMAR, TRANSACTIONAL } from './grammar.js';

/** A lock timeout, a deadlock. */
const BLOCKED = [1205, 1213];
const DEFINES = /^(?:alter|create|drop|rename|truncate)\b(?!(?: or replace)? table .* select )/;
const BLOCKS_WRITES = /\b(?:fulltext|spatial)\b|\block (?:= )?(?:shared|exclusive)\b/;

export interface SessionParts {
  readonly query: (sql: string) => Promise<ResultSetHeader | undefined>;
  readonly observe: <T>(work: (observer: Session) => Promise<T>) => Promise<T>;
  readonly socket: Socket;
  readonly database: string;
  readonly rollsBack: () => Promise<boolean>;
}

export class MysqlSchemaSession implements SchemaSession {
  /** Until then, EXECUTE runs one statement, which a lock timeout undoes whole. */
  private mayHavePreparedCall = false;

  constructor(
    private readonly parts: SessionParts,
    private readonly options: SchemaSessionOptions,
  ) {}

  async run({ opening, statements }: ScriptUnit, note: (mark: string) => Promise<void>): ReturnType<SchemaSession['run']> {
    const { query, rollsBack } = this.parts;
    const all = statements.map(({ text }) => wordsOf(text, MYSQL_GRAMMAR));
    const [words = ''] = all;
    const isSetting = opening === undefined && statements[0].session === 'setting';
    const isTransaction = opening !== undefined || (!isSetting && TRANSACTIONAL.test(words));
    const isUndoable = isSetting || (all.every((each) => TRANSACTIONAL.test(each)) && (await rollsBack()));
    const isDefinition = !isTransaction && DEFINES.test(words);
    this.mayHavePreparedCall ||= statements.some(({ text }) => /\bcall\b/i.test(text));
    const isOnePrepared = !isTransaction && words.startsWith('execute ') && !this.mayHavePreparedCall;
    const measures: StatementMeasure[] = [];
    let { line } = statements[0];
    if (!isUndoable) await note(isDefinition ? '' : OPAQUE_MARK);
    try {
      if (isTransaction) await query(opening ?? 'START TRANSACTION');
      for (const statement of statements) {
        ({ line } = statement);
        measures.push(await this.statement(statement, isTransaction || isSetting ? undefined : words));
      }
      if (isUndoable) await note('');
      await query('COMMIT');
      return { measures };
    } catch (error) {
      const { sqlMessage, errno = 0 } = error as QueryError & { readonly sqlMessage?: string };
      if (sqlMessage === undefined) throw error;
      // This throws if the connection is lost.
      await query('ROLLBACK');
      const isBlocked = BLOCKED.includes(errno);
      const isUndone = (isUndoable || isDefinition || (isOnePrepared && isBlocked)) && measures.length < statements.length;
      const effect = isUndone ? (isBlocked ? 'blocked' : 'none') : 'unknown';
      return { failure: { line, code: String(errno), message: sqlMessage, effect } };
    }
  }

  async outcomeOf(): Promise<undefined> {
    return undefined;
  }

  /** The limits are set each time, since files change them. @param words only of a statement that may change definitions */
  private async statement({ line, text }: ScriptStatement, words: string | undefined): Promise<StatementMeasure> {
    const { query, observe, database, socket } = this.parts;
    const { lockTimeoutMs, measures, signal } = this.options;
    const tables = (): Promise<Tables> => observe((observer) => tablesOf(observer, database));
    const before = measures && words !== undefined ? await tables() : undefined;
    const seconds = Math.ceil(lockTimeoutMs / 1000);
    signal.throwIfAborted();
    await query(`SET SESSION lock_wait_timeout = ${seconds}, innodb_lock_wait_timeout = ${seconds}, wait_timeout = ${measures ? 3600 : 60}`);
    const began = performance.now();
    const { affectedRows = 0 } = { ...(await withSmallAnswer(line, socket, () => query(text))) };
    const durationMs = Math.round(performance.now() - began);
    if (before === undefined || words === undefined) return { durationMs, locks: [], rewrites: [], ...(affectedRows > 0 && { changedRows: affectedRows }) };
    // A statement that works in place reports no rows.
    const effects = effectsOf(database, before, await tables(), affectedRows > 0 || BLOCKS_WRITES.test(words));
    return { durationMs, ...effects, ...(words.startsWith('truncate') && { rewrites: [] }) };
  }
}
