import { Readable } from 'node:stream';
import { InvalidArgumentError, Option } from 'commander';
import { HoldfastClient, HoldfastError, type Schemas, type Transport, type WaitOptions } from '@holdfast/client';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT, type ExitCode, type Problem } from '../problem.js';
import { NotConnected, nodeTransport } from './node-transport.js';
import { logInTo, targetOf, type Target } from './target.js';
import { unknownOutcome, withNote, type WaitNote } from './unanswered.js';
import { cliVersion, versionIn, versionWarning } from './version.js';

interface Call {
  readonly params?: { readonly path?: Readonly<Record<string, string>>; readonly query?: Readonly<Record<string, string | undefined>> };
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/** The client library as commands use it. Every call has a timeout, and ends with a response or a CliFailure. */
export class HoldfastApi {
  readonly url: string;
  readonly GET: HoldfastClient['GET'] = this.route('GET');
  readonly POST: HoldfastClient['POST'] = this.route('POST');
  readonly PUT: HoldfastClient['PUT'] = this.route('PUT');
  readonly DELETE: HoldfastClient['DELETE'] = this.route('DELETE');
  /** Yields the items of all pages. Throws CliFailure. */
  readonly list: HoldfastClient['list'];
  private readonly client: HoldfastClient;
  readonly target: Target;
  /** Known after the first response, unless the server is too old to name it. */
  serverVersion: string | undefined;
  /** The one of its addresses that has answered last. */
  answeredAt: string | undefined;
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
    // A person is waiting, so an API that is down or busy is reported at once. One that moves to another member is waited for, except by completions.
    const moveMs = timeoutMs < READ_MS ? 0 : MOVE_MS;
    this.client = new HoldfastClient({ url: this.url, token, project, timeoutMs, retryMs: 0, moveMs, transport: this.transport });
    this.list = (path, ...options) => this.explaining(this.client.list(path, ...options));
  }

  private async *explaining<Item>(items: AsyncGenerator<Item, void>): AsyncGenerator<Item, void> {
    try {
      yield* items;
    } catch (error) {
      throw error instanceof HoldfastError ? this.failureOf(error) : error;
    }
  }

  private route<Method extends 'GET' | 'POST' | 'PUT' | 'DELETE'>(method: Method): HoldfastClient[Method] {
    return ((path: string, call?: Call) => this.call(method, path, call)) as HoldfastClient[Method];
  }

  /** Returns undefined if the API responds with an error, for callers that can do without the cluster. */
  findCluster(cluster: string): Promise<ClusterView | undefined> {
    return this.call('GET', '/v1/clusters/{cluster}', { params: { path: { cluster } } }, { isOptional: true }) as Promise<ClusterView | undefined>;
  }

  private refused(status: number, problem: Problem): CliFailure {
    if (status < 300) return notHoldfast(this.url);
    return status === 401 ? this.unauthenticated(problem) : this.explained(new CliFailure(exitCodeOf(status), problem, nextOf(status, problem)));
  }

  private unauthenticated(problem: Problem): CliFailure {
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
    return this.call(method, path, { body, headers }) as Promise<Data>;
  }

  /** Runs one request for an operation or a proposal. If its outcome stays unknown, the failure says how to find the operation. */
  async atMostOnce<Data>(request: () => Promise<Data>, key: string | undefined): Promise<Data> {
    this.operation = { key };
    return request().finally(() => (this.operation = undefined));
  }

  /** Returns the operation once it has ended or is stuck. Throws CliFailure, or the reason of the signal. */
  async settled(operationId: string, options: WaitOptions): Promise<OperationView> {
    try {
      return await this.client.waitFor(operationId, options);
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      if (error.operation !== undefined) return error.operation;
      if (error.problem.operationId !== operationId) throw this.failureOf(error);
      throw new CliFailure(error.code === 'wait-timeout' ? EXIT.failed : EXIT.unreachable, error.problem, `Follow it: ./holdfast operations watch ${operationId}`);
    }
  }

