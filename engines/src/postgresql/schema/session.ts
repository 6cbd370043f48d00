// Each unit runs in a transaction whose id is noted first, so the server can later tell whether it has committed.
import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import pg from 'pg';
import {
  OPAQUE_MARK,
  type SchemaSession,
  type SchemaSessionOptions,
  type ScriptStatement,
  type ScriptUnit,
  type StatementFailure,
  type StatementMeasure,
} from '@holdfast/domain';
import { shortMessage, withSmallAnswer } from '../../kit/script-answers.js';
import { wordsOf } from '../../kit/sql-script.js';
import { changedRowsOf, streamRows } from '../administration/console.js';
import { oneRow, type Session } from '../sql.js';
import { TableWatch } from './catalog.js';
import { POSTGRESQL_GRAMMAR } from './grammar.js';
import { markOf, outcomeOf } from './transaction-marks.js';

const NEEDS_NO_TRANSACTION = '25001';
const COMMITS_BY_ITSELF = '2D000';
/** A lock timeout, a deadlock. */
const BLOCKED = ['55P03', '40P01'];
/** They also change no data. */
const TAKES_NO_SNAPSHOT = /^(?:set|reset|lock|show|savepoint) /;
const SAMPLE_MS = 20;
/** What is recorded as done must outlive a crash. */
const DURABLE = `select pg_catalog.set_config('synchronous_commit', 'on', false) where pg_catalog.current_setting('synchronous_commit') in ('off', 'local')`;

type Outcome = Awaited<ReturnType<SchemaSession['run']>>;
export type OwnSession = Session & { readonly client: pg.Client };
type Way = 'transaction' | 'alone' | 'concurrently';

const notOfTheFile = (error: unknown): never => {
  throw error instanceof pg.DatabaseError ? new Error(`The transaction could not be marked: ${error.message}`) : error;
};

export class PostgresqlSchemaSession implements SchemaSession {
  constructor(
    private readonly own: OwnSession,
    private readonly observe: <T>(work: (observer: Session) => Promise<T>) => Promise<T>,
    private readonly pid: number,
    private readonly options: SchemaSessionOptions,
  ) {}

  async run(unit: ScriptUnit, note: (mark: string) => Promise<void>): Promise<Outcome> {
    const [{ text }] = unit.statements;
    await this.own.query(unit.opening ?? 'begin');
    const outcome = await this.statements(unit, 'transaction', async () => {
      const { id } = await oneRow<{ id: string }>(this.own, 'select pg_catalog.pg_current_xact_id()::text as id');
      await note(await this.observe((observer) => markOf(observer, id)));
    });
    if (!('failure' in outcome)) return outcome;
    const { code } = outcome.failure;
    if (unit.opening !== undefined || ![NEEDS_NO_TRANSACTION, COMMITS_BY_ITSELF].includes(code)) return outcome;
    const words = wordsOf(text, POSTGRESQL_GRAMMAR);
    const isConcurrent = /\bconcurrently\b/.test(words);
    await note(code === COMMITS_BY_ITSELF ? OPAQUE_MARK : '');
    const alone = await this.statements(unit, isConcurrent && !words.startsWith('alter ') ? 'concurrently' : 'alone');
    return 'failure' in alone && (isConcurrent || code === COMMITS_BY_ITSELF) ? { failure: { ...alone.failure, effect: 'unknown' } } : alone;
  }

  outcomeOf(mark: string): ReturnType<SchemaSession['outcomeOf']> {
    return this.observe((observer) => outcomeOf(observer, mark));
  }

  private statements(unit: ScriptUnit, way: Way, mark?: () => Promise<void>): Promise<Outcome> {
    if (this.options.measures !== true) return this.watched(unit, way, mark);
    return this.observe(async (observer) => this.watched(unit, way, mark, await TableWatch.begin(observer, this.pid)));
  }

  /** @param mark takes the transaction's snapshot, so it must not come before the file's locks */
  private async watched({ statements }: ScriptUnit, way: Way, mark?: () => Promise<void>, watch?: TableWatch): Promise<Outcome> {
    const measures: StatementMeasure[] = [];
    let { line } = statements[0];
    try {
      if (way !== 'transaction') await this.own.query(DURABLE);
      const firstQuery = statements.findIndex(({ text }) => !TAKES_NO_SNAPSHOT.test(wordsOf(text, POSTGRESQL_GRAMMAR)));
      for (const [at, statement] of statements.entries()) {
        ({ line } = statement);
        if (at === firstQuery) await mark?.().catch(notOfTheFile);
        measures.push(await this.statement(statement, way, watch, firstQuery !== -1 && at >= firstQuery));
      }
      if (way === 'transaction') await this.own.query(`${DURABLE}; commit`);
      return { measures };
    } catch (error) {
      if (!(error instanceof pg.DatabaseError)) throw error;
      // This throws if the connection is lost.
      await this.own.query('rollback');
      const { code = '', message, detail, hint } = error;
      const effect: StatementFailure['effect'] = BLOCKED.includes(code) ? 'blocked' : 'none';
      return { failure: { line, code, message: shortMessage([message, detail, hint].filter(Boolean).join('\n')), effect } };
    }
  }

  /**
   * The limits are set each time, since files switch them off. An index that is built CONCURRENTLY blocks no client while it waits, and is left invalid if
   * that is interrupted. A transaction ends with its worker, to free its locks.
   */
  private async statement({ line, text }: ScriptStatement, way: Way, watch: TableWatch | undefined, hasSnapshot: boolean): Promise<StatementMeasure> {
    this.options.signal.throwIfAborted();
    await this.own.query(`set lock_timeout = ${way === 'concurrently' ? 0 : this.options.lockTimeoutMs}; set idle_in_transaction_session_timeout = '60s';
      set client_connection_check_interval = ${way === 'transaction' ? 1000 : 0}`);
    const began = performance.now();
    const { stream } = (this.own.client as unknown as { readonly connection: { readonly stream: Socket } }).connection;
    const answered = withSmallAnswer(line, stream, () => streamRows(this.own.client, text, () => undefined));
    const running = answered.then((result) => ({ result, durationMs: Math.round(performance.now() - began) }));
    // Outside a transaction, no lock is left when the statement has ended.
    if (watch !== undefined && way !== 'transaction') {
      const ended = Promise.allSettled([running]);
      do await watch.sampleLocks();
      while ((await Promise.race([ended, delay(SAMPLE_MS)])) === undefined);
    }
    const { result, durationMs } = await running;
    const seen = (await watch?.afterStatement(hasSnapshot ? this.own : undefined)) ?? { locks: [], rewrites: [] };
    return { durationMs, ...seen, ...(result.command === 'TRUNCATE' && { rewrites: [] }), ...changedRowsOf(result) };
  }
}
