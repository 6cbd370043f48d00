import type { OperatorVerb } from '@holdfast/domain';
import { ActivityFailure, ApplicationFailure, condition, defineUpdate, proxyLocalActivities, setHandler, type CancellationScope } from '@temporalio/workflow';
import type { TakenAnswers } from '../contracts/continuation.js';
import { ANSWER_UPDATE, type JournalActivities, type OperatorAnswer, type SignedAnswer, type StepContext } from '../contracts/index.js';
import { now } from './journal.js';
import { contextFor, expectAnswer } from './activities.js';

const answerUpdate = defineUpdate<void, [SignedAnswer]>(ANSWER_UPDATE);

/** A signature that cannot be checked within three tries is treated as a missing one; the sender may answer again. */
const local = proxyLocalActivities<Pick<JournalActivities, 'verifyAnswer'>>({
  startToCloseTimeout: '5s',
  retry: { initialInterval: '100ms', maximumAttempts: 3 },
});

/** The interface through which answers inspect and control the operation. */
export interface Answerable {
  /** The context of the step that runs now. */
  readonly context: () => StepContext;
  /** Why it cannot be cancelled now, as a sentence; undefined when it can. */
  readonly whyNotCancel: () => string | undefined;
  /** Undefined if the workflow knows which step runs. Otherwise it finds that out. */
  readonly catchUp: () => Promise<void> | undefined;
  /** Journals the answer. */
  readonly record: (answer: OperatorAnswer) => Promise<void>;
  /** Stops the attempt that runs now: the answer decides how it goes on. */
  readonly stop: (answer: OperatorAnswer) => void;
}

interface Question {
  readonly step: string;
  readonly allowed: readonly OperatorVerb[];
  readonly whyNotAbort: (() => Promise<string | undefined>) | undefined;
  /** Set immediately, so that a second answer is refused. Takes effect once it is journalled. */
  taken?: OperatorAnswer;
  inForce: boolean;
}

/**
 * Receives operator answers. An answer counts only if the API signed it for this operation and it matches the open question.
 * A refused answer changes nothing. A cancel applies to the whole operation, so it may name any step.
 */
export class OperatorAnswers {
  /** Set once somebody cancelled the operation. */
  cancelledBy: Pick<OperatorAnswer, 'actor'> | undefined;
  private question: Question | undefined;
  /** The expiry of each answer that was taken, by its nonce. */
  private readonly noncesTaken: Map<string, string>;

  constructor(
    private readonly shield: CancellationScope,
    private readonly operation: Answerable,
    before: TakenAnswers | undefined,
  ) {
    this.noncesTaken = new Map(before?.nonces);
    this.cancelledBy = before?.cancelledBy;
  }

  /** What a run that continues this one must know. */
  get taken(): TakenAnswers {
    return { nonces: [...this.noncesTaken].filter(([, expiresAt]) => Date.parse(expiresAt) > now()), cancelledBy: this.cancelledBy };
  }

  /** Whether an answer was taken and has not been carried out. A cancel is carried out through `cancelledBy`. */
  get isPending(): boolean {
    const verb = this.question?.taken?.verb;
    return verb !== undefined && verb !== 'cancel';
  }

  listen(): void {
    setHandler(answerUpdate, (signed) => this.shield.run(() => this.take(signed)), {
      validator: refuseMalformed,
      description: 'An operator’s answer to the operation, signed by the API.',
    });
  }

  /** Starts accepting answers with these verbs. @param whyNotAbort checked on an abort, since the condition that allowed it may have ended */
  ask(step: string, allowed: readonly OperatorVerb[], whyNotAbort?: () => Promise<string | undefined>): void {
    this.question = { step, allowed, whyNotAbort, inForce: false };
  }

  /** Reports whether the step has an unanswered question. */
  isOpen(step: string): boolean {
    return this.question?.step === step && this.question.taken === undefined;
  }

