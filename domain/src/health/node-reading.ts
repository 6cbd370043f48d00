/**
 * What the watcher says of a node.
 * `closed`: a primary that was not stopped cleanly, and serves nobody until its data is compared with that of its replicas.
 * `replication-broken`: a replica that answers and receives or applies no changes. `wrong-role`: it takes writes and should not, or the
 * reverse. `not-serving`: it answers, and is starting, is full, or is not let serve by its group or cluster. `unknown`: the watcher cannot tell.
 */
export type NodeCondition = 'healthy' | 'closed' | 'replication-broken' | 'wrong-role' | 'not-serving' | 'unreachable' | 'unknown';

export interface NodeFinding {
  readonly condition: NodeCondition;
  /** A sentence that begins with the node's name. Of a healthy node, what will soon keep clients out; mostly empty. */
  readonly evidence: string;
  /** Of an unreachable one: its machine answers, and no server listens there. */
  readonly isDown?: boolean;
  /** How much log it had when it was last asked. Absent for a healthy one, and where the engine does not count bytes (MySQL, MariaDB). */
  readonly logBytes?: number;
  /** Of an unreachable primary that serves only during leases: it has stopped to ask for them, so its machine is silent for the endpoint's, too. */
  readonly isQuiet?: boolean;
  /** Of a healthy one: its disk is nearly full. */
  readonly isDiskShort?: boolean;
  /** Of a shard's primary by the facts: the servers have made it a replica. */
  readonly isDemoted?: boolean;
}

/** A finding that was made on several looks in a row. */
export interface NodeReading extends NodeFinding {
  /** Or that of the endpoint's machine. */
  readonly nodeId: string;
  /** When it was found first, RFC 3339 UTC. */
  readonly since: string;
}

/** Why the watcher began a failover. Part of `OperationAccepted`. */
export interface FailoverTrigger {
  readonly rule: 'server-down' | 'machine-silent' | 'no-answer' | 'shard-primary-lost' | 'shard-primary-demoted';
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
