import { setInterval } from 'node:timers';
import { ActivityRunner } from '@holdfast/activities';
import type { ExistingCluster } from '@holdfast/domain';
import { runChecks, type Checks } from '@holdfast/infra/monitoring';
import type { Logger } from 'pino';
import { BACKGROUND_TIMES, type FromBackground, type ToBackground } from '../main/background-process.js';

export interface WorkerLink {
  /** The clusters that the worker watches. */
  readonly clusters: () => ExistingCluster[];
  /** Returns when no forwarded activity runs. */
  readonly idle: () => Promise<void>;
}

/** The background process's end of its channel to the worker: reports the checks, runs forwarded activities, and exits as soon as the worker is gone. */
export const linkToWorker = (checks: Checks, activities: object, logger: Logger): WorkerLink => {
  if (!process.connected) process.exit(1);
  process.once('disconnect', () => process.exit(1));
  // Sending fails only if the worker is gone.
  const send = (message: FromBackground): Promise<unknown> => new Promise((resolve) => process.send?.(message, resolve));
  const write = (level: 'debug' | 'info' | 'warn') => (message: string, meta?: object) => logger[level]({ ...meta }, message);
  const runner = new ActivityRunner(activities, send, { debug: write('debug'), info: write('info'), warn: write('warn') });
  const watched = new Map<string, ExistingCluster>();
  process.on('message', (message: ToBackground) => {
    if (message.kind !== 'watched') runner.receive(message);
    else if (message.cluster === undefined) watched.delete(message.clusterId);
    else watched.set(message.clusterId, message.cluster);
  });
  const report = (): void => void runChecks(checks).then((parts) => send({ kind: 'checks', parts }));
  setInterval(report, BACKGROUND_TIMES.reportMs).unref();
  report();
  return { clusters: () => [...watched.values()], idle: () => runner.idle() };
};
