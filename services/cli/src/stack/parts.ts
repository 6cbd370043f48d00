import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ConfigurationError, embeddedStoreDirectory, isInstalledPackage } from '@holdfast/infra/configuration';
import { WORKER_NODE_OPTIONS } from '@holdfast/infra/processes';
import { EmbeddedPostgres, locatePostgres, locateTemporal, pythonDirectory, ToolInstallFailed, unprivilegedUser } from '@holdfast/infra/toolchain';
import { checkPorts, markStart, Part, ProcessPart, tailLog, type PartName, type PartStatus, type ProcessPartSpec } from './part.js';
import { accepts, answersOk } from './probes.js';
import { ageMs, identifyProcess, type ProcessIdentity } from './processes.js';
import type { StackPlaces } from './stack-places.js';

const READY_MS = 60_000;

/** Returns undefined if the environment configures an external instance of the part. */
export const partNamed = (name: PartName, places: StackPlaces): Part | undefined => {
  switch (name) {
    case 'event-store':
      return places.elsewhere.database ? undefined : new EventStorePart(places);
    case 'temporal':
      return places.elsewhere.temporal ? undefined : temporalPart(places);
    case 'api':
      return runsHere(name, places) ? apiPart(places) : undefined;
    case 'worker':
    case 'projector':
      return runsHere(name, places) ? workingPart(name, places) : undefined;
  }
};

/** See HOLDFAST_PARTS. */
export const runsHere = (name: PartName, { configuration }: StackPlaces): boolean => configuration.parts.includes(name);

const EVENT_STORE = 'event-store';
const EVENT_STORE_STOP_MS = 20_000;
const LEFTOVERS_MS = 15_000;
const RETRY_MS = 300;
const TAIL_LINES = 12;

/** The event store's own PostgreSQL server, run as the unprivileged user when we are root. */
export class EventStorePart extends Part {
  private readonly address: string;
  private known: EmbeddedPostgres | undefined;

  constructor(private readonly places: StackPlaces) {
    super(EVENT_STORE, places.home);
    this.address = `127.0.0.1:${places.ports.eventStore}`;
  }

  protected async look(): Promise<PartStatus> {
    const identity = this.find();
    if (identity === undefined) return { name: EVENT_STORE, state: 'stopped', address: this.address };
    return { name: EVENT_STORE, state: (await accepts(this.places.ports.eventStore)) ? 'running' : 'not-answering', pid: identity.pid, address: this.address };
  }

  protected find(): ProcessIdentity | undefined {
    const recorded = this.record.read();
    if (recorded !== undefined) return recorded;
    const pid = this.server()?.pid();
    const identity = pid === undefined ? undefined : identifyProcess(pid);
    if (identity !== undefined) this.record.write(identity);
    return identity;
  }

  protected async launch(): Promise<ProcessIdentity> {
    await checkPorts(EVENT_STORE, [{ port: this.places.ports.eventStore, variable: 'HOLDFAST_EVENT_STORE_PORT' }]);
    markStart(this.logFile);
    const identity = identifyProcess(await this.startServer());
    if (identity === undefined) throw this.notReady('exited during startup');
    this.record.write(identity);
    return identity;
  }

  protected async waitUntilReady(): Promise<void> {
    await this.startServer();
  }

  protected async end(): Promise<void> {
    await this.server()?.stop(EVENT_STORE_STOP_MS);
  }

  protected async endByForce(): Promise<void> {
    await this.server()?.kill();
  }

  /** Returns the pid once the server is ready. PostgreSQL refuses to start as long as children of a killed server live. */
  private async startServer(): Promise<number> {
    const server = this.server();
    if (server === undefined) throw new ToolInstallFailed('PostgreSQL is not installed. Run: ./holdfast up');
    const deadline = Date.now() + LEFTOVERS_MS;
    for (;;) {
      try {
        return await server.start();
      } catch (problem) {
        const hasLeftovers = tailLog(this.logFile, TAIL_LINES).some((line) => /pre-existing shared memory block|lock file ".*" already exists/.test(line));
        if (!hasLeftovers || Date.now() > deadline) throw this.notReady(`did not start: ${problem instanceof Error ? problem.message : String(problem)}`);
        await delay(RETRY_MS);
      }
    }
  }

