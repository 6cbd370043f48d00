// Answers a repeated request with the response to its first attempt, for the routes that do not recognise an Idempotency-Key themselves.
import type { RequestIdentity } from '@holdfast/infra/access';
import { OPERATIONS } from '@holdfast/workflows/operations';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ApiDependencies } from '../api-dependencies.js';
import { contextOf } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { secretIn } from './access-hook.js';
import { routeKey } from './permissions.js';

/** These find a repeat in what the first attempt has written, which also holds if the API died in between. */
const WITH_OWN_KEY = new Set([...OPERATIONS.map(({ route }) => route), 'POST /v1/proposals', 'POST /v1/tokens']);
/** These change nothing, or only a cookie. */
const NOT_RECORDED = /\/(?:plans|comparisons|download|recovery-file|session)$|^\/v1\/codec\//;
/** Its result is users' data, which is kept only where a repeat would write again. */
const isReadingStatement = (route: string, body: unknown): boolean => route.endsWith('/statements') && (body as { write?: unknown } | null)?.write !== true;
const KEPT_HEADERS = ['content-type', 'location'];

type Ports = Pick<ApiDependencies, 'responses' | 'publicUrl'>;

/** Only successes are recorded. If the database cannot write, requests run unrecorded: they must keep working. */
export const addReplayHook = (server: FastifyInstance, ports: Ports): void => {
  const claimed = new WeakMap<FastifyRequest, RequestIdentity>();
  const warn = (request: FastifyRequest) => (error: unknown) => request.log.warn({ err: error }, 'A response was not recorded under its Idempotency-Key.');

  server.addHook('preHandler', async (request, reply) => {
    const identity = identityOf(request, ports);
    if (identity === undefined) return undefined;
    const found = await ports.responses.claim(identity).catch(warn(request));
    if (found === 'first') claimed.set(request, identity);
    if (found === 'running') throw inProgress();
    if (typeof found !== 'object') return undefined;
    return reply
      .status(found.status)
      .headers({ ...found.headers, 'idempotent-replayed': 'true' })
      .send(found.body || undefined);
  });

  server.addHook('onSend', async (request, reply, payload) => {
    const identity = claimed.get(request);
    if (identity === undefined) return payload;
    claimed.delete(request);
    const body = payload ?? '';
    const headers = Object.fromEntries(KEPT_HEADERS.filter((name) => reply.hasHeader(name)).map((name) => [name, String(reply.getHeader(name))]));
    const status = reply.statusCode;
    const stored = status < 300 && typeof body === 'string' ? ports.responses.finish(identity, { status, headers, body }) : ports.responses.release(identity);
    await stored.catch(warn(request));
    return payload;
  });
};

/** The same key with another route or body is another request. */
const identityOf = (request: FastifyRequest, ports: Ports): RequestIdentity | undefined => {
  const { method, url, body, routeOptions, token } = request;
  const route = routeOptions.url ?? '';
  if (method === 'GET' || token === undefined || WITH_OWN_KEY.has(routeKey(method, route)) || NOT_RECORDED.test(route)) return undefined;
  if (isReadingStatement(route, body)) return undefined;
  const { idempotencyKey, project } = contextOf(request);
  const callerSecret = secretIn(request, ports);
  if (idempotencyKey === undefined || callerSecret === undefined) return undefined;
  // A caller whose role has changed is checked anew.
  return { callerSecret, content: JSON.stringify([idempotencyKey, project, token.role, method, url, body]) };
};

const inProgress = (): Problem =>
  new Problem(409, 'request-in-progress', 'The first request with this Idempotency-Key has not finished. Repeat it later.', {}, { 'retry-after': '1' });
