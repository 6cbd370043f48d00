import { decideRecord, EMPTY_JOURNAL, evolveJournal, foldCluster, type ClusterEvent, type OperationEvent, type OperationJournal } from '@holdfast/domain';
import type { RoutingChange, ShardOrder, SignedAnswer, StepContext } from '@holdfast/workflows/contracts';
import { ApplicationFailure } from '@temporalio/common';

/** One activity call as a test reads it. */
export interface Call {
  readonly step: string;
  /** Such as `cloneReplica(n4, n1)`. */
  readonly text: string;
  /** Place among all calls of its step, from 1; a call that is tried again counts anew. */
  readonly nth: number;
  /** Whether it was made by an undo. */
  readonly undoes: boolean;
  readonly fencingToken: number | undefined;
  /** Calls that had begun and not ended when this one began. */
  readonly beside: readonly Call[];
}

type DataOf = { [E in OperationEvent as E['type']]: E['data'] };

export type Entry =
  { readonly stream: 'operation'; readonly key: string; readonly event: OperationEvent } | { readonly stream: 'cluster'; readonly event: ClusterEvent };

/** What a fake activity does instead of nothing: throws, waits, answers. */
export type Behaviour = (call: Call) => Promise<unknown> | undefined;

/** The world of one operation: what was called, what was written, in which order. */
export class FakeOperation {
  readonly calls: Call[] = [];
  /** Both streams in the order they were written. */
  readonly log: Entry[] = [];
  behaviour: Behaviour = () => undefined;
  /** When a worker last watched the cluster. */
  watched: { readonly msAgo?: number } = {};
  /** Called before anything is written; throws as an event store that is away. */
  beforeWrite: (types: readonly string[]) => void = () => undefined;
  private readonly keys = new Set<string>();
  private readonly running = new Set<Call>();

  constructor(
    readonly operationId: string,
    private readonly history: readonly ClusterEvent[],
  ) {}

  /** As if an earlier run had written it. */
  seed(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.log.push(entry);
      if (entry.stream === 'operation') this.keys.add(entry.key);
    }
  }

  get journal(): OperationEvent[] {
    return this.log.flatMap((entry) => (entry.stream === 'operation' ? [entry.event] : []));
  }

  get clusterEvents(): ClusterEvent[] {
    return this.log.flatMap((entry) => (entry.stream === 'cluster' ? [entry.event] : []));
  }

  get end(): ClusterEvent | undefined {
    return this.clusterEvents.find((event) => /^Operation(?:Succeeded|Failed|Cancelled|Undone)$/.test(event.type));
  }

  private get isUndoing(): boolean {
    return this.log.some((entry) => entry.stream === 'operation' && entry.event.type === 'UndoStarted');
  }

  /** The data of all facts of a type, in order. */
  of<T extends OperationEvent['type']>(type: T): DataOf[T][] {
    return this.journal.filter((event) => event.type === type).map((event) => event.data as DataOf[T]);
  }

  async call(context: StepContext, name: string, args: readonly unknown[]): Promise<unknown> {
    const nth = this.calls.filter((call) => call.step === context.step).length + 1;
    const call: Call = { step: context.step, text: `${context.aside ? 'aside.' : ''}${name}(${args.filter((arg) => arg !== undefined).map(argumentText).join(', ')})`, nth, undoes: this.isUndoing, fencingToken: context.fencingToken, beside: [...this.running] };
    this.calls.push(call);
    this.running.add(call);
    try {
      return await this.behaviour(call);
    } finally {
      this.running.delete(call);
    }
  }

  append(entries: readonly { key: string; event: OperationEvent }[]): void {
    this.beforeWrite(entries.map((entry) => entry.event.type));
    for (const { key, event } of entries) {
      if (this.keys.has(key)) continue;
      this.keys.add(key);
      this.log.push({ stream: 'operation', key, event });
    }
  }

  appendAfter(afterKey: string, entries: readonly { key: string; event: OperationEvent }[]): boolean {
    if ([...this.keys].at(-1) !== afterKey) return false;
    this.append(entries);
    return true;
  }

  /** Whether the operation still has the cluster's lock. */
  holdsLock = true;

  raiseFencingToken({ operationId, clusterId, step }: StepContext, above: number): void {
    if (!this.holdsLock) throw ApplicationFailure.nonRetryable('The operation does not hold the lock.', 'lock-not-held');
    this.append([{ key: `fencing/${above}`, event: { type: 'FencingTokenRaised', data: { operationId, clusterId, step, above } } }]);
  }

  /** Through the domain's own rule, so that a runbook that records what may not be recorded fails here too. */
  record(events: readonly ClusterEvent[]): void {
    this.beforeWrite(events.map((event) => event.type));
    for (const event of events) {
      const decision = decideRecord(foldCluster([...this.history, ...this.clusterEvents]), this.operationId, event);
      if (!decision.accepted) throw ApplicationFailure.nonRetryable(decision.refusal.detail, decision.refusal.code);
      for (const accepted of decision.events) this.log.push({ stream: 'cluster', event: accepted });
    }
  }
}

/** Node ids without the cluster's; facts by their names; changes of a routing in words. */
const argumentText = (arg: unknown): string => {
  if (typeof arg === 'string') return arg.replace(/^.*-(n\d+)$/, '$1');
  if (typeof arg === 'number') return String(arg);
  if (Array.isArray(arg)) return arg.map((item: unknown) => itemText(item)).join(' ');
  const { writesTo, without, ...others } = arg as RoutingChange;
  return [
    ...(writesTo === undefined ? [] : [`writes to ${argumentText(writesTo)}`]),
    ...(without === undefined ? [] : [`without ${argumentText([...without])}`]),
    ...(Object.keys(others).length === 0 ? [] : [JSON.stringify(others)]),
  ].join(', ');
};

/** A node, a fact by its name, or a shard as its primary and, in brackets, its replicas. */
const itemText = (item: unknown): string => {
  if (typeof item !== 'object' || item === null) return argumentText(item);
  if (!('primaryId' in item)) return (item as ClusterEvent).type;
  const { primaryId, replicaIds } = item as ShardOrder;
  return `${argumentText(primaryId)}(${argumentText(replicaIds)})`;
};

export const journalOf = (entries: readonly Entry[]): OperationJournal => entries.reduce((journal, entry) => (entry.stream === 'operation' ? evolveJournal(journal, entry.event) : journal), EMPTY_JOURNAL);

/** Steps in the order in which they were begun, each once. */
export const begun = (world: FakeOperation): string[] => [...new Set(world.of('StepStarted').map((data) => data.step))];
export const undone = (world: FakeOperation): string[] => world.of('StepUndone').map((data) => data.step);
export const callsOf = (world: FakeOperation, step: string): string[] => world.calls.filter((call) => call.step === step).map((call) => call.text);
export const endData = (world: FakeOperation): Record<string, unknown> => ({ ...(world.end as ClusterEvent).data });

/** The signature that the fake API makes; the real one is tested where it is made. */
export const VALID_SIGNATURE = 'signed by the API';

export const verifyFake = (context: StepContext, { answer, signature }: SignedAnswer): void => {
  if (signature !== VALID_SIGNATURE || answer.operationId !== context.operationId) {
    throw ApplicationFailure.nonRetryable('The answer is not signed by the API for this operation.', 'answer-not-signed');
  }
};
