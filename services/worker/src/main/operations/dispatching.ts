import { factId } from '@holdfast/activities';
import { CLUSTER_STREAM_PREFIX, machineStream, POSITION_START, PositionLost, type Clock, type EventStore, type MachineListing, type Provider, type UnknownMachine } from '@holdfast/domain';
import { whileLocked, type Storage } from '@holdfast/infra/storage';
import { readStandings, reap, type ReaperReport } from '@holdfast/infra/providers';
import { NodeReadings } from '@holdfast/infra/read-models';
import type { Client } from '@temporalio/client';
import type { Logger } from 'pino';
import { DispatchTable, END_TYPES, readOperation, type OpenOperation } from '../../shared/dispatch-table.js';
import { isTemporalAway, OperationStarter } from './workflow-run.js';
import { Reconciler } from './reconciler.js';
import { pause, repeat } from '../../shared/repeat.js';
import { StallWatch } from './stall-watch.js';
import type { WorkerVersions } from './versions.js';

/** Advisory lock of the one dispatcher at work: "lead" in ASCII. */
const LEADER_LOCK = 0x6c656164;
const STANDBY_INTERVAL_MS = 500;

export interface DispatchingParts {
  readonly store: EventStore;
  readonly pool: Storage['pool'];
  readonly client: Client;
  readonly providers: readonly Provider[];
  readonly versions?: WorkerVersions;
  readonly logger: Logger;
}

/**
 * Starts accepted operations, restarts lost ones and removes leftover machines. One of all worker processes does so at a time; when
 * it ends, or its host is lost, another takes over within seconds.
 * Every worker also reaps the machines that are reachable only from its computer.
 */
export class Dispatching {
  private readonly table: DispatchTable;

  constructor(private readonly parts: DispatchingParts) {
    this.table = new DispatchTable(parts.pool);
  }

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { pool, logger } = this.parts;
    const dispatching = repeat({ name: 'Dispatching', intervalMs: STANDBY_INTERVAL_MS, signal, logger }, async () => {
      await whileLocked(pool, LEADER_LOCK, (lost) => this.dispatch(signal, lost));
    });
    await Promise.all([dispatching, this.reaperOf(({ workerHost }) => workerHost !== undefined).run(signal)]);
  }

  private reaperOf(isItsOwn: (provider: Provider) => boolean): MachineReaper {
    const { store, providers, logger } = this.parts;
    return new MachineReaper(store, providers.filter(isItsOwn), { now: () => new Date() }, logger);
  }

  private async dispatch(signal: AbortSignal, lost: AbortSignal): Promise<void> {
    const { store, pool, client, logger } = this.parts;
    logger.info('This worker is now the dispatcher.');
    lost.addEventListener('abort', () => logger.warn({ err: lost.reason as unknown }, 'This worker lost the database and stops dispatching.'), { once: true });
    const starter = new OperationStarter(client);
    const dispatcher = new Dispatcher(store, this.table, starter, logger);
    const reconciler = new Reconciler(store, this.table, client, starter, new NodeReadings(pool), logger, this.parts.versions);
    const leading = AbortSignal.any([signal, lost]);
    const parts = [dispatcher, reconciler, new StallWatch(store, this.table, starter, logger), this.reaperOf(({ workerHost }) => workerHost === undefined)];
    await Promise.all(parts.map((part) => part.run(leading)));
  }
}

const FOLLOWED_TYPES = ['OperationAccepted', ...END_TYPES];
const RETRY_MS = 500;
/** Exponential backoff while Temporal is unreachable. */
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 5_000;

/**
 * Follows accepted operations and starts their workflows: the fact is the queue, and the workflow's id is the operation's, so a
 * start is never lost and never doubled. While Temporal is away they wait, in the order of their acceptance.
 */
class Dispatcher {
  /** Ends the starter's pause. */
  private arrived = new AbortController();

  constructor(
    private readonly store: EventStore,
    private readonly table: DispatchTable,
    private readonly starter: OperationStarter,
    private readonly logger: Pick<Logger, 'info' | 'warn'>,
  ) {}

  /** Runs until the signal is aborted. Only one dispatcher may run at a time: see Dispatching. */
  async run(signal: AbortSignal): Promise<void> {
    const rhythm = { intervalMs: RETRY_MS, signal, logger: this.logger };
    await Promise.all([repeat({ ...rhythm, name: 'Following accepted operations' }, () => this.follow(signal)), this.startWaiting(signal)]);
  }

  private async follow(signal: AbortSignal): Promise<void> {
    const after = await this.table.checkpoint();
    try {
      for await (const page of this.store.subscribe({ after, types: FOLLOWED_TYPES, streamPrefix: CLUSTER_STREAM_PREFIX, signal })) {
        if (page.facts.length === 0) continue;
        await this.table.follow(page.facts, page.next);
        this.arrived.abort();
      }
    } catch (error) {
      // The facts are older than the database. Following them again starts only operations that have no end and no workflow.
      if (error instanceof PositionLost) await this.table.clear();
      throw error;
    }
  }

  private async startWaiting(signal: AbortSignal): Promise<void> {
    let pauseMs = PAUSE_MS_MIN;
    while (!signal.aborted) {
      this.arrived = new AbortController();
      const allStarted = await this.startAll(signal);
      pauseMs = allStarted ? PAUSE_MS_MIN : Math.min(pauseMs * 2, PAUSE_MS_MAX);
      // After a failure, a newly accepted operation does not shorten the backoff.
      await pause(allStarted ? PAUSE_MS_MAX : pauseMs, allStarted ? AbortSignal.any([signal, this.arrived.signal]) : signal);
    }
  }

  /** Returns true if no operation is left waiting. */
  private async startAll(signal: AbortSignal): Promise<boolean> {
    try {
      const waiting = await this.table.waiting();
      let failures = 0;
      for (const operation of waiting) {
        if (signal.aborted) return true;
        if (!(await this.startOrTell(operation))) failures += 1;
      }
      return failures === 0;
    } catch (error) {
      if (signal.aborted) return true;
      this.logger.warn({ err: error }, 'Accepted operations are waiting: they cannot be started now.');
      return false;
    }
  }

  /** Logs a failed start, so that it does not block other operations. Throws if Temporal is unreachable, which affects all of them. */
  private async startOrTell({ operationId, clusterId }: OpenOperation): Promise<boolean> {
    try {
      const record = await readOperation(this.store, clusterId, operationId);
      if (record !== undefined && !record.ended) {
        const first = await this.starter.once(record.input);
        this.logger.info({ operationId, clusterId }, first ? 'Operation started.' : 'Operation was already started.');
      }
      await this.table.markStarted(operationId);
      return true;
    } catch (error) {
      if (isTemporalAway(error)) throw error;
      this.logger.warn({ err: error, operationId, clusterId }, 'An accepted operation cannot be started.');
      return false;
    }
  }
}

const INTERVAL_MS = 5 * 60_000;
const PAGE = 1_000;

/** Removes machines that were released but not destroyed. Records unknown machines for an operator to decide. */
export class MachineReaper {
  constructor(
    private readonly store: EventStore,
    private readonly providers: readonly Provider[],
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, 'info' | 'warn'>,
  ) {}

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    await repeat({ name: 'Looking for abandoned machines', intervalMs: INTERVAL_MS, signal, logger: this.logger }, () => this.reapAll());
  }

  /** Checks each provider once. A failing provider does not block the others. */
  async reapAll(): Promise<void> {
    for (const provider of this.providers) {
      try {
        await this.reap(provider);
      } catch (error) {
        // Most installations have no Docker, and need none.
        if (await isUsed(this.store, provider.name)) this.logger.warn({ provider: provider.name, err: error }, 'The machines of a provider could not be checked.');
      }
    }
  }

  async reap(provider: Provider): Promise<ReaperReport> {
    const report = await reap(provider, { readStandings: (machines) => readStandings(this.store, machines), clock: this.clock });
    for (const machine of report.unknown) await this.recordUnknown(provider.name, machine);
    this.tell(provider.name, report);
    return report;
  }

  private async recordUnknown(provider: string, { machineId, clusterId, name, address, createdAt }: MachineListing): Promise<void> {
    const data: UnknownMachine = { machineId, provider, clusterId, name, address, createdAt };
    const meta = { actor: 'system:reaper', reason: 'No event mentions this machine.', correlationId: machineId };
    // Once for each machine, since the id of the fact is always the same.
    await this.store.append(machineStream(machineId), 'any', [{ id: factId('unknown-machine', machineId), type: 'UnknownMachineFound', schemaVersion: 1, data, meta }]);
  }

  private tell(provider: string, { failed, ...found }: ReaperReport): void {
    for (const [what, machines] of Object.entries(found)) {
      if (machines.length > 0) this.logger.warn({ provider, machines: machines.map((machine) => machine.machineId) }, SENTENCES[what as keyof typeof SENTENCES]);
    }
    for (const { machine, error } of failed) this.logger.warn({ provider, machine: machine.machineId, err: error }, 'An abandoned machine could not be stopped or removed.');
  }
}

const SENTENCES: Readonly<Record<Exclude<keyof ReaperReport, 'failed'>, string>> = {
  quarantined: 'Abandoned machines were stopped and quarantined with their data.',
  removed: 'Abandoned machines were removed after their quarantine.',
  waiting: 'Abandoned machines are in quarantine.',
  unknown: 'No event mentions these machines; they are left unchanged. Keep or release them: holdfast machines list',
  wanted: 'Machines are in quarantine although a cluster has them, or an operator chose to keep them. Check them manually.',
};

/** Whether a cluster that was not deleted is on this provider. */
const isUsed = async (store: EventStore, provider: string): Promise<boolean> => {
  const clusters = new Set<string>();
  let after = POSITION_START;
  for (;;) {
    const { facts, next } = await store.readAll({ after, limit: PAGE, streamPrefix: CLUSTER_STREAM_PREFIX, types: ['ClusterRequested', 'ClusterDiscarded', 'ClusterDeleted'] });
    for (const { stream, type, data } of facts) {
      if (type === 'ClusterRequested' && (data as { provider?: string }).provider === provider) clusters.add(stream);
      else clusters.delete(stream);
    }
    if (next === after || facts.length === 0) return clusters.size > 0;
    after = next;
  }
};
