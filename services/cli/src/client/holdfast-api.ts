import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { readHomeFile, type Configuration } from '@holdfast/infra/configuration';
import { InvalidArgumentError, Option } from 'commander';
import type { Client } from 'openapi-fetch';
import type { components, paths } from '../api/schema.generated.js';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT, type ExitCode, type Problem } from '../problem.js';
import { unanswered, untilAnswered, withNote, type WaitNote } from './unanswered.js';

/** The routes of the OpenAPI description with the types of their parameters, bodies and answers, as openapi-fetch has them. */
type Routes = Pick<Client<paths>, 'GET' | 'POST' | 'PUT' | 'DELETE'>;
type Called<Data> = Promise<{ data?: Data; error?: unknown; response: { readonly ok: boolean; readonly status: number } }>;

interface Call {
  readonly params?: { readonly path?: Readonly<Record<string, string>>; readonly query?: Readonly<Record<string, string | undefined>> };
  readonly body?: unknown;
}

/** An authenticated client of the HTTP API. Every call has a timeout, and ends with a response or a CliFailure. */
export class HoldfastApi {
  readonly url: string;
  readonly http: Routes;
  private readonly headers: Readonly<Record<string, string>>;
  private readonly tokenFile: string;
  /** Set during `atMostOnce`. */
  private idempotencyKey: string | undefined;

  /** Throws ConfigurationError or CliFailure. */
  constructor(
    private readonly context: CliContext,
    private readonly timeoutMs = READ_MS,
    private readonly note = SLOW_API,
  ) {
    const configuration = context.configuration();
    const token = readToken(configuration);
    this.url = configuration.api.url;
    this.tokenFile = configuration.tokenFile;
    const { project } = context;
    this.headers = { ...(token === undefined ? {} : { authorization: `Bearer ${token}` }), ...(project === undefined ? {} : { 'holdfast-project': project }) };
    const route = (method: string) => (path: string, call?: Call) => this.call(method, path, call);
    this.http = { GET: route('GET'), POST: route('POST'), PUT: route('PUT'), DELETE: route('DELETE') } as unknown as Routes;
  }

  /** Returns the body of a successful response. Throws CliFailure otherwise. */
  async answer<Data>(call: Called<Data>): Promise<Data> {
    const { data, error, response } = await call;
    if (response.ok) return data as Data;
    if (response.status === 401) throw this.unauthenticated(error);
    throw refusal(response.status, error);
  }

  private unauthenticated(body: unknown): CliFailure {
    const { problem } = refusal(401, body);
    const detail = 'authorization' in this.headers ? `The API refuses the token in ${this.tokenFile}: ${problem.detail}` : `The token's file ${this.tokenFile} does not exist.`;
    return new CliFailure(EXIT.refused, { ...problem, detail }, 'Make a token again: ./holdfast up   Or set HOLDFAST_TOKEN_FILE.');
  }

  /** A request whose route follows from an operation's declaration. */
  send<Data>(method: string, path: string, body: object): Promise<Data> {
    return this.answer(this.call(method, path, { body }) as Called<Data>);
  }

  /** Runs one request for an operation or a proposal, and repeats it with the same key while its outcome is unknown. */
  async atMostOnce<Data>(request: () => Promise<Data>, key: string | undefined): Promise<Data> {
    const send = (used: string): Promise<Data> => {
      this.idempotencyKey = used;
      return request();
    };
    return untilAnswered(send, key).finally(() => (this.idempotencyKey = undefined));
  }

  /** The events of a stream, live; undefined when the API refuses them. */
  async events(query: Readonly<Record<string, string>>, signal: AbortSignal): Promise<IncomingMessage | undefined> {
    const headers = { accept: 'text/event-stream', ...this.headers };
    const response = await openStream(this.url, { method: 'GET', path: addressOf('/v1/events', { query }), headers }, signal);
    if (response.statusCode === 200) return response;
    response.destroy();
    return undefined;
  }

  /** A response that may be too large to hold. Throws CliFailure when it is refused. */
  async download(path: string, query: Readonly<Record<string, string | undefined>>): Promise<IncomingMessage> {
    const response = await openStream(this.url, { method: 'GET', path: addressOf(path, { query }), headers: this.headers }, new AbortController().signal);
    const status = response.statusCode ?? 0;
    return status === 200 ? response : this.answer(Promise.resolve({ error: parse(await text(response)), response: { ok: false, status } }));
  }

