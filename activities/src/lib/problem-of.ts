import { StaleFencingToken } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { toApplicationFailure } from './to-application-failure.js';

/** For work whose failure must not stop the step: returns why it failed, or undefined. Throws when this attempt was overtaken or cancelled. */
export const problemOf = async (work: () => Promise<unknown>): Promise<string | undefined> => {
  try {
    await work();
    return undefined;
  } catch (error) {
    if (error instanceof StaleFencingToken || Context.current().cancellationSignal.aborted) throw error;
    return toApplicationFailure(error).message;
  }
};
