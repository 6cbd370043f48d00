import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { activityInterceptors, ownCallsOnly, type AllActivities } from '@holdfast/activities';
import { keepingConnections } from '@holdfast/infra/networks';
import { CALL_TIMEOUT_MS, checkTemporal, ensureSearchAttributes, TemporalProblem, type TemporalClient } from '@holdfast/infra/temporal';
import { TASK_QUEUE, taskQueueOf } from '@holdfast/workflows/contracts';
import { DefaultLogger, NativeConnection, Runtime, Worker, type ActivityInterceptorsFactory, type WorkerOptions } from '@temporalio/worker';
import type { Logger } from 'pino';
import { chainActivities } from './chained-steps.js';
import { WANTED_ATTRIBUTES } from './workflow-run.js';
import { repeat } from '../../shared/repeat.js';
import { DEPLOYMENT } from './versions.js';

/** Delay between attempts to connect to Temporal. */
const RECONNECT_MS = 1_000;

/**
 * Fixed numbers: the resource-based tuner lets one task begin each 50 ms at most. Activities mostly wait for servers, so there are
 * many; a workflow task is a few milliseconds of computing.
 */
const SLOTS = {
  maxConcurrentActivityTaskExecutions: 100,
  maxConcurrentLocalActivityExecutions: 100,
  maxConcurrentWorkflowTaskExecutions: 40,
  maxCachedWorkflows: 500,
} as const satisfies Partial<WorkerOptions>;

const TIMES = {
  /** A worker that was killed keeps its workflows' tasks for this long before another gets them. */
  stickyQueueScheduleToStartTimeout: '5s',
  /** Cancellations arrive in heartbeat responses, so heartbeats are not throttled beyond the interceptor's interval. */
  maxHeartbeatThrottleInterval: '2s',
  defaultHeartbeatThrottleInterval: '2s',
} as const satisfies Partial<WorkerOptions>;

export interface TemporalWorkerParts {
  readonly client: TemporalClient;
  readonly activities: AllActivities;
  readonly bundle: { readonly code: string };
  readonly dataConverter: NonNullable<WorkerOptions['dataConverter']>;
  readonly logger: Logger;
  /** The worker also polls this computer's task queue, for machines that only local workers can reach. */
  readonly workerHost: string | undefined;
  /** Turns worker versioning on. */
  readonly buildId?: string | undefined;
  /** See `Configuration.shutdownGraceMs`. */
  readonly shutdownGraceMs?: number;
  /** For a worker that starts anew with every move, and whose first operation is therefore often a failover. */
  readonly warmsUp?: boolean;
  /** Called without a problem when the worker begins to poll, and with one when it cannot. */
  readonly onState?: (problem: Error | undefined) => void;
}

/**
 * Forwards the SDK's log and disables its signal handlers. Call once per process, before any use of the SDK's native code.
 * @param exporterAddress host and port of the SDK's Prometheus exporter
 */
export const installRuntime = (logger: Logger, exporterAddress?: string): void => {
  const metrics = exporterAddress === undefined ? {} : { metrics: { prometheus: { bindAddress: exporterAddress, countersTotalSuffix: true, unitSuffix: true, useSecondsForDurations: true } } };
  Runtime.install({
    shutdownSignals: [],
    logger: new DefaultLogger('INFO', ({ level, message, meta }) => {
      const write = level === 'ERROR' ? 'error' : level === 'WARN' ? 'warn' : level === 'INFO' ? 'info' : 'debug';
      logger[write]({ ...meta }, message);
    }),
    telemetryOptions: { ...metrics, logging: { forward: {}, filter: { core: 'WARN', other: 'ERROR' } } },
  });
};

/** Processes Temporal tasks until the signal is aborted. Reconnects after an outage. */
export const runTemporalWorker = async (parts: TemporalWorkerParts, signal: AbortSignal): Promise<void> => {
  const { logger, onState } = parts;
  let told: string | undefined;
  await repeat({ name: 'Polling Temporal', intervalMs: RECONNECT_MS, signal, logger }, async () => {
    try {
      await workOnce(parts, signal, () => {
        told = undefined;
        onState?.(undefined);
      });
    } catch (error) {
      onState?.(error as Error);
      if (!(error instanceof TemporalProblem)) throw error;
      if (error.message !== told) logger.warn(error.message);
      told = error.message;
    }
  });
};

