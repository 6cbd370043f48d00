import type { Provider } from '@holdfast/domain';
import { whileLocked, type PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { NodeReadings } from '@holdfast/infra/read-models';
import type { Client } from '@temporalio/client';
import type { Logger } from 'pino';
import { DispatchTable } from './dispatch-table.js';
import { Dispatcher } from './dispatcher.js';
import { MachineReaper } from './machine-reaper.js';
import { OperationStarter } from './operation-starter.js';
import { Reconciler } from './reconciler.js';
import { repeat } from './repeat.js';

/** Advisory lock of the one dispatcher at work: "lead" in ASCII. */
const LEADER_LOCK = 0x6c656164;
const STANDBY_INTERVAL_MS = 500;

export interface DispatchingParts {
  readonly store: PostgresEventStore;
  readonly client: Client;
  readonly providers: readonly Provider[];
  readonly logger: Logger;
}

/**
 * Starts accepted operations, restarts lost ones and removes leftover machines. One of all worker processes does so at a time; when
 * it ends, or its host is lost, another takes over within seconds.
 * Machines that only workers on this computer reach are looked after by each worker there.
 */
export class Dispatching {
  private readonly table: DispatchTable;

  constructor(private readonly parts: DispatchingParts) {
    this.table = new DispatchTable(parts.store.pool);
  }

  /** Creates the tables where there are none. */
  async migrate(): Promise<void> {
    await this.table.migrate();
  }

  /** Until the signal. */
  async run(signal: AbortSignal): Promise<void> {
    const { store, logger } = this.parts;
    const dispatching = repeat({ name: 'Dispatching', intervalMs: STANDBY_INTERVAL_MS, signal, logger }, async () => {
      await whileLocked(store.pool, LEADER_LOCK, (lost) => this.dispatch(signal, lost));
    });
    await Promise.all([dispatching, this.reaperOf(({ workerHost }) => workerHost !== undefined).run(signal)]);
  }

  private reaperOf(isItsOwn: (provider: Provider) => boolean): MachineReaper {
    const { store, providers, logger } = this.parts;
    return new MachineReaper(store, providers.filter(isItsOwn), { now: () => new Date() }, logger);
  }

  private async dispatch(signal: AbortSignal, lost: AbortSignal): Promise<void> {
    const { store, client, logger } = this.parts;
    logger.info('This worker dispatches.');
    lost.addEventListener('abort', () => logger.warn({ err: lost.reason as unknown }, 'This worker lost the event store and stops dispatching.'), { once: true });
    const starter = new OperationStarter(client);
    const dispatcher = new Dispatcher(store, this.table, starter, logger);
    const reconciler = new Reconciler(store, this.table, client, starter, new NodeReadings(store.pool), logger);
    const leading = AbortSignal.any([signal, lost]);
    await Promise.all([dispatcher.run(leading), reconciler.run(leading), this.reaperOf(({ workerHost }) => workerHost === undefined).run(leading)]);
  }
}
