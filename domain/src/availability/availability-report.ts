// The report for auditors. It is computed from the events on request, so it covers any period, also one before it existed.
import type { BackupEvent, Proof } from '../backup/backups.events.js';
import { BACKUPS_FOLD, backupsStream } from '../backup/backups.state.js';
import { clusterStream, type ClusterEvent } from '../cluster/cluster.events.js';
import { OPERATION_OUTCOMES, type OperationOutcome } from '../cluster/cluster.state.js';
import { DRILL_KINDS, DRILL_OPERATIONS, type DrillKind, type DrillResult } from '../drill/drill.state.js';
import { DAY_MS } from '../grammar/quantities.js';
import { healthStream, type HealthEvent } from '../health/node-health.js';
import type { DomainEvent, RecordedFact } from '../kernel/fact.js';
import { operationStream, type OperationEvent } from '../operation/operation.state.js';
import type { EventStore, StateFold } from '../ports/event-store.js';
import { CONTROL_PLANE_STREAM, type ControlPlaneRecovered } from '../ports/provider.js';
import { cutTo, distinctOutages, referenceTo, type EventReference, type Outage, type Period } from './outage.js';
import { FAULTS_FOLD, PAST_FOLD, type Faults, type Measurement, type Past } from './past.js';
import { StateOutages } from './state-outages.js';
import { stepOutages, type PausingOperation } from './step-outages.js';

/** A backup that was restored in a sandbox, by a drill or a verification. */
export interface ReportedRestore extends Pick<Proof, 'outcome' | 'at' | 'durationMs'> {
  readonly backupId: string;
  readonly fromSecond: boolean;
  readonly operationId: string;
  readonly events: readonly EventReference[];
}

export interface ReportedDrill extends Pick<DrillResult, 'durationMs' | 'isDirect'> {
  readonly drill: DrillKind;
  readonly operationId: string;
  readonly outcome: Exclude<OperationOutcome, 'running'>;
  readonly at: string;
  /** Why it has failed, or was not measured. */
  readonly problem?: string | undefined;
  readonly events: readonly EventReference[];
}

/** A time whose events were lost, because Holdfast was recovered from an earlier backup. */
export interface UnknownTime extends Period {
  readonly events: readonly EventReference[];
}

export interface AvailabilityReport {
  /** The part of the requested period in which the cluster was deployed. It may be empty. */
  readonly period: Period;
  /** Parts of the period. They overlap neither each other nor an outage. */
  readonly unknown: readonly UnknownTime[];
  readonly outages: readonly Outage[];
  readonly restores: readonly ReportedRestore[];
  readonly drills: readonly ReportedDrill[];
}

type Reader = Pick<EventStore, 'readStream' | 'readState'>;

/** Streams are read in pages, so that the events of years need not be in memory at once. */
const PAGE = 500;

/** The watcher records a condition only once it has lasted, or an operation no longer explains it. That takes far less than this. */
const RECORDED_LATE_MS_MAX = DAY_MS;

/** @param asked must not end in the future */
export const reportAvailability = async (store: Reader, clusterId: string, asked: Period): Promise<AvailabilityReport> => {
  const { past, outages, ended } = await readHistory(store, clusterId, asked);
  for (const operation of [...ended.pausing, ...past.pausing]) {
    outages.push(...stepOutages(operation, (await store.readStream(operationStream(operation.operationId))) as RecordedFact<OperationEvent>[]));
  }
  const restores: ReportedRestore[] = [];
  const backups = await readPeriod<BackupEvent, unknown>(store, backupsStream(clusterId), BACKUPS_FOLD, asked);
  for await (const fact of backups.facts) restores.push(...restoreIn(fact));
  const period = deployedPart(asked, past);
  const unknown = cutTo(period, await readUnknownTimes(store));
  const measured = withMeasured(outages, [...ended.measurements, ...past.measurements]);
  return { period, unknown, outages: distinctOutages(measured, period, unknown), restores, drills: ended.drills };
};

const deployedPart = (asked: Period, { deployedMs = Infinity, deletedMs = Infinity }: Past): Period => {
  const fromMs = Math.min(Math.max(asked.fromMs, deployedMs), asked.toMs);
  return { fromMs, toMs: Math.max(fromMs, Math.min(asked.toMs, deletedMs)) };
};

/** Returns a stream's state just before the period, and its events within it. */
const readPeriod = async <E extends DomainEvent, S>(
  store: Reader,
  stream: string,
  fold: StateFold<S>,
  { fromMs, toMs }: Period,
): Promise<{ before: S; facts: AsyncIterable<RecordedFact<E>> }> => {
  const known = await store.readState(stream, fold, { at: new Date(fromMs - 1) });
  return { before: known?.state ?? fold.initial, facts: factsOf<E>(store, stream, (known?.last.version ?? -1) + 1, toMs) };
};

