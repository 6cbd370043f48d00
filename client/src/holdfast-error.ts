import type { Schemas } from './routes.js';

/** A problem document (RFC 9457) of the API, or one of the same form that the library has made. */
export interface Problem {
  readonly type?: string;
  readonly title: string;
  readonly status?: number;
  /** Stable, for programs. */
  readonly code: string;
  readonly detail?: string;
  readonly errors?: readonly { readonly field?: string; readonly code?: string; readonly detail: string }[];
  readonly operationId?: string;
  readonly [extra: string]: unknown;
}

interface Circumstances {
  readonly status?: number | undefined;
  readonly retryAfterMs?: number | undefined;
  readonly idempotencyKey?: string | undefined;
  readonly operation?: Schemas['Operation'] | undefined;
  readonly cause?: unknown;
}

/** Every failure of a request, a wait or a stream. */
export class HoldfastError extends Error {
  override readonly name = 'HoldfastError';
  readonly problem: Problem;
  /** The problem's code. */
  readonly code: string;
  /** The HTTP status. Undefined if there was no response. */
  readonly status: number | undefined;
  /** From the header Retry-After. */
  readonly retryAfterMs: number | undefined;
  /** `unknown` if a change may have been made. Repeat it with `idempotencyKey` to find out. */
  readonly outcome: 'unknown' | undefined;
  readonly idempotencyKey: string | undefined;
  /** Set if `waitFor` saw the operation fail or get stuck. */
  readonly operation: Schemas['Operation'] | undefined;

  constructor(problem: Problem, { status, retryAfterMs, idempotencyKey, operation, cause }: Circumstances = {}) {
    super(problem.detail ?? problem.title, cause === undefined ? {} : { cause });
    this.problem = problem;
    this.code = problem.code;
    this.status = status;
    this.retryAfterMs = retryAfterMs;
    this.outcome = problem['outcome'] === 'unknown' ? 'unknown' : undefined;
    this.idempotencyKey = idempotencyKey;
    this.operation = operation;
  }
}

/** Reports whether the same request may succeed later. */
export const isTransient = ({ code, status = 0 }: HoldfastError): boolean => code === 'api-unreachable' || [429, 502, 503, 504].includes(status);
