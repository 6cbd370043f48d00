import { setTimeout as delay } from 'node:timers/promises';
import {
  AccessDeniedError, CancelledError, DeadlineExceededError, EventStoreDBClient, NotLeaderError, StreamDeletedError, StreamNotFoundError, TimeoutError,
  UnavailableError, UnknownError, type AllStreamRecordedEvent, type ResolvedEvent, type StreamingRead,
} from '@eventstore/db-client';
import { EventStoreUnavailable, messageOf } from '@holdfast/domain';
import { ConfigurationError } from '../configuration/index.js';
import { NoAnswer, within } from '../networks/index.js';
import { allowTlsToAddresses } from '../networks/tls-addresses.js';

const RETRY_DELAY_MS = 100;
const COMMIT_PAUSE_MS_MIN = 5;
const KEEP_ALIVE_TIMEOUT_MS = 10_000;
const URL_PARTS = /^(?<scheme>esdb(?:\+discover)?):\/\/(?<login>[^:@/]+:[^:@]+@)?(?<hosts>[\w.-]+(?::\d+)?(?:,[\w.-]+(?::\d+)?)*)\/?(?:\?(?<query>[^@]*))?$/;
/** The client prints the whole URL, with its password, when it meets any other option. */
const OPTIONS = ['tls', 'tlsCAFile', 'userCertFile', 'userKeyFile', 'connectionName', 'keepAliveInterval', 'gossipTimeout', 'streamPrefix'];
const EXAMPLE = 'esdb://user:password@host:2113?tlsCAFile=ca.crt';

/** An event as the server returns it. */
export type StoredEvent = AllStreamRecordedEvent;
type BeginRead = (client: EventStoreDBClient, options: { requiresLeader: true }) => StreamingRead<ResolvedEvent>;

/** The server met an error while it read, such as one of its disk. Servers before version 24 say the same of an offset inside an event. */
export class ReadFailed extends EventStoreUnavailable {}

export const missingEvent = (stream: string, version: number): EventStoreUnavailable =>
  new EventStoreUnavailable(
    `KurrentDB does not return event ${version} of stream ${stream}. ` +
      'If this persists, the stream was deleted or truncated: remove $tb, $maxAge and $maxCount from its metadata.',
  );

/**
 * Calls to the leader of a KurrentDB cluster. Reads go there too, because a follower may lack a fact whose append was acknowledged.
 * The client's own reconnection is not used: it stays with a leader that hangs, and a failed discovery can end the process.
 */
export class Connection {
  /** Keeps this installation's streams apart from others on the server. */
  readonly streamPrefix: string;
  private readonly seeds: string[];
  private readonly urlOf: (host?: string) => string;
  private client: EventStoreDBClient;
  private isClosed = false;

  /** Throws ConfigurationError. Connects at the first call. */
  constructor(
    url: string,
    private readonly timeoutMs: number,
  ) {
    const { scheme, login = '', hosts, query = '' } = URL_PARTS.exec(url)?.groups ?? {};
    if (hosts === undefined) throw new ConfigurationError(`The KurrentDB URL is malformed. Use the form ${EXAMPLE}, and percent-encode special characters in the password.`);
    const given = [...new URLSearchParams(query)];
    const [unknown] = given.find(([name]) => !OPTIONS.includes(name)) ?? [];
    if (unknown !== undefined) throw new ConfigurationError(`The KurrentDB URL has the unknown option ${unknown}. Supported options: ${OPTIONS.join(', ')}.`);
    const { streamPrefix = 'holdfast', ...options } = Object.fromEntries([['maxDiscoverAttempts', '1'], ['gossipTimeout', '1'], ...given]) as Record<string, string>;
    if (!/^\w{1,64}$/.test(streamPrefix)) throw new ConfigurationError('streamPrefix in the KurrentDB URL must be 1 to 64 letters, digits or underscores.');
    const rest = Object.entries(options).map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&');
    this.streamPrefix = streamPrefix;
    this.seeds = hosts.split(',');
    this.urlOf = (host) => `${host === undefined ? scheme : 'esdb'}://${login}${host ?? hosts}?${rest}`;
    allowTlsToAddresses();
    this.client = createClient(this.urlOf());
  }

  /**
   * Runs `work`, which must be safe to repeat. Follows the leader, and retries for a quarter of the time limit.
   * Throws EventStoreUnavailable; an append may still have had its effect then.
   */
  async call<T>(work: (client: EventStoreDBClient, options: { requiresLeader: true; deadline: number }, late: AbortSignal) => Promise<T>): Promise<T> {
    const start = performance.now();
    for (let attempt = 1; ; attempt += 1) {
      const { client } = this;
      const deadline = Math.max(1, Math.round(this.timeoutMs - (performance.now() - start)));
      const late = new AbortController();
      try {
        if (this.isClosed) throw new Error('The connection to KurrentDB was closed.');
        return await within(deadline, work(client, { requiresLeader: true, deadline }, late.signal));
      } catch (error) {
        if (error instanceof NoAnswer) late.abort();
        if (error instanceof AccessDeniedError) throw this.unavailable(`refuses the user (${error.message}). Check the user and password in its URL, and that the user may read $all.`);
        if (!isTransient(error)) throw this.explained(error);
        this.reconnect(client, error, attempt);
        if (/certificate|altnames/i.test(error.message)) throw this.unavailable(`has a certificate that is not accepted (${error.message}). Check tlsCAFile and the host name in its URL.`);
        if (attempt > 2 && performance.now() - start > this.timeoutMs / 4) throw this.unavailable(`cannot be reached (${error.message}). Check that it runs and has a leader.`);
        if (error instanceof NoAnswer || error instanceof DeadlineExceededError) throw this.unavailable(`cannot be reached (no answer within ${this.timeoutMs} ms).`);
        if (attempt > 1) await delay(RETRY_DELAY_MS);
      }
    }
  }

