export const SOFTWARE = 'influxdb';
export const SERVICE = 'influxdb';
export const TOOL_TIMEOUT_MS = 60_000;

/** Relative to the machine's data directory. */
export const LAYOUT = {
  /** Holds `meta.db`, and the folders `data` and `wal`, each with DATABASE/POLICY/SHARD. */
  data: 'data',
  metadata: 'data/meta.db',
  config: 'influxdb.toml',
  /** The configuration with which the server was last started. */
  runningConfig: 'influxdb.running.toml',
  parameters: 'parameters.json',
  starter: 'start-influxdb.sh',
} as const;

/** Files of version 2, in `LAYOUT.data`. */
export const OPERATOR_TOKEN = 'meta.token';
export const TASKS_PAUSED = 'tasks-paused';