  /** A response that may be too large to hold. Throws CliFailure when it is refused. */
  async download(path: '/v1/audit/export', query: Readonly<Record<string, string | undefined>>): Promise<Readable> {
    const chunks = this.client.download(path, { params: { query: query as { format: 'csv' } }, timeoutMs: CHANGE_MS });
    const first = await chunks.next().catch((error: unknown) => {
      throw error instanceof HoldfastError ? this.failureOf(error) : error;
    });
    const response = Readable.from(chunks, { objectMode: false });
    if (first.done !== true) response.unshift(first.value);
    return response;
  }

  private async call(method: string, path: string, call: Call = {}, { isOptional = false } = {}): Promise<unknown> {
    const timeoutMs = method === 'GET' || this.timeoutMs !== READ_MS ? this.timeoutMs : CHANGE_MS;
    const idempotencyKey = this.operation?.key ?? this.context.options.idempotencyKey;
    try {
      return await withNote(this.context, this.note, this.client.request(method, path, { ...call, timeoutMs, idempotencyKey }));
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      if (method !== 'GET' || error.status === undefined) throw this.failureOf(error);
      if (isOptional) return undefined;
      throw this.refused(error.status, error.problem);
    }
  }

  private failureOf(error: HoldfastError): CliFailure {
    const { status, problem, code, cause } = error;
    if (error.outcome === 'unknown') return unknownOutcome(error, this.operation !== undefined);
    if (status !== undefined) return this.refused(status, problem);
    if (code !== 'api-unreachable') return new CliFailure(EXIT.refused, problem);
    const next = cause instanceof NotConnected ? START_IT : 'It may be busy. Check: ./holdfast status   ./holdfast logs api';
    return this.explained(new CliFailure(EXIT.unreachable, problem, next));
  }

  private readonly transport: Transport = async (request) => {
    const response = await nodeTransport(request, this.target.authority);
    this.answeredAt = /^(.*?)\/v1\//.exec(request.url)?.[1] ?? this.answeredAt;
    this.serverVersion = versionIn(response.header('holdfast-version'));
    if (this.serverVersion !== undefined && this.serverVersion !== cliVersion()) this.context.sayOnce(versionWarning(this.target, this.serverVersion));
    return response;
  };
}

const exitCodeOf = (status: number): ExitCode => {
  if (status === 502 || status === 503 || status === 504) return EXIT.unreachable;
  return status >= 500 ? EXIT.failed : EXIT.refused;
};

const nextOf = (status: number, problem: Problem): string | undefined => {
  if (problem.code === 'cloud-unavailable' || problem.code === 'control-plane-at-risk') return undefined;
  if (problem.code === 'control-plane-moving') return 'Two members must be running. See: ./holdfast control-plane members';
  if (status >= 500) return 'See: ./holdfast status   ./holdfast logs api';
  if (problem.operationId !== undefined) return `See the running operation: ./holdfast operations show ${problem.operationId}`;
  if (status === 412) return 'Review the plan again: --plan-only';
  return undefined;
};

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

const READ_MS = 10_000;
/** Before it accepts an operation, the API may wait for a scheduled backup to be cancelled. */
const CHANGE_MS = 60_000;
const MOVE_MS = 60_000;
const SLOW_API: WaitNote = { text: 'Waiting for the API …', afterMs: 15_000 };
const START_IT = 'Start it: ./holdfast up   Check: ./holdfast status';

export const notHoldfast = (url: string): CliFailure =>
  new CliFailure(EXIT.refused, {
    title: 'Unexpected response',
    code: 'unexpected-answer',
    detail: `${url} does not answer like a Holdfast server: check the URL.`,
  });

export const unreachable = (apiUrl: string, why: string): CliFailure =>
  new CliFailure(
    EXIT.unreachable,
    { title: 'The API cannot be reached', code: 'api-unreachable', detail: `The API at ${apiUrl} cannot be reached: ${why}.` },
    START_IT,
  );
