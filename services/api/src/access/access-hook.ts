// Who makes a request, in which project, and whether the route is theirs to use.
import '@fastify/cookie';
import '@fastify/rate-limit';
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { MINUTE_MS } from '@holdfast/domain';
import type { AuthenticatedToken } from '@holdfast/infra/access';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ApiDependencies, RateLimits } from '../api-dependencies.js';
import { notFound, Problem } from '../problems/problem.js';
import { allows, permissionOf, requirePermission, routeKey } from './permissions.js';

/** Chooses the project of one request. */
export const PROJECT_HEADER = 'holdfast-project';

type Access = Pick<ApiDependencies, 'tokens' | 'sessions' | 'members' | 'publicUrl' | 'rateLimits'>;

export const RATE_LIMITS: RateLimits = { perToken: 20_000, perAddress: 40_000, failures: 100 };

/**
 * Checks every request before its body is read. A hook of Fastify and not a guard of Nest, so that it also covers routes that no controller
 * serves. Needs the plugins @fastify/rate-limit and @fastify/cookie.
 */
export const addAccessHook = (server: FastifyInstance, access: Access): void => {
  const limits = access.rateLimits ?? RATE_LIMITS;
  const limitOf = (max: number, keyGenerator: (request: FastifyRequest) => string) => server.createRateLimit({ max, timeWindow: MINUTE_MS, keyGenerator });
  const ofAddress = limitOf(limits.perAddress, (request) => request.ip);
  const ofToken = limitOf(limits.perToken, (request) => request.token?.id ?? '');
  // By the whole secret: ids are not secret, and behind a proxy everybody may have one address, so any other key would let one client lock out another.
  const ofFailures = limitOf(limits.failures, (request) => `${request.ip} ${hash('sha256', secretIn(request, access) ?? '')}`);

  server.addHook('onRequest', async (request, reply) => {
    refuseBeyond(await ofAddress(request), 'Too many requests came from your address.');
    const url = request.routeOptions.url;
    // Unknown routes answer 404 without a token.
    if (url === undefined) return;
    const permission = permissionOf(routeKey(request.method, url));
    if (permission === 'public') return;
    // Responses hold passwords and query texts, which a browser would otherwise write to its disk.
    void reply.header('cache-control', 'no-store');
    if (permission === undefined) throw forbidden('This route declares no permission.');
    const given = secretIn(request, access);
    if (given === undefined) throw unauthenticated(given, isForBrowsers(request));
    refuseBeyond(await ofFailures(request, { increment: false }), 'This token was refused too often.');
    if (bearerIn(request) === undefined) requireOwnPage(request, access);
    const wanted = request.headers[PROJECT_HEADER]?.toString();
    const token = await identify(request, access, wanted);
    if (token === undefined) {
      await ofFailures(request);
      throw unauthenticated(given, isForBrowsers(request));
    }
    if (token === 'unknown-project') throw unknownProject(wanted);
    request.token = token;
    // Not awaited: requests must work while the database cannot write.
    if (token.session?.person === undefined) access.tokens.noteUse(token.id).catch((error: unknown) => request.log.warn({ err: error }, 'A token’s last use was not recorded.'));
    // A response that began with other rights, or in another project, must not go on.
    request.isStillValid = async () => isDeepStrictEqual(await identify(request, access, wanted), token);
    refuseBeyond(await ofToken(request), 'Too many requests came with your token.');
    if (permission !== 'signed-in') requirePermission(token, permission);
  });
};

/**
 * Returns the caller as they are in the wanted project, by default in that of their token or session. Returns undefined without a valid token or
 * session. A project that the caller may not enter is unknown, whether it exists or not.
 */
export const identify = async (request: FastifyRequest, access: Access, wanted: string | undefined): Promise<AuthenticatedToken | 'unknown-project' | undefined> => {
  const given = secretIn(request, access);
  if (given === undefined) return undefined;
  const caller = await (bearerIn(request) === undefined ? access.sessions.authenticate(given) : access.tokens.authenticate(given));
  const project = wanted ?? caller?.session?.project;
  if (caller === undefined || project === undefined || project === caller.project) return caller;
  if (caller.session?.person !== undefined) return (await access.sessions.authenticate(given, project)) ?? 'unknown-project';
  return allows(caller, 'project.manage') && (await access.members.hasProject(project)) ? { ...caller, project } : 'unknown-project';
};

