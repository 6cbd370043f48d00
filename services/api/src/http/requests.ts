import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { DomainEvent, FactMetadata, Fault, NewFact } from '@holdfast/domain';
import { splitList } from '@holdfast/domain/grammar';
import type { AuthenticatedToken } from '@holdfast/infra/access';
import { applyDecorators, createParamDecorator, HttpCode, Injectable, StandardSchemaValidationPipe, type ExecutionContext } from '@nestjs/common';
import { ApiOperation, ApiResponse } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { v4 } from 'uuid';
import { z } from 'zod';
import { malformed } from '../problems/problem.js';

declare module 'fastify' {
  interface FastifyRequest {
    /** Set by the access hook; absent on public routes. */
    token?: AuthenticatedToken;
    /** Checks the token again, for long-lived responses. Set with `token`. */
    isStillValid?: () => Promise<boolean>;
  }
}

/** Whoever looks for something: a RequestContext, or its token. */
export interface InProject {
  readonly project: string;
}

/** Identifies a request, for the metadata of its facts and for detecting retries. */
export interface RequestContext {
  readonly actor: string;
  readonly token: AuthenticatedToken;
  /** The caller's project. Objects of any other do not exist for this request. */
  readonly project: string;
  /** The client's IP address, or the proxy's if there is one. */
  readonly address: string;
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly correlationId: string;
  readonly idempotencyKey?: string;
  /** The entity tags of the If-Match header, with their quotes, or `*`. */
  readonly ifMatch?: readonly string[];
}

const KEY_PATTERN = /^[\x20-\x7e]{1,255}$/;

/** The context as a handler's argument. */
export const Context = createParamDecorator((_: unknown, execution: ExecutionContext): RequestContext => contextOf(execution.switchToHttp().getRequest<FastifyRequest>()));

export const contextOf = (request: FastifyRequest): RequestContext => {
  // The access hook has refused requests without a token.
  if (request.token === undefined) throw new Error(`${request.method} ${request.url} was reached without a token.`);
  const key = request.headers['idempotency-key'];
  if (key !== undefined && !(typeof key === 'string' && KEY_PATTERN.test(key))) {
    throw malformed([{ field: 'Idempotency-Key', code: 'wrong-format', detail: 'Expected 1 to 255 visible ASCII characters.' }]);
  }
  return {
    actor: request.token.actor,
    token: request.token,
    project: request.token.project,
    address: request.ip,
    method: request.method,
    path: request.url.split('?')[0] ?? '',
    correlationId: request.id,
    ...(key === undefined ? {} : { idempotencyKey: key }),
    ifMatch: request.headers['if-match']?.split(',').map((tag) => tag.trim()),
  };
};

/** A fact outside of any operation; it carries the request's id. */
export const factOf = (event: DomainEvent, context: RequestContext, because?: string): NewFact => ({
  id: v4(),
  type: event.type,
  schemaVersion: 1,
  data: event.data,
  meta: metaOf(context, because),
});

export const metaOf = ({ actor, correlationId }: RequestContext, because?: string): FactMetadata => ({ actor, correlationId, ...(because === undefined ? {} : { reason: because }) });

export const CORRELATION_HEADER = 'x-correlation-id';
/** Restricts what callers can write into logs and facts. */
const CORRELATION_PATTERN = /^[A-Za-z0-9._:-]{1,100}$/;

/** Returns the caller's correlation id if it is well formed, otherwise a new one. */
export const correlationIdOf = (request: Pick<IncomingMessage, 'headers'>): string => {
  const given = request.headers[CORRELATION_HEADER];
  return typeof given === 'string' && CORRELATION_PATTERN.test(given) ? given : randomUUID();
};

/** Checks bodies and queries against their zod schema and reports all faults at once. */
@Injectable()
export class ValidationPipe extends StandardSchemaValidationPipe {
  constructor() {
    super({ exceptionFactory: (issues) => malformed((issues as readonly z.core.$ZodIssue[]).flatMap(faultsOf)) });
  }
}

/** A schema for the pipe with a check of its own, which throws a Problem. */
export interface OwnCheck {
  readonly describedBy: z.ZodType;
  readonly '~standard': { readonly version: 1; readonly vendor: string; readonly validate: (value: unknown) => Promise<{ value: unknown }> };
}