  /** Returns the events of a read; none if the stream does not exist. */
  async read(begin: BeginRead): Promise<StoredEvent[]> {
    return (await this.readAtLeast(Infinity, begin)).events;
  }

  /** Like `read`, but once it has `countMin` events and has used half of its time, it returns those that it has. */
  readAtLeast(countMin: number, begin: BeginRead): Promise<{ events: StoredEvent[]; isComplete: boolean }> {
    return this.call(async (client, options, late) => {
      const halfTime = performance.now() + options.deadline / 2;
      const reading = begin(client, options);
      // The client sets no deadline on reads. A read that never began has nothing to cancel.
      const cancel = (): Promise<void> => reading.cancel().catch(() => undefined);
      late.addEventListener('abort', () => void cancel());
      const events: StoredEvent[] = [];
      try {
        for await (const { event } of reading) {
          if (events.push(event as StoredEvent) < countMin || performance.now() < halfTime) continue;
          await cancel();
          return { events, isComplete: false };
        }
      } catch (error) {
        if (!(error instanceof StreamNotFoundError)) throw error;
      }
      return { events, isComplete: true };
    });
  }

  close(): void {
    this.isClosed = true;
    closeChannel(this.client);
  }

  /** A failed discovery does not say why it failed, so a seed is then asked directly. */
  private reconnect(failed: EventStoreDBClient, error: Error, attempt: number): void {
    if (failed !== this.client || this.isClosed) return;
    const seed = error.message.startsWith('Failed to discover') ? this.seeds[attempt % this.seeds.length] : undefined;
    this.client = createClient(this.urlOf(error instanceof NotLeaderError ? `${error.leader.address}:${error.leader.port}` : seed));
    closeChannel(failed);
  }

  private explained(error: unknown): unknown {
    if (error instanceof StreamDeletedError) return this.unavailable(`has permanently deleted stream ${error.streamName}. See docs/how-to/recover-from-a-disaster.md.`);
    const isReadError = error instanceof UnknownError && /Read(?:All|Stream)Result: Error/.test(error.message);
    return isReadError ? this.unavailable(`failed to read its events (${error.message}). Check its log and its disk.`, ReadFailed) : error;
  }

  /**
   * Returns a function to await each time the server has refused a version for an event that cannot be read yet: it checks versions against events
   * that are still being replicated. The function pauses, and returns false once the time limit has passed.
   */
  awaitingCommit(): () => Promise<boolean> {
    const start = performance.now();
    return async () => {
      const waitedMs = performance.now() - start;
      await delay(Math.min(Math.max(waitedMs, COMMIT_PAUSE_MS_MIN), RETRY_DELAY_MS));
      return waitedMs < this.timeoutMs;
    };
  }

  unavailable(problem: string, Kind = EventStoreUnavailable): EventStoreUnavailable {
    return new Kind(`The event store, KurrentDB at ${this.seeds.join(',')}, ${problem}`);
  }
}

let clientsCreated = 0;

/** Without `supports`, each append is a call of its own, with its own deadline and its own answer from a node that does not lead. */
const createClient = (url: string): EventStoreDBClient => {
  // gRPC shares a connection between clients with equal options. A new client would inherit a dead one, or a backoff of up to two minutes.
  clientsCreated += 1;
  const unshared = `${url}&keepAliveTimeout=${KEEP_ALIVE_TIMEOUT_MS + (clientsCreated % 1_000)}`;
  try {
    return Object.assign(EventStoreDBClient.connectionString(unshared), { handleError: async () => undefined, supports: async () => false });
  } catch (error) {
    // The client's messages about syntax quote the password.
    const problem = messageOf(error).includes('esdb') ? 'an option has an invalid value.' : messageOf(error);
    throw new ConfigurationError(`The KurrentDB URL cannot be used: ${problem} Example: ${EXAMPLE}`);
  }
};

/** Calls in progress go on. `dispose` would cancel them, and the client reports a cancelled read as complete. */
const closeChannel = (client: EventStoreDBClient): void => {
  const opening = (client as unknown as { getChannel(): Promise<{ close(): void }> }).getChannel();
  // Calls that wait for the channel begin first: an append on a closed one would end the process. After a failed discovery there is none.
  opening.then((channel) => setImmediate(() => channel.close())).catch(() => undefined);
};

const isTransient = (error: unknown): error is Error =>
  [NotLeaderError, UnavailableError, TimeoutError, DeadlineExceededError, CancelledError, NoAnswer].some((kind) => error instanceof kind) ||
  (error instanceof UnknownError && /No leader info|RST_STREAM/.test(error.message)) ||
  /^Failed to discover|^Channel has been shut down/.test(messageOf(error));
