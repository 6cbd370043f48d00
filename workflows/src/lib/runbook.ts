import type { ClusterShape } from '@holdfast/domain';
import type { OperationWorkflowInput } from '../contracts/operation-workflow.js';
import { formerStep, NEW_NAMES } from './before-version-0.2.js';
import type { Operation } from './operation.js';
import { givenOf, readRunbook, type ListedStep } from './plan-operation.js';
import { hasEnded, nextAction, type Action, type Position } from './step-rules.js';

/** The plan that was agreed to, with what the operation's runbook does in each step. */
export class Runbook {
  /** By name. A step that the runbook does not list is absent. */
  readonly steps = new Map<string, ListedStep>();
  /** What later steps and undos read. */
  readonly results = new Map<string, unknown>();

  constructor(operation: Operation, cluster: ClusterShape, { input, plan }: Pick<OperationWorkflowInput, 'input' | 'plan'>) {
    const { steps } = readRunbook(operation, givenOf(operation, cluster, input, plan), this.results);
    for (const planned of plan.steps) {
      const step = steps.find((each) => each.planned.name === (NEW_NAMES[planned.name] ?? planned.name)) ?? formerStep(planned, cluster, this.results);
      if (step !== undefined) this.steps.set(planned.name, { ...step, planned });
    }
  }

  /** Makes the journal's results readable, and returns the next action. */
  next(position: Position): Action {
    for (const { name, result } of position.journal.steps.filter(hasEnded)) this.results.set(NEW_NAMES[name] ?? name, result);
    return nextAction(this.steps, position);
  }
}
