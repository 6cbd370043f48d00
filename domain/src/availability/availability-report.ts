// The report for auditors. It is computed from the events on request, so it covers any period, also one before it existed.
import type { BackupEvent, Proof } from '../backup/backups.events.js';
import { backupsStream } from '../backup/backups.state.js';
import { clusterStream, type ClusterEvent } from '../cluster/cluster.events.js';
import { OPERATION_OUTCOMES, type OperationOutcome } from '../cluster/cluster.state.js';
import { DRILL_KINDS, DRILL_OPERATIONS, type DrillCompleted, type DrillKind, type DrillResult } from '../drill/drill.state.js';
import { healthStream, type HealthEvent } from '../health/node-health.js';
import type { RecordedFact } from '../kernel/fact.js';
import { operationStream, type OperationEvent } from '../operation/operation.state.js';
import type { EventStore } from '../ports/event-store.js';
import { distinctOutages, referenceTo, type EventReference, type Outage, type Period } from './outage.js';
import { StateOutages } from './state-outages.js';
import { pausingOperationOf, stepOutages, type PausingOperation } from './step-outages.js';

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

export interface AvailabilityReport {
  /** The part of the requested period in which the cluster was deployed. It may be empty. */
  readonly period: Period;
  readonly outages: readonly Outage[];
  readonly restores: readonly ReportedRestore[];
  readonly drills: readonly ReportedDrill[];
}

type Reader = Pick<EventStore, 'readStream'>;

/** Streams are read in pages, so that the events of years need not be in memory at once. */
const PAGE = 500;

/** @param asked must not end in the future */
export const reportAvailability = async (store: Reader, clusterId: string, asked: Period): Promise<AvailabilityReport> => {
  const health: RecordedFact<HealthEvent>[] = [];
  for await (const fact of factsOf<HealthEvent>(store, healthStream(clusterId), Infinity)) health.push(fact);
  const history = new History(new StateOutages(health), asked);
  for await (const fact of factsOf<ClusterEvent>(store, clusterStream(clusterId), asked.toMs)) history.add(fact);
  const found = history.states.until(asked.toMs);
  for (const operation of history.pausing.values()) {
    found.push(...stepOutages(operation, (await store.readStream(operationStream(operation.operationId))) as RecordedFact<OperationEvent>[]));
  }
  const restores: ReportedRestore[] = [];
  for await (const fact of factsOf<BackupEvent>(store, backupsStream(clusterId), asked.toMs)) {
    if (Date.parse(fact.at) >= asked.fromMs) restores.push(...restoreIn(fact));
  }
  const { period, drills, results } = history;
  return { period, outages: distinctOutages(withMeasured(found, [...results.values()]), period), restores, drills };
};

async function* factsOf<E extends ClusterEvent | HealthEvent | BackupEvent>(store: Reader, stream: string, beforeMs: number): AsyncGenerator<RecordedFact<E>> {
  for (let fromVersion = 0, isFull = true; isFull; fromVersion += PAGE) {
    const facts = await store.readStream(stream, { fromVersion, limit: PAGE });
    const earlier = facts.filter(({ at }) => Date.parse(at) < beforeMs);
    yield* earlier as RecordedFact<E>[];
    isFull = earlier.length === PAGE;
  }
}

/** What the report needs of a cluster's own stream. */
class History {
  readonly pausing = new Map<string, PausingOperation>();
  /** By operation. */
  readonly results = new Map<string, RecordedFact<DrillCompleted>>();
  readonly drills: ReportedDrill[] = [];
  private deployedMs = Infinity;
  private deletedMs = Infinity;

  constructor(
    readonly states: StateOutages,
    private readonly asked: Period,
  ) {}

  get period(): Period {
    const fromMs = Math.min(Math.max(this.asked.fromMs, this.deployedMs), this.asked.toMs);
    return { fromMs, toMs: Math.max(fromMs, Math.min(this.asked.toMs, this.deletedMs)) };
  }

  add(fact: RecordedFact<ClusterEvent>): void {
    this.states.add(fact);
    const event = fact as ClusterEvent;
    if (event.type === 'ClusterDeployed') this.deployedMs = Date.parse(fact.at);
    if (event.type === 'ClusterDeleted') this.deletedMs = Date.parse(fact.at);
    if (event.type === 'DrillCompleted') this.results.set(fact.meta.correlationId, fact as RecordedFact<DrillCompleted>);
    const pausing = event.type === 'OperationAccepted' ? pausingOperationOf(event.data) : undefined;
    if (pausing !== undefined) this.pausing.set(pausing.operationId, pausing);
    if (event.type in OPERATION_OUTCOMES) this.addEnd(fact, event as End);
  }

  private addEnd(end: RecordedFact, { type, data }: End): void {
    const { operationId, kind } = data;
    if (Date.parse(end.at) < this.asked.fromMs) return void this.pausing.delete(operationId);
    const pausing = this.pausing.get(operationId);
    if (pausing !== undefined) this.pausing.set(operationId, { ...pausing, end });
    const drill = DRILL_KINDS.find((each) => DRILL_OPERATIONS[each] === kind);
    if (drill === undefined) return;
    const result = this.results.get(operationId);
    const { durationMs, isDirect, whyUnmeasured } = { ...result?.data };
    const problem = type === 'OperationFailed' ? data.problem.message : whyUnmeasured && `It was not measured: ${whyUnmeasured}.`;
    const events = (result === undefined ? [end] : [result, end]).map(referenceTo);
    const measured = { ...(durationMs !== undefined && { durationMs }), ...(isDirect && { isDirect }) };
    this.drills.push({ drill, operationId, outcome: OPERATION_OUTCOMES[type], at: end.at, ...measured, problem, events });
  }
}

type End = Extract<ClusterEvent, { type: keyof typeof OPERATION_OUTCOMES }>;

/** What a probe has measured replaces what its drill's steps suggest. One that bypassed the endpoint has missed its part, so it only adds to them. */
const withMeasured = (outages: readonly Outage[], results: readonly RecordedFact<DrillCompleted>[]): Outage[] => {
  const measured = results.flatMap((fact) =>
    (fact.data.gaps ?? []).map(({ from, to }): Outage => ({
      ...{ fromMs: Date.parse(from), toMs: Date.parse(to), cause: `A ${fact.data.drill} drill paused writes.`, isPlanned: true, source: 'probe' as const },
      operationIds: [fact.meta.correlationId],
      events: [referenceTo(fact)],
    })),
  );
  const probed = new Set(results.filter(({ data }) => data.gaps !== undefined && !data.isDirect).map(({ meta }) => meta.correlationId));
  return [...measured, ...outages.filter(({ isPlanned, operationIds }) => !isPlanned || !operationIds.some((id) => probed.has(id)))];
};

const restoreIn = (fact: RecordedFact<BackupEvent>): ReportedRestore[] => {
  const { type, data } = fact as BackupEvent;
  if (type !== 'BackupVerified' && type !== 'BackupCopyVerified') return [];
  const { outcome, at, durationMs } = data.proof;
  const about = { backupId: data.backupId, fromSecond: type === 'BackupCopyVerified', operationId: fact.meta.correlationId };
  return [{ ...about, outcome, at, durationMs, events: [referenceTo(fact)] }];
};
