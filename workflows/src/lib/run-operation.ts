import type { PlannedStep } from '@holdfast/domain';
import { allHandlersFinished, ApplicationFailure, CancellationScope, condition, workflowInfo } from '@temporalio/workflow';
import { resumedKey, type OperationEnd, type OperationWorkflowInput } from '../contracts/operation-workflow.js';
import { clusterOf, NEW_NAMES } from './before-version-0.2.js';
import { doStep } from './do-step.js';
import { now, type JournalEntry } from './journal.js';
import type { Operation } from './operation.js';
import { OperationRun } from './operation-run.js';
import { givenOf, readRunbook } from './plan-operation.js';
import { endOf, interruptedReason, isUndoing, type StopReason } from './run-rules.js';
import { undoSteps, type RegisteredUndo } from './undo-steps.js';

/**
 * Runs the steps of an operation's plan, and always brings it to one of four ends: succeeded, failed, cancelled, undone. The end stands in the
 * cluster's stream and frees its lock.
 *
 * Each step is in the journal before it begins. A failure before the point of no return undoes what was begun, last one first; after it the
 * operation waits for a person rather than tear down what clients rely on. Only answers signed by the API act on it: a cancel request of
 * Temporal's own is noted as a fact and changes nothing. Returns a sentence for Temporal's web UI.
 */
export const runOperation = async (operation: Operation, input: OperationWorkflowInput): Promise<string> => {
  if (input.ended !== undefined) return resultOf(input.ended);
  const workflowScope = CancellationScope.current();
  const run = new OperationRun(input);
  run.answers.listen();
  void workflowScope.cancelRequested.catch(() => void noteInterruption(run));
  return run.shield.run(async () => {
    if (run.isNew && input.resume !== undefined) {
      const { direction, cause } = input.resume;
      await run.append(run.currentStep, run.entry(resumedKey(run.runKey), 'OperationResumed', { direction, cause }));
    }
    const { reason, registered } = await goForward(run, operation);
    run.left = true;
    // Where a person has said so, they know.
    if (reason !== undefined && run.committed && reason.outcome !== 'undone') await askBeforeGivingUp(run, reason);
    const undone = reason === undefined || run.committed ? [] : await undoSteps(run, registered);
    const end = endOf(input, reason, undone, now() - workflowInfo().startTime.getTime());
    await run.journal.end(run.contextOf(run.currentStep), end);
    run.notices.ended(endSentence(end));
    await condition(allHandlersFinished);
    return run.isNew ? resultOf(end) : endSentence(end);
  });
};

/** Throws unless the operation succeeded, so that Temporal's UI shows it as failed; the facts have said so already. */
const resultOf = (end: OperationEnd): string => {
  if (end.type === 'OperationSucceeded') return endSentence(end);
  const failure = ApplicationFailure.nonRetryable(endSentence(end), `operation-${OUTCOMES[end.type]}`);
  // It would only say where this line is.
  failure.stack = '';
  throw failure;
};

const OUTCOMES = { OperationFailed: 'failed', OperationCancelled: 'cancelled', OperationUndone: 'undone' } as const;

const endSentence = ({ type, data }: OperationEnd): string => {
  if (type === 'OperationSucceeded') return 'The operation succeeded.';
  const why = type === 'OperationFailed' ? ` ${data.problem.message}` : type === 'OperationUndone' ? ` ${data.cause}` : '';
  return `The operation ended at \`${data.step}\`: ${OUTCOMES[type]}.${why} ${data.undone.length === 0 ? 'Nothing had to be undone.' : `Undone: ${data.undone.join(', ')}.`}`;
};

/** Does the steps of the plan. Returns why it stopped before the last, and what is to be undone then. */
const goForward = async (run: OperationRun, operation: Operation): Promise<{ reason: StopReason | undefined; registered: RegisteredUndo[] }> => {
  const { input, answers } = run;
  const results = new Map<string, unknown>();
  const registered: RegisteredUndo[] = [];
  const { steps } = readRunbook(operation, givenOf(operation, clusterOf(input), input.input), results);
  const undoes = isUndoing(input);
  for (const planned of input.plan.steps) {
    const name = NEW_NAMES[planned.name] ?? planned.name;
    const listed = steps.find((step) => step.planned.name === name);
    if (listed === undefined) return { reason: { outcome: 'failed', step: planned.name, problem: { code: 'plan-mismatch', message: `The runbook has no step ${planned.name}.` } }, registered };
    const before = run.before?.steps.find((step) => step.name === planned.name);
    const mayBegin = before !== undefined || (!undoes && answers.cancelledBy === undefined);
    // Registered before anything of the step begins: what was left half done is undone too.
    if (listed.undo !== undefined && (mayBegin || listed.undo.always === true) && before?.status !== 'undone') registered.push({ step: planned.name, undo: listed.undo });
    run.currentStep = planned.name;
    if (!mayBegin) return { reason: undoes ? interruptedReason(input, planned.name) : { outcome: 'cancelled', step: planned.name }, registered };
    // An undo may read the results of earlier steps, too.
    if (before?.status === 'completed' || before?.status === 'skipped') {
      results.set(name, before.result);
      continue;
    }
    if (undoes) continue;
    const commits = planned.afterPointOfNoReturn && !run.committed;
    if (commits && answers.cancelledBy !== undefined) return { reason: { outcome: 'cancelled', step: planned.name }, registered };
    const end = await doStep(run, planned, listed, commits ? commit(run, planned) : []);
    if ('stop' in end) return { reason: end.stop, registered };
    results.set(name, end.result);
  }
  if (undoes) return { reason: interruptedReason(input, run.currentStep), registered };
  return { reason: answers.cancelledBy === undefined || run.committed ? undefined : { outcome: 'cancelled', step: run.currentStep }, registered };
};

/** From here a cancel is refused; the fact is stored together with the step's beginning, before anything is done. */
const commit = (run: OperationRun, { name }: PlannedStep): JournalEntry[] => {
  run.committed = true;
  return [run.entry('point-of-no-return', 'PointOfNoReturnPassed', { step: name })];
};

/** Past the point of no return only a bug of a runbook leads here: a person must know before the lock is freed on a half-done operation. */
const askBeforeGivingUp = async (run: OperationRun, reason: StopReason): Promise<void> => {
  const step = run.currentStep;
  const problem = reason.outcome === 'failed' ? reason.problem : { code: 'internal-error', message: `It would end as ${reason.outcome}.` };
  run.answers.ask(step, ['skip']);
  run.notices.stuck(step, false, problem, ['skip']);
  await run.append(step, run.entry(`${step}/${run.runKey}/giving-up`, 'OperationStuck', { step, undoing: false, problem, answers: ['skip'] }));
  await run.answers.answer();
  run.notices.answered(step);
};

const noteInterruption = (run: OperationRun): Promise<void> =>
  run.append(
    run.currentStep,
    run.entry(`interruption/${run.runKey}`, 'OperationInterrupted', { by: 'temporal', detail: 'Somebody asked for cancellation in Temporal itself. Nothing was changed: answers come through the API.' }),
  );
