import { CloudRefused, CloudUnavailable } from '@holdfast/domain';
import { abandonmentCheck } from './abandoning.js';
import type { CloudAccess } from './cloud-access.js';
import { RequestBudget, type RateLimit, type RateReport } from './request-budget.js';

export interface RestRequest {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  /** With the API's version: `/v1/servers`. */
  readonly path: string;
  readonly query?: Readonly<Record<string, string | number | readonly (string | number)[] | undefined>>;
  readonly body?: unknown;
  readonly isUrgent?: boolean;
  /** It may be sent again after a lost answer or a 5xx. By default, all but a POST may. */
  readonly isRepeatable?: boolean;
}

export interface RestAnswer {
  readonly status: number;
  readonly headers: Headers;
  /** Undefined if it is empty. */
  readonly body: unknown;
}

/** A JSON API with a bearer token. */
export interface RestVendor {
  readonly title: string;
  readonly origin: string;
  readonly limits: readonly [RateLimit, ...RateLimit[]];
  /** When the first limit gets its next request back, if it does not refill evenly. */
  refillsAt?(headers: Headers): RateReport['refillsAt'];
  /** This 4xx means that nothing was done, and that the request will work later. */
  isLocked(answer: RestAnswer, request: RestRequest): boolean;
  /** The error for any other 4xx. */
  refusal(answer: RestAnswer, request: RestRequest): CloudRefused | CloudUnavailable;
}

/** In real time: a faster clock does not make the network faster. What cannot be repeated gets longer, since its answer is worth more. */
const TIMEOUTS = { repeatableMs: 8000, onceMs: 30_000 };
const PAUSES_AFTER_FAILURE_MS: readonly number[] = [300, 1000];
const BUSY_PATIENCE_MS = 300_000;

interface NoAnswer {
  readonly failure: string;
}

export class RestClient {
  private readonly budget: RequestBudget;
  private answers = 0;

  constructor(
    private readonly access: CloudAccess,
    private readonly vendor: RestVendor,
    private readonly timeouts: typeof TIMEOUTS = TIMEOUTS,
  ) {
    this.budget = new RequestBudget(access.time, vendor.limits);
  }

  /** Returns the body of a 2xx, and throws otherwise. */
  async call<T>(request: RestRequest): Promise<T> {
    return this.bodyOf<T>(await this.send(request), request);
  }

  /** Like `call`, but returns undefined for a 404. */
  async find<T>(request: RestRequest): Promise<T | undefined> {
    const answer = await this.send(request);
    return answer.status === 404 ? undefined : this.bodyOf<T>(answer, request);
  }

  bodyOf<T>(answer: RestAnswer, request: RestRequest): T {
    if (answer.status >= 400) throw this.vendor.refusal(answer, request);
    return answer.body as T;
  }

  /** Returns a 2xx or a final 4xx. Waits out locks and throttling, and throws CloudUnavailable for everything else. */
  async send(request: RestRequest): Promise<RestAnswer> {
    const { isUrgent = false, isRepeatable = request.method !== 'POST' } = request;
    const pauses = isRepeatable ? [...PAUSES_AFTER_FAILURE_MS] : [];
    const timeoutMs = isRepeatable ? this.timeouts.repeatableMs : this.timeouts.onceMs;
    const requireWanted = abandonmentCheck();
    for (let busyMs = 0; ;) {
      const answer = await this.budget.spend(isUrgent, async () => {
        if (request.method !== 'GET') requireWanted();
        return this.exchange(request, timeoutMs);
      });
      if ('failure' in answer) {
        const pauseMs = pauses.shift();
        if (pauseMs === undefined) throw this.unavailable(request, answer.failure);
        await this.access.time.sleep(pauseMs);
        continue;
      }
      const isThrottled = answer.status === 429;
      if (answer.status < 400 || !(isThrottled || this.vendor.isLocked(answer, request))) return answer;
      const backOffMs = Math.min(500 + busyMs / 2, isUrgent ? 2000 : 15_000);
      const pauseMs = Math.max(backOffMs, Number(answer.headers.get('retry-after')) * 1000 || 0);
      busyMs += pauseMs;
      if (busyMs > BUSY_PATIENCE_MS) throw this.unavailable(request, isThrottled ? 'the rate limit is used up' : 'the resource stays locked or in use');
      await this.access.time.sleep(pauseMs);
    }
  }

  private unavailable({ method, path }: RestRequest, why: string): CloudUnavailable {
    return new CloudUnavailable(`${this.vendor.title}'s API is unavailable for ${method} ${path}: ${why}. Try again later.`);
  }

  private async token(): Promise<string> {
    const token = (await this.access.credentials())['token'] ?? '';
    // The error of fetch would quote it.
    if (/^[!-~]+$/.test(token)) return token;
    throw new CloudRefused('cloud-credentials-refused', `The token for ${this.vendor.title} is empty, or has spaces or non-ASCII characters. Copy it again.`);
  }

  private async exchange(request: RestRequest, timeoutMs: number): Promise<RestAnswer | NoAnswer> {
    const url = new URL(request.path, this.access.endpoint ?? this.vendor.origin);
    for (const [name, values] of Object.entries(request.query ?? {})) {
      for (const value of [values ?? []].flat()) url.searchParams.append(name, String(value));
    }
    const token = await this.token();
    const body = request.body === undefined ? undefined : JSON.stringify(request.body);
    const headers = { authorization: `Bearer ${token}`, 'user-agent': 'holdfast', ...(body === undefined ? {} : { 'content-type': 'application/json' }) };
    const signal = AbortSignal.timeout(timeoutMs);
    const answersBefore = this.answers;
    let response: Response;
    let text: string;
    try {
      response = await fetch(url, { method: request.method, headers, body, signal, redirect: 'manual' });
      text = await response.text();
    } catch (error) {
      if (!signal.aborted) return { failure: `no answer from ${url.host} (${(error as { cause?: { code?: string } }).cause?.code ?? 'connection failed'})` };
      const timeout = this.unavailable(request, `no answer from ${url.host} within ${timeoutMs / 1000} s`);
      if (this.answers === answersBefore) this.budget.dismiss(timeout);
      throw timeout;
    }
    this.answers += 1;
    const remaining = Number.parseInt(response.headers.get('ratelimit-remaining') ?? '', 10);
    // With Retry-After, the number is that of a shorter limit. With 401, it is not the account's.
    if (remaining >= 0 && response.status !== 401 && !response.headers.has('retry-after')) {
      this.budget.follow({ remaining, refillsAt: this.vendor.refillsAt?.(response.headers) });
    }
    return answerOf(response, response.ok ? text : withoutToken(text, token));
  }
}

/** Refusals are quoted in errors. A very short token is no real one, and may be part of any word. */
const withoutToken = (text: string, token: string): string => (token.length < 16 ? text : text.replaceAll(token, '[token]'));

/** An answer without JSON comes from something in between. Its 404 must not count as "deleted". */
const answerOf = ({ status, headers }: Response, text: string): RestAnswer | NoAnswer => {
  if (status >= 500 || status === 408) return { failure: `status ${status}` };
  if (status >= 300 && status < 400) return { failure: `status ${status}, and redirects are not followed` };
  if (status === 429 || (text === '' && (status === 202 || status === 204))) return { status, headers, body: undefined };
  try {
    return { status, headers, body: JSON.parse(text) as unknown };
  } catch {
    return { failure: `status ${status} without JSON` };
  }
};
