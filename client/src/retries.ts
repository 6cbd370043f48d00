// When a request is sent again.
import { exchange, NoResponse, type HttpRequest, type Server } from './exchange.js';
import { HoldfastError, isTransient } from './holdfast-error.js';
import { backoffMs, pause } from './time.js';

const READ_ATTEMPTS = 3;
const READ_PAUSE_MS = 300;
const CHANGE_ATTEMPTS = 4;
const CHANGE_PAUSE_MS = 1_000;
const MOVE_PAUSE_MS = 1_000;
/** How long to go on asking after the first attempt at a change has ended without a result. It also limits each further attempt. */
const ASK_AGAIN_MS = 60_000;

/** These change nothing. */
const READS = /^GET |^POST \/v1\/(?:(?:clusters\/[^/]+\/)?plans|comparisons|codec\/\w+|device-logins\/lookup|sign-in-links\/holder)$/;
/** Steps of a sign-in. The API does not keep their results, so it cannot recognise a repeat, and a link or code works only once. */
const SIGN_INS = /^POST \/v1\/(?:device-logins(?:\/token)?|oidc\/start)$|^\w+ \/v1\/session$/;

/** Returns the body of a successful response. Throws HoldfastError, or the reason of the request's signal if nothing was changed. */
export const send = (server: Server, request: HttpRequest): Promise<unknown> => {
  const route = `${request.method} ${request.path.split('?')[0]}`;
  const isRead = READS.test(route);
  if (!isRead && !SIGN_INS.test(route)) return untilAnswered(server, request);
  const { 'idempotency-key': _, ...headers } = request.headers;
  return untilRead(() => exchange(server, { ...request, headers }), request, isRead ? undefined : isInDoubt);
};

/** Repeats an attempt that has changed nothing. */
export const untilRead = async <T>(
  attempt: () => Promise<T>,
  { retryMs, signal, moveMsAfter }: HttpRequest,
  mayHaveChanged?: (failure: HoldfastError) => boolean,
): Promise<T> => {
  const deadline = performance.now() + retryMs;
  for (let failures = 1; ; failures += 1) {
    try {
      return await attempt();
    } catch (failure) {
      if (!(failure instanceof HoldfastError) || mayHaveChanged?.(failure) === true) throw failure;
      // A server may close an idle connection at any time, so a broken one is replaced even if `retryMs` is 0.
      const isBroken = failure instanceof NoResponse && failure.kind === 'broken' && failures < READ_ATTEMPTS;
      const pauseMs = isBroken ? READ_PAUSE_MS : pauseBefore(deadline, failure, failures, moveMsAfter(failure));
      if (pauseMs === undefined) throw failure;
      await pause(pauseMs, signal);
    }
  }
};

/** Reports whether another member of the control plane may be taking over. Before the gateways say so, requests break off or find no store. */
export const isOfMove = (failure: HoldfastError, hasSeveralAddresses: boolean): boolean =>
  failure.code === 'control-plane-moving' || (hasSeveralAddresses && isInDoubt(failure));

/** Returns undefined if the failure is final, or the next attempt would be too late. */
const pauseBefore = (deadline: number, failure: HoldfastError, failures: number, moveMs: number): number | undefined => {
  if (!isTransient(failure)) return undefined;
  const leftMs = deadline + moveMs - performance.now();
  const askedMs = failure.retryAfterMs ?? 0;
  return askedMs < leftMs ? Math.max(askedMs, Math.min(moveMs > 0 ? MOVE_PAUSE_MS : backoffMs(failures), leftMs)) : undefined;
};

/**
 * Sends a change that the API recognises by its key, and sends it again while its outcome is unknown. Once it is, only a success settles it: a
 * repeat may be refused just because the first attempt has worked.
 */
const untilAnswered = async (server: Server, request: HttpRequest): Promise<unknown> => {
  const { signal, retryMs, timeoutMs } = request;
  const key = request.headers['idempotency-key'] ?? newKey();
  const keyed = { ...request, headers: { ...request.headers, 'idempotency-key': key } };
  const deadline = performance.now() + retryMs;
  let doubt: HoldfastError | undefined;
  let askUntil = Infinity;
  for (let failures = 1, unanswered = 0; ; failures += 1) {
    if (doubt === undefined) signal?.throwIfAborted();
    try {
      return await exchange(server, doubt === undefined ? keyed : { ...keyed, timeoutMs: Math.min(timeoutMs, ASK_AGAIN_MS) });
    } catch (failure) {
      if (!(failure instanceof HoldfastError) || failure === signal?.reason) throw unknownOutcome(aborted(failure), key);
      let pauseMs = pauseBefore(deadline, failure, failures, request.moveMsAfter(failure));
      if (isInDoubt(failure)) doubt = failure;
      else if (doubt !== undefined && pauseMs === undefined && (failure.status === 429 || !isTransient(failure))) {
        throw unknownOutcome(doubt, key, ` A retry was refused: ${failure.message}`);
      }
      if (doubt !== undefined) {
        if (failure.code !== 'request-in-progress') unanswered += 1;
        askUntil = Math.min(askUntil, Math.max(deadline, performance.now() + ASK_AGAIN_MS));
        if (unanswered < CHANGE_ATTEMPTS && performance.now() < askUntil) pauseMs ??= CHANGE_PAUSE_MS;
      }
      if (pauseMs === undefined) throw doubt === undefined ? failure : unknownOutcome(doubt, key);
      await pause(pauseMs, signal);
    }
  }
};

/** A page that is served over plain HTTP has no `randomUUID`. */
const newKey = (): string => ('randomUUID' in (crypto as object) ? crypto.randomUUID() : crypto.getRandomValues(new Uint32Array(4)).join('-'));

/** The event store may have committed what it did not confirm, and a proxy may give up on an API that goes on. */
const isInDoubt = (failure: HoldfastError): boolean =>
  failure instanceof NoResponse
    ? failure.kind !== 'not-sent'
    : failure.outcome === 'unknown' || ['event-store-unavailable', 'request-in-progress'].includes(failure.code) || [502, 504].includes(failure.status ?? 0);

const aborted = (cause: unknown): HoldfastError => new HoldfastError({ title: 'Aborted', code: 'aborted', detail: 'The request was aborted.' }, { cause });

const unknownOutcome = ({ problem, message, status, cause }: HoldfastError, idempotencyKey: string, more = ''): HoldfastError => {
  const detail = `${message} The change may have been made.${more}`;
  return new HoldfastError({ ...problem, detail, outcome: 'unknown', idempotencyKey }, { status, idempotencyKey, cause });
};
