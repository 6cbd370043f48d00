import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { createParamDecorator, type ExecutionContext } from '@nestjs/common';
import type { FastifyRequest } from 'fastify';
import type { DomainEvent, NewFact } from '@holdfast/domain';
import type { AuthenticatedToken } from '@holdfast/infra/access';
import { v4 } from 'uuid';
import { malformed } from '../problems/problem.js';

declare module 'fastify' {
  interface FastifyRequest {
    /** Set by the access hook; absent on public routes. */
    token?: AuthenticatedToken;
    /** Checks the token again, for long-lived responses. Set with `token`. */
    isStillValid?: () => Promise<boolean>;
  }
}

/** Identifies a request, for the metadata of its facts and for detecting retries. */
export interface RequestContext {
  readonly actor: string;
  readonly token: AuthenticatedToken;
  /** The client's IP address, or the proxy's if there is one. */
  readonly address: string;
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly correlationId: string;
  readonly idempotencyKey?: string;
}

const KEY_PATTERN = /^[\x20-\x7e]{1,255}$/;

/** The context as a handler's argument. */
export const Context = createParamDecorator((_: unknown, execution: ExecutionContext): RequestContext => contextOf(execution.switchToHttp().getRequest<FastifyRequest>()));

const contextOf = (request: FastifyRequest): RequestContext => {
  // The access hook has refused requests without a token.
  if (request.token === undefined) throw new Error(`${request.method} ${request.url} was reached without a token.`);
  const key = request.headers['idempotency-key'];
  if (key !== undefined && !(typeof key === 'string' && KEY_PATTERN.test(key))) {
    throw malformed([{ field: 'Idempotency-Key', code: 'wrong-format', detail: 'Expected 1 to 255 visible ASCII characters.' }]);
  }
  return {
    actor: request.token.actor,
    token: request.token,
    address: request.ip,
    method: request.method,
    path: request.url.split('?')[0] ?? '',
    correlationId: request.id,
    ...(key === undefined ? {} : { idempotencyKey: key }),
  };
};

/** A fact outside of any operation; it carries the request's id. */
export const factOf = (event: DomainEvent, { actor, correlationId }: RequestContext, because?: string): NewFact => ({
  id: v4(),
  type: event.type,
  schemaVersion: 1,
  data: event.data,
  meta: { actor, ...(because === undefined ? {} : { reason: because }), correlationId },
});

export const CORRELATION_HEADER = 'x-correlation-id';
/** Restricts what callers can write into logs and facts. */
const CORRELATION_PATTERN = /^[A-Za-z0-9._:-]{1,100}$/;

/** Returns the caller's correlation id if it is well formed, otherwise a new one. */
export const correlationIdOf = (request: Pick<IncomingMessage, 'headers'>): string => {
  const given = request.headers[CORRELATION_HEADER];
  return typeof given === 'string' && CORRELATION_PATTERN.test(given) ? given : randomUUID();
};
