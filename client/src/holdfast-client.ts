import { addressesIn, amongAddresses } from './addresses.js';
import { followEvents, type EventOptions, type ServerEvent } from './events.js';
import { malformed, requestOf, stream, type Server } from './exchange.js';
import { isOfMove, send, untilRead } from './retries.js';
import type { ArgumentsOf, Call, ItemOf, ListPath, PathWith, ResultOf, Schemas } from './routes.js';
import type { paths } from './schema.generated.js';
import { fetchTransport, type Transport } from './transport.js';
import { waitForOperation, type WaitOptions } from './waiting.js';

export interface ClientOptions {
  /** The server's address without `/v1`, such as `http://127.0.0.1:7400`. Separate several addresses of one installation with commas. */
  readonly url: string;
  /** Without one, a browser sends the cookie of its session. */
  readonly token?: string | undefined;
  /** By default the token's own project. */
  readonly project?: string | undefined;
  /** The time limit of one attempt. 60 s by default. */
  readonly timeoutMs?: number | undefined;
  /** How long to repeat a request while the API is unreachable or asks to wait. 30 s by default. */
  readonly retryMs?: number | undefined;
  /** How much longer to repeat it while another member of the control plane takes over. By default the same as `retryMs`. */
  readonly moveMs?: number | undefined;
  /** Replaces `fetch`. */
  readonly transport?: Transport | undefined;
}

/** A client of Holdfast's HTTP API. Each method returns the body of a successful response, or throws HoldfastError. */
export class HoldfastClient {
  /** A function, so that the token does not appear when the client is logged. */
  private readonly server: () => Server;

  constructor({ url, token, project, timeoutMs = 60_000, retryMs = 30_000, moveMs = retryMs, transport = fetchTransport }: ClientOptions) {
    const addresses = addressesIn(String(url));
    // The URL is not quoted, because it may hold a password.
    if (transport === fetchTransport && !addresses.every((address) => /^https?:\/\/[^/@,]+(?:\/|$)/i.test(address))) {
      throw malformed("The option url must be the server's address without a user or password, such as http://127.0.0.1:7400.");
    }
    const headers = {
      ...(token === undefined ? {} : { authorization: `Bearer ${token.trim()}` }),
      ...(project === undefined ? {} : { 'holdfast-project': project }),
    };
    const moveMsAfter: Server['moveMsAfter'] = (failure) => (isOfMove(failure, addresses.length > 1) ? moveMs : 0);
    const server = { url, headers, transport: amongAddresses(addresses, transport), timeoutMs, retryMs, moveMsAfter };
    this.server = () => server;
  }

  GET<Path extends PathWith<'get'>>(path: Path, ...[options]: ArgumentsOf<paths[Path]['get']>): Promise<ResultOf<paths[Path]['get']>> {
    return this.request('GET', path, options);
  }

  POST<Path extends PathWith<'post'>, Engine extends string = string>(
    path: Path,
    ...[options]: ArgumentsOf<paths[Path]['post'], Engine>
  ): Promise<ResultOf<paths[Path]['post']>> {
    return this.request('POST', path, options);
  }

  PUT<Path extends PathWith<'put'>>(path: Path, ...[options]: ArgumentsOf<paths[Path]['put']>): Promise<ResultOf<paths[Path]['put']>> {
    return this.request('PUT', path, options);
  }

  DELETE<Path extends PathWith<'delete'>>(path: Path, ...[options]: ArgumentsOf<paths[Path]['delete']>): Promise<ResultOf<paths[Path]['delete']>> {
    return this.request('DELETE', path, options);
  }

  /** For a route that is known only at run time. */
  async request<Result = unknown>(method: string, path: string, options: Call = {}): Promise<Result> {
    return (await send(this.server(), requestOf(this.server(), method, path, options))) as Result;
  }

  /** Yields all items of a list, and reads each page when it is needed. The query's `limit` is the size of a page. */
  async *list<Path extends ListPath>(path: Path, ...[options]: ArgumentsOf<paths[Path]['get']>): AsyncGenerator<ItemOf<paths[Path]['get']>, void> {
    const { params, ...rest } = (options ?? {}) as Call;
    let query = params?.query;
    for (;;) {
      const page = await this.request<{ items: ItemOf<paths[Path]['get']>[]; nextCursor?: string }>('GET', path, { ...rest, params: { ...params, query } });
      yield* page.items;
      if (page.nextCursor === undefined) return;
      query = { ...query, cursor: page.nextCursor };
    }
  }

  /** Yields a response that may be too large to hold. It is repeated only until its first bytes have arrived. */
  async *download<Path extends PathWith<'get'>>(path: Path, ...[options]: ArgumentsOf<paths[Path]['get']>): AsyncGenerator<Uint8Array, void> {
    const request = requestOf(this.server(), 'GET', path, options ?? {});
    const { first, chunks } = await untilRead(async () => {
      const chunks = stream(this.server(), request);
      return { first: await chunks.next(), chunks };
    }, request);
    try {
      if (first.done !== true) yield first.value;
      yield* chunks;
    } finally {
      await chunks.return();
    }
  }

  /**
   * Returns an operation once it has succeeded. If it fails, is undone or cancelled, or gets stuck, the error has it in `operation`.
   * @param operation the response that accepted it, or its id. Only with the response can it wait for a maintenance window.
   */
  waitFor(operation: Schemas['AcceptedOperation'] | string, options: WaitOptions = {}): Promise<Schemas['Operation']> {
    return waitForOperation(this.server(), operation, options);
  }

  /** Yields events until the loop or the signal ends it. It reconnects without limit, and misses or repeats no fact. Throws if the API refuses the stream. */
  events(options: EventOptions = {}): AsyncGenerator<ServerEvent, void> {
    return followEvents(this.server(), options);
  }
}