const workOnce = async (parts: TemporalWorkerParts, signal: AbortSignal, onPolling: () => void): Promise<void> => {
  const { client, bundle, dataConverter, logger, workerHost, buildId, shutdownGraceMs = 40_000 } = parts;
  const activities = { ...parts.activities, ...chainActivities(parts.activities) };
  await checkTemporal(client, CALL_TIMEOUT_MS);
  await ensureSearchAttributes(client, WANTED_ATTRIBUTES);
  const connection = await NativeConnection.connect(client.access());
  try {
    // Activities may finish during the first half of the grace period. Then they are cancelled, and retried by another worker.
    const shutdown = { shutdownGraceTime: shutdownGraceMs / 2, shutdownForceTime: shutdownGraceMs };
    const interceptors = { activity: [ownCallsOnly, activityInterceptors, reusingConnections] };
    const common = { ...SLOTS, ...TIMES, ...shutdown, connection, namespace: client.options.namespace, activities, dataConverter, interceptors };
    const version = buildId === undefined ? {} : ({ workerDeploymentOptions: { useWorkerVersioning: true, version: { deploymentName: DEPLOYMENT, buildId }, defaultVersioningBehavior: 'PINNED' } } as const);
    const workers = [await Worker.create({ ...common, ...version, taskQueue: TASK_QUEUE, workflowBundle: bundle })];
    // This queue has no version: its computer may not run the operation's build, and no other computer can do the work.
    if (workerHost !== undefined) workers.push(await Worker.create({ ...common, taskQueue: taskQueueOf(workerHost) }));
    logger.info({ taskQueues: workers.map(({ options }) => options.taskQueue), buildId }, 'Polling Temporal for tasks.');
    onPolling();
    if (parts.warmsUp === true) void warmUp(client).catch((err: unknown) => logger.info({ err }, 'The warm-up workflow did not start.'));
    await runTogether(workers, signal);
  } finally {
    await connection.close();
  }
};

const warmUp = (client: TemporalClient): Promise<unknown> =>
  client.workflow.start('warmUp', { workflowId: 'holdfast/warm-up', taskQueue: TASK_QUEUE, workflowExecutionTimeout: '1m' });

const reusingConnections: ActivityInterceptorsFactory = () => ({ inbound: { execute: (input, next) => keepingConnections(() => next(input)) } });

/** If one worker fails, shuts the others down cleanly, so that all are restarted together. */
const runTogether = async (workers: readonly Worker[], signal: AbortSignal): Promise<void> => {
  const failed = new AbortController();
  const over = AbortSignal.any([signal, failed.signal]);
  const ends = await Promise.allSettled(workers.map((worker) => runUntil(worker, over).finally(() => failed.abort())));
  for (const end of ends) if (end.status === 'rejected') throw end.reason;
};

const runUntil = async (worker: Worker, signal: AbortSignal): Promise<void> => {
  const stop = (): void => {
    if (worker.getState() === 'RUNNING') worker.shutdown();
  };
  const running = worker.run();
  if (signal.aborted) stop();
  signal.addEventListener('abort', stop, { once: true });
  try {
    await running;
  } finally {
    signal.removeEventListener('abort', stop);
  }
};

/** Written by the build (scripts/bundle-workflows.mjs), beside the compiled workflows. The second one encrypts the messages of its failures. */
const FOLDER = join(dirname(fileURLToPath(import.meta.url)), '../../../../..', 'workflows', 'dist');
const fileOf = (encrypt: boolean): string => join(FOLDER, encrypt ? 'workflow-bundle.encrypting.js' : 'workflow-bundle.js');

/** There is no bundle of the workflows. */
export class NotBuilt extends Error {
  override readonly name = 'NotBuilt';
}

/** The workflows' code for Temporal's sandbox. Throws NotBuilt. */
export const readWorkflowBundle = (encrypt: boolean): { code: string } => {
  const file = fileOf(encrypt);
  if (!existsSync(file)) throw new NotBuilt(`${file} does not exist: run npm run build and node scripts/bundle-workflows.mjs.`);
  return { code: readFileSync(file, 'utf8') };
};
