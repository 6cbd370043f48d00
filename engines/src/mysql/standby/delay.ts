// A stopped node is one with an endless delay. The server remembers that across restarts, goes on receiving, and shows it to a probe.
import type { Replay } from '@holdfast/domain';

/** The delay of a node that has applied every commit before its `stopAt`. */
export const STOPPED_SECONDS = 1_000_000_001;
/** The delay of a node with a `stopAt` that it may not have reached. It applies only what the driver has compared with that time. */
export const PAUSED_SECONDS = 1_000_000_000;

/** @param present the delay that it has, if that was set for the same `stopAt` */
export const delayFor = ({ delayMs = 0, stopAt }: Replay = {}, present = 0): number =>
  stopAt === undefined ? Math.ceil(delayMs / 1000) : Math.max(present, PAUSED_SECONDS);

/** What the role of a standby's node records. */
export interface StandbyRole {
  /** It has applied no commit from this time or later. */
  readonly stopAt?: string | undefined;
  /** A digest of the address and password with which it connects. */
  readonly link?: string | undefined;
  /** The driver steers its applier through the relay log, so replication must not begin by itself after a restart. */
  readonly isSteered?: true | undefined;
  /** The number of transactions that it has at the end of a relay log that came from the archive. */
  readonly loaded?: number | undefined;
}
