import { join } from 'node:path';
import { DEFAULT_PORTS, externalDatabaseUrl, port, readConfiguration, type Configuration } from '@holdfast/infra/configuration';
import type { Storage } from '@holdfast/infra/storage';

export interface StackPorts {
  readonly api: number;
  readonly temporal: number;
  readonly temporalUi: number;
  readonly eventStore: number;
}

/** The paths and ports of a stack, and the environment that all its processes share. */
export interface StackPlaces {
  readonly repository: string;
  readonly home: string;
  readonly tools: string;
  readonly ports: StackPorts;
  /** Temporal's namespace. */
  readonly namespace: string;
  readonly configuration: Configuration;
  /** The caller's environment, with home and tools made explicit, so that all processes use the same paths. */
  readonly env: NodeJS.ProcessEnv;
  /** Whether the environment configures an external Temporal or PostgreSQL. */
  readonly elsewhere: { readonly temporal: boolean; readonly database: boolean };
}

/** Throws ConfigurationError. */
export const stackPlaces = (env: NodeJS.ProcessEnv, repository: string): StackPlaces => {
  const configuration = readConfiguration(env, repository);
  // Test runners and package managers set these variables for themselves; services must not inherit them.
  const { NODE_ENV: _, JEST_WORKER_ID: __, NODE_OPTIONS: ___, ...inherited } = env;
  return {
    repository,
    home: configuration.home,
    tools: configuration.tools,
    ports: {
      api: configuration.api.port,
      temporal: port('HOLDFAST_TEMPORAL_PORT', env, DEFAULT_PORTS.temporal),
      temporalUi: port('HOLDFAST_TEMPORAL_UI_PORT', env, DEFAULT_PORTS.temporalUi),
      eventStore: port('HOLDFAST_EVENT_STORE_PORT', env, DEFAULT_PORTS.eventStore),
    },
    namespace: configuration.temporal.namespace,
    configuration,
    env: { ...inherited, HOLDFAST_HOME: configuration.home, HOLDFAST_TOOLS: configuration.tools },
    elsewhere: { temporal: env['TEMPORAL_ADDRESS'] !== undefined, database: externalDatabaseUrl(env) !== undefined },
  };
};

/** Opens the event store and the database for the time of `work`. Rereads the configuration: the embedded database's password may be new. */
export const withStorage = async <T>({ env, repository }: StackPlaces, work: (storage: Storage) => Promise<T>): Promise<T> => {
  const storage = (await import('@holdfast/infra/storage')).openStorage(readConfiguration(env, repository), { maxConnections: 3 });
  try {
    return await work(storage);
  } finally {
    await storage.close();
  }
};

/** Exists while the control plane's own backup is scheduled. */
export const scheduleFile = ({ home }: StackPlaces): string => join(home, 'backup-schedule.json');

/** The program that runs the supervisor, within a checkout or package. */
export const SUPERVISOR_PROGRAM = join('services', 'cli', 'dist', 'stack', 'supervise.js');

/** `flock` waits for the lock and then becomes the supervisor, which keeps it. */
export const supervisorCommand = (places: StackPlaces, node: string = process.execPath): readonly [string, ...string[]] => [
  'flock',
  '--no-fork',
  join(places.home, 'run', 'supervisor.lock'),
  node,
  join(places.repository, SUPERVISOR_PROGRAM),
];

/** They say where programs are, which stacks can share. */
const PROGRAM_FOLDERS = [
  'HOLDFAST_TOOLS',
  'HOLDFAST_KEYDB',
  'HOLDFAST_HYDRA',
  'HOLDFAST_TIMESCALEDB',
  'HOLDFAST_INFLUXDB',
  'HOLDFAST_CLICKHOUSE',
  'HOLDFAST_COLUMNSTORE',
];
/** Without them, a stack would call the vendors although its user has sent those calls elsewhere. */
const CLOUD_ENDPOINTS = ['HOLDFAST_HETZNER_ENDPOINT', 'HOLDFAST_DIGITALOCEAN_ENDPOINT', 'HOLDFAST_AWS_ENDPOINT'];

/** An environment for a stack of its own, beside any other on this machine. */
export const isolatedEnvironment = (home: string, ports: StackPorts, base: NodeJS.ProcessEnv = process.env): NodeJS.ProcessEnv => ({
  ...Object.fromEntries(Object.entries(base).filter(([name]) => !name.startsWith('HOLDFAST_') && !name.startsWith('TEMPORAL_'))),
  ...Object.fromEntries(Object.entries(base).filter(([name]) => PROGRAM_FOLDERS.includes(name) || CLOUD_ENDPOINTS.includes(name))),
  HOLDFAST_HOME: home,
  HOLDFAST_API_PORT: String(ports.api),
  HOLDFAST_TEMPORAL_PORT: String(ports.temporal),
  HOLDFAST_TEMPORAL_UI_PORT: String(ports.temporalUi),
  HOLDFAST_EVENT_STORE_PORT: String(ports.eventStore),
});
