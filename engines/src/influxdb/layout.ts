export const SOFTWARE = 'influxdb';
export const SERVICE = 'influxdb';
export const TOOL_TIMEOUT_MS = 60_000;

/** Relative to the machine's data directory. */
export const LAYOUT = {
  /** Holds `meta.db`, and the folders `shards` and `wal`, each with DATABASE/POLICY/SHARD. */
  data: 'data',
  metadata: 'data/meta.db',
  config: 'influxdb.conf',
  /** The configuration with which the server was last started. */
  runningConfig: 'influxdb.running.conf',
  parameters: 'parameters.json',
  starter: 'start-influxdb.sh',
} as const;