  private async call(method: string, path: string, { params = {}, body }: Call = {}): Called<unknown> {
    const headers = {
      ...this.headers,
      ...(body === undefined ? {} : { 'content-type': 'application/json' }),
      // A change that is sent again because its response was lost must not happen twice.
      ...(method === 'GET' ? {} : { 'idempotency-key': this.idempotencyKey ?? randomUUID() }),
    };
    const timeoutMs = method === 'GET' || this.timeoutMs !== READ_MS ? this.timeoutMs : CHANGE_MS;
    const request = { method, path: addressOf(path, params), headers, ...(body === undefined ? {} : { body: JSON.stringify(body) }) };
    const answer = await withNote(this.context, this.note, exchange(this.url, request, timeoutMs));
    const response = { ok: answer.status >= 200 && answer.status < 300, status: answer.status };
    const content = parse(answer.body);
    return response.ok ? { data: content, response } : { error: content, response };
  }
}

/** `/v1/clusters/{cluster}` with its parameters filled in. */
const addressOf = (path: string, { path: names = {}, query = {} }: NonNullable<Call['params']>): string => {
  const search = new URLSearchParams(Object.entries(query).filter((entry): entry is [string, string] => entry[1] !== undefined)).toString();
  return `${path.replaceAll(/\{(\w+)\}/g, (_, name: string) => encodeURIComponent(names[name] ?? ''))}${search === '' ? '' : `?${search}`}`;
};

/** Returns a body that is not JSON as text; such a response does not come from the API. */
const parse = (body: string): unknown => {
  try {
    return body === '' ? undefined : JSON.parse(body);
  } catch {
    return body;
  }
};

/** Turns a problem of the API into a failure of the command. */
const refusal = (status: number, body: unknown): CliFailure => {
  const problem: Problem = isProblem(body) ? body : { title: 'Unexpected response from the API', status, code: 'unexpected-answer', detail: `The API answered ${status} without a reason.` };
  return new CliFailure(exitCodeOf(status), problem, nextOf(status, problem));
};

const exitCodeOf = (status: number): ExitCode => {
  if (status === 502 || status === 503 || status === 504) return EXIT.unreachable;
  return status >= 500 ? EXIT.failed : EXIT.refused;
};

const nextOf = (status: number, problem: Problem): string | undefined => {
  if (status >= 500) return 'See: ./holdfast status   ./holdfast logs api';
  if (problem.operationId !== undefined) return `The running one: ./holdfast operations show ${problem.operationId}`;
  if (status === 412) return 'Look at the plan again: --plan-only';
  return undefined;
};

const isProblem = (body: unknown): body is Problem => typeof body === 'object' && body !== null && 'code' in body && 'title' in body && typeof body.code === 'string';

type Schemas = components['schemas'];

export type ClusterView = Schemas['Cluster'];
export type NodeView = Schemas['Node'];
export type PlanAnswer = Schemas['PlanAnswer'];
export type AcceptedOperation = Schemas['AcceptedOperation'];
export type OperationView = Schemas['Operation'];
export type StepView = Schemas['Step'];
export type FactView = Schemas['Fact'];
export type FailoverReport = Schemas['FailoverReport'];

export interface ListOptions {
  readonly limit?: number;
  readonly cursor?: string;
}

const count = (text: string): number => {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('It is a whole number from 1.');
  return value;
};

/** Options of every list. */
export const listOptions = (): Option[] => [
  new Option('--limit <count>', 'maximum number of rows').argParser(count),
  new Option('--cursor <cursor>', 'continue from the nextCursor of the previous page'),
];

export const pageQuery = ({ limit, cursor }: ListOptions): { limit?: string; cursor?: string } => ({
  ...(limit === undefined ? {} : { limit: String(limit) }),
  ...(cursor === undefined ? {} : { cursor }),
});

const CONNECT_MS = 3_000;
const READ_MS = 10_000;
/** Before it accepts an operation, the API may wait for a scheduled backup to be cancelled. */
const CHANGE_MS = 60_000;
const SLOW_API: WaitNote = { text: 'Waiting for the API …', afterMs: 15_000 };
const ATTEMPTS = 3;
const RETRY_MS = 300;

