import type { StepProblem } from '@holdfast/domain';
import type { StepTools } from './operation.js';
import type { ListedStep } from './plan-operation.js';

/** A step as `doStep` runs it. */
export interface StepWork extends Pick<ListedStep, 'planned' | 'skippable' | 'givesUp'> {
  /** Set if a chain has journalled the start of its first attempt, and all before that. `last`: it began no step after this one. */
  readonly begunByChain?: 'earlier' | 'last';
  /** How long the chain took, if it has done the step. */
  readonly chainedMs?: () => number | undefined;
  readonly do: (tools: StepTools, roundFailed: (problem: StepProblem) => Promise<void>) => Promise<unknown>;
}

/** What a run needs to know of its chain. See Chain. */
export interface ChainOfRun {
  readonly isFollowed: boolean;
  readonly isOver: boolean;
  close(): Promise<void>;
  takeJournalled(commits: boolean): boolean;
  follow(listed: ListedStep): StepWork;
}