  /** Undefined while its programs are not installed. */
  private server(): EmbeddedPostgres | undefined {
    if (this.known !== undefined) return this.known;
    const { home, tools, ports } = this.places;
    const programs = locatePostgres(tools);
    if (programs === undefined) return undefined;
    const runAs = unprivilegedUser();
    this.known = new EmbeddedPostgres({
      programs,
      directory: embeddedStoreDirectory(home),
      host: '127.0.0.1',
      port: ports.eventStore,
      database: 'holdfast',
      logFile: this.logFile,
      ...(runAs === undefined ? {} : { runAs }),
    });
    return this.known;
  }
}

/** Search attributes that workflows set, for filtering in Temporal's web UI. */
export const SEARCH_ATTRIBUTES = ['HoldfastCluster=Keyword', 'HoldfastOperation=Keyword', 'HoldfastStep=Keyword', 'HoldfastStuck=Bool'] as const;

const TEMPORAL_STOP_MS = 15_000;

/** Temporal's development server: one process, its state in an SQLite file of the home. */
export const temporalPart = (places: StackPlaces): ProcessPart => {
  const folder = join(places.home, 'temporal');
  const program = locateTemporal(places.tools, places.env) ?? join(pythonDirectory(places.tools), 'bin', 'temporal');
  const { temporal, temporalUi } = places.ports;
  return new ProcessPart({
    name: 'temporal',
    home: places.home,
    cwd: folder,
    env: places.env,
    argv: [
      program,
      'server',
      'start-dev',
      ...['--db-filename', join(folder, 'temporal.db'), '--ip', '127.0.0.1', '--port', String(temporal), '--ui-port', String(temporalUi)],
      ...['--namespace', places.namespace, '--log-level', 'warn'],
      '--ui-disable-news-fetch',
      // One disk flush per commit instead of three: 40 ms per activity instead of 50 to 100.
      ...['--sqlite-pragma', 'journal_mode=wal'],
      // By default the server polls its task queue at most 20 times a second, which costs 52 ms per activity instead of 10.
      ...['--dynamic-config-value', 'history.transferProcessorMaxPollRPS=1000'],
      ...SEARCH_ATTRIBUTES.flatMap((attribute) => ['--search-attribute', attribute]),
    ],
    ports: [
      { port: temporal, variable: 'HOLDFAST_TEMPORAL_PORT' },
      { port: temporalUi, variable: 'HOLDFAST_TEMPORAL_UI_PORT' },
    ],
    address: `127.0.0.1:${temporal}`,
    // The web UI is the last that the server starts.
    isReady: async () => (await accepts(temporal)) && (await accepts(temporalUi)),
    readyTimeoutMs: READY_MS,
    stopTimeoutMs: TEMPORAL_STOP_MS,
  });
};

/** A service exits by itself within its grace period, and is killed this much later. */
const KILL_AFTER_GRACE_MS = 5_000;
const SETTLED_MS = 1_500;

/** The API counts as ready when it responds. `waitUntilReady` checks its dependencies. */
const apiPart = (places: StackPlaces): ProcessPart => {
  const { port, url } = places.configuration.api;
  return servicePart('api', places, {
    address: url,
    ports: [{ port, variable: 'HOLDFAST_API_PORT' }],
    isReady: () => answersOk(`${localApi(places)}/healthz`),
  });
};

/**
 * A service that listens only for monitoring: on a free loopback port, or else the worker on HOLDFAST_MONITORING_ADDRESS and the projector on the next port.
 * It must also have lived for SETTLED_MS, because a service that cannot work exits at startup and logs the reason.
 */
const workingPart = (name: 'worker' | 'projector', places: StackPlaces): ProcessPart => {
  const { host = '127.0.0.1', port: first = 0 } = places.configuration.monitoring ?? {};
  const port = first !== 0 && name === 'projector' ? first + 1 : first;
  const file = join(places.home, 'run', `${name}.monitoring.json`);
  const address = ({ pid }: ProcessIdentity): string | undefined => {
    const written = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as { pid: number; url: string }) : undefined;
    return written?.pid === pid ? written.url : undefined;
  };
  return servicePart(name, places, {
    address,
    env: { ...places.env, HOLDFAST_MONITORING_ADDRESS: `${host.includes(':') ? `[${host}]` : host}:${port}`, HOLDFAST_MONITORING_FILE: file },
    ports: [],
    isReady: async (identity) => ageMs(identity) > SETTLED_MS && address(identity) !== undefined && answersOk(`${address(identity)}/healthz`),
  });
};

