// What a cluster file says about one cluster, after the API has cleaned its values. See docs/reference/cluster-file.md.
import type {
  ClusterMode,
  MaintenanceWindow,
  Priority,
  Replication,
  RepositoryKind,
  RepositoryLocation,
  RetentionChange,
  SettingsChange,
} from '@holdfast/domain';

/** A field that is absent is left alone. */
export interface ClusterDocument extends SettingsChange {
  readonly name: string;
  /** The source's name. */
  readonly standbyOf?: string;
  /** Milliseconds. */
  readonly delay?: number;
  readonly engine?: string;
  /** A number if the file had no quotes: `8.0` arrives as 8. */
  readonly version?: string | number;
  readonly mode?: ClusterMode;
  readonly nodes?: number;
  readonly shards?: number;
  readonly replicasPerShard?: number;
  readonly replication?: Replication;
  readonly provider?: string;
  readonly region?: string;
  readonly plan?: string;
  readonly account?: string;
  readonly size?: string;
  readonly disk?: string;
  readonly private?: boolean;
  readonly endpoint?: 'nodes' | 'machine';
  readonly address?: string;
  readonly addressOn?: 'primary' | 'replica';
  readonly dnsName?: string;
  readonly hosts?: readonly string[];
  readonly hostLabels?: Readonly<Record<string, string>>;
  /** By the node's name. */
  readonly priorities?: Readonly<Record<string, Priority>>;
  readonly zones?: number;
  readonly bucket?: string;
  readonly bucketEndpoint?: string;
  readonly bucketRegion?: string;
  readonly bucketKeyId?: string;
  readonly bucketSecret?: SecretSource;
  readonly locale?: string;
  readonly encoding?: string;
  readonly parameters?: Readonly<Record<string, string | number | boolean>>;
  readonly extensions?: readonly string[];
  readonly users?: readonly WantedUser[];
  readonly databases?: readonly WantedDatabase[];
  /** In canonical form. */
  readonly allowlist?: readonly string[];
  readonly pool?: 'session' | 'transaction' | 'off';
  readonly acme?: boolean;
  readonly cdc?: WantedCapture | 'off';
  readonly backups?: { readonly repositories: readonly WantedRepository[] };
  readonly backupRetention?: RetentionChange;
  readonly secondRepository?: (WantedRepository & Pick<RepositoryLocation, 'kind'>) | 'off';
  readonly window?: WantedWindow | 'off';
}

/** Where the client finds a secret. It has exactly one of the two. */
export interface SecretSource {
  readonly env?: string;
  readonly file?: string;
}

export interface WantedCapture {
  readonly publications?: readonly { readonly name: string; readonly database?: string }[];
  readonly slots?: readonly { readonly name: string; readonly database?: string; readonly plugin?: string }[];
}

export interface WantedUser {
  readonly name: string;
  readonly absent?: boolean;
}

export interface WantedDatabase extends WantedUser {
  readonly owner?: string;
}

export interface WantedRepository extends Partial<Omit<RepositoryLocation, 'kind'>> {
  readonly kind: RepositoryKind | 'default';
  /** Milliseconds; 0 for no schedule. */
  readonly every?: number;
  /** `HH:MM` in UTC. */
  readonly at?: string;
  readonly login?: Readonly<Record<string, string | boolean | SecretSource>>;
}

export interface WantedWindow extends Partial<Omit<MaintenanceWindow, 'lengthMs'>> {
  /** Milliseconds. */
  readonly length?: number;
}

/** What a caller may agree to beforehand. */
export const CONSENTS = ['downtime', 'data-loss', 'lockout', 'preview', 'superuser'] as const;
export type Consent = (typeof CONSENTS)[number];

/** Of the users, and of the databases, of one document. */
export const SQL_OBJECTS_MAX = 500;
