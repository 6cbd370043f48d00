import type { WriteProbeReading } from '../drill/write-probe.js';

/**
 * A node's condition as the watcher found it.
 * `closed`: a primary that was not stopped cleanly, and refuses clients until its data is compared with its replicas.
 * `replication-broken`: a reachable replica that receives or applies no changes. `wrong-role`: a writable replica or a read-only primary.
 * `lagging`: a replica or member that replicates, and is further behind than the cluster allows.
 * `not-serving`: reachable, but starting, out of connections, or blocked by its group or cluster. `unknown`: the watcher cannot tell.
 */
export type NodeCondition = 'healthy' | 'closed' | 'replication-broken' | 'wrong-role' | 'not-serving' | 'unreachable' | 'unknown' | 'lagging';

/** A logical replication slot as the watcher found it. */
export interface SlotReading {
  readonly name: string;
  /** The log that it retains, in whole percent of the amount at which it is lost. */
  readonly retainedPercent: number;
  /** The names of the replicas that would have it after their promotion. */
  readonly readyOn: readonly string[];
  /** A sentence, if its consumer has missed changes. */
  readonly whyLost?: string;
  /** A sentence, if it would not survive a failover although the engine and a replica allow that. */
  readonly whyUnprotected?: string;
  /** Only if no consumer has read it for a day. RFC 3339 UTC. */
  readonly unusedSince?: string;
}

/** What takes up a node's disk. */
export interface DiskContents {
  readonly dataBytes: number;
  readonly logBytes: number;
  /** Log that a replica has received and not yet applied, where the engine keeps that apart. It is not part of `logBytes`. */
  readonly relayBytes?: number;
  /** The preserved data of a former primary. */
  readonly keptBytes: number;
  /** The rest of the node's folder, such as the work files of backups. */
  readonly workBytes: number;
  /** What is outside the node's folder. */
  readonly otherBytes: number;
}

/** A node's disk as the watcher found it. */
export interface DiskReading {
  /** `freed`: it was full a moment ago, and the server has not answered since. */
  readonly fullness?: 'full' | 'freed';
  /** As last measured, which happens only while the disk fills. */
  readonly contents?: DiskContents;
  /** Sentences, if log that somebody needed was lately dropped to protect the disk. */
  readonly dropped?: string;
  /** Sentences with the remedy, if the server would read some of its data wrongly. */
  readonly misread?: string;
  /** The size of its file system, while it is due to grow automatically. */
  readonly outgrownBytes?: number;
}

/** What a peer says of its cluster. The fields are those of `PeerHealth`. */
export interface PeerReading {
  readonly data: 'complete' | 'degraded' | 'unavailable';
  readonly detail: string;
  readonly membersUp: number;
  readonly isLeader: boolean;
  readonly warnings: readonly string[];
}

/** How far a node of a standby has followed its source. */
export interface StandbyReading {
  /** It has all that the source wrote until a few seconds ago. */
  readonly isCurrent?: true;
  /** Otherwise, if that is known: it has received every commit until this time. RFC 3339 UTC. */
  readonly hasAllUntil?: string;
  /** It has reached the time at which it was told to stop. */
  readonly isStopped?: true;
  /** A digest of what a standby takes from the source besides the log. Absent while the source's primary does not answer. */
  readonly sourceVersion?: string;
}

export interface NodeFinding {
  readonly condition: NodeCondition;
  /** A sentence that begins with the node's name. For a healthy node: a warning, or empty. */
  readonly evidence: string;
  /** Unreachable nodes only: the machine responds, but no server is listening. */
  readonly isDown?: boolean;
  /** A primary that is down: its provider has proved that none of its processes is left, and that nothing will restart it. */
  readonly hasCrashed?: boolean;
  /** Last known log position. Absent for a healthy node, and if the engine does not count bytes (MySQL, MariaDB). */
  readonly logBytes?: number;
  /** The unreachable primary has stopped renewing its lease, so the endpoint's machine has lost contact with it too. */
  readonly isQuiet?: boolean;
  /** Unreachable nodes of a cluster whose endpoint is on nodes, and a standby's fenced ones: the machine answers nothing at all. */
  readonly isSilent?: boolean;
  /** Of the holder: sentences, if the floating address does not answer. */
  readonly addressProblem?: string;
  /** Of the primary: sentences, if the pool accepts no new clients. */
  readonly poolProblem?: string;
  /** Of a lost primary: the id of the operation whose lock its failover waits for. */
  readonly failoverWaitsFor?: string;
  /** On one node of a cluster, during a drill. */
  readonly writeProbe?: WriteProbeReading;
  /** An unreachable primary that still answers on open connections, so its replicas go on streaming. */
  readonly acceptsNobody?: boolean;
  /** The disk is nearly full, or full. */
  readonly isDiskShort?: boolean;
  readonly disk?: DiskReading;
  /** Parameters whose configured values are not in force until the server restarts. */
  readonly pendingRestart?: readonly string[];
  /** Of a primary with change data capture. Absent if it has none. */
  readonly slots?: readonly SlotReading[];
  /** Of a shard's primary by the facts: the servers have made it a replica. */
  readonly isDemoted?: boolean;
  /** Of a member that takes writes: it gets no messages from another, which the group does not expel. */
  readonly isPartlyCut?: true;
  /** Of a peer that has answered its last probe. A healthy reading lacks it while an operation has the server down. */
  readonly peer?: PeerReading;
  readonly standby?: StandbyReading;
}

/** A finding confirmed by several consecutive checks. */
export interface NodeReading extends NodeFinding {
  /** The id of a node or of the endpoint's machine. */
  readonly nodeId: string;
  /** When it was found first, RFC 3339 UTC. */
  readonly since: string;
}

/** Why the watcher began a failover. Part of `OperationAccepted`. */
export interface FailoverTrigger {
  readonly rule: 'server-down' | 'disk-full' | 'machine-silent' | 'no-answer' | 'shard-primary-lost' | 'shard-primary-demoted';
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
export type FencingMethod = 'server-stopped' | 'lease-expired' | 'machine-gone' | 'declared-off' | 'powered-off';

/** What a step of a failover found out. Part of the step's result, so that recording it takes no write of its own, or of `FailoverRefused`. */
export interface FailoverFindings {
  readonly readings?: readonly NodeReading[];
  readonly candidates?: readonly FailoverCandidate[];
  readonly fencing?: FencingMethod;
}