export const unknownProject = (name: string | undefined): Problem => notFound('unknown-project', `There is no project ${name} that you may use. See ./holdfast projects list.`);

/** The token, or else the session's cookie. */
export const secretIn = (request: FastifyRequest, access: Pick<Access, 'publicUrl'>): string | undefined => bearerIn(request) ?? sessionCookieIn(request, access);

const sessionCookieIn = (request: FastifyRequest, access: Pick<Access, 'publicUrl'>): string | undefined =>
  isForBrowsers(request) ? undefined : request.cookies[cookieOf('session', request, access).name];

/** Over HTTPS the name begins with `__Host-`, so that no other host of the domain can set the cookie. */
export const cookieOf = (what: string, request: FastifyRequest, access: Pick<Access, 'publicUrl'>): { name: string; options: { path: '/'; httpOnly: true; secure: boolean } } => {
  const secure = originOf(request, access).startsWith('https:');
  return { name: `${secure ? '__Host-' : ''}holdfast-${what}`, options: { path: '/', httpOnly: true, secure } };
};

/** Where browsers reach this API. */
export const originOf = (request: FastifyRequest, { publicUrl }: Pick<Access, 'publicUrl'>): string => publicUrl ?? `${request.protocol}://${request.host}`;

/** Reports whether a browser says that another page made the request. SameSite is not enough: it counts other ports and subdomains as the same site. */
export const isFromOtherPage = (request: FastifyRequest, access: Pick<Access, 'publicUrl'>): boolean => {
  const { origin, 'sec-fetch-site': site } = request.headers;
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  return origin !== undefined && origin !== access.publicUrl && URL.parse(origin)?.host !== request.host;
};

/** A cookie counts only from Holdfast's own pages. Changes and WebSockets must prove that; over plain HTTP, browsers give no proof for reads. */
const requireOwnPage = (request: FastifyRequest, access: Access): void => {
  const { origin, upgrade, 'sec-fetch-site': site } = request.headers;
  const lacksProof = (request.method !== 'GET' || upgrade !== undefined) && origin === undefined && site === undefined;
  if (lacksProof || isFromOtherPage(request, access)) throw fromOtherPage();
};

export const fromOtherPage = (): Problem => new Problem(403, 'cross-origin-request', 'A session can be used only by Holdfast’s own pages. Other programs must send a token.');

/** The token as it was sent; undefined when the header is missing or of another kind. */
const bearerIn = (request: FastifyRequest): string | undefined => {
  const [, scheme = '', given = ''] = /^(Bearer|Basic) +(\S+)$/i.exec(request.headers.authorization ?? '') ?? [];
  if (scheme.toLowerCase() !== 'basic') return given === '' ? undefined : given;
  return isForBrowsers(request) ? /:(\S+)$/.exec(Buffer.from(given, 'base64').toString())?.[1] : undefined;
};

/**
 * Temporal's web UI cannot send a Holdfast bearer token, but browsers can send it as the password of HTTP basic authentication.
 * Browsers add those credentials to requests from any page, so only the codec routes, which change nothing, accept them.
 */
const isForBrowsers = ({ routeOptions: { url } }: FastifyRequest): boolean => url?.startsWith('/v1/codec/') === true;

type LimitState = Awaited<ReturnType<ReturnType<FastifyInstance['createRateLimit']>>>;

const refuseBeyond = (state: LimitState, why: string): void => {
  if (state.isAllowed || !state.isExceeded) return;
  throw new Problem(429, 'too-many-requests', `${why} Try again in ${state.ttlInSeconds} s.`, {}, { 'retry-after': String(state.ttlInSeconds) });
};

const unauthenticated = (given: string | undefined, byBrowser: boolean): Problem => {
  const detail = given === undefined ? 'Send a token: Authorization: Bearer hf_pat_….' : given.startsWith('hf_ses_') ? 'The session has ended. Sign in again.' : 'The token is unknown, expired or revoked.';
  // A browser asks its user for name and password.
  const challenge = byBrowser ? 'Basic realm="Holdfast: any name, and a token as the password"' : `Bearer realm="holdfast"${given === undefined ? '' : ', error="invalid_token"'}`;
  return new Problem(401, 'unauthenticated', detail, {}, { 'www-authenticate': challenge });
};

const forbidden = (detail: string): Problem => new Problem(403, 'forbidden', detail);
