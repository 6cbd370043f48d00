import type { IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { InvalidArgumentError, Option } from 'commander';
import type { Client } from 'openapi-fetch';
import type { components, paths } from '@holdfast/client';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT, type ExitCode, type Problem } from '../problem.js';
import { logInTo, targetOf, type Target } from './target.js';
import { unanswered, untilAnswered, withNote, type WaitNote } from './unanswered.js';
import { cliVersion, versionIn, versionWarning } from './version.js';

/** The routes of the OpenAPI description with the types of their parameters, bodies and answers, as openapi-fetch has them. */
type Routes = Pick<Client<paths>, 'GET' | 'POST' | 'PUT' | 'DELETE'>;
type Called<Data> = Promise<{ data?: Data; error?: unknown; response: { readonly ok: boolean; readonly status: number } }>;

interface Call {
  readonly params?: { readonly path?: Readonly<Record<string, string>>; readonly query?: Readonly<Record<string, string | undefined>> };
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/** An authenticated client of the HTTP API. Every call has a timeout, and ends with a response or a CliFailure. */
export class HoldfastApi {
  readonly url: string;
  readonly http: Routes;
  private readonly headers: Readonly<Record<string, string>>;
  readonly target: Target;
  /** Known after the first response, unless the server is too old to name it. */
  serverVersion: string | undefined;
  /** Set during `atMostOnce`. */
  private operation: { readonly key: string | undefined } | undefined;

  /** A client of one server, whatever the options and the environment choose. */
  static of(context: CliContext, target: Target, project?: string): HoldfastApi {
    return new HoldfastApi(context, READ_MS, SLOW_API, { target, project });
  }

  /** Throws ConfigurationError or CliFailure. */
  constructor(
    private readonly context: CliContext,
    private readonly timeoutMs = READ_MS,
    private readonly note = SLOW_API,
    fixed?: { readonly target: Target; readonly project: string | undefined },
  ) {
    this.target = fixed?.target ?? targetOf(context);
    this.url = this.target.url;
    const { token } = this.target;
    const project = fixed === undefined ? (context.project ?? this.target.context?.project) : fixed.project;
    this.headers = { ...(token === undefined ? {} : { authorization: `Bearer ${token}` }), ...(project === undefined ? {} : { 'holdfast-project': project }) };
    const route = (method: string) => (path: string, call?: Call) => this.call(method, path, call);
    this.http = { GET: route('GET'), POST: route('POST'), PUT: route('PUT'), DELETE: route('DELETE') } as unknown as Routes;
  }

  /** Returns the body of a successful response. Throws CliFailure otherwise. */
  async answer<Data>(call: Called<Data>): Promise<Data> {
    const { data, error, response } = await call;
    if (response.ok) return data as Data;
    if (response.status === 401) throw this.unauthenticated(error);
    throw this.explained(refusal(response.status, error));
  }

  private unauthenticated(body: unknown): CliFailure {
    const { problem } = refusal(401, body);
    const { context: named, tokenFile, token } = this.target;
    const failure = (detail: string, next?: string): CliFailure => new CliFailure(EXIT.refused, { ...problem, detail }, next);
    if (named !== undefined) {
      const hasExpired = Date.parse(named.login?.expiresAt ?? '') <= Date.now();
      return failure(`Your login to ${this.url} has ${hasExpired ? 'expired' : 'expired or was revoked'}: ${logInTo(named)}.`);
    }
    if (tokenFile === undefined) return failure(`The server at ${this.url} does not accept this token: create a new one, or log in by browser.`);
    const detail = token === undefined ? `The token file ${tokenFile} does not exist.` : `The API rejected the token in ${tokenFile}: ${problem.detail}`;
    return failure(detail, 'Create a new token: ./holdfast up   Or set HOLDFAST_TOKEN_FILE.   Or log in: ./holdfast login URL');
  }

  /** Fits the remedy to the server: one that was logged in to is not started or inspected from here, and an old one lacks routes. */
  private explained(failure: CliFailure): CliFailure {
    const { exitCode, problem, next = '' } = failure;
    if (problem.code === 'unknown-route' && this.serverVersion === undefined) {
      return new CliFailure(exitCode, problem, `The server at ${this.url} is older than this CLI and lacks this feature: upgrade and restart the server.`);
    }
    if (this.target.tokenFile !== undefined || !/\/holdfast (?:up|status)\b/.test(next)) return failure;
    return new CliFailure(exitCode, problem, "Check the URL and your network, or ask the server's administrator.");
  }

  /** A request whose route follows from an operation's declaration. */
  send<Data>(method: string, path: string, body: object, headers?: Readonly<Record<string, string>>): Promise<Data> {
    return this.answer(this.call(method, path, { body, headers }) as Called<Data>);
  }

