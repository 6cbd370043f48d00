import { AsyncLocalStorage } from 'node:async_hooks';

const realImmediate = setImmediate;
/** Node.js reports unhandled rejections and frees weak references only between turns of its own loop. */
const TIMERS_PER_TURN = 2_000;
/** Several times what the longest case needs. */
const TIMERS_MAX = 1_000_000;
export const START_MS = Date.parse('2030-01-07T09:00:00Z');

const current = new AsyncLocalStorage<Process>();

/** Owns the timers that its code sets. Every call to the outside begins with a timer, so a process whose timers do not fire does nothing. */
export class Process {
  /** Infinity once it has died. */
  pausedUntil = 0;

  constructor(readonly name: string) {}

  static current(): Process {
    return current.getStore() ?? OUTSIDE;
  }

  get isRunning(): boolean {
    return this.pausedUntil <= Date.now();
  }

  run<R>(work: () => R): R {
    return current.run(this, work);
  }
}

/** All that is not a worker. It never stops. */
export const OUTSIDE = new Process('outside');

export class Timer {
  readonly owner = Process.current();
  dueAt = 0;
  isCleared = false;

  constructor(
    readonly act: () => void,
    readonly everyMs?: number,
  ) {}

  unref(): this {
    return this;
  }
}

/** The virtual clock. It fires one timer at a time, and lets all promises settle before the next. */
export class Scheduler {
  now = START_MS;
  /** The next one is last. Timers of the same instant fire in the order in which they were set. */
  private timers: Timer[] = [];
  private failure: { readonly error: unknown } | undefined;

  set(timer: Timer, afterMs: number): Timer {
    if (!Number.isFinite(afterMs)) this.fail(new RangeError(`A timer was set to ${afterMs} ms.`));
    timer.dueAt = this.now + Math.max(0, Math.ceil(afterMs));
    let at = this.timers.length;
    for (; at > 0 && this.timers[at - 1]!.dueAt <= timer.dueAt; at -= 1) this.timers[at] = this.timers[at - 1]!;
    this.timers[at] = timer;
    return timer;
  }

  reset(timer: Timer, afterMs: number): Timer {
    this.timers = this.timers.filter((other) => other !== timer);
    return this.set(timer, afterMs);
  }

  /** Ends `run` with this error. */
  fail(error: unknown): void {
    this.failure ??= { error };
  }

  /** Advances the time until the work has ended. Whatever still waits then is abandoned. */
  async run(work: () => Promise<void>): Promise<void> {
    let isDone = false;
    work().then(() => (isDone = true), this.fail.bind(this));
    for (let count = 1; ; count += 1) {
      await new Promise((resolve) => process.nextTick(resolve));
      if (isDone || this.failure !== undefined || count % TIMERS_PER_TURN === 0) await new Promise((resolve) => realImmediate(resolve));
      if (this.failure !== undefined) throw this.failure.error;
      if (isDone) return;
      if (count > TIMERS_MAX) throw new Error('The simulation does not end.');
      if (count % 200 === 0) this.timers = this.timers.filter(({ isCleared }) => !isCleared);
      this.fireNext();
    }
  }

  private fireNext(): void {
    const timer = this.timers.pop();
    if (timer === undefined) throw new Error('The simulation waits, and no timer is set.');
    const { owner, everyMs } = timer;
    if (timer.isCleared || owner.pausedUntil === Infinity) return;
    this.now = timer.dueAt;
    if (owner.pausedUntil > this.now) return void this.set(timer, owner.pausedUntil - this.now);
    if (everyMs !== undefined) this.set(timer, everyMs);
    try {
      owner.run(timer.act);
    } catch (error) {
      this.fail(error);
    }
  }
}