  /** Waits for the answer. Returns undefined after `waitMs`, if given; the question then stays open. */
  async answer(waitMs?: number): Promise<OperatorAnswer | undefined> {
    const arrived = (): boolean => this.question?.inForce === true;
    if (waitMs === undefined) await condition(arrived);
    else if (!(await condition(arrived, waitMs, { summary: 'Stuck: it waits for your answer, see User Metadata. After this pause it is retried.' }))) return undefined;
    return this.settled();
  }

  /** Returns the answer, if it is journalled, and closes the question. */
  settled(): OperatorAnswer | undefined {
    const { question } = this;
    if (question?.inForce !== true) return undefined;
    this.question = undefined;
    return question.taken;
  }

  /** Closes the question without an answer. */
  withdraw(): void {
    this.question = undefined;
  }

  private async take(signed: SignedAnswer): Promise<void> {
    const { answer } = signed;
    if (Date.parse(answer.expiresAt) <= now()) throw refusal('answer-too-late', `The answer was valid until ${answer.expiresAt}.`);
    await verify(this.operation.context(), signed);
    const whyNotAbort = answer.verb === 'abort' ? await this.question?.whyNotAbort?.() : undefined;
    if (whyNotAbort !== undefined) throw refusal('answer-not-allowed', whyNotAbort);
    for (let behind = this.operation.catchUp(); behind !== undefined; behind = this.operation.catchUp()) await behind;
    const question = this.fittingQuestion(answer);
    // No await between the check and these writes, so that a concurrent answer is refused.
    this.noncesTaken.set(answer.nonce, answer.expiresAt);
    if (answer.verb === 'cancel') this.cancelledBy = answer;
    if (question !== undefined) question.taken = answer;
    await this.operation.record(answer);
    if (question !== undefined) question.inForce = true;
    this.operation.stop(answer);
  }

  private fittingQuestion(answer: OperatorAnswer): Question | undefined {
    const { question } = this;
    const { step } = this.operation.context();
    if (this.noncesTaken.has(answer.nonce)) throw refusal('answer-not-allowed', 'This answer was already used.');
    if (answer.verb === 'cancel') {
      const why = this.cancelledBy === undefined ? this.operation.whyNotCancel() : 'The operation is already cancelled.';
      if (why !== undefined) throw refusal('answer-not-allowed', why);
      return question?.taken === undefined ? question : undefined;
    }
    if (answer.step !== step) throw refusal('answer-too-late', `The answer is for step ${answer.step}; the operation is at ${step}.`);
    if (question === undefined) {
      throw refusal('answer-not-allowed', `Step ${step} is not stuck. ${this.operation.whyNotCancel() ?? 'It can only be cancelled.'}`);
    }
    if (question.taken !== undefined) throw refusal('answer-too-late', `Step ${step} was already answered, with ${question.taken.verb}.`);
    if (!question.allowed.includes(answer.verb)) {
      throw refusal('answer-not-allowed', `${answer.verb} is not possible at ${step}. Possible: ${question.allowed.join(', ')}.`);
    }
    return question;
  }
}

const refusal = (code: string, sentence: string): ApplicationFailure => ApplicationFailure.nonRetryable(sentence, code);

/** Validates only the structure. A rejected update is not written to the history. */
const refuseMalformed = (signed: SignedAnswer): void => {
  const texts: unknown[] = [
    signed?.signature,
    signed?.answer?.operationId,
    signed?.answer?.step,
    signed?.answer?.verb,
    signed?.answer?.expiresAt,
    signed?.answer?.nonce,
  ];
  if (texts.some((text) => typeof text !== 'string'))
    throw refusal('answer-not-signed', 'An answer must be an object with answer and signature, as issued by the API.');
};

const verify = async (context: StepContext, signed: SignedAnswer): Promise<void> => {
  try {
    const answer: unknown = await local.verifyAnswer(contextFor('verifyAnswer', context), signed);
    expectAnswer('verifyAnswer', context, answer);
  } catch (error) {
    const cause = error instanceof ActivityFailure ? error.cause : undefined;
    if (cause instanceof ApplicationFailure && cause.type != null && cause.nonRetryable === true) throw refusal(cause.type, cause.message);
    throw refusal('answer-not-signed', `The signature could not be checked: ${cause?.message ?? 'unknown cause'}`);
  }
};
