import type { NodeReading } from './node-reading.js';

/** Why the watcher began a failover. Part of `OperationAccepted`. */
export interface FailoverTrigger {
  readonly rule: 'server-down' | 'machine-silent' | 'no-answer' | 'shard-primary-lost';
  /** How long the rule waits for the primary. */
  readonly afterMs: number;
  readonly readings: readonly NodeReading[];
}

/** A replica as a failover found it. */
export interface FailoverCandidate {
  readonly nodeId: string;
  readonly verdict: 'most-advanced' | 'already-primary' | 'not-ahead' | 'answers' | 'stopped-following' | 'differs' | 'server-silent' | 'machine-silent';
  /** What it has applied. */
  readonly position?: string;
  /** What it has received. Absent where the engine does not count bytes. */
  readonly logBytes?: number;
}

/** What keeps the old primary from accepting writes. */
export type FencingMethod = 'server-stopped' | 'lease-expired' | 'machine-gone' | 'declared-off';

/** What a step of a failover found out. Part of the step's result, so that recording it takes no write of its own, or of `FailoverRefused`. */
export interface FailoverFindings {
  readonly readings?: readonly NodeReading[];
  readonly candidates?: readonly FailoverCandidate[];
  readonly fencing?: FencingMethod;
}
