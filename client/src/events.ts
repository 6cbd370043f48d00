// Follows `GET /v1/events` across lost connections. EventSource cannot: it sends no token, and reports neither heartbeats nor the status of a refusal.
import { eventBlocks } from './event-blocks.js';
import { NoResponse, requestOf, stream, type Server } from './exchange.js';
import { HoldfastError, isTransient } from './holdfast-error.js';
import type { Schemas } from './routes.js';
import type { paths } from './schema.generated.js';
import { backoffMs, pause } from './time.js';

/** A stored event, named after its type, or a message that is not stored, such as `health` or `sample`. */
export type ServerEvent =
  | { readonly kind: 'fact'; readonly name: string; readonly data: Schemas['Fact'] }
  | { readonly kind: 'message'; readonly name: string; readonly data: unknown };

export interface EventOptions {
  /** Selects the events. `after` is the position to start after; by default the stream starts with the next event. */
  readonly query?: paths['/v1/events']['get']['parameters']['query'];
  /** Ends the iteration without an error. */
  readonly signal?: AbortSignal | undefined;
  /** False skips the events that occur while the connection is lost. */
  readonly resume?: boolean;
  /** Called for each connection, with the position after which it starts. */
  readonly onConnect?: (position: string) => void;
  /** Called for each connection that was lost or could not be made, before the next attempt. */
  readonly onDisconnect?: (error: HoldfastError) => void;
}

/** The API sends a heartbeat every 15 s. */
const SILENCE_MS_MAX = 20_000;

export async function* followEvents(server: Server, options: EventOptions): AsyncGenerator<ServerEvent, void> {
  const { query, signal, resume = true, onConnect, onDisconnect } = options;
  const isAborted = (): boolean => signal?.aborted === true;
  let after = query?.after;
  for (let failures = 1; !isAborted(); failures += 1) {
    let failure: HoldfastError = new NoResponse('broken', server.url, 'the stream of events ended', undefined);
    let isConnected = false;
    try {
      const call = { params: { query: { ...query, after } }, headers: { accept: 'text/event-stream' }, timeoutMs: SILENCE_MS_MAX, signal };
      for await (const { id, event: name, data } of eventBlocks(stream(server, requestOf(server, 'GET', '/v1/events', call)))) {
        if (isAborted()) return;
        after = id ?? after;
        if (name !== undefined) {
          yield { kind: id === undefined ? 'message' : 'fact', name, data: JSON.parse(data) as Schemas['Fact'] };
        } else if (!isConnected) {
          // The first block has no id if the event store is empty. The empty position is its beginning.
          [isConnected, failures, after] = [true, 1, after ?? ''];
          onConnect?.(after);
        }
      }
    } catch (error) {
      if (isAborted()) return;
      if (!(error instanceof HoldfastError && (isTransient(error) || error.status === 500))) throw error;
      failure = error;
    }
    if (!resume) after = undefined;
    onDisconnect?.(failure);
    await pause(Math.max(failure.retryAfterMs ?? 0, backoffMs(failures)), signal);
  }
}