async function* factsOf<E extends DomainEvent>(store: Reader, stream: string, firstVersion: number, beforeMs: number): AsyncGenerator<RecordedFact<E>> {
  for (let fromVersion = firstVersion, isFull = true; isFull; fromVersion += PAGE) {
    const facts = await store.readStream(stream, { fromVersion, limit: PAGE });
    const earlier = facts.filter(({ at }) => Date.parse(at) < beforeMs);
    yield* earlier as RecordedFact<E>[];
    isFull = earlier.length === PAGE;
  }
}

/** Follows the cluster and the health of its nodes through the period. `past` is the state at its end. */
const readHistory = async (store: Reader, clusterId: string, asked: Period): Promise<{ past: Past; outages: Outage[]; ended: EndedOperations }> => {
  const health = await readPeriod<HealthEvent, Faults>(store, healthStream(clusterId), FAULTS_FOLD, { ...asked, toMs: asked.toMs + RECORDED_LATE_MS_MAX });
  const { before, facts } = await readPeriod<ClusterEvent, Past>(store, clusterStream(clusterId), PAST_FOLD, asked);
  const changes: RecordedFact<HealthEvent>[] = [];
  for await (const fact of health.facts) changes.push(fact);
  const [states, ended] = [new StateOutages(asked.fromMs, before, health.before, changes), new EndedOperations()];
  let past = before;
  for await (const fact of facts) {
    if (fact.type in OPERATION_OUTCOMES) ended.add(fact, past);
    past = PAST_FOLD.evolve(past, fact);
    states.add(fact, past);
  }
  return { past, outages: states.until(asked.toMs), ended };
};

/** A takeover that was repeated names the same backup again. */
const readUnknownTimes = async (store: Reader): Promise<UnknownTime[]> => {
  const recoveries = (await store.readStream(CONTROL_PLANE_STREAM)) as RecordedFact<ControlPlaneRecovered>[];
  return recoveries.map((fact, index) => ({
    fromMs: Math.max(Date.parse(fact.data.backupAt), Date.parse(recoveries[index - 1]?.at ?? fact.data.backupAt)),
    toMs: Date.parse(fact.at),
    events: [referenceTo(fact)],
  }));
};

type End = Extract<ClusterEvent, { type: keyof typeof OPERATION_OUTCOMES }>;

/** What the report needs of the operations that have ended in its period. */
class EndedOperations {
  readonly pausing: PausingOperation[] = [];
  readonly measurements: Measurement[] = [];
  readonly drills: ReportedDrill[] = [];

  add(end: RecordedFact, before: Past): void {
    const { type, data } = end as unknown as End;
    const { operationId, kind } = data;
    const pausing = before.pausing.find((each) => each.operationId === operationId);
    if (pausing !== undefined) this.pausing.push({ ...pausing, end });
    const drill = DRILL_KINDS.find((each) => DRILL_OPERATIONS[each] === kind);
    if (drill === undefined) return;
    const result = before.measurements.findLast((each) => each.operationId === operationId);
    if (result !== undefined) this.measurements.push(result);
    const { durationMs, isDirect, whyUnmeasured } = { ...result };
    const problem = type === 'OperationFailed' ? data.problem.message : whyUnmeasured && `It was not measured: ${whyUnmeasured}.`;
    const events = [result?.event ?? [], referenceTo(end)].flat();
    const measured = { ...(durationMs !== undefined && { durationMs }), ...(isDirect && { isDirect }) };
    this.drills.push({ drill, operationId, outcome: OPERATION_OUTCOMES[type], at: end.at, ...measured, problem, events });
  }
}

/** What a probe has measured replaces what its drill's steps suggest. One that bypassed the endpoint has missed its part, so it only adds to them. */
const withMeasured = (outages: readonly Outage[], measurements: readonly Measurement[]): Outage[] => {
  const measured = measurements.flatMap(({ drill, gaps = [], operationId, event }) =>
    gaps.map(({ from, to }): Outage => ({
      ...{ fromMs: Date.parse(from), toMs: Date.parse(to), cause: `A ${drill} drill paused writes.`, isPlanned: true, source: 'probe' as const },
      operationIds: [operationId],
      events: [event],
    })),
  );
  const probed = new Set(measurements.filter(({ gaps, isDirect }) => gaps !== undefined && !isDirect).map(({ operationId }) => operationId));
  return [...measured, ...outages.filter(({ isPlanned, operationIds }) => !isPlanned || !operationIds.some((id) => probed.has(id)))];
};

const restoreIn = (fact: RecordedFact<BackupEvent>): ReportedRestore[] => {
  const { type, data } = fact as BackupEvent;
  if (type !== 'BackupVerified' && type !== 'BackupCopyVerified') return [];
  const { outcome, at, durationMs } = data.proof;
  const about = { backupId: data.backupId, fromSecond: type === 'BackupCopyVerified', operationId: fact.meta.correlationId };
  return [{ ...about, outcome, at, durationMs, events: [referenceTo(fact)] }];
};
