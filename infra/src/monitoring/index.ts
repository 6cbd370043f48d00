import { once } from 'node:events';
import { renameSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { messageOf } from '@holdfast/domain';
import { collectDefaultMetrics, Gauge, Registry } from 'prom-client';
import { ConfigurationError, type Configuration } from '../configuration/index.js';
import { within } from '../networks/index.js';

export * from './otlp-client.js';
export * from './otlp-logs.js';
export * from './otlp-metrics.js';

/** By the name of what a service depends on. A check throws an error that says what is wrong, or may return a sentence about what is right. */
export type Checks<Name extends string = string> = Readonly<Record<Name, () => Promise<unknown>>>;

export interface PartHealth<Name extends string = string> {
  readonly name: Name;
  readonly ok: boolean;
  readonly detail: string;
}

/** A part that answers later than this counts as unavailable. Longer than the clients' own limits, whose errors say more. */
const CHECK_MS = 2_500;

/** Runs all checks at once. Never throws. */
export const runChecks = <Name extends string>(checks: Checks<Name>): Promise<PartHealth<Name>[]> =>
  Promise.all(
    (Object.keys(checks) as Name[]).map(async (name) => {
      try {
        const said = await within(CHECK_MS, checks[name]());
        return { name, ok: true, detail: typeof said === 'string' ? said : 'It answers.' };
      } catch (error) {
        return { name, ok: false, detail: messageOf(error) };
      }
    }),
  );

/** A registry with the metrics of a Node.js process, and the result of each check at the time of the scrape. */
export const createRegistry = (checks: Checks): Registry => {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  // These are gauges with the suffix of counters, which `promtool check metrics` rejects.
  for (const kind of ['handles', 'requests', 'resources']) registry.removeSingleMetric(`nodejs_active_${kind}_total`);
  new Gauge({
    name: 'holdfast_dependency_up',
    help: 'Whether a /readyz check passes.',
    labelNames: ['name'],
    registers: [registry],
    async collect() {
      for (const { name, ok } of await runChecks(checks)) this.set({ name }, Number(ok));
    },
  });
  return registry;
};

export interface Monitored {
  readonly checks: Checks;
  /** Shown beside the checks, but the service is ready without them. */
  readonly reported?: Checks;
  /** In Prometheus' text format. */
  metrics(): Promise<string>;
  readonly stopping: AbortSignal;
}

/**
 * Serves /healthz, /readyz and /metrics to everybody who reaches the address, until the process ends. Does nothing without an address.
 * Throws ConfigurationError if it cannot listen.
 */
export const serveMonitoring = async (settings: Configuration['monitoring'], service: Monitored): Promise<void> => {
  if (settings === undefined) return;
  const { host, port, addressFile } = settings;
  const server = createServer((request, response) => {
    void answer(request, service)
      .catch((error: unknown): Answer => [500, { detail: String(error) }])
      .then(([status, body]) => {
        const isText = typeof body === 'string';
        response.writeHead(status, { 'content-type': isText ? Registry.PROMETHEUS_CONTENT_TYPE : 'application/json' }).end(isText ? body : JSON.stringify(body));
      });
  });
  await once(server.listen(port, host).unref(), 'listening').catch((error: unknown) => {
    throw new ConfigurationError(`Health and metrics cannot be served (${String(error)}). Choose another HOLDFAST_MONITORING_ADDRESS.`);
  });
  if (addressFile === undefined) return;
  const reached = ['0.0.0.0', '::'].includes(host) ? '127.0.0.1' : host;
  writeFileSync(`${addressFile}.new`, JSON.stringify({ pid: process.pid, url: `http://${reached.includes(':') ? `[${reached}]` : reached}:${(server.address() as AddressInfo).port}` }));
  renameSync(`${addressFile}.new`, addressFile);
};

type Answer = readonly [status: number, body: string | object];

const answer = async ({ url = '' }: IncomingMessage, service: Monitored): Promise<Answer> => {
  switch (url.split('?')[0] ?? '') {
    case '/healthz':
      return [200, { status: 'alive' }];
    case '/readyz': {
      const parts = service.stopping.aborted ? [{ name: 'process', ok: false, detail: 'It is shutting down.' }] : await runChecks({ ...service.checks, ...service.reported });
      const ready = parts.every(({ name, ok }) => ok || service.reported?.[name] !== undefined);
      return [ready ? 200 : 503, { ready, parts }];
    }
    case '/metrics':
      return [200, await service.metrics()];
    default:
      return [404, { detail: 'This port serves /healthz, /readyz and /metrics.' }];
  }
};

/** Leaves time for the exit itself, before a container runtime with the same grace period kills the process. */
const EXIT_MS = 1_000;

/** Returns a signal that is aborted at SIGTERM or SIGINT. The process then exits within the grace period, whatever it is waiting for. */
export const stopOnSignals = (graceMs: number, logger: { info(message: string): void; warn(message: string): void }): AbortSignal => {
  const stopping = new AbortController();
  const stop = (signal: string): void => {
    if (stopping.signal.aborted) return;
    logger.info(`Received ${signal}; shutting down within ${graceMs / 1000} s.`);
    setTimeout(() => {
      logger.warn('The shutdown grace period has expired. Unfinished work is left to other processes, or to the next start.');
      process.exit(0);
    }, graceMs - EXIT_MS).unref();
    stopping.abort();
  };
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, stop);
  return stopping.signal;
};