export interface HttpRequest {
  readonly method: string;
  /** With the query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

/**
 * Sends a request and returns the whole response. Throws CliFailure with exit code 4 after CONNECT_MS without a connection or `timeoutMs` without a
 * response. Uses node:http instead of fetch: loading fetch takes longer than most commands run.
 */
const exchange = async (apiUrl: string, request: HttpRequest, timeoutMs: number): Promise<{ readonly status: number; readonly body: string }> => {
  const isChange = request.method !== 'GET' && !request.path.endsWith('/plans');
  for (let attempt = 1; ; attempt += 1) {
    const limit = new AbortController();
    const timer = setTimeout(() => limit.abort(), timeoutMs);
    try {
      const response = await open(apiUrl, request, limit.signal);
      return { status: response.statusCode ?? 0, body: await text(response) };
    } catch (problem) {
      if (problem instanceof CliFailure) throw attempt > 1 && isChange ? unanswered(apiUrl, 'the connection broke, and no new one can be made', true) : problem;
      if (limit.signal.aborted) throw unanswered(apiUrl, `no answer within ${timeoutMs / 1000} s`, isChange);
      // The connection broke: reading again is harmless, and a change carries an Idempotency-Key.
      if (attempt === ATTEMPTS) throw unanswered(apiUrl, problem instanceof Error ? problem.message : String(problem), isChange);
      await delay(RETRY_MS);
    } finally {
      clearTimeout(timer);
    }
  }
};

/** Opens a streaming response that lasts until the signal is aborted. Timeouts apply only to the connection and the headers. */
const openStream = async (apiUrl: string, request: HttpRequest, signal: AbortSignal): Promise<IncomingMessage> => {
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), READ_MS);
  signal.addEventListener('abort', () => limit.abort(), { once: true });
  if (signal.aborted) limit.abort();
  try {
    return await open(apiUrl, request, limit.signal);
  } finally {
    clearTimeout(timer);
  }
};

const open = (apiUrl: string, { method, path, headers, body }: HttpRequest, signal: AbortSignal): Promise<IncomingMessage> => {
  const url = new URL(`${apiUrl.replace(/\/$/, '')}${path}`);
  // An import would evaluate every export, including WebSocket, which loads the implementation of fetch.
  const { request } = url.protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');
  return new Promise((resolve, reject) => {
    let isConnected = false;
    // Node itself gives no length for the body of a DELETE, and the server would not read it.
    const length = body === undefined ? {} : { 'content-length': String(Buffer.byteLength(body)) };
    const sent = request(url, { method, headers: { ...headers, ...length }, signal });
    const timer = setTimeout(() => {
      if (isConnected) return;
      reject(unreachable(apiUrl, `no connection within ${CONNECT_MS / 1000} s`));
      sent.destroy();
    }, CONNECT_MS);
    sent
      .once('socket', (socket) => {
        isConnected = !socket.connecting;
        // A reused socket is already connected.
        if (socket.connecting) socket.once('connect', () => (isConnected = true));
      })
      .once('response', resolve)
      .once('close', () => clearTimeout(timer))
      .on('error', (problem: NodeJS.ErrnoException) => {
        const isRefused = !isConnected && !signal.aborted;
        reject(isRefused ? unreachable(apiUrl, problem.code === 'ECONNREFUSED' ? 'nobody listens there' : problem.message) : problem);
      })
      .end(body);
  });
};

export const unreachable = (apiUrl: string, why: string): CliFailure =>
  new CliFailure(EXIT.unreachable, { title: 'The API cannot be reached', code: 'api-unreachable', detail: `The API at ${apiUrl} cannot be reached: ${why}.` }, 'Start it: ./holdfast up   Look: ./holdfast status');

/** The token of the command line; undefined when its file does not exist. */
const readToken = ({ home, tokenFile }: Configuration): string | undefined => {
  try {
    return readHomeFile(home, tokenFile);
  } catch (problem) {
    const detail = `The token's file ${tokenFile} cannot be read: ${problem instanceof Error ? problem.message : String(problem)}.`;
    throw new CliFailure(EXIT.refused, { title: 'No token', code: 'token-unreadable', detail }, 'Set HOLDFAST_TOKEN_FILE to a file of your own.');
  }
};
