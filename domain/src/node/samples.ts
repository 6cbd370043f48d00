import type { WeakAccounts } from '../security/exposure.js';
import type { DatabaseLocale } from '../cluster/locale.js';
import type { EngineCredentials, NodeProbe, ServerAddress } from '../ports/engine.js';
import type { LoadReader } from '../ports/load-reader.js';
import type { MachineUsage } from '../ports/machine.js';

/** What is measured of each node. docs/how-to/monitor.md says what each means for each engine and provider. */
export const NODE_METRICS = [
  'cpuPercent',
  'memoryUsedBytes',
  'memoryTotalBytes',
  'diskUsedBytes',
  'diskTotalBytes',
  'networkInBytesPerSecond',
  'networkOutBytesPerSecond',
  'connections',
  'connectionsMax',
  'writesPerSecond',
  'lagBytes',
  'lagSeconds',
  'lagTransactions',
  'diskReadBytesPerSecond',
  'diskWriteBytesPerSecond',
  'diskOperationsPerSecond',
  'diskBusyPercent',
] as const;

export type NodeMetric = (typeof NODE_METRICS)[number];

/** A metric that is unknown, or that does not apply to the node, is absent. */
export type MetricValues = { readonly [Metric in NodeMetric]?: number };

export interface NodeSample {
  readonly clusterId: string;
  readonly nodeId: string;
  /** RFC 3339 UTC. */
  readonly at: string;
  readonly values: MetricValues;
}

/** What a server reports about its load. */
export interface ServerActivity {
  /** In the server's own words. */
  readonly version?: string;
  /** Includes Holdfast's own, since they count towards the limit. */
  readonly connections: number;
  /** The number at which applications are refused. */
  readonly connectionsMax: number;
  /** Only where the server has a limit of its own. It replaces the machine's values. */
  readonly memory?: Pick<MetricValues, 'memoryUsedBytes' | 'memoryTotalBytes'>;
  /** A counter, which may start again from zero. */
  readonly writes: number;
  /** How much log it has written or applied. Only where a primary and its replicas count the same bytes. */
  readonly appliedBytes?: number;
  /** Only where the server measures its lag itself. */
  readonly lag?: Pick<MetricValues, 'lagBytes' | 'lagSeconds' | 'lagTransactions'>;
  /** Only where the engine has a history of load: the number of clients' sessions that are at work, by what they wait for. */
  readonly waits?: Readonly<Record<string, number>>;
}

/** Observes the servers of one engine, in any mode. Changes nothing. */
export interface EngineMonitor {
  /** The name of the server's service on its machine. */
  readonly service: string;
  probe(node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<ServerActivity | { readonly reachable: false }>;
  /** Absent where the engine has no history of load. */
  readonly load?: LoadReader;
  /** The locales of the users' databases. Absent where databases have none. */
  readonly locales?: (node: ServerAddress, superuser: EngineCredentials['superuser']) => Promise<readonly DatabaseLocale[]>;
  /** Absent where a server admits only TLS and passwords, whatever its accounts. */
  readonly weakAccounts?: (node: ServerAddress, superuser: EngineCredentials['superuser']) => Promise<WeakAccounts>;
  /** Whether the server has a port for other nodes that asks for no login until the cluster is stopped and started. */
  readonly isOpenToPeers?: (node: ServerAddress, superuser: EngineCredentials['superuser']) => Promise<boolean>;
}

/** A reading with the time of a monotonic clock. */
export type Timed<Reading> = Reading & { readonly atMs: number };

/** A rate over a longer gap would hide that nothing is known about most of it. */
const RATE_GAP_MS_MAX = 60_000;

/** Returns undefined without an earlier reading, and when the counter has started again. */
const rateOf = <Counter extends string>(counter: Counter, now: Timed<Record<Counter, number>>, before: Timed<Record<Counter, number>> | undefined): number | undefined => {
  if (before === undefined || now.atMs - before.atMs > RATE_GAP_MS_MAX || now[counter] < before[counter]) return undefined;
  return ((now[counter] - before[counter]) * 1000) / (now.atMs - before.atMs);
};

/** Machines and servers are not trusted: keeps only numbers that a metric can have. */
const known = (values: { readonly [Metric in NodeMetric]?: number | undefined }): MetricValues =>
  Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined && value >= 0 && value <= Number.MAX_SAFE_INTEGER).map(([name, value]) => [name, Math.round(Number(value) * 1000) / 1000]));

export const machineValues = (now: Timed<MachineUsage>, before: Timed<MachineUsage> | undefined): MetricValues => {
  const busyCpus = rateOf('cpuSeconds', now, before);
  const diskBusy = rateOf('diskBusySeconds', now, before);
  return known({
    cpuPercent: busyCpus === undefined ? undefined : Math.min(100, (100 * busyCpus) / now.cpuCount),
    memoryUsedBytes: now.memoryUsedBytes,
    memoryTotalBytes: now.memoryTotalBytes,
    diskUsedBytes: now.diskTotalBytes - now.diskFreeBytes,
    diskTotalBytes: now.diskTotalBytes,
    networkInBytesPerSecond: rateOf('receivedBytes', now, before),
    networkOutBytesPerSecond: rateOf('sentBytes', now, before),
    diskReadBytesPerSecond: rateOf('diskReadBytes', now, before),
    diskWriteBytesPerSecond: rateOf('diskWrittenBytes', now, before),
    diskOperationsPerSecond: rateOf('diskOperations', now, before),
    diskBusyPercent: diskBusy === undefined ? undefined : Math.min(100, 100 * diskBusy),
  });
};

export const serverValues = (now: Timed<ServerActivity>, before: Timed<ServerActivity> | undefined): MetricValues =>
  known({ connections: now.connections, connectionsMax: now.connectionsMax, writesPerSecond: rateOf('writes', now, before), ...now.lag, ...now.memory });

/** A position that the primary was seen at. */
export type LogMark = Timed<{ readonly appliedBytes: number }>;

const MARKS_MAX = 256;

/**
 * A replica's lag from its position and that of its primary, which was asked first. The lag in seconds is the time since the primary was first seen
 * beyond the replica's position. It needs no clock of a server, grows while replication is broken, and is too low by at most the time between two marks.
 *
 * @param pending the marks that the previous call returned
 */
export const lagBehind = (primary: LogMark, replica: LogMark, pending: readonly LogMark[]): { readonly values: MetricValues; readonly pending: readonly LogMark[] } => {
  // A mark beyond the primary's position is of a former primary.
  const ahead = [...pending, primary].filter(({ appliedBytes }) => appliedBytes > replica.appliedBytes && appliedBytes <= primary.appliedBytes);
  return {
    values: known({ lagBytes: Math.max(0, primary.appliedBytes - replica.appliedBytes), lagSeconds: (replica.atMs - (ahead[0] ?? replica).atMs) / 1000 }),
    pending: ahead.length > MARKS_MAX ? ahead.filter((_, at) => at % 2 === 0) : ahead,
  };
};
