// A standby is a cluster whose nodes replicate the primary of another, its source. See docs/decisions/0190-standby-clusters.md.

/** When a standby's nodes apply what they receive. */
export interface Replay {
  /** A commit is applied only this long after it was made. */
  readonly delayMs?: number;
  /** Every commit before this time is applied without delay, and no later one. RFC 3339 UTC. */
  readonly stopAt?: string;
}

/** What a driver is told of a node whose cluster is a standby. */
export interface InStandby {
  /** See `StandbyDriver`. */
  readonly standby?: Replay;
  /** Where the source's nodes reach it. They are not in its private network. */
  readonly addressForSource?: string;
}

export interface Standby extends Replay {
  /** That cluster may have become a standby itself since. */
  readonly sourceId: string;
  readonly sourceName: string;
  /** Its source is synchronous, and so will it be once it takes over. Until then its `replication` is `async`. */
  readonly isSync?: true;
  /** From which its source's primary connects to send a copy. The standby admits them besides its allowlist. */
  readonly sourceAddresses?: readonly string[];
  /** A digest of what it last took from the source besides the log. */
  readonly followed?: string;
  /** From a switch of sites until the former primary is a replica. That node must not be started as it is. */
  readonly former?: { readonly primaryId: string; readonly until: string };
  /** The nodes that have not followed since that switch. They may have, or still receive, commits of the former primary. */
  readonly unfollowedIds?: readonly string[];
  /** With `stopAt`: the nodes that were stopped in time. */
  readonly stoppedIds?: readonly string[];
  /** The switch that made it a standby. */
  readonly switchId?: string;
}

/** A standby as its source knows it. */
export interface LinkedStandby {
  readonly id: string;
  readonly name: string;
  readonly nodeNames: readonly string[];
  /** From which its nodes connect. The source admits them besides its allowlist. */
  readonly addresses: readonly string[];
}
