// What a KurrentDB cluster stores, and its rules for appending, as its documentation and version 26 of the server have them.
import { randomUUID } from 'node:crypto';
import { EventEmitter } from 'node:events';

export interface ProposedEvent {
  readonly id: string;
  readonly type: string;
  readonly contentType: string;
  readonly data: Uint8Array;
  readonly metadata: Uint8Array;
}

export interface LoggedEvent extends ProposedEvent {
  readonly stream: string;
  readonly revision: number;
  /** The offset of its record in the log. Each event of an append has its own, as commit and as prepare position. */
  readonly offset: number;
  readonly createdMs: number;
}

export type Expected = number | 'any' | 'exists';
/** A repeat is answered like the first append, with its last event. */
export type Outcome = { readonly last: LoggedEvent | undefined } | { readonly current: number };

const RECORD_HEADER_BYTES = 94;

export const sizeOf = ({ type, data, metadata }: ProposedEvent): number => data.length + metadata.length + 2 * type.length;

/** The committed events of a cluster. Emits `event` for each new one. */
export class KurrentDbLog extends EventEmitter<{ event: [LoggedEvent] }> {
  events: LoggedEvent[] = [];
  /** The offset of the next record. */
  end = 0;
  private streams = new Map<string, LoggedEvent[]>();
  /** Appends without an exact revision are recognised as repeats only from this cache. */
  private readonly recent = new Map<string, LoggedEvent>();
  private scavenged: number[] = [];
  /** `$tb` of each stream: reads of the stream leave out earlier revisions, and `$all` keeps them. Infinity after a soft delete. */
  readonly truncatedBefore = new Map<string, number>();
  /** Streams after a hard delete. */
  readonly tombstoned = new Set<string>();

  /** A new server is not empty. */
  constructor() {
    super();
    this.setMaxListeners(0);
    this.note('$$$scavenges', '$metadata', '{"$maxAge":2592000}');
    this.note('$user-admin', '$UserCreated', '{"loginName":"admin"}');
    this.note('$users', '$User', 'admin');
  }

  stream(name: string): readonly LoggedEvent[] {
    return this.streams.get(name) ?? [];
  }

  /** @param expected -1 for a stream that must not exist */
  append(stream: string, expected: Expected, events: readonly ProposedEvent[]): Outcome {
    const stored = this.stream(stream);
    const current = stored.length - 1;
    if (expected === 'exists' && current < 0) return { current };
    const isExact = typeof expected === 'number';
    const before = events.map(({ id }, index) => (isExact ? stored[expected + 1 + index] : this.recent.get(id))).map((found, index) => (found?.id === events[index]?.id && found?.stream === stream ? found : undefined));
    // Only the first id decides whether it is a repeat. Ids in other streams, or at other revisions, are not looked at.
    if (before[0] !== undefined) return before.includes(undefined) ? { current } : { last: before.at(-1) };
    const isSoftDeleted = this.truncatedBefore.get(stream) === Infinity;
    if (isExact && expected !== current && !(isSoftDeleted && expected === -1)) return { current };
    // An append reopens a soft-deleted stream, without its earlier events.
    if (isSoftDeleted) this.truncatedBefore.set(stream, current + 1);
    const written = events.map((event) => this.write(stream, event));
    // The system projection $by_category links each event into the stream of its name's part before the first hyphen.
    if (!stream.startsWith('$') && stream.includes('-')) for (const { revision } of written) this.note(`$ce-${stream.split('-')[0]}`, '$>', `${revision}@${stream}`);
    return { last: written.at(-1) };
  }

  /** Returns undefined for an offset inside a record. Nothing lies beyond the end, and that is no error. */
  from(offset: number): readonly LoggedEvent[] | undefined {
    const index = this.events.findLastIndex((event) => event.offset < offset) + 1;
    const isValid = offset >= this.end || this.events[index]?.offset === offset || this.scavenged.includes(offset);
    return isValid ? this.events.slice(index) : undefined;
  }

  /** Writes an event of the server itself, or of another application. */
  note(stream: string, type: string, text: string): void {
    this.write(stream, { id: randomUUID(), type, contentType: text.startsWith('{') ? 'application/json' : 'application/octet-stream', data: Buffer.from(text), metadata: Buffer.alloc(0) });
  }

  emptyCache(): void {
    this.recent.clear();
  }

  /** Removes the events of the server's own streams from `$all`. Other events keep their offsets. */
  scavenge(): void {
    this.scavenged.push(...this.events.filter(({ stream }) => stream.startsWith('$')).map(({ offset }) => offset));
    this.events = this.events.filter(({ stream }) => !stream.startsWith('$'));
  }

  /** Goes back to a backup that was taken when the log ended here. New events get the offsets of lost ones. */
  restore(end: number): void {
    this.events = this.events.filter(({ offset }) => offset < end);
    this.streams = new Map([...this.streams].map(([name, events]) => [name, events.filter(({ offset }) => offset < end)]));
    this.scavenged = this.scavenged.filter((offset) => offset < end);
    this.end = end;
    this.emptyCache();
  }

  private write(stream: string, proposed: ProposedEvent): LoggedEvent {
    const stored = this.streams.get(stream) ?? [];
    const event = { ...proposed, stream, revision: stored.length, offset: this.end, createdMs: Date.now() };
    this.end += RECORD_HEADER_BYTES + stream.length + sizeOf(proposed);
    stored.push(event);
    this.streams.set(stream, stored);
    this.events.push(event);
    this.recent.set(event.id, event);
    this.emit('event', event);
    return event;
  }
}
