import { CloudRefused, CloudUnavailable, EventStoreUnavailable, HostRefused, RepositoryFailed, VersionConflict, type Fault, type Refusal, type RefusalKind } from '@holdfast/domain';
import { isDatabaseUnavailable } from '@holdfast/infra/access';
import { CloudAccountRefused } from '@holdfast/infra/cloud-accounts';
import { InvalidCursor } from '@holdfast/infra/read-models';
import { Catch, HttpException, Injectable, Logger, type ArgumentsHost, type ExceptionFilter } from '@nestjs/common';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';

/** An error of the API (RFC 9457): status, stable code, a sentence, and members for programs. */
export class Problem extends Error {
  override readonly name = 'Problem';
  constructor(
    readonly status: number,
    readonly code: string,
    readonly detail: string,
    /** Further members of the document, such as `errors` or `operationId`. */
    readonly extra: Readonly<Record<string, unknown>> = {},
    readonly headers: Readonly<Record<string, string>> = {},
  ) {
    super(`${status} ${code}: ${detail}`);
  }
}

/** Value of Retry-After while a part is unavailable. */
const RETRY_AFTER_SECONDS = 2;

export const malformed = (faults: readonly Fault[], ...remarks: string[]): Problem => {
  const errors = faults.slice(0, FAULTS_MAX);
  const sentences = errors.map((fault) => (fault.field === '' ? fault.detail : `${fault.field}: ${fault.detail}`));
  const rest = faults.length > FAULTS_MAX ? [`${faults.length - FAULTS_MAX} more errors are not listed.`] : [];
  return new Problem(400, 'malformed-request', [...sentences, ...rest, ...remarks].join(' '), { errors });
};

/** A body can have a fault in every few bytes, and the response would be many times its size. */
export const FAULTS_MAX = 100;

export const unavailable = (code: string, detail: string): Problem =>
  new Problem(503, code, detail, {}, { 'retry-after': String(RETRY_AFTER_SECONDS) });

export const notFound = (code: string, detail: string): Problem => new Problem(404, code, detail);

const STATUS: Record<RefusalKind, number> = { invalid: 422, conflict: 409, 'not-found': 404, 'plan-changed': 412 };

/** A refusal of the domain as a problem. */
export const refused = (refusal: Refusal): Problem => new Problem(STATUS[refusal.kind], refusal.code, refusal.detail, refusal.extra);

const log = new Logger('Problems');

/** Turns every error into application/problem+json. */
@Catch()
@Injectable()
export class ProblemFilter implements ExceptionFilter {
  catch(error: unknown, host: ArgumentsHost): void {
    sendProblem(error, host.switchToHttp().getRequest<FastifyRequest>(), host.switchToHttp().getResponse<FastifyReply>());
  }
}

export const sendProblem = (error: unknown, request: FastifyRequest, reply: FastifyReply): void => {
  const problem = toProblem(error) ?? unexpected(error, request);
  // Part of the response was sent already (a stream), so only the connection can be closed.
  if (reply.sent || reply.raw.headersSent) {
    reply.raw.destroy();
    return;
  }
  void reply
    .status(problem.status)
    .headers(problem.headers)
    .type('application/problem+json')
    .send(Buffer.from(JSON.stringify(toDocument(problem, request.url.split('?')[0] ?? '', request.id))));
};

const unexpected = (error: unknown, request: FastifyRequest): Problem => {
  log.error({ err: error, correlationId: request.id, method: request.method, url: request.url }, 'A request failed unexpectedly.');
  return new Problem(500, 'internal-error', `An internal error occurred. Search the API log for ${request.id}.`);
};

/** What Fastify throws before a handler runs, by its code. */
const FASTIFY_PROBLEMS: Readonly<Record<string, { status: number; code: string; detail: string }>> = {
  FST_ERR_CTP_INVALID_JSON_BODY: { status: 400, code: 'not-json', detail: 'The body is not JSON.' },
  FST_ERR_CTP_EMPTY_JSON_BODY: { status: 400, code: 'not-json', detail: 'The body is empty; send a JSON object, or no content type.' },
  FST_ERR_CTP_INVALID_CONTENT_LENGTH: { status: 400, code: 'malformed-request', detail: 'The body’s length does not match Content-Length.' },
  FST_ERR_CTP_BODY_TOO_LARGE: { status: 413, code: 'body-too-large', detail: 'The body is larger than 1 MiB, or for a comparison 8 MiB.' },
  FST_ERR_CTP_INVALID_MEDIA_TYPE: { status: 415, code: 'unsupported-media-type', detail: 'Send the body as application/json.' },
  FST_ERR_CTP_INVALID_TYPE: { status: 415, code: 'unsupported-media-type', detail: 'Send the body as application/json.' },
  FST_ERR_MAX_PARAM_LENGTH: { status: 414, code: 'address-too-long', detail: 'A name or id in the URL is too long.' },
  FST_ERR_BAD_URL: { status: 400, code: 'malformed-request', detail: 'The request URL is malformed.' },
};

