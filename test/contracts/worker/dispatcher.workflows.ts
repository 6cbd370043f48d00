import { ActivityFailure, proxyActivities } from '@temporalio/workflow';

/** A workflow that is over without a word in the facts. */
export const endsSilently = async (): Promise<string> => 'over';

/** Calls an activity of Holdfast's workers, as anybody can who reaches Temporal's port. Answers why it failed. */
export const callsActivity = async (name: string, args: readonly unknown[]): Promise<string> => {
  const { [name]: activity } = proxyActivities<Record<string, (...given: unknown[]) => Promise<unknown>>>({ taskQueue: 'holdfast', startToCloseTimeout: '20s', retry: { maximumAttempts: 1 } });
  try {
    await activity?.(...args);
    return 'It was done.';
  } catch (error) {
    return String(error instanceof ActivityFailure ? error.cause?.message : error);
  }
};
