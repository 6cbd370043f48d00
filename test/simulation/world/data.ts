/** One entry of a log: a client's row or, with a key, a change of the catalogue. Its id is unique in the world. */
export interface Change {
  readonly id: number;
  readonly key?: string;
  /** Absent: the key is removed. */
  readonly value?: unknown;
  /** When a primary with replicas committed the row. */
  readonly at?: number;
}

/** While the catalogue has this key, clients cannot write: the fence of a migration or a live upgrade. */
export const CLOSED = 'closed';
/** A change of this key removes all earlier rows. */
export const TRUNCATED = 'truncated';

/** A data directory: all that is replicated, copied and backed up. */
export class Data {
  /** The catalogue, as far as the log has been read. */
  private readonly values = new Map<string, unknown>();
  private readCount = 0;

  /** @param log may only grow */
  constructor(readonly log: Change[] = []) {}

  /** The ids of the rows that clients wrote. */
  rows(): number[] {
    const kept = this.log.slice(this.log.findLastIndex(({ key }) => key === TRUNCATED) + 1);
    return kept.filter(({ key }) => key === undefined).map(({ id }) => id);
  }

  get<T>(key: string): T | undefined {
    for (; this.readCount < this.log.length; this.readCount += 1) {
      const change = this.log[this.readCount]!;
      if (change.key !== undefined) this.values.set(change.key, change.value);
    }
    return this.values.get(key) as T | undefined;
  }

  keys(prefix: string): string[] {
    const keys = new Set(this.log.flatMap(({ key }) => (key?.startsWith(prefix) === true ? [key] : [])));
    return [...keys].filter((key) => this.get(key) !== undefined);
  }

  copy(): Data {
    return new Data([...this.log]);
  }

  isPrefixOf(other: Data): boolean {
    return this.log.at(-1)?.id === other.log[this.log.length - 1]?.id;
  }

  /** Appends what `source` has beyond this log, which must be a prefix of it. */
  catchUpWith(source: Data): void {
    for (let at = this.log.length; at < source.log.length; at += 1) this.log.push(source.log[at]!);
  }
}
