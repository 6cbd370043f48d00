// How the watcher gets the cluster's lock from a running operation.
import { factId } from '@holdfast/activities';
import {
  EMPTY_JOURNAL,
  evolveJournal,
  FAILOVER_REQUEST_MS,
  operationStream,
  pausesWritesNow,
  type ClusterEvent,
  type EventStore,
  type OperationEvent,
  type OperationJournal,
  type OperationPlan,
  type OperatorVerb,
  type RecordedFact,
} from '@holdfast/domain';
import { answerKey, type OperatorAnswer, type SignedAnswer } from '@holdfast/workflows/contracts';

/** Long enough for normal delivery of an answer, and short enough that a delayed answer expires. */
const VALID_MS = 15_000;

/** So often a step that gets stuck again is retried at once. After that it keeps its own pace. */
const RETRIES_MAX = 5;

/** Reports whether a user's failover is waiting for this operation. */
export const isFailoverRequested = async (store: EventStore, operationId: string): Promise<boolean> => {
  const request = (await store.readStream(operationStream(operationId))).findLast(({ type }) => type === 'FailoverRequested');
  return request !== undefined && (await store.now()).getTime() - Date.parse(request.at) < FAILOVER_REQUEST_MS;
};

/** What a failover needs to know of the operation that holds its cluster. */
export interface Holder {
  readonly clusterId: string;
  readonly operationId: string;
  /** Name of the primary that is lost. */
  readonly primary: string;
  /** Its machine answers nothing, so no step is about to start its server. */
  readonly isMachineLost: boolean;
  /** Told before any answer is sent whether the operation's activities are to yield. */
  readonly onJudged: (mustYield: boolean) => void;
}

/**
 * Tells the operation that blocks a failover to stop, undo its steps and release the lock. Only the API can sign answers, so this one is
 * authorized by recording it in the operation's stream first. Returns the verb sent, or undefined if no answer would help.
 * @param send throws if the operation refuses the answer; the call may then be repeated
 */
export const makeWay = async (
  store: EventStore,
  send: (signed: SignedAnswer) => Promise<void>,
  holder: Holder,
  actor: string,
  reason: string,
): Promise<OperatorVerb | undefined> => {
  const { clusterId, operationId, primary, isMachineLost } = holder;
  const [accepted] = (await store.readOperationBounds(operationId)) as RecordedFact<Extract<ClusterEvent, { type: 'OperationAccepted' }>>[];
  const facts = (await store.readStream(operationStream(operationId))) as RecordedFact<OperationEvent>[];
  // Ignore this actor's earlier answers, which may not have reached the operation.
  const journal = facts
    .filter((fact) => fact.type !== 'OperatorAnswered' || fact.meta.actor !== actor)
    .reduce((state, fact) => evolveJournal(state, fact as OperationEvent), EMPTY_JOURNAL);
  const begun = facts.find(({ type, data }) => type === 'StepStarted' && 'step' in data && data.step === journal.steps.at(-1)?.name);
  const stepMs = begun === undefined ? 0 : (await store.now()).getTime() - Date.parse(begun.at);
  if (accepted === undefined) return undefined;
  const { plan } = accepted.data;
  const awaited = isMachineLost && !pausesWritesNow(plan, journal) ? undefined : primary;
  holder.onJudged(!mayBeStarting(journal, plan, awaited));
  const given = answerThatMakesWay(journal, plan, awaited, stepMs);
  if (given === undefined) return undefined;
  const { verb, step } = given;
  // One nonce for each question, so that a repeat records no second fact.
  const askedAt = facts.findLastIndex(({ type }) => type === 'OperationStuck');
  const earlier = facts.filter(({ type, meta }, at) => at < askedAt && type === 'OperatorAnswered' && meta.actor === actor && meta.step === step).length;
  const nonce = `failover/${verb}/${step}${verb === 'retry' ? `/${Math.min(earlier, RETRIES_MAX)}` : ''}`;
  const answer: OperatorAnswer = { operationId, step, verb, actor, reason, nonce, expiresAt: new Date(Date.now() + VALID_MS).toISOString() };
  await store.append(operationStream(operationId), 'any', [
    {
      id: factId(operationId, 'journal', answerKey(nonce)),
      type: 'OperatorAnswered',
      schemaVersion: 1,
      data: { operationId, clusterId, step, verb, actor, reason },
      meta: { actor, reason, correlationId: operationId, step },
    },
  ]);
  await send({ answer, signature: '' });
  return verb;
};

/** A cleanup whose machines answer usually ends within this time. Skipping it would leave work for a person. */
const CLEANUP_MS = 10_000;

const currentStep = ({ steps }: OperationJournal, plan: OperationPlan): string => steps.at(-1)?.name ?? plan.steps[0]?.name ?? '';

/** A step that works only on the primary may have stopped it, or be starting it. It gets its deadline unless it is failing. */
const mayBeStarting = (journal: OperationJournal, plan: OperationPlan, primary: string | undefined): boolean => {
  const { undoing, stuck, steps } = journal;
  if (undoing || stuck !== undefined || steps.at(-1)?.problem !== undefined) return false;
  return plan.steps.some(({ name, nodes }) => name === currentStep(journal, plan) && nodes.join() === primary);
};

/**
 * Returns undefined if the operation has to go on.
 * @param primary its name, if a step may still bring it back
 * @param stepMs how long ago the latest step first began
 */
export const answerThatMakesWay = (
  journal: OperationJournal,
  plan: OperationPlan,
  primary: string | undefined,
  stepMs = 0,
): { verb: OperatorVerb; step: string } | undefined => {
  const { pointOfNoReturnPassed, undoing, stuck, steps } = journal;
  const step = currentStep(journal, plan);
  if (!pointOfNoReturnPassed && !undoing) return mayBeStarting(journal, plan, primary) ? undefined : { verb: 'cancel', step };
  const isOverdue = stuck !== undefined || (stepMs >= CLEANUP_MS && steps.at(-1)?.status === 'running');
  if (pointOfNoReturnPassed && isOverdue && plan.steps.some(({ name, dispensable }) => name === step && dispensable)) return { verb: 'skip', step };
  // A stuck undo may need the lost primary. What cannot be skipped yields at its next attempt, which would otherwise be minutes away.
  const verb = (undoing ? (['skip', 'retry'] as const) : (['retry'] as const)).find((each) => stuck?.answers.includes(each));
  return verb && stuck && { verb, step: stuck.step };
};
