import { ensureSearchAttributes, startAgain, startInstead, startOnce, withinCallTimeout, type StartOrder, type WantedAttributes } from '@holdfast/infra/temporal';
import { ANSWER_UPDATE, operationStart, SEARCH_ATTRIBUTES, workflowIdOf, type OperationWorkflowInput, type SignedAnswer } from '@holdfast/workflows/contracts';
import { isGrpcServiceError, ServiceError, type Client } from '@temporalio/client';

/** What a start needs to be there in Temporal's namespace. */
export const WANTED_ATTRIBUTES: WantedAttributes = {
  [SEARCH_ATTRIBUTES.cluster]: 'Keyword',
  [SEARCH_ATTRIBUTES.operation]: 'Keyword',
  [SEARCH_ATTRIBUTES.step]: 'Keyword',
  [SEARCH_ATTRIBUTES.stuck]: 'Bool',
};

/** gRPC's INVALID_ARGUMENT: Temporal is there, and refuses this one call. */
const INVALID_ARGUMENT = 3;

/** Starts operations' workflows, and answers them. A Temporal whose database was lost or replaced gets the search attributes anew. */
export class OperationStarter {
  constructor(private readonly client: Client) {}

  /** Answers whether it was started now; false when it ever was. Throws what the client throws. */
  once(input: OperationWorkflowInput): Promise<boolean> {
    return this.start(input, startOnce);
  }

  /** Answers whether it was started now; false when one of its id runs. Throws what the client throws. */
  again(input: OperationWorkflowInput): Promise<boolean> {
    return this.start(input, startAgain);
  }

  /** Terminates the workflow of the operation that runs, and starts another. Throws what the client throws. */
  instead(input: OperationWorkflowInput): Promise<boolean> {
    return this.start(input, startInstead);
  }

  /** Returns when the operation has taken the answer. Throws what the client throws, also where it is refused. */
  async answer(signed: SignedAnswer): Promise<void> {
    const operation = this.client.workflow.getHandle(workflowIdOf(signed.answer.operationId));
    await withinCallTimeout(this.client, () => operation.executeUpdate<void, [SignedAnswer]>(ANSWER_UPDATE, { args: [signed] }));
  }

  private async start(input: OperationWorkflowInput, how: (client: Client, order: StartOrder) => Promise<boolean>): Promise<boolean> {
    try {
      return await how(this.client, operationStart(input));
    } catch (error) {
      if (!isRefusedCall(error)) throw error;
      await ensureSearchAttributes(this.client, WANTED_ATTRIBUTES);
      return await how(this.client, operationStart(input));
    }
  }
}

/** Temporal is there and refuses this call: another try does not help. */
export const isRefusedCall = (error: unknown): boolean => {
  const cause = error instanceof ServiceError ? error.cause : error;
  return isGrpcServiceError(cause) && cause.code === (INVALID_ARGUMENT as typeof cause.code);
};

/** Temporal cannot be reached, or does not serve. */
export const isTemporalAway = (error: unknown): boolean => (error instanceof ServiceError || isGrpcServiceError(error)) && !isRefusedCall(error);
