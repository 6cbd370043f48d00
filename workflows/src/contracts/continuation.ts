import type { OperationJournal, OperatorVerb, StepProblem } from '@holdfast/domain';

/** Why no further step begins. */
export type StopReason =
  | { readonly outcome: 'failed'; readonly step: string; readonly problem: StepProblem }
  | { readonly outcome: 'cancelled'; readonly step: string }
  | { readonly outcome: 'undone'; readonly step: string; readonly cause: string };

/** What a run whose history has grown long passes to the next, which goes on with the same attempt. Exactly one of `step` and `undo` is present. */
export interface Continuation extends Progress {
  readonly fromRunId: string;
  /** When the first of these runs started. */
  readonly startedAtMs: number;
  /** Everything in it is stored. */
  readonly journal: OperationJournal;
  /** The next run's fencing tokens are higher. */
  readonly fencingToken: number;
  readonly attempt: AttemptTimes;
  readonly answers: TakenAnswers;
}

export interface Progress {
  readonly step?: StepProgress;
  readonly undo?: UndoProgress;
}

export interface AttemptTimes {
  readonly begunAtMs: number;
  /** Its deadline has passed, and that was reported. */
  readonly isLate: boolean;
}

export interface TakenAnswers {
  /** The nonce and expiry of each answer that has not expired. */
  readonly nonces: readonly (readonly [string, string])[];
  readonly cancelledBy: { readonly actor: string } | undefined;
}

/** What an operator was asked, and may answer. */
export interface OpenQuestion {
  readonly problem: StepProblem;
  readonly answers: readonly OperatorVerb[];
  /** An abort is offered only while the machines' computer is away. */
  readonly isAway?: boolean;
}

export interface StepProgress {
  readonly name: string;
  readonly startedAtMs: number;
  readonly pauseMs: number;
  readonly roundsFailed: number;
  readonly questions: number;
  readonly lastProblem: StepProblem | undefined;
  readonly question: OpenQuestion | undefined;
}

export interface UndoProgress {
  readonly reason: StopReason;
  readonly undone: readonly string[];
  /** The step that is being undone, and those that come after it. */
  readonly left: readonly string[];
  readonly pauseMs: number;
  readonly question: OpenQuestion | undefined;
}