const servicePart = (name: PartName, places: StackPlaces, own: Pick<ProcessPartSpec, 'address' | 'ports' | 'isReady'> & { env?: NodeJS.ProcessEnv }): ProcessPart =>
  new ProcessPart({
    env: places.env,
    ...own,
    name,
    home: places.home,
    cwd: places.home,
    argv: [
      process.execPath,
      // A package has no source maps, and looking for them takes a quarter of the start.
      ...(isInstalledPackage(places.repository) ? [] : ['--enable-source-maps']),
      ...['--disable-warning=ExperimentalWarning', ...(name === 'worker' ? WORKER_NODE_OPTIONS : [])],
      join(places.repository, 'services', name, 'dist', 'main.js'),
    ],
    readyTimeoutMs: READY_MS,
    stopTimeoutMs: places.configuration.shutdownGraceMs + KILL_AFTER_GRACE_MS,
  });

/** Where this machine reaches its own API, whatever address others use. */
const localApi = ({ configuration: { api } }: StackPlaces): string => `http://${api.host === '0.0.0.0' ? '127.0.0.1' : api.host}:${api.port}`;

/** The API gives each of its checks 2.5 seconds. */
const READY_PROBE_MS = 5_000;
const READY_POLL_MS = 100;

/** Read models that lag for longer are assumed to have stopped, which must not block startup. */
const READ_MODELS_MS = 10_000;

/** Checks of the worker that `doctor` shows, and that must not keep Holdfast from starting. */
const ONLY_REPORTED = ['alerts', 'audit'];

/**
 * Waits until the services' dependencies are ready, and throws on timeout with those that are not. Returns a message if only the read
 * models are behind: commands are accepted then.
 */
export const waitUntilReady = async (places: StackPlaces): Promise<string | undefined> => {
  const begun = Date.now();
  const problem = await findTemporalProblem(places);
  if (problem?.needsPerson === true) throw new ConfigurationError(`${problem.message} After changing settings, run ./holdfast down before ./holdfast up.`);
  for (;;) {
    const missing = (await readiness(places)).filter((part) => !part.ok && runsHere(part.service, places) && !ONLY_REPORTED.includes(part.name));
    const sentence = [...new Set(missing.map(({ name, detail }) => `${name}: ${detail}`))].join(' ');
    if (missing.length === 0) return undefined;
    if (missing.every(({ name }) => name === 'read-models') && Date.now() > begun + READ_MODELS_MS) return sentence;
    if (Date.now() > begun + READY_MS) throw new Error(`Holdfast is not ready after ${READY_MS / 1000} s: ${sentence} See: ./holdfast doctor`);
    await delay(READY_POLL_MS);
  }
};

/** Asks a Temporal that the environment names, as the services would. Returns undefined if it can be used, and for the embedded one. */
export const findTemporalProblem = async ({ elsewhere, configuration }: StackPlaces): Promise<{ message: string; needsPerson?: boolean } | undefined> => {
  if (!elsewhere.temporal) return undefined;
  // Loaded when it is needed: the SDK would slow down every command.
  const { CALL_TIMEOUT_MS, checkTemporal, connectTemporal } = await import('@holdfast/infra/temporal');
  try {
    const client = connectTemporal({ ...configuration.temporal, dataConverter: {} });
    await checkTemporal(client, CALL_TIMEOUT_MS).finally(() => client.connection.close());
    return undefined;
  } catch (problem) {
    return problem as Error;
  }
};

/** The result of one check of a service's /readyz. */
export interface Dependency {
  readonly service: PartName;
  readonly name: string;
  readonly ok: boolean;
  readonly detail: string;
}

/** Returns the checks of the API, and of this computer's worker and projector. A service that does not respond has one failed entry with its own name. */
export const readiness = async (places: StackPlaces): Promise<readonly Dependency[]> => {
  const apiUrl = runsHere('api', places) ? localApi(places) : places.configuration.api.url;
  const services = (['api', 'worker', 'projector'] as const).filter((service) => service === 'api' || runsHere(service, places)).map(async (service): Promise<Dependency[]> => {
    try {
      const url = service === 'api' ? apiUrl : (await workingPart(service, places).status()).address;
      if (url === undefined) throw new Error('It is not running.');
      const response = await fetch(`${url}/readyz`, { signal: AbortSignal.timeout(READY_PROBE_MS) });
      return ((await response.json()) as { parts: Dependency[] }).parts.map((part) => ({ ...part, service }));
    } catch (problem) {
      return [{ service, name: service, ok: false, detail: problem instanceof Error ? problem.message : String(problem) }];
    }
  });
  return (await Promise.all(services)).flat();
};