  /** Runs one request for an operation or a proposal. If its outcome stays unknown, the failure says how to find the operation. */
  async atMostOnce<Data>(request: () => Promise<Data>, key: string | undefined): Promise<Data> {
    this.operation = { key };
    return request().finally(() => (this.operation = undefined));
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

  private async call(method: string, path: string, { params = {}, body, headers: extra }: Call = {}): Called<unknown> {
    const headers = { ...extra, ...this.headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) };
    const timeoutMs = method === 'GET' || this.timeoutMs !== READ_MS ? this.timeoutMs : CHANGE_MS;
    const request = { method, path: addressOf(path, params), headers, ...(body === undefined ? {} : { body: JSON.stringify(body) }) };
    const work = isChange(request) ? this.change(request, timeoutMs) : this.attempt(request, timeoutMs);
    return withNote(this.context, this.note, work).catch((failure: unknown) => {
      throw failure instanceof CliFailure ? this.explained(failure) : failure;
    });
  }

  /** A change whose response was lost is sent again with the same key, which the API answers with the first result. */
  private change(request: HttpRequest, timeoutMs: number): Called<unknown> {
    const send = async (key: string, isRepeat: boolean): Called<unknown> => {
      const keyed = { ...request, headers: { ...request.headers, 'idempotency-key': key } };
      const result = await this.attempt(keyed, isRepeat ? Math.min(timeoutMs, CHANGE_MS) : timeoutMs);
      return { ...result, data: await this.answer(Promise.resolve(result)) };
    };
    return untilAnswered(send, this.operation?.key ?? this.context.options.idempotencyKey, this.operation !== undefined);
  }

  private async attempt(request: HttpRequest, timeoutMs: number): Called<unknown> {
    const answer = await exchange(this.url, request, timeoutMs);
    this.serverVersion = versionIn(answer.version);
    if (this.serverVersion !== undefined && this.serverVersion !== cliVersion()) this.context.sayOnce(versionWarning(this.target, this.serverVersion));
    const response = { ok: answer.status >= 200 && answer.status < 300, status: answer.status };
    const content = parse(answer.body);
    return response.ok ? { data: content, response } : { error: content, response };
  }
}

const isChange = ({ method, path }: HttpRequest): boolean => method !== 'GET' && !/\/plans$|^\/v1\/(?:comparisons|device-logins)/.test(path);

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
  const problem: Problem = isProblem(body) ? body : { title: 'Unexpected response from the API', status, code: 'unexpected-answer', detail: `The API returned HTTP ${status} without details.` };
  return new CliFailure(exitCodeOf(status), problem, nextOf(status, problem));
};

const exitCodeOf = (status: number): ExitCode => {
  if (status === 502 || status === 503 || status === 504) return EXIT.unreachable;
  return status >= 500 ? EXIT.failed : EXIT.refused;
};

const nextOf = (status: number, problem: Problem): string | undefined => {
  if (problem.code === 'cloud-unavailable') return undefined;
  if (status >= 500) return 'See: ./holdfast status   ./holdfast logs api';
  if (problem.operationId !== undefined) return `See the running operation: ./holdfast operations show ${problem.operationId}`;
  if (status === 412) return 'Review the plan again: --plan-only';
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
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('Expected a whole number of at least 1.');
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
const exchange = async (apiUrl: string, request: HttpRequest, timeoutMs: number): Promise<{ status: number; body: string; version: unknown }> => {
  for (let attempt = 1; ; attempt += 1) {
    const limit = new AbortController();
    const timer = setTimeout(() => limit.abort(), timeoutMs);
    try {
      const response = await open(apiUrl, request, limit.signal);
      return { status: response.statusCode ?? 0, body: await text(response), version: response.headers['holdfast-version'] };
    } catch (problem) {
      if (problem instanceof CliFailure) throw problem;
      if (limit.signal.aborted) throw unanswered(apiUrl, `no answer within ${timeoutMs / 1000} s`, isChange(request));
      // The connection broke: reading again is harmless. A change is repeated by `untilAnswered`.
      if (attempt === ATTEMPTS || isChange(request)) throw unanswered(apiUrl, problem instanceof Error ? problem.message : String(problem), isChange(request));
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
        reject(isRefused ? unreachable(apiUrl, problem.code === 'ECONNREFUSED' ? 'connection refused' : problem.message) : problem);
      })
      .end(body);
  });
};

export const unreachable = (apiUrl: string, why: string): CliFailure =>
  new CliFailure(
    EXIT.unreachable,
    { title: 'The API cannot be reached', code: 'api-unreachable', detail: `The API at ${apiUrl} cannot be reached: ${why}.` },
    'Start it: ./holdfast up   Check: ./holdfast status',
  );

/** The token of the command line; undefined when its file does not exist. */