import type { AlertDescription, EventStore } from '@holdfast/domain';
import type { Logger } from 'pino';
import { readJournal, type DispatchTable } from '../../shared/dispatch-table.js';
import { reportOwnAlert } from '../../shared/own-alerts.js';
import { repeat } from '../../shared/repeat.js';
import type { OperationStarter } from './workflow-run.js';

const INTERVAL_MS = 15_000;
/** Two minutes, in which a workflow that is not stuck has an event or a heartbeat. Counted, so that a pause of this process is no stall. */
const IDLE_LOOKS_MAX = 8;

const STALLED: AlertDescription = {
  rule: 'operation-stuck',
  title: 'Temporal is not running operations',
  evidence: 'An operation has had no event or heartbeat in Temporal for two minutes.',
  advice: 'Backups and changes wait; failovers and repairs run without Temporal. Check its log and database, and restart it, or else the workers.',
  command: './holdfast doctor',
};

/** Raises an alert while operations wait for a Temporal that is unreachable, or answers and runs nothing. */
export class StallWatch {
  private seen = new Map<string, { readonly progress: string; readonly idleLooks: number }>();
  private looks = 0;

  constructor(
    private readonly store: EventStore,
    private readonly table: Pick<DispatchTable, 'waiting' | 'started'>,
    private readonly operations: Pick<OperationStarter, 'progressOf'>,
    private readonly logger: Pick<Logger, 'warn'>,
  ) {}

  /** Runs until the signal is aborted. Only one may run at a time: see Dispatching. */
  async run(signal: AbortSignal): Promise<void> {
    await repeat({ name: 'Looking for stalled operations', intervalMs: INTERVAL_MS, signal, logger: this.logger }, () => this.look());
  }

  private async look(): Promise<void> {
    const open = [...(await this.table.waiting()), ...(await this.table.started())];
    const found = await Promise.all(open.map(async ({ operationId }) => [operationId, await this.operations.progressOf(operationId)] as const));
    const seen: typeof this.seen = new Map();
    for (const [operationId, progress] of found) {
      const before = this.seen.get(operationId);
      const isIdle = before?.progress === progress && (await this.needsTemporal(operationId));
      seen.set(operationId, { progress, idleLooks: isIdle ? before.idleLooks + 1 : 0 });
    }
    this.seen = seen;
    this.looks += 1;
    // Too early to resolve what another worker has raised.
    if (this.looks <= IDLE_LOOKS_MAX) return;
    const isStalled = [...seen.values()].some(({ idleLooks }) => idleLooks >= IDLE_LOOKS_MAX);
    await reportOwnAlert(this.store, 'temporal', isStalled ? STALLED : undefined, new Date());
  }

  /** A stuck operation has an alert of its own. */
  private async needsTemporal(operationId: string): Promise<boolean> {
    const { stuck, runner } = (await readJournal(this.store, operationId)).journal;
    return stuck === undefined && runner?.name !== 'watcher';
  }
}
