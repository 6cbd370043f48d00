import type { EventStore } from '@holdfast/domain';
import type { Configuration } from '@holdfast/infra/configuration';
import type { OutageParts } from '@holdfast/infra/monitoring';
import { NodeLogOutbox, NodeLogs } from '@holdfast/infra/read-models';
import type { Pool } from 'pg';
import type { Logger } from 'pino';
import { reportExport } from '../../shared/export-alert.js';
import { repeat } from '../../shared/repeat.js';
import { LogCollector, type LogCollectorParts } from './log-collector.js';
import { exportLogs } from './log-export.js';
import { sweepLogs, untilDone } from './log-sweep.js';

const SWEEP_INTERVAL_MS = 60_000;

export interface LogKeepingParts extends Omit<LogCollectorParts, 'logs' | 'clusterBytes' | 'logger'>, Pick<OutageParts, 'outageMs'> {
  readonly store: EventStore;
  readonly pool: Pool;
  readonly logger: Pick<Logger, 'warn' | 'info'>;
  readonly sweepIntervalMs?: number;
}

/** Collects the logs of nodes, keeps them within their limits, and sends them on, until the signal is aborted. */
export const keepLogs = async (parts: LogKeepingParts, { logLimits, otlp }: Pick<Configuration, 'logLimits' | 'otlp'>, signal: AbortSignal): Promise<void> => {
  const { store, pool, logger, outageMs, sweepIntervalMs = SWEEP_INTERVAL_MS } = parts;
  const logs = new NodeLogs(pool);
  const clusterBytes = Math.min(logLimits.clusterBytes, logLimits.totalBytes);
  const totalBytes = clusterBytes === 0 ? 0 : logLimits.totalBytes;
  const rhythm = { intervalMs: sweepIntervalMs, signal, logger };
  await Promise.all([
    clusterBytes > 0 && new LogCollector({ ...parts, logs, clusterBytes }).run(signal),
    // Apart from the sweep, since busy nodes can keep it going for ever.
    repeat({ name: 'Limiting the size of logs', ...rhythm }, () => untilDone(() => logs.trim(totalBytes), signal)),
    repeat({ name: 'Removing old logs', ...rhythm }, () => sweepLogs(logs, store, new Date(), signal)),
    exportLogs(otlp.logs, new NodeLogOutbox(pool), { logger, outageMs, onOutage: reportExport(store, 'logs') }, signal),
  ]);
};
