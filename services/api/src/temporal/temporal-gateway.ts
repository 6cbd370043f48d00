import { checkTemporal, startOnce, TemporalProblem, type AnswerSigner, type CodecEndpoint, type TemporalClient } from '@holdfast/infra/temporal';
import { ANSWER_UPDATE, operationStart, workflowIdOf, type OperationWorkflowInput, type OperatorAnswer, type SignedAnswer } from '@holdfast/workflows/contracts';
import { Logger } from '@nestjs/common';
import { isGrpcServiceError, ServiceError, WorkflowNotFoundError, WorkflowUpdateFailedError, WorkflowUpdateRPCTimeoutOrCancelledError, type Client } from '@temporalio/client';
import { ApplicationFailure } from '@temporalio/common';
import pLimit from 'p-limit';

/** A payload as Temporal's remote codecs exchange it: protobuf JSON, bytes in base64. */
export interface PayloadJson {
  readonly metadata?: Readonly<Record<string, string>> | undefined;
  readonly data?: string | undefined;
}

/** What the API needs of Temporal. The state of clusters is never read from it. */
export interface TemporalGateway {
  /** Signs the answer and sends it to the running operation. Throws AnswerRefused, TemporalUnavailable. */
  answer(answer: OperatorAnswer): Promise<void>;
  /** Throws if Temporal is unavailable. */
  check(): Promise<void>;
  /** The id of the newest run of the operation's workflow. Undefined if Temporal has none, or is unavailable. */
  runOf(operationId: string): Promise<string | undefined>;
  /** Payloads that are not encrypted pass as they are. */
  decode(payloads: readonly PayloadJson[]): Promise<PayloadJson[]>;
  encode(payloads: readonly PayloadJson[]): Promise<PayloadJson[]>;
}

/** The workflow rejected the operator's answer. */
export class AnswerRefused extends Error {
  override readonly name = 'AnswerRefused';
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

/** Temporal or every worker is unavailable; the same answer may be accepted later. */
export class TemporalUnavailable extends Error {
  override readonly name = 'TemporalUnavailable';
}

/** A worker accepts an answer within milliseconds; after this time no worker is assumed to be running. */
const ANSWER_TIMEOUT_MS = 10_000;
const DESCRIBE_TIMEOUT_MS = 3_000;

/** Reaches running operations through Temporal's client. */
export class TemporalClientGateway implements TemporalGateway {
  constructor(
    private readonly client: TemporalClient,
    private readonly signer: AnswerSigner,
    private readonly codec: CodecEndpoint,
  ) {}

  async answer(answer: OperatorAnswer): Promise<void> {
    const signed: SignedAnswer = this.signer.sign(answer);
    const operation = this.client.workflow.getHandle(workflowIdOf(answer.operationId));
    try {
      // Without this check an unavailable Temporal would be reported only after ANSWER_TIMEOUT_MS.
      await this.check();
      // Use the nonce as the update id, so that retries by the client library are deduplicated.
      await this.client.withDeadline(Date.now() + ANSWER_TIMEOUT_MS, () =>
        operation.executeUpdate<void, [SignedAnswer]>(ANSWER_UPDATE, { args: [signed], updateId: answer.nonce }),
      );
    } catch (error) {
      throw explain(error, answer);
    }
  }

  check(): Promise<void> {
    return checkTemporal(this.client);
  }

  async runOf(operationId: string): Promise<string | undefined> {
    const workflow = this.client.workflow.getHandle(workflowIdOf(operationId));
    try {
      return (await this.client.withDeadline(Date.now() + DESCRIBE_TIMEOUT_MS, () => workflow.describe())).runId;
    } catch (error) {
      if (error instanceof WorkflowNotFoundError || error instanceof ServiceError || isGrpcServiceError(error)) return undefined;
      throw error;
    }
  }

  decode(payloads: readonly PayloadJson[]): Promise<PayloadJson[]> {
    return this.codec.decode(payloads);
  }

  encode(payloads: readonly PayloadJson[]): Promise<PayloadJson[]> {
    return this.codec.encode(payloads);
  }
}

const explain = (error: unknown, { operationId, expiresAt }: OperatorAnswer): unknown => {
  if (error instanceof WorkflowUpdateFailedError) {
    const { cause } = error;
    return cause instanceof ApplicationFailure ? new AnswerRefused(cause.type ?? 'answer-not-allowed', cause.message) : new AnswerRefused('answer-not-allowed', error.message);
  }
  if (error instanceof WorkflowNotFoundError) return new AnswerRefused('operation-not-started', `Operation ${operationId} is not running in Temporal; it will be started or finished within seconds.`);
  if (error instanceof WorkflowUpdateRPCTimeoutOrCancelledError) {
    return new TemporalUnavailable(
      `No worker received the answer within ${ANSWER_TIMEOUT_MS / 1000} s; it may still be applied until ${expiresAt}.`,
      { cause: error },
    );
  }
  if (error instanceof TemporalProblem) return new TemporalUnavailable(`The answer was not sent. ${error.message}`, { cause: error });
  if (error instanceof ServiceError || isGrpcServiceError(error)) return new TemporalUnavailable('Temporal is unreachable, so the answer was not sent.', { cause: error });
  return error;
};

/** Starts workflows as the dispatcher does; a second start of the same operation has no effect. */
export const startWith =
  (client: Client): StartWorkflow =>
  async (input) => {
    await startOnce(client, operationStart(input));
  };

/** Starts an accepted operation's workflow; a second start of the same operation does nothing. */
export type StartWorkflow = (input: OperationWorkflowInput) => Promise<void>;

/** Limits concurrent starts, so that they do not slow down requests. */
const CONCURRENT_MAX = 4;
/** Operations beyond this limit are left to the dispatcher, which starts every accepted operation anyway. */
const WAITING_MAX = 100;

/** After a failed start nothing is tried for this time: Temporal is most likely down. */
const PAUSE_MS = 1_000;

/**
 * Starts the workflows of accepted operations in the background, only to reduce latency. The dispatcher guarantees the start,
 * so a failure here is logged and not retried.
 */
export class OperationStarter {
  private readonly log = new Logger('OperationStarter');
  private readonly limit = pLimit(CONCURRENT_MAX);
  private pausedUntil = 0;

  constructor(
    private readonly start: StartWorkflow,
    private readonly now: () => number = () => performance.now(),
  ) {}

  /** Returns at once. */
  offer(input: OperationWorkflowInput): void {
    setImmediate(() => {
      if (this.limit.pendingCount >= WAITING_MAX || this.now() < this.pausedUntil) return;
      void this.limit(() => this.start(input).catch((error: unknown) => this.pause(error, input)));
    });
  }

  private pause(error: unknown, { operationId }: OperationWorkflowInput): void {
    this.pausedUntil = this.now() + PAUSE_MS;
    this.limit.clearQueue();
    this.log.warn({ err: error, operationId }, 'The workflow was not started directly; the dispatcher will start it.');
  }
}
