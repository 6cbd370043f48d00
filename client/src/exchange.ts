// One attempt at a request: its address, its time limit, and its response or failure.
import { addressesIn } from './addresses.js';
import { HoldfastError, type Problem } from './holdfast-error.js';
import type { Call } from './routes.js';
import { TimeLimit } from './time.js';
import type { Transport } from './transport.js';

export interface Server {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly transport: Transport;
  readonly timeoutMs: number;
  readonly retryMs: number;
  /** How much longer than `retryMs` a request is repeated after this failure. */
  readonly moveMsAfter: (failure: HoldfastError) => number;
}

export interface HttpRequest extends Pick<Server, 'moveMsAfter'> {
  readonly method: string;
  /** With the query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
  readonly timeoutMs: number;
  readonly retryMs: number;
  readonly signal: AbortSignal | undefined;
}

type HttpResponse = Awaited<ReturnType<Transport>>;

/** Fills in a route such as `/v1/clusters/{cluster}`. Throws HoldfastError if the request cannot be sent. */
export const requestOf = (server: Server, method: string, route: string, call: Call): HttpRequest => {
  const { params = {}, body, idempotencyKey, signal, timeoutMs = server.timeoutMs, retryMs = server.retryMs } = call;
  if (!route.startsWith('/')) throw malformed(`The path ${route} must begin with a slash.`);
  const path = route.replaceAll(/\{(\w+)\}/g, (_, name: string) => {
    const value = params.path?.[name];
    // A URL drops such a segment, so the request would go to another route.
    if (value === undefined || value === '.' || value === '..') throw malformed(`The parameter ${name} of ${route} cannot be "${value}".`);
    return encodeURIComponent(value);
  });
  const search = String(new URLSearchParams(given(params.query)));
  const own = { 'idempotency-key': idempotencyKey, 'content-type': body === undefined ? undefined : 'application/json' };
  const headers = [server.headers, params.header, call.headers, own].flatMap(given).map(([name, value]) => {
    if (/[^\t\x20-\x7e\x80-\xff]/.test(value)) throw malformed(`The header ${name} has a line break or another character that HTTP does not allow.`);
    return [name.toLowerCase(), value] as const;
  });
  return {
    method: method.toUpperCase(),
    path: search === '' ? path : `${path}?${search}`,
    headers: Object.fromEntries(headers),
    body: body === undefined ? undefined : JSON.stringify(body),
    timeoutMs,
    retryMs,
    moveMsAfter: server.moveMsAfter,
    signal,
  };
};

const given = (values: Readonly<Record<string, string | number | boolean | undefined>> = {}): [string, string][] =>
  Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));

export const malformed = (detail: string): HoldfastError => new HoldfastError({ title: 'The request is malformed', code: 'malformed-request', detail });

/** Returns the body of a successful response. Throws HoldfastError, or the reason of the request's signal. */
export const exchange = async (server: Server, request: HttpRequest): Promise<unknown> => {
  const limit = new TimeLimit(request.signal);
  limit.start(request.timeoutMs);
  try {
    return await contentOf(await open(server, request, limit.signal));
  } catch (error) {
    throw failureOf(server, request, limit, error);
  } finally {
    limit.close();
  }
};

/** Yields a successful response's body as it arrives. The time limit is for each silence of the server, not for the time that the reader takes. */
export async function* stream(server: Server, request: HttpRequest): AsyncGenerator<Uint8Array, void> {
  const limit = new TimeLimit(request.signal);
  limit.start(request.timeoutMs);
  try {
    for await (const chunk of (await open(server, request, limit.signal)).body) {
      limit.stop();
      yield chunk;
      limit.start(request.timeoutMs);
    }
  } catch (error) {
    throw failureOf(server, request, limit, error);
  } finally {
    limit.close();
  }
}

const open = async ({ url, transport }: Server, { method, path, headers, body }: HttpRequest, signal: AbortSignal): Promise<HttpResponse> => {
  signal.throwIfAborted();
  const response = await transport({ method, url: `${addressesIn(url)[0]}${path}`, headers, body, signal });
  const { status } = response;
  const isSuccess = status >= 200 && status < 300;
  if (isSuccess && response.header('content-type')?.startsWith('text/html') !== true) return response;
  const content = await contentOf(response);
  const detail = isSuccess ? `The server at ${url} returned a web page: check the URL.` : `The API returned HTTP ${status} without details.`;
  const problem = isProblem(content) ? content : { title: 'Unexpected response from the API', status, code: 'unexpected-answer', detail };
  throw new HoldfastError(problem, { status, retryAfterMs: retryAfterMsOf(response.header('retry-after')) });
};

/** Returns a body that is not JSON as text. */
const contentOf = async ({ body }: HttpResponse): Promise<unknown> => {
  const decoder = new TextDecoder();
  let text = '';
  for await (const chunk of body) text += decoder.decode(chunk, { stream: true });
  try {
    return text === '' ? undefined : JSON.parse(text);
  } catch {
    return text;
  }
};

const isProblem = (body: unknown): body is Problem =>
  typeof body === 'object' && body !== null && 'code' in body && 'title' in body && typeof body.code === 'string';

/** The header holds seconds or a date. */
const retryAfterMsOf = (header = ''): number | undefined => {
  const ms = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now();
  return Number.isNaN(ms) ? undefined : Math.max(0, ms);
};

/** The request ended without a response. */
export class NoResponse extends HoldfastError {
  constructor(
    readonly kind: 'not-sent' | 'timed-out' | 'broken',
    url: string,
    why: string,
    cause: unknown,
  ) {
    const [title, what] = kind === 'not-sent' ? ['The API cannot be reached', 'cannot be reached'] : ['The API did not answer', 'gave no result'];
    super({ title, code: 'api-unreachable', detail: `The API at ${url} ${what}: ${why}.` }, { cause });
  }
}

const failureOf = ({ url }: Server, { signal, timeoutMs }: HttpRequest, limit: TimeLimit, error: unknown): unknown => {
  if (error instanceof HoldfastError) return error;
  if (signal?.aborted === true) return signal.reason;
  if (limit.isExceeded) return new NoResponse('timed-out', url, `no answer within ${timeoutMs / 1000} s`, error);
  const { notSent, message = String(error) } = Object(error) as { notSent?: boolean; message?: string };
  return new NoResponse(notSent === true ? 'not-sent' : 'broken', url, message, error);
};
