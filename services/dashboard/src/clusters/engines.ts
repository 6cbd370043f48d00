import ENGINES from '../api/engines.generated.json';

/** The part of `PeersMode` in the domain that screens use. */
export interface PeersMode {
  readonly nodesMin: number;
  readonly keepsCopies: boolean;
  readonly refusals?: Readonly<Partial<Record<'add' | 'remove' | 'drain' | 'replace', string>>>;
}

interface EngineDescription {
  readonly title: string;
  readonly syncCommitSurvivesFailover: boolean;
  readonly countsLogBytes: boolean;
  readonly hasLocales: boolean;
  readonly hasDefaultUser: boolean;
  /** Absent if the engine has no standbys. */
  readonly standby?: string;
  /** Absent if no database can be migrated into the engine. */
  readonly protocol?: string;
  readonly peers?: {
    readonly modes: Readonly<Record<string, PeersMode | undefined>>;
    readonly memoryBytesMin: number;
    readonly needsBucket?: boolean;
    readonly hasIncrementalBackups?: boolean;
    readonly renewalRestarts?: boolean;
    readonly passwordRestarts?: number;
    readonly safeWrites: string;
    readonly restoreGives: string;
  };
}

/** What screens need of an engine's description. Undefined for an engine that this build does not know. */
export const describeEngine = (engine: string): EngineDescription | undefined => (ENGINES as Record<string, EngineDescription | undefined>)[engine];
