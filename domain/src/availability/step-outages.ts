// The outages that an operation's journal shows.
import type { OperationAcceptedData } from '../cluster/cluster.events.js';
import { ENDPOINT_REPLACEMENT, endsCluster, FAILOVER, REPAIR } from '../cluster/cluster.state.js';
import { TAKING_OVER } from '../grammar/terms.js';
import type { RecordedFact } from '../kernel/fact.js';
import type { OperationEvent } from '../operation/operation.state.js';
import { isMeantForWrites } from './obstacle.js';
import { referenceTo, type Outage } from './outage.js';

const REMEDIES: readonly string[] = [FAILOVER, ENDPOINT_REPLACEMENT, REPAIR];

/** An operation that has steps during which clients cannot write. */
export interface PausingOperation {
  readonly operationId: string;
  readonly kind: string;
  /** The names of those steps. */
  readonly pausing: readonly string[];
  /** Those of them after which clients can write again. */
  readonly resuming: readonly string[];
  readonly end?: RecordedFact;
}

/** Undefined for an operation that keeps no client from writing. */
export const pausingOperationOf = ({ operationId, kind, plan: { steps }, cluster }: OperationAcceptedData): PausingOperation | undefined => {
  if (endsCluster(kind) || (cluster !== undefined && !isMeantForWrites(cluster) && !TAKING_OVER.includes(kind))) return undefined;
  // The first step of a failover may find that the primary still serves.
  const pauses = steps.map(({ writes }, at) => writes !== 'possible' && (kind !== FAILOVER || at > 0));
  const pausing = steps.filter((_, at) => pauses[at]).map(({ name }) => name);
  const resuming = steps.filter((_, at) => pauses[at] === true && pauses[at + 1] !== true).map(({ name }) => name);
  return pausing.length === 0 ? undefined : { operationId, kind, pausing, resuming };
};

/** A pause lasts from its first step until its last one is done, its first one is undone, or the operation ends. */
export const stepOutages = ({ operationId, kind, pausing, resuming, end }: PausingOperation, journal: readonly RecordedFact<OperationEvent>[]): Outage[] => {
  const between = (from: RecordedFact, to: RecordedFact | undefined): Outage => ({
    fromMs: Date.parse(from.at),
    toMs: to === undefined ? Infinity : Date.parse(to.at),
    cause: `Clients waited for ${kind}.`,
    isPlanned: !REMEDIES.includes(kind),
    source: 'steps',
    operationIds: [operationId],
    events: (to === undefined ? [from] : [from, to]).map(referenceTo),
  });
  const outages: Outage[] = [];
  let open: { readonly fact: RecordedFact; readonly step: string } | undefined;
  for (const [at, fact] of journal.entries()) {
    const { type, data } = fact;
    if (!('step' in data) || !pausing.includes(data.step)) continue;
    if (type === 'StepStarted') open ??= { fact, step: data.step };
    // No event tells when an undo begins, so that of an earlier pause counts from the event before it.
    if (type === 'StepUndone' && open === undefined) outages.push(between(journal[at - 1] as RecordedFact, fact));
    const isResumed = (type === 'StepCompleted' || type === 'StepSkipped') && resuming.includes(data.step);
    if (open === undefined || !(isResumed || (type === 'StepUndone' && data.step === open.step))) continue;
    outages.push(between(open.fact, fact));
    open = undefined;
  }
  return open === undefined ? outages : [...outages, between(open.fact, end)];
};
