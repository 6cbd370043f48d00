import { EventStoreUnavailable, type AppendResult, type EventStore } from '@holdfast/domain';

/** The real store, which fails once on demand. */
export class FlakyStore {
  /** `before`: nothing is written. `after`: it is written, and the answer is lost. */
  failNext: 'before' | 'after' | undefined;
  beforeNext: (() => Promise<void>) | undefined;
  readonly store: EventStore;

  constructor(real: EventStore) {
    this.store = new Proxy(real, {
      get: (target, name) => (name === 'append' ? (...args: Parameters<EventStore['append']>) => this.append(target, args) : bound(target, name)),
    });
  }

  private async append(real: EventStore, args: Parameters<EventStore['append']>): Promise<AppendResult> {
    const [moment, act] = [this.failNext, this.beforeNext];
    [this.failNext, this.beforeNext] = [undefined, undefined];
    await act?.();
    if (moment === 'before') throw new EventStoreUnavailable('The connection broke before the write.');
    const result = await real.append(...args);
    if (moment === 'after') throw new EventStoreUnavailable('The connection broke after the write.');
    return result;
  }
}

const bound = (target: EventStore, name: string | symbol): unknown => {
  const member: unknown = Reflect.get(target, name);
  return typeof member === 'function' ? (member.bind(target) as unknown) : member;
};
