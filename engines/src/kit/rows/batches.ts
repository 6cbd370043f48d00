// Works through staged rows in transactions that are short enough not to hold up other writers.
import { setTimeout as sleep } from 'node:timers/promises';
import { ROW_PROBLEMS, type RowProblem } from '@holdfast/domain';
import { StatementFailed, type Writer } from './dialect.js';
import type { TablePlan } from './table-plan.js';

const FIRST_ROWS = 8;
export const ROWS_MAX = 2_000;
const TARGET_MS = 150;
/** Round trips and the commit take as long for one row as for many, so up to this much of the fastest batch is added to the target. */
const FIXED_MS_MAX = 400;
const LOCK_TRIES = 3;
const LOCK_PAUSE_MS = 300;
/** With more locked rows than this, the table itself is probably locked, and the step is tried again later. */
const LOCKED_ROWS_MAX = 20;

export class TableLocked extends Error {
  override readonly name = 'TableLocked';
  constructor(table: string) {
    super(`Other sessions hold locks on ${table}. The work goes on once they have ended.`);
  }
}

/** Conditions on `s`: for a range of ids, and for the chosen rows within it. */
export interface Batch {
  readonly range: string;
  readonly rows: string;
}

export interface Pass {
  /** The condition for the rows of `s` to work on. */
  readonly chosen: string;
  /** The condition for those among them that must be left out for now. It may read the stage, which in MySQL no UPDATE of the stage can. */
  readonly held?: string | undefined;
  /** The transaction for some of them. */
  readonly statements: (batch: Batch) => readonly string[];
}

const idsOf = async (writer: Writer, stage: string, where: string, from: number, limit: number): Promise<number[]> =>
  (await writer.query(`select s.id as id from ${stage} as s where s.id >= ${from} and ${where} order by s.id limit ${limit}`)).map(({ id }) => Number(id));

/** Gives the rows that meet a condition like `held` their problem. */
export const mark = async (writer: Writer, { stage }: TablePlan, where: string, problem: RowProblem): Promise<void> => {
  for (let from = 1; ;) {
    const ids = await idsOf(writer, stage, `coalesce(s.problem, '') <> '${problem}' and ${where}`, from, ROWS_MAX);
    if (ids.length === 0) return;
    await writer.query(`update ${stage} set problem = '${problem}' where id in (${ids.join()})`);
    from = Number(ids.at(-1)) + 1;
  }
};

/** A batch that the server rejects shrinks until the row is found. That row gets a `problem`, and the work goes on. */
export const inBatches = async (writer: Writer, { stage, total, table }: TablePlan, { chosen, held, statements }: Pass, signal: AbortSignal): Promise<void> => {
  let [size, tries, lockedRows, fixedMs] = [FIRST_ROWS, 0, 0, FIXED_MS_MAX];
  for (let from = 1; from <= total;) {
    signal.throwIfAborted();
    // Ranges without chosen rows are fast, and must not make the next batch large.
    const ids = await idsOf(writer, stage, held === undefined ? chosen : `${chosen} and not (${held})`, from, size);
    if (ids.length === 0) return;
    const last = Number(ids.at(-1));
    const range = held === undefined ? `s.id between ${ids[0]} and ${last}` : `s.id in (${ids.join()})`;
    const rows = `${range} and ${chosen}`;
    const began = performance.now();
    try {
      await writer.transact(statements({ range, rows }));
      const tookMs = performance.now() - began;
      fixedMs = Math.min(fixedMs, tookMs);
      size = Math.max(1, Math.min(ROWS_MAX, size * 2, Math.floor((size * (TARGET_MS + fixedMs)) / tookMs)));
    } catch (error) {
      const problem = ROW_PROBLEMS.find((each) => error instanceof StatementFailed && error.reason === each);
      if (problem === undefined) throw error;
      size = Math.ceil(ids.length / 4);
      if (ids.length > 1) continue;
      if (problem === 'locked' && ++tries < LOCK_TRIES) {
        await sleep(LOCK_PAUSE_MS, undefined, { signal });
        continue;
      }
      if (problem === 'locked' && ++lockedRows > LOCKED_ROWS_MAX) throw new TableLocked(table.name);
      await writer.query(`update ${stage} as s set problem = '${problem}' where ${rows}`);
    }
    [from, tries] = [last + 1, 0];
  }
};
