import {
  DuplicateFact,
  POSITION_START,
  VersionConflict,
  type AppendResult,
  type EventStore,
  type ExpectedVersion,
  type FactPage,
  type NewFact,
  type Position,
  type ReadAllOptions,
  type RecordedFact,
  type StateFold,
  type StreamState,
  type SubscribeOptions,
} from '@holdfast/domain';
import { toJsonb } from '../../../infra/src/event-store-support/index.js';

const BOUNDS = /^Operation(Accepted|Succeeded|Failed|Cancelled|Undone)$/;

export class MemoryEventStore implements EventStore {
  /** Called with each new fact, once its whole append is stored. */
  readonly listeners = new Set<(fact: RecordedFact) => void>();
  readonly all: RecordedFact[] = [];
  private readonly streams = new Map<string, RecordedFact[]>();
  private readonly byId = new Map<string, RecordedFact>();
  private readonly bounds = new Map<string, RecordedFact[]>();
  private readonly states = new Map<string, StreamState<unknown>>();

  async append(stream: string, expected: ExpectedVersion, facts: readonly NewFact[]): Promise<AppendResult> {
    if (new Set(facts.map(({ id }) => id)).size < facts.length) throw new DuplicateFact(stream);
    const known = facts.flatMap(({ id }) => this.byId.get(id) ?? []);
    if (known.length > 0) {
      if (known.length < facts.length || known.some((fact) => fact.stream !== stream)) throw new DuplicateFact(stream);
      return resultOf(known, true);
    }
    const own = this.factsOf(stream);
    if (expected !== 'any' && (expected === 'no-stream' ? -1 : expected) !== own.length - 1) throw new VersionConflict(stream, expected);
    this.streams.set(stream, own);
    for (const fact of JSON.parse(toJsonb(facts)) as NewFact[]) {
      const recorded = { ...fact, stream, version: own.length, position: String(this.all.length + 1).padStart(10, '0'), at: new Date().toISOString() };
      own.push(recorded);
      this.all.push(recorded);
      this.byId.set(fact.id, recorded);
      const { operationId } = fact.data as { operationId: string };
      if (BOUNDS.test(fact.type)) this.bounds.set(operationId, [...this.boundsOf(operationId), recorded]);
    }
    for (const fact of own.slice(-facts.length)) for (const listener of this.listeners) listener(fact);
    return resultOf(own, false);
  }

  factsOf(stream: string): RecordedFact[] {
    return this.streams.get(stream) ?? [];
  }

  boundsOf(operationId: string): RecordedFact[] {
    return this.bounds.get(operationId) ?? [];
  }

  stateOf<S>(stream: string, fold: StateFold<S>): StreamState<S> | undefined {
    const key = `${fold.name}/${fold.shape}/${stream}`;
    const before = this.states.get(key) as StreamState<S> | undefined;
    const state = folded(fold, this.factsOf(stream).slice((before?.last.version ?? -1) + 1), before);
    if (state !== undefined) this.states.set(key, state);
    return state;
  }

  async readStream(stream: string, { fromVersion = 0, limit = Infinity } = {}): Promise<RecordedFact[]> {
    return this.factsOf(stream).slice(fromVersion, fromVersion + limit);
  }

  async readState<S>(stream: string, fold: StateFold<S>, { at }: { at?: Date } = {}): Promise<StreamState<S> | undefined> {
    if (at === undefined) return this.stateOf(stream, fold);
    const until = this.factsOf(stream).filter((fact) => fact.at <= at.toISOString());
    return folded(fold, until);
  }

  async readStates<S>(prefix: string, fold: StateFold<S>, isWanted: (stream: string) => boolean = () => true): Promise<ReadonlyMap<string, S>> {
    return new Map((await this.listStreams(prefix)).filter(isWanted).map((stream) => [stream, this.stateOf(stream, fold)!.state]));
  }

  async readOperationBounds(operationId: string): Promise<RecordedFact[]> {
    return this.boundsOf(operationId);
  }

  async listStreams(prefix: string): Promise<string[]> {
    return [...this.streams.keys()].filter((stream) => stream.startsWith(prefix)).sort();
  }

  async readAll({ after, limit, types, streamPrefix = '' }: ReadAllOptions): Promise<FactPage> {
    const wanted = this.all.slice(Number(after)).filter(({ type, stream }) => stream.startsWith(streamPrefix) && (types?.includes(type) ?? true));
    return { facts: wanted.slice(0, limit), next: (wanted[limit - 1] ?? this.all.at(-1))?.position ?? after };
  }

  async *subscribe({ signal, batchSize = 500, after, ...filter }: SubscribeOptions): AsyncIterable<FactPage> {
    let wake = (): void => undefined;
    const listener = (): void => wake();
    this.listeners.add(listener);
    signal.addEventListener('abort', listener);
    try {
      for (let position = after; !signal.aborted;) {
        if (Number(position) === this.all.length) await new Promise<void>((resolve) => (wake = resolve));
        const page = await this.readAll({ ...filter, after: position, limit: batchSize });
        position = page.next;
        if (!signal.aborted) yield page;
      }
    } finally {
      this.listeners.delete(listener);
    }
  }

  async head(): Promise<Position> {
    return this.all.at(-1)?.position ?? POSITION_START;
  }

  async now(): Promise<Date> {
    return new Date();
  }

  async close(): Promise<void> {
    this.listeners.clear();
  }
}

const resultOf = (facts: readonly RecordedFact[], deduplicated: boolean): AppendResult => {
  const { version, position } = facts.at(-1)!;
  return { version, position, deduplicated };
};

const folded = <S>(fold: StateFold<S>, facts: readonly RecordedFact[], before?: StreamState<S>): StreamState<S> | undefined => {
  if (facts.length === 0) return before;
  const { id, version, position, at } = facts.at(-1)!;
  const state = facts.reduce((sum, fact) => fold.evolve(sum, fact), before === undefined ? fold.initial : before.state);
  return { state, beganAt: before?.beganAt ?? facts[0]!.at, last: { id, version, position, at } };
};
