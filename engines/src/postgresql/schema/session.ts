// Each unit runs in a transaction whose id is noted first, so the server can later tell whether it has committed.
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
const SAMPLE_MS = 20;
/** What is recorded as done must outlive a crash. */
const DURABLE = `select pg_catalog.set_config('synchronous_commit', 'on', false) where pg_catalog.current_setting('synchronous_commit') in ('off', 'local')`;

type Outcome = Awaited<ReturnType<SchemaSession['run']>>;
export type OwnSession = Session & { readonly client: pg.Client };
type Way = 'transaction' | 'alone' | 'concurrently';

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
    const { id } = await oneRow<{ id: string }>(this.own, 'select pg_catalog.pg_current_xact_id()::text as id');
    await note(await this.observe((observer) => markOf(observer, id)));
    const outcome = await this.statements(unit, 'transaction');
    if (!('failure' in outcome)) return outcome;
    const { code } = outcome.failure;
    if (unit.opening !== undefined || ![NEEDS_NO_TRANSACTION, COMMITS_BY_ITSELF].includes(code)) return outcome;
    const isConcurrent = /\bconcurrently\b/.test(wordsOf(text, POSTGRESQL_GRAMMAR));
    await note(code === COMMITS_BY_ITSELF ? OPAQUE_MARK : '');
    const alone = await this.statements(unit, isConcurrent ? 'concurrently' : 'alone');
    return 'failure' in alone && (isConcurrent || code === COMMITS_BY_ITSELF) ? { failure: { ...alone.failure, effect: 'unknown' } } : alone;
  }

  outcomeOf(mark: string): ReturnType<SchemaSession['outcomeOf']> {
    return this.observe((observer) => outcomeOf(observer, mark));
  }

  private statements(unit: ScriptUnit, way: Way): Promise<Outcome> {
    if (this.options.measures !== true) return this.watched(unit, way);
    return this.observe(async (observer) => this.watched(unit, way, await TableWatch.begin(observer, this.pid)));
  }

  private async watched({ statements }: ScriptUnit, way: Way, watch?: TableWatch): Promise<Outcome> {
    const measures: StatementMeasure[] = [];
    let { line } = statements[0];
    try {
      if (way !== 'transaction') await this.own.query(DURABLE);
      for (const statement of statements) {
        ({ line } = statement);
        measures.push(await this.statement(statement, way, watch));
      }
      if (way === 'transaction') await this.own.query(`${DURABLE}; commit`);
      return { measures };
    } catch (error) {
      if (!(error instanceof pg.DatabaseError)) throw error;
      // This throws if the connection is lost.
      await this.own.query('rollback');
      const { code = '', message, detail, hint } = error;
      const effect: StatementFailure['effect'] = BLOCKED.includes(code) ? 'blocked' : 'none';
      return { failure: { line, code, message: [message, detail, hint].filter(Boolean).join('\n'), effect } };
    }
  }

  /**
   * The limits are set each time, since files switch them off. CONCURRENTLY blocks no client while it waits, and leaves an invalid index if it is
   * interrupted. A transaction ends with its worker, to free its locks.
   */
  private async statement({ text }: ScriptStatement, way: Way, watch?: TableWatch): Promise<StatementMeasure> {
    this.options.signal.throwIfAborted();
    await this.own.query(`set lock_timeout = ${way === 'concurrently' ? 0 : this.options.lockTimeoutMs}; set idle_in_transaction_session_timeout = '60s';
      set client_connection_check_interval = ${way === 'transaction' ? 1000 : 0}`);
    const began = performance.now();
    const running = streamRows(this.own.client, text, () => undefined).then((result) => ({ result, durationMs: Math.round(performance.now() - began) }));
    // Outside a transaction, no lock is left when the statement has ended.
    if (watch !== undefined && way !== 'transaction') {
      const ended = Promise.allSettled([running]);
      do await watch.sampleLocks();
      while ((await Promise.race([ended, delay(SAMPLE_MS)])) === undefined);
    }
    const { result, durationMs } = await running;
    const seen = (await watch?.afterStatement(this.own)) ?? { locks: [], rewrites: [] };
    return { durationMs, ...seen, ...(result.command === 'TRUNCATE' && { rewrites: [] }), ...changedRowsOf(result) };
  }
}