export const checkedBy = (check: (value: unknown) => Promise<unknown>, describedBy: z.ZodType): OwnCheck => ({
  describedBy,
  '~standard': { version: 1, vendor: 'holdfast', validate: async (value) => ({ value: await check(value) }) },
});

const CODES: Readonly<Record<string, string>> = {
  too_small: 'too-small',
  too_big: 'too-big',
  invalid_format: 'wrong-format',
  invalid_value: 'unknown-value',
  invalid_union: 'unknown-value',
};

export const faultsOf = (issue: z.core.$ZodIssue): Fault[] => {
  const field = issue.path.map(String).join('.');
  if (issue.code === 'unrecognized_keys') {
    return issue.keys.map((key) => ({ field: field === '' ? key : `${field}.${key}`, code: 'unknown-field', detail: 'There is no such field.' }));
  }
  if (issue.code === 'invalid_type') {
    return [isMissing(issue) ? { field, code: 'required', detail: 'It is required.' } : { field, code: 'wrong-type', detail: `Expected ${issue.expected}.` }];
  }
  const ownCode: unknown = issue.code === 'custom' ? issue.params?.['code'] : undefined;
  return [{ field, code: typeof ownCode === 'string' ? ownCode : (CODES[issue.code] ?? 'invalid'), detail: sentence(issue.message) }];
};

// zod reports a missing field only in its message.
const isMissing = (issue: z.core.$ZodIssue): boolean => /received undefined$/.test(issue.message);
const sentence = (text: string): string => (/[.?]$/.test(text) ? text : `${text}.`);

/** Parses the value. Throws one Problem that lists all validation errors. */
export const validated = <Schema extends z.ZodType>(schema: Schema, value: unknown): z.output<Schema> => {
  const result = schema.safeParse(value);
  if (!result.success) throw malformed(result.error.issues.flatMap(faultsOf));
  return result.data;
};

export const LIMIT_MAX = 500;
export const LIMIT_DEFAULT = 100;

/** Query parameters arrive as strings. */
export const wholeNumber = (least: number, most: number) =>
  z
    .string()
    .regex(/^\d{1,9}$/, 'Expected a whole number.')
    .transform(Number)
    .pipe(z.int().min(least).max(most));

export { instant } from './values.js';

export const flag = z.enum(['true', 'false']).transform((text) => text === 'true');

/** Query parameters common to all lists. */
export const pageFields = {
  limit: wholeNumber(1, LIMIT_MAX).optional().meta({ description: `1 to ${LIMIT_MAX}. Default: ${LIMIT_DEFAULT}.` }),
  cursor: z.string().max(1000).regex(/^[A-Za-z0-9_-]+$/, 'It is not a cursor of this list.').optional().meta({
    description: '`nextCursor` of the previous page.',
  }),
  minPosition: z.string().regex(/^[0-9a-f]{16}-[0-9a-f]{16}$/, 'It is not a position.').optional().meta({ description: 'Waits up to 2 s until the list includes this event; otherwise 503.' }),
};

export const pageOf = (query: { limit?: number | undefined; cursor?: string | undefined }): { limit: number; cursor?: string } => ({
  limit: query.limit ?? LIMIT_DEFAULT,
  ...(query.cursor === undefined ? {} : { cursor: query.cursor }),
});

/** An optional field of every request that changes something. */
const REASON_MAX = 500;
export const reason = z.string().max(REASON_MAX).optional().meta({ description: 'The reason, recorded in the events.' });
export const reasonQuery = z.strictObject({ reason });

/** `a,b` → ['a', 'b']. */
export const commaList = z
  .string()
  .max(2000)
  .transform(splitList);

/** The response schema of a list. */
export const listOf = <Row extends z.ZodType>(id: string, row: Row) => z.object({ items: z.array(row), nextCursor: z.string().optional() }).meta({ id });

/** Status, documented shape and summary of a route's response, in one place. */
export const Answers = (status: number, summary: string, schema?: z.ZodType): MethodDecorator =>
  applyDecorators(HttpCode(status), ApiOperation({ summary }), ApiResponse({ status, description: summary, ...(schema === undefined ? {} : { standardSchema: schema }) }));
