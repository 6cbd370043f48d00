import type { Replay, Told } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** How a standby comes to take writes. `lostSince` is the loss that the plan of a forced switch has stated, and empty if that is unknown. */
export type TakeOver = { readonly how: 'planned' | 'detached' } | { readonly how: 'forced'; readonly lostSince: string };

/** Ends the operation as failed although it has passed its point of no return. */
export interface MayFail {
  readonly failsWith?: { readonly code: string; readonly message: string };
}

/** The context's cluster is the standby. These calls also act on its source, whose lock they do not hold. */
export interface StandbyActivities {
  /** Makes itself known to the source, and copies the source's CA, passwords and settings. */
  joinSource(context: StepContext): Promise<void>;
  /** Lets the source drop the log that it retains for these nodes. If it cannot be reached, that is a notice. */
  releaseSource(context: StepContext, sourceId: string, nodeNames: readonly string[]): Promise<Told>;
  /** Needs no machine. @param isLogRetained a repair of the source then releases it */
  leaveSource(context: StepContext, sourceId: string, isLogRetained: boolean): Promise<void>;
  /** Stops every server that takes writes, and gives the read-write address another node if its own is lost. Needs no source. */
  fenceSite(context: StepContext): Promise<Told>;
  /** Takes over what has changed at the source, and makes every node follow its primary. What fails is a notice: a takeover may be waiting for the lock. */
  followSource(context: StepContext): Promise<Told>;
  /** Fails if no node can stop in time. */
  setReplay(context: StepContext, replay: Replay): Promise<Told>;

  /** Returns the node that is to take the writes. Before a planned switch, it also shortens the pause. */
  prepareTakeOver(context: StepContext, takeOver: TakeOver): Promise<{ readonly nodeId: string }>;
  /** Holds the source, ends its writes, and waits until the node has all of them. */
  fenceSourceSite(context: StepContext, nodeId: string): Promise<void>;
  /** Undoes `fenceSourceSite`, unless a failover or a repair has taken the source over. */
  unfenceSource(context: StepContext): Promise<Told>;
  /** Records that the standby has the writes. Fails if another has been first. */
  recordTakeOver(context: StepContext, nodeId: string, takeOver: TakeOver): Promise<MayFail>;
  /** Stops the former source if it can be reached at once. Otherwise its watcher does so later. */
  stopFormerSource(context: StepContext, sourceId: string): Promise<Told>;
  /** Gets the nodes ready for `promoteSuccessor`. Fails if the writes were taken back, or a person fails over from the node. @param replay as it was */
  finishReplay(context: StepContext, nodeId: string, replay: Replay): Promise<MayFail>;
  /** Takes the DNS name from the former source, and points it at this cluster. Tells the other standbys of their new source. */
  moveSiteName(context: StepContext, sourceId: string): Promise<Told>;
}
