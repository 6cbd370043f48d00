import { createActivities, type ActivityPorts } from '@holdfast/activities';
import type { NodeReadings } from '@holdfast/infra/read-models';
import type { Logger } from 'pino';
import { chainActivities } from '../../../services/worker/src/main/operations/chained-steps.js';
import { DirectRuns } from '../../../services/worker/src/main/operations/direct-runs.js';
import type { DispatchTable, OpenOperation } from '../../../services/worker/src/shared/dispatch-table.js';
import { MachineReaper } from '../../../services/worker/src/main/operations/dispatching.js';
import { Reconciler } from '../../../services/worker/src/main/operations/reconciler.js';
import { Watcher } from '../../../services/worker/src/main/watcher/watcher.js';
import { OperationStarter } from '../../../services/worker/src/main/operations/workflow-run.js';
import { keepBackups } from '../engines/backups/keepers.js';
import { platform } from '../kernel/platform.js';
import { Ports } from '../kernel/ports.js';
import { Process } from '../kernel/scheduler.js';
import type { Trace } from '../kernel/trace.js';
import type { MemoryTemporal } from './temporal.js';

/** Starts the parts that services/worker/src/main.ts starts for operations and failovers. */
export const startWorker = (ports: ActivityPorts, temporal: MemoryTemporal, trace: Trace, open: () => OpenOperation[]): void => {
  const process = new Process(`worker-${temporal.pollers.length + 1}`);
  const { store, secrets, clock, drivers } = ports;
  const { client } = temporal;
  const readings = ports.watches as NodeReadings;
  const note = (message: string, about?: { err?: unknown }): void => noteLog(trace, message, about?.err);
  const log = { debug: () => undefined, info: note, warn: note };
  const pinoNote = (about: object, message: string): void => note(message, about);
  const logger = { debug: log.debug, info: pinoNote, warn: pinoNote } as unknown as Logger;
  const activities = Ports.inSteps(createActivities(ports));
  temporal.pollers.push({ process, activities: { ...activities, ...chainActivities(activities) }, log });
  // Only the leader reconciles. That also starts a workflow whose first start was lost, as the dispatcher would.
  const isLeader = (): boolean => temporal.pollers.findLast((poller) => poller.process.isRunning)?.process === process;
  const table = { started: async () => (isLeader() ? open() : []), forget: async () => undefined } as unknown as DispatchTable;
  process.run(() => {
    const { signal } = new AbortController();
    const operations = new OperationStarter(client);
    const direct = new DirectRuns({ store, activities, operations, logger });
    void direct.watchTemporal(client, signal);
    void new Watcher({ ...drivers, store, secrets, operations, direct, readings, clock, logger }).run(signal);
    void new Reconciler(store, table, client, operations, readings, logger).run(signal);
    void keepBackups(ports, isLeader, logger, signal);
    void new MachineReaper(store, Object.values(drivers.providers), clock, logger).run(signal);
  });
};

/** The product logs a programming error and retries. Here it ends the simulation, whether the product or the model has it. */
const noteLog = (trace: Trace, message: string, error: unknown): void => {
  const { name = '', message: detail = message, cause } = (error ?? {}) as Partial<Error>;
  trace.note(`log: ${message}${detail === message ? '' : ` ${detail}`}`);
  if (/^(Type|Reference|Range)Error$/.test((cause as Error | undefined)?.name ?? name)) platform.scheduler.fail(error);
};
