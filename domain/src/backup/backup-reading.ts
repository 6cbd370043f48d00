/** Backup status that changes too often to be recorded as facts. */
export interface BackupReading {
  /** How far the archived log rolls each backup forward, by its id. */
  readonly restorableUntil?: Readonly<Record<string, string>>;
  /** When the listing of the log began. */
  readonly listedAt?: string;
  /** Of a cluster with a second repository: the other repositories that did not answer their last listing, or have lost their backups. */
  readonly awayIds?: readonly string[];
  /** By the repository's id. */
  readonly [second: `second ${string}`]: SecondReading;
  /** The repositories in which objects are locked. */
  readonly lockedIds?: readonly string[];
  /** When the last lock that is known in a repository ends, by its id. */
  readonly lockedUntil?: Readonly<Record<string, string>>;
  /** The versions of the engine that the cluster's provider could install when it was last asked. Empty if it cannot tell. */
  readonly offeredVersions?: readonly string[];
  /** The attempt that may use the nodes' work folders. `order` grows within a run. */
  readonly attempt?: { readonly run: string; readonly order: number };
  /** The nodes whose work folders the backup keeper has to remove. */
  readonly uncleanedIds?: readonly string[];
  readonly progress?: {
    readonly operationId: string;
    readonly step: string;
    readonly doneBytes: number;
    readonly totalBytes?: number;
    readonly elapsedMs: number;
  };
  /** What a step of a cluster of peers waits for. */
  readonly awaited?: { readonly operationId: string; readonly step: string; readonly text: string };
  readonly [work: `work ${string}`]: BackupProgressNote | null;
}

/** From the last listing of a second repository that has succeeded. */
export interface SecondReading {
  readonly restorableUntil: Readonly<Record<string, string>>;
  readonly listedAt: string;
}

/** How far the attempts at one step have come. Without it, the step starts again. */
export interface BackupProgressNote {
  /** Of the operation and the step. */
  readonly id: string;
  readonly failures: number;
  /** The work since the last failure. */
  readonly run?: {
    readonly key: string;
    /** What must stay the same for the work to be continued. */
    readonly basis: string;
    readonly startedAt: string;
    /** How long it had run when contact with its nodes was lost. */
    readonly cutOffAfterMs?: number;
    readonly results: Readonly<Record<string, { readonly value?: unknown }>>;
  };
}

export interface BackupReadings {
  read(clusterId: string): Promise<BackupReading>;
  /** Replaces the fields that are given. */
  write(clusterId: string, reading: BackupReading): Promise<void>;
}
