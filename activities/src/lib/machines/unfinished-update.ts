import type { EngineNode } from '@holdfast/domain';
import { ConditionNotMet, toApplicationFailure } from '../calls/failures.js';

/** Makes a failed start final if packages are half installed: the update that completes them needs the lock, which retries would keep for hours. */
export const unlessHalfInstalled = async <R>(cluster: string, { name, machine }: EngineNode, starting: Promise<R>): Promise<R> => {
  try {
    return await starting;
  } catch (error) {
    const mayBeCause = ['server-did-not-start', 'command-failed'].includes(toApplicationFailure(error).type ?? '');
    const [unfinished] = (mayBeCause ? await machine.updates?.pending() : undefined)?.unfinished ?? [];
    if (unfinished === undefined) throw error;
    const message = `${name} does not start, and the installation of ${unfinished} is unfinished there. To complete it: ./holdfast clusters update ${cluster}`;
    throw new ConditionNotMet('update-unfinished', message, name, true);
  }
};
