import { setInterval } from 'node:timers';
import type { ExistingCluster } from '@holdfast/domain';
import { runChecks, type Checks } from '@holdfast/infra/monitoring';
import { BACKGROUND_TIMES, type WatchedChange } from './background-process.js';

/**
 * The background process's end of its channel to the worker: reports the checks, and exits as soon as the worker is gone.
 * Returns a function that lists the clusters that the worker watches.
 */
export const linkToWorker = (checks: Checks, reportMs: number = BACKGROUND_TIMES.reportMs): (() => ExistingCluster[]) => {
  if (!process.connected) process.exit(1);
  process.once('disconnect', () => process.exit(1));
  const watched = new Map<string, ExistingCluster>();
  process.on('message', ({ clusterId, cluster }: WatchedChange) => (cluster === undefined ? watched.delete(clusterId) : watched.set(clusterId, cluster)));
  // Sending fails only if the worker is gone.
  const report = (): void => void runChecks(checks).then((parts) => process.send?.(parts, () => undefined));
  setInterval(report, reportMs).unref();
  report();
  return () => [...watched.values()];
};
