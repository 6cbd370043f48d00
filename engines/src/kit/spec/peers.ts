import type { EngineCapabilities, EngineTraits, MigrationTraits, PeerChange, PeersMode } from '@holdfast/domain';

/** The traits that concern primaries and their logs, for engines that have none. */
export const WITHOUT_PRIMARY = {
  syncCommitSurvivesFailover: false,
  countsLogBytes: false,
  backupsTakeLocks: false,
  hasLocales: false,
  mixesEncryption: false,
  hasDefaultUser: false,
  fencing: 'stop',
  switchoverPauseMs: 0,
} as const satisfies Partial<EngineTraits>;

/** For a mode in which no node votes, or has a copy of another's data. */
export const WITHOUT_COPIES: PeersMode = { nodesMin: 1, hasVoters: false, keepsCopies: false };

/** @param why a sentence that says why the engine has only one node */
export const refusalsOfOneNode = (why: string): Readonly<Record<PeerChange, string>> => ({
  add: `${why} Resize that node instead.`,
  remove: `${why} Delete the cluster instead.`,
  drain: `${why} To move its data, clone the cluster.`,
  replace: `${why} No other has its data, so restore a backup instead.`,
});

export const noMigration = (refusal: string): MigrationTraits => ({
  refusal,
  hasTables: false,
  copiesFiles: false,
  isFenceReplicated: false,
  wayBackTrustsSource: false,
});

/** Both values describe a primary's commits, so peers offer neither. `traits.peers.safeWrites` says which of their writes are safe. */
export const NO_REPLICATION_CHOICE: EngineCapabilities['replication'] = { async: 'not-in-engine', sync: 'not-in-engine' };
