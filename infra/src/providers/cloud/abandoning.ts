import { AsyncLocalStorage } from 'node:async_hooks';
import { CloudUnavailable } from '@holdfast/domain';

const scope = new AsyncLocalStorage<AbortSignal>();

/**
 * Runs a driver's method until the signal is aborted, and then throws CloudUnavailable at once. The driver sends no further change for it,
 * so a retry that nobody waits for cannot undo what a later caller has done.
 */
export const unlessAbandoned = <T>(signal: AbortSignal, why: string, work: () => Promise<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    const abandon = (): void => reject(new CloudUnavailable(why));
    if (signal.aborted) return abandon();
    signal.addEventListener('abort', abandon, { once: true });
    void scope
      .run(signal, work)
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', abandon));
  });

/** For drivers: returns the check to make just before a change is sent. Reads go on, since callers share them. */
export const abandonmentCheck = (): (() => void) => {
  const signal = scope.getStore();
  return () => {
    if (signal?.aborted === true) throw new CloudUnavailable('The change was abandoned.');
  };
};
