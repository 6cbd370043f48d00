// Wakes subscribers when facts are appended. Notifications are only hints: subscribers also poll.
import type { Position, SubscribeOptions } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';

const CHANNEL = 'holdfast_facts';
/** NOTIFY takes a global lock at commit, so one is sent for many appends to avoid serializing them. */
const NOTIFY_EVERY_MS = 10;
/** A NOTIFY is a transaction of its own, and a hint is not worth waiting for the disk: that would cost as much as an append. */
const NOTIFY = { name: 'notify', text: `select set_config('synchronous_commit', 'off', true), pg_notify('${CHANNEL}', $1)` };
/** PostgreSQL refuses payloads of 8000 bytes. */
const PAYLOAD_BYTES_MAX = 7_900;
/** Polling interval, in case a notification is lost. */
export const POLL_MS = 200;
/** The first pause while an open transaction hides an announced fact. It doubles up to POLL_MS. */
const RETRY_MS_MIN = 5;

/** One append. A payload is a list of these in JSON. An empty payload, which earlier releases always send, wakes every subscriber. */
export interface Appended {
  readonly stream: string;
  readonly types: readonly string[];
  /** Of its last fact. */
  readonly position: Position;
}

/** Notifies subscribers after a commit: immediately, then at most once per NOTIFY_EVERY_MS. */
export class Announcer {
  private pause: NodeJS.Timeout | undefined;
  private waiting: (Appended | undefined)[] = [];

  constructor(private readonly pool: Pool) {}

  /** @param appended undefined if it is not known what was appended */
  announce(appended?: Appended): void {
    this.waiting.push(appended);
    if (this.pause === undefined) this.send();
  }

  stop(): void {
    clearTimeout(this.pause);
    this.pause = undefined;
  }

  private send(): void {
    const payload = JSON.stringify(this.waiting);
    const isTold = !this.waiting.includes(undefined) && Buffer.byteLength(payload) <= PAYLOAD_BYTES_MAX;
    this.waiting = [];
    // A lost notification delays subscribers by at most POLL_MS.
    this.pool.query({ ...NOTIFY, values: [isTold ? payload : ''] }).catch(() => undefined);
    this.pause = setTimeout(() => {
      this.pause = undefined;
      if (this.waiting.length > 0) this.send();
    }, NOTIFY_EVERY_MS);
  }
}

/** Tells one subscriber when to read again. Reconnects silently. */
export class WakeUp {
  private client: PoolClient | undefined;
  /** Whether something unknown was appended since the last wait. */
  private isDue = false;
  /** An unknown append may be hidden by another one, whose notification must then wake the subscriber too. */
  private wasLastUnknown = false;
  /** The position of the newest announced append that the subscriber wants. */
  private announced: Position | undefined;
  private retryMs = 0;
  private onHint: (() => void) | undefined;

  constructor(
    private readonly pool: Pool,
    private readonly filter: Pick<SubscribeOptions, 'types' | 'streamPrefix'>,
    private readonly signal: AbortSignal,
  ) {
    signal.addEventListener('abort', () => this.onHint?.(), { once: true });
  }

  /** Returns when a wanted fact may lie after this position, and after POLL_MS at the latest. */
  async wait(reached: Position): Promise<void> {
    await this.listen();
    const isBehind = (): boolean => this.announced !== undefined && this.announced > reached;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, isBehind() ? this.retryMs : POLL_MS);
      this.onHint = () => {
        if (!this.isDue && !this.signal.aborted && !(isBehind() && this.retryMs === 0)) return;
        clearTimeout(timer);
        resolve();
      };
      this.onHint();
    });
    this.onHint = undefined;
    this.isDue = false;
    this.retryMs = Math.min(Math.max(2 * this.retryMs, RETRY_MS_MIN), POLL_MS);
  }

  close(): void {
    this.client?.release(true);
    this.client = undefined;
  }

  private note(payload: string): void {
    const { types, streamPrefix = '' } = this.filter;
    this.isDue ||= this.wasLastUnknown;
    this.wasLastUnknown = false;
    try {
      for (const each of JSON.parse(payload) as Appended[]) {
        if (!each.stream.startsWith(streamPrefix) || types?.some((type) => each.types.includes(type)) === false) continue;
        if (this.announced === undefined || each.position > this.announced) this.announced = each.position;
        this.retryMs = 0;
      }
    } catch {
      // Empty, or in the format of another release.
      this.isDue = true;
      this.wasLastUnknown = true;
    }
    this.onHint?.();
  }

  private async listen(): Promise<void> {
    if (this.client !== undefined || this.signal.aborted) return;
    try {
      const client = await this.pool.connect();
      const forget = (): void => {
        if (this.client === client) this.close();
      };
      client.on('notification', ({ payload = '' }) => this.note(payload));
      client.on('error', forget);
      client.on('end', forget);
      this.client = client;
      await client.query(`listen ${CHANNEL}`);
    } catch {
      this.close(); // Polling goes on without hints until a connection can be had.
    }
  }
}
