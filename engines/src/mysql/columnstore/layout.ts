import { LAYOUT as MARIADB_LAYOUT } from '../layout.js';

export const SOFTWARE = 'columnstore';
export const SERVICE = 'columnstore';
export const TOOL_TIMEOUT_MS = 60_000;

/** Relative to a server's root: the machine's data directory, or the workspace of a backup. */
export const LAYOUT = {
  data: MARIADB_LAYOUT.data,
  mariadb: 'data/mariadb',
  /** Mounted as /var/lib/columnstore. */
  columns: 'data/columnstore',
  /** Exists until the first start has made both of them. */
  unfinished: 'data/unfinished',
  socket: 'data/server.sock',
  config: MARIADB_LAYOUT.config,
  accounts: MARIADB_LAYOUT.accounts,
  engineConfig: 'Columnstore.xml',
  variables: MARIADB_LAYOUT.parameters,
  /** Users' values of `START_SETTINGS`. */
  parameters: 'parameters.json',
  /** The values of all `START_SETTINGS`. */
  settings: 'settings.json',
  scripts: 'scripts',
  /** Holds the certificate's files. A mounted file would not show its replacement. */
  tls: 'tls',
  /** Made anew at each start: temporary files, the logs of bulk loads, and the settings in force. */
  run: 'run',
} as const;

/** Of ColumnStore's processes, which take no passwords. Only the server's own network namespace has them. */
export const PORTS = { worker: 8700, controller: 8616, primitives: 8620, writeEngine: 8630, executor: 8601, dml: 8614, ddl: 8612, mariadb: 3306 } as const;
