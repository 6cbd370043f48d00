import type { CloudTime } from './cloud-access.js';

export interface RateLimit {
  /** A bucket refills evenly, in `periodMs` from empty to full. In a window, each request counts for `periodMs`. */
  readonly kind: 'bucket' | 'window';
  readonly requests: number;
  readonly periodMs: number;
  /** So many are kept for urgent requests. */
  readonly reserve: number;
}

/** What the vendor says is left of a limit. This includes the requests of other processes. */
export interface RateReport {
  readonly remaining: number;
  /** Nothing is refilled before this time. */
  readonly refillsAt?: number;
}

/** Few, so that an urgent request finds no queue in the network either. */
const IN_FLIGHT_MAX = 8;
const TICK_MS = 100;

interface Meter {
  readonly reserve: number;
  free(now: number): number;
  count(now: number): void;
}

const bucketMeter = ({ requests, periodMs, reserve }: RateLimit): Meter => {
  const refillMs = periodMs / requests;
  let fullAt = 0;
  return {
    reserve,
    free: (now) => requests - Math.max(0, fullAt - now) / refillMs,
    count: (now) => void (fullAt = Math.max(fullAt, now) + refillMs),
  };
};

const windowMeter = ({ requests, periodMs, reserve }: RateLimit): Meter => {
  const ends: number[] = [];
  return {
    reserve,
    free: (now) => {
      while ((ends[0] ?? now) < now) ends.shift();
      return requests - ends.length;
    },
    count: (now) => void ends.push(now + periodMs),
  };
};

interface Waiter {
  resolve(): void;
  reject(error: Error): void;
}

/** Keeps requests within a vendor's rate limits. Urgent ones pass the queue, and only they may use the reserve. */
export class RequestBudget {
  private readonly meters: readonly Meter[];
  private readonly urgent: Waiter[] = [];
  private readonly ordinary: Waiter[] = [];
  private inFlight = 0;
  private isTicking = false;
  private reported = { spare: Infinity, probeAt: 0 };

  /** @param limits the first is the one that the vendor reports on */
  constructor(
    private readonly time: CloudTime,
    private readonly limits: readonly [RateLimit, ...RateLimit[]],
  ) {
    this.meters = limits.map((limit) => (limit.kind === 'bucket' ? bucketMeter(limit) : windowMeter(limit)));
  }

  /** Sends one request in its turn. It counts from its answer on, since the vendor may have seen it that late. */
  async spend<T>(isUrgent: boolean, send: () => Promise<T>): Promise<T> {
    await new Promise<void>((resolve, reject) => {
      (isUrgent ? this.urgent : this.ordinary).push({ resolve, reject });
      this.admit();
    });
    try {
      return await send();
    } finally {
      for (const meter of this.meters) meter.count(this.time.now());
      this.inFlight -= 1;
      this.admit();
    }
  }

  /** When only the reserve is left, ordinary requests wait until more should be there. Then one goes alone, and brings the next report. */
  follow({ remaining, refillsAt = 0 }: RateReport): void {
    const [{ requests, periodMs, reserve }] = this.limits;
    const spare = remaining - reserve;
    this.reported = { spare, probeAt: Math.max(refillsAt, this.time.now() + ((1 - spare) * periodMs) / requests) };
  }

  /** Fails the ordinary requests in the queue, so that they do not run into the same timeout one after another. */
  dismiss(error: Error): void {
    for (const waiter of this.ordinary.splice(0)) waiter.reject(error);
  }

  private hasRoom(isUrgent: boolean): boolean {
    const now = this.time.now();
    if (this.meters.some((meter) => meter.free(now) - this.inFlight < 1 + (isUrgent ? 0 : meter.reserve))) return false;
    return isUrgent || this.inFlight < Math.min(IN_FLIGHT_MAX, this.reported.spare) || (this.inFlight === 0 && now >= this.reported.probeAt);
  }

  private admit(): void {
    for (const queue of [this.urgent, this.ordinary]) {
      while (queue.length > 0 && this.hasRoom(queue === this.urgent)) {
        this.inFlight += 1;
        queue.shift()?.resolve();
      }
    }
    const waitsForTime = this.urgent.length > 0 || (this.ordinary.length > 0 && this.inFlight < IN_FLIGHT_MAX);
    if (this.isTicking || !waitsForTime) return;
    this.isTicking = true;
    void this.time.sleep(TICK_MS).then(() => {
      this.isTicking = false;
      this.admit();
    });
  }
}