/** The error as a problem; undefined for an unexpected error, which must be logged. */
export const toProblem = (error: unknown): Problem | undefined => {
  if (error instanceof Problem) return error;
  if (error instanceof RepositoryFailed || error instanceof CloudRefused) return new Problem(422, error.code, error.message);
  if (error instanceof CloudUnavailable) return unavailable('cloud-unavailable', error.message);
  if (error instanceof HostRefused || error instanceof CloudAccountRefused) return refused(error.refusal);
  // Facts, read models, secrets and tokens share one database by default.
  if (error instanceof EventStoreUnavailable || isDatabaseUnavailable(error)) return unavailable('event-store-unavailable', 'The event store is unreachable. Clusters keep serving. Retry a change with its Idempotency-Key: it is never applied twice.');
  if (error instanceof InvalidCursor) return malformed([{ field: 'cursor', code: 'wrong-format', detail: error.message }]);
  if (error instanceof VersionConflict) return new Problem(409, 'concurrent-changes', 'The cluster kept changing while the request was processed. Try again.');
  return fromFastify(error) ?? fromHttpException(error);
};

const fromFastify = (error: unknown): Problem | undefined => {
  const known = FASTIFY_PROBLEMS[codeOf(error)];
  return known === undefined ? undefined : new Problem(known.status, known.code, known.detail);
};

const codeOf = (error: unknown): string => {
  if (typeof error !== 'object' || error === null) return '';
  if ('code' in error && typeof error.code === 'string') return error.code;
  return error instanceof HttpException ? codeOf(error.cause) : '';
};

const fromHttpException = (error: unknown): Problem | undefined => {
  if (error instanceof SyntaxError && 'statusCode' in error) return new Problem(400, 'not-json', 'The body is not JSON.');
  if (!(error instanceof HttpException)) return undefined;
  if (error.getStatus() === 404) return new Problem(404, 'unknown-route', 'There is no such route. All routes: /v1/openapi.json.');
  return error.getStatus() < 500 ? new Problem(error.getStatus(), 'malformed-request', error.message) : undefined;
};

const fault = z.object({ field: z.string(), code: z.string(), detail: z.string() }).meta({ id: 'Fault', description: 'One invalid field of a request.' });

/** The body of every error: RFC 9457 with a stable `code`. Some codes add members, such as `operationId` or `plan`. */
export const problemDocument = z
  .looseObject({
    type: z.string().meta({ description: 'urn:holdfast:problem:CODE' }),
    title: z.string(),
    status: z.int(),
    detail: z.string().meta({ description: 'A sentence that says what would be allowed.' }),
    instance: z.string(),
    code: z.string().meta({ description: 'Stable; for programs.' }),
    correlationId: z.string().meta({ description: 'Identifies the request in the log.' }),
    errors: z.array(fault).optional().meta({ description: 'The request’s errors; at most 100 for a malformed request.' }),
    operationId: z.string().optional().meta({ description: 'The conflicting operation.' }),
  })
  .meta({ id: 'Problem' });

export type ProblemDocument = z.infer<typeof problemDocument>;

/** @param instance path of the request, without its query */
export const toDocument = (problem: Problem, instance: string, correlationId: string): ProblemDocument => ({
  ...problem.extra,
  type: `urn:holdfast:problem:${problem.code}`,
  title: titleOf(problem.code),
  status: problem.status,
  detail: problem.detail,
  instance,
  code: problem.code,
  correlationId,
});

/** `wrong-confirmation` → `Wrong confirmation`. */
const titleOf = (code: string): string => `${code.charAt(0).toUpperCase()}${code.slice(1).replaceAll('-', ' ')}`.replace(/\bdns\b/i, 'DNS');
