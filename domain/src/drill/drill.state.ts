// What drills have measured. See docs/how-to/run-drills.md.
import { DRILL_OPERATIONS, type DrillKind } from '../grammar/terms.js';

export { DRILL_KINDS, DRILL_OPERATIONS, type DrillKind } from '../grammar/terms.js';

/** Whether the operation runs under the watcher's write probe. */
export const isProbedDrill = (kind: string | undefined): boolean => kind === DRILL_OPERATIONS.switchover || kind === DRILL_OPERATIONS.failover;

export interface MeasuredDrill extends Pick<DrillResult, 'isDirect'> {
  /** How long clients could not write, or how long the restore took. */
  readonly durationMs: number;
  readonly at: string;
  readonly operationId: string;
}

/** The last measurement of each kind. */
export type MeasuredDrills = Readonly<Partial<Record<DrillKind, MeasuredDrill>>>;

/** From one acknowledged write of the probe to the next. RFC 3339 UTC. */
export interface WriteGap {
  readonly from: string;
  readonly to: string;
}

/** A drill has either `durationMs` or `whyUnmeasured`. */
export interface DrillResult {
  readonly durationMs?: number;
  /** Their sum is `durationMs`. */
  readonly gaps?: readonly WriteGap[];
  /** An allowlist kept the probe from the endpoint, so it wrote to the recorded primary. */
  readonly isDirect?: true;
  /** Part of a sentence: `its probe was interrupted`. */
  readonly whyUnmeasured?: string;
  /** Of a restore. */
  readonly backupId?: string;
}

export interface DrillCompleted {
  type: 'DrillCompleted';
  data: { clusterId: string; drill: DrillKind } & DrillResult;
}

/** A drill that was not measured leaves the earlier measurement in place. */
export const withDrill = <C extends { readonly drills?: MeasuredDrills }>(
  cluster: C,
  { data: { drill, durationMs, isDirect } }: DrillCompleted,
  { at, operationId }: Pick<MeasuredDrill, 'at' | 'operationId'>,
): C =>
  durationMs === undefined ? cluster : { ...cluster, drills: { ...cluster.drills, [drill]: { durationMs, at, operationId, ...(isDirect && { isDirect }) } } };
