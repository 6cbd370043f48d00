// Runs a rehearsed file so that no statement takes effect twice, whoever dies when. See docs/how-to/change-a-schema.md#when-it-is-interrupted.
import { setTimeout as delay } from 'node:timers/promises';
import {
  longestBlockingMs,
  NOTICEABLE_BLOCKING_MS,
  OPAQUE_MARK,
  type SchemaChanger,
  type SchemaProgress,
  type SchemaReport,
  type SchemaSession,
  type SchemaTarget,
  type ScriptStatement,
  type ScriptUnit,
  type StatementFailure,
} from '@holdfast/domain';
import type { SchemaRun } from '@holdfast/workflows/contracts';
import { Refused } from '../calls/failures.js';

const PAUSE_MS = { first: 500, longest: 10_000 };

export interface ScriptJob extends SchemaRun {
  readonly driver: SchemaChanger;
  readonly target: SchemaTarget;
  readonly script: Pick<SchemaReport, 'rehearsal' | 'units' | 'fingerprints'>;
  readonly readProgress: () => Promise<SchemaProgress>;
  /** Throws unless it is the next turn. */
  readonly writeProgress: (next: SchemaProgress) => Promise<void>;
  /** Stops before the first statement. */
  readonly checksOnly?: boolean;
  readonly signal: AbortSignal;
}

export class StatementFailed extends Error {
  override readonly name = 'StatementFailed';
  constructor(readonly failure: StatementFailure) {
    super(`The statement of line ${failure.line} failed with the code ${failure.code}.`);
  }
}

/** Throws Refused and StatementFailed. */
export const runScript = (job: ScriptJob): Promise<void> =>
  // The progress is read only once no earlier session is left.
  job.driver.claim(job.target, job, async (session) => new ScriptRun(job, session, await job.readProgress()).toEnd());

class ScriptRun {
  constructor(
    private readonly job: ScriptJob,
    private readonly session: SchemaSession,
    private progress: SchemaProgress,
  ) {}

  async toEnd(): Promise<void> {
    const { driver, target, script, checksOnly } = this.job;
    const fingerprint = await driver.fingerprint(target);
    await this.settleDoubt(fingerprint);
    const { done } = this.progress;
    const [past, rest] = [script.units.slice(0, done), script.units.slice(done)];
    const from = done === 0 ? 'the file' : rest[0] ? `the file from line ${lineOf(rest[0])} on` : 'what is missing of the file';
    if (fingerprint !== script.fingerprints[done]) {
      throw new Refused({
        code: 'schema-changed',
        detail: `The schema of ${target.login.database} is not as it was in the rehearsal. Rehearse ${from} again.`,
      });
    }
    const statementsOf = (units: readonly ScriptUnit[], kind: string): ScriptStatement[] =>
      units.flatMap(({ statements }) => statements).filter(({ session }) => session === kind);
    const [bound] = done === 0 || rest.length === 0 ? [] : [...statementsOf(past, 'leaves'), ...statementsOf(rest, 'reads')];
    if (bound !== undefined) {
      const detail = `Line ${bound.line} relies on a database session that has ended. Adapt ${from}, and rehearse that.`;
      throw new Refused({ code: 'session-lost', detail });
    }
    if (checksOnly === true) return;
    for (const setting of statementsOf(past, 'setting')) await this.repeat({ statements: [setting] });
    for (const unit of rest) await this.apply(unit);
  }

  private async settleDoubt(fingerprint: string): Promise<void> {
    const { script, inDoubt, doubtTurn } = this.job;
    const { done, mark, turn } = this.progress;
    const unit = script.units[done];
    if (mark === undefined || unit === undefined) return;
    const [before, after] = script.fingerprints.slice(done);
    const bySchema = mark === OPAQUE_MARK || before === after ? undefined : { [before ?? '']: 'not-applied', [after ?? '']: 'applied' }[fingerprint];
    const outcome = (await this.session.outcomeOf(mark)) ?? bySchema ?? (doubtTurn === turn ? inDoubt : undefined);
    if (outcome === undefined) {
      const remedy = 'Look at the database. Then apply again, with --in-doubt applied or --in-doubt not-applied.';
      throw new Refused({ code: 'statement-in-doubt', detail: `The server cannot tell whether line ${lineOf(unit)} has taken effect. ${remedy}` });
    }
    await this.note(outcome === 'applied' ? done + 1 : done);
  }

  private async repeat(unit: ScriptUnit): Promise<void> {
    const outcome = await this.session.run(unit, () => Promise.resolve());
    if ('failure' in outcome) throw new StatementFailed(outcome.failure);
  }

  private async apply(unit: ScriptUnit): Promise<void> {
    const { retryForMs, lockTimeoutMs, script, signal } = this.job;
    const [{ done }, began] = [this.progress, Date.now()];
    if (unit.statements.every(({ session }) => session === 'setting')) return this.repeat(unit).then(() => this.note(done + 1));
    for (let pauseMs = PAUSE_MS.first; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS.longest)) {
      signal.throwIfAborted();
      const triedAt = Date.now();
      const outcome = await this.session.run(unit, (mark) => this.note(done, mark));
      if (!('failure' in outcome)) return this.note(done + 1);
      const { failure } = outcome;
      // Each try would make clients wait as long again. MySQL waits for whole seconds.
      const workedMs = Date.now() - triedAt - Math.ceil(lockTimeoutMs / 1000) * 1000;
      const hasBlocked = Math.min(workedMs, longestBlockingMs(script.rehearsal.statements.filter((each) => each.unit === done))) >= NOTICEABLE_BLOCKING_MS;
      if (failure.effect !== 'unknown') await this.note(done);
      // A rollback restores neither variables nor the last inserted id.
      const isRepeatable = unit.statements.every(({ session }) => session === undefined || session === 'setting');
      if (failure.effect !== 'blocked' || !isRepeatable || hasBlocked || Date.now() - began >= retryForMs) throw new StatementFailed(failure);
      // Lets the clients through that have queued behind it.
      await delay(pauseMs, undefined, { signal });
    }
  }

  private async note(done: number, mark?: string): Promise<void> {
    const { mark: _, turn, ...same } = this.progress;
    const next = { ...same, turn: turn + 1, done, ...(mark !== undefined && { mark }) };
    await this.job.writeProgress(next);
    this.progress = next;
  }
}

export const lineOf = ({ statements }: ScriptUnit): number => statements[0].line;
