import { createHash } from 'node:crypto';
import type { EngineNode } from '@holdfast/domain';

/** The service's name on the machine. */
export const SERVICE = 'postgresql';
/** The service that runs a copy; exists only during the copy. */
export const COPY_SERVICE = 'postgresql-copy';

/** Paths relative to the machine's data directory. Existing nodes have them, and shell scripts spell some of them out. */
export const LAYOUT = {
  /** Exists only when it is complete: it is made under another name and renamed. */
  data: 'pgdata',
  /** A data directory being made (by initdb, or by a copy). Can be thrown away at any time. */
  unfinished: 'pgdata.unfinished',
  /** A data directory while pg_rewind changes it. After an interruption its state is unknown, and a new copy replaces it. */
  rewinding: 'pgdata.rewinding',
  /** Kept outside pgdata, so that a copy or rewind cannot bring in another node's configuration. */
  config: 'postgresql.conf',
  /** Settings in which a replica must not be lower than its primary. */
  sharedConfig: 'cluster.conf',
  /** Inside the data directory, so that replicas and backups have it: defaults that stored data depends on. Older clusters lack it. */
  initialConfig: 'holdfast-initial.conf',
  upstreamConfig: 'upstream.conf',
  /** Empty on a primary. */
  standbyConfig: 'standby.conf',
  syncConfig: 'sync.conf',
  hba: 'pg_hba.conf',
  ident: 'pg_ident.conf',
  passfile: 'passfile',
  /** The superuser's verifier for initdb; exists for the length of that call. */
  initialPassword: 'initdb-password',
  starter: 'start-server.sh',
  /** Limits that the next start must not go below, in the words of pg_controldata. The starter removes the file. */
  upstreamLimits: 'upstream-limits',
  /** Runs a copy to completion even if the worker dies; see copy.ts. */
  copyScript: 'copy.sh',
  /** Which copy is being made. */
  copyOrder: 'copy.json',
  /** The copy's exit code, once it has ended. */
  copyResult: 'copy.exit',
  /** Present while the data directory waits to be replaced by a new copy. */
  condemned: 'condemned',
  /** The method and upstream of the last rejoin, so that a repeated call returns the same result. */
  rejoined: 'rejoined.json',
  /** Work folders, while a backup is taken, and while one is restored or verified. */
  backup: 'pgbackup',
  sandbox: 'pgsandbox',
  /** The passwords and work files of a migration into the cluster. */
  migration: 'migration',
  /** The work folder of a migration's base copy. */
  baseCopy: 'pgbasecopy',
  /** Exists while a migration exchanges the data directory, and then holds the former one. */
  replaced: 'pgdata.replaced',
  /** The work folder of an offline upgrade. */
  pgUpgrade: 'pg-upgrade',
  /** From which backup the data directory was restored. */
  restored: 'restored.json',
} as const;

/** Absolute path on the machine. */
export const pathOn = (node: EngineNode, relative: string): string => `${node.machine.dataDirectory.replace(/\/+$/, '')}/${relative}`;

/** `18.6` and `18` are both the major 18: programs and data directories are compatible within a major. */
export const majorOf = (version: string): number => Number.parseInt(version, 10);

const SLOT_NAME_BYTES_MAX = 63;

/**
 * The replication slot of a replica. PostgreSQL allows only lower-case letters, digits and underscores; a name that is not
 * carried over one to one gets a hash, so that two nodes can never share a slot. Slots that begin with `holdfast_` are not those of replicas.
 */
export const slotNameOf = (nodeName: string): string => {
  const plain = nodeName.replace(/^(?=holdfast-)/, '_').replaceAll('-', '_');
  if (/^[a-z0-9-]+$/.test(nodeName) && plain.length <= SLOT_NAME_BYTES_MAX) return plain;
  const hash = createHash('sha256').update(nodeName).digest('hex').slice(0, 12);
  const readable = plain
    .toLowerCase()
    .replace(/[^a-z0-9_]/g, '_')
    .slice(0, SLOT_NAME_BYTES_MAX - hash.length - 1);
  return `${readable}_${hash}`;
};

/** Plain PostgreSQL, or PostgreSQL with a preloaded extension. */
export type PostgresqlFlavour = 'postgresql' | 'timescaledb' | 'hydra';

export interface Flavour {
  /** The software to install; its versions are PostgreSQL major versions. */
  readonly software: string;
  /** See editions.ts. */
  readonly hasEditions?: true;
  /** Libraries that every server loads when it starts. They must be the same on a primary and its replicas. */
  readonly preloaded: readonly string[];
  /** Made in the application's database. */
  readonly extensions: readonly string[];
  /** Further settings of every node. */
  readonly settings: Readonly<Record<string, string>>;
}

export const FLAVOURS: Readonly<Record<PostgresqlFlavour, Flavour>> = {
  postgresql: { software: 'postgresql', preloaded: ['pg_stat_statements'], extensions: [], settings: {} },
  hydra: { software: 'hydra', preloaded: ['columnar', 'pg_stat_statements'], extensions: ['columnar'], settings: {} },
  timescaledb: {
    software: 'timescaledb',
    hasEditions: true,
    preloaded: ['timescaledb', 'pg_stat_statements'],
    extensions: ['timescaledb'],
    settings: {
      // By default each server tells its makers about itself once a day (docs.timescale.com, "Telemetry").
      'timescaledb.telemetry_level': 'off',
      'timescaledb.max_background_workers': '8',
    },
  },
};
