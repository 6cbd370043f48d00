import '@fastify/rate-limit';
import { tokenIdOf, type ApiTokens } from '@holdfast/infra/access';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { Problem } from '../problems/problem.js';
import { allows, permissionOf, routeKey } from './permissions.js';

/** Requests allowed in a minute, far above what clients and dashboards need. */
export interface RateLimits {
  readonly perToken: number;
  /** Counts requests with or without a token. Behind a proxy all clients have one address. */
  readonly perAddress: number;
  /** Requests with an invalid token, counted for each token id and address, so that one client's failures do not affect another. */
  readonly failures: number;
}

export const RATE_LIMITS: RateLimits = { perToken: 20_000, perAddress: 40_000, failures: 100 };
const MINUTE_MS = 60_000;

/**
 * Checks every request before its body is read. A hook of Fastify and not a guard of Nest, so that it also covers routes that no controller
 * serves. Needs the plugin @fastify/rate-limit.
 */
export const addAccessHook = (server: FastifyInstance, tokens: Pick<ApiTokens, 'authenticate'>, limits: RateLimits = RATE_LIMITS): void => {
  const limitOf = (max: number, keyGenerator: (request: FastifyRequest) => string) => server.createRateLimit({ max, timeWindow: MINUTE_MS, keyGenerator });
  const ofAddress = limitOf(limits.perAddress, (request) => request.ip);
  const ofToken = limitOf(limits.perToken, (request) => request.token?.id ?? '');
  const ofFailures = limitOf(limits.failures, (request) => `${request.ip} ${tokenIdOf(bearerIn(request) ?? '') ?? ''}`);

  server.addHook('onRequest', async (request) => {
    refuseBeyond(await ofAddress(request), 'Too many requests came from your address.');
    const url = request.routeOptions.url;
    // Unknown routes answer 404 without a token.
    if (url === undefined) return;
    const permission = permissionOf(routeKey(request.method, url));
    if (permission === 'public') return;
    if (permission === undefined) throw forbidden('This route names no permission.');
    refuseBeyond(await ofFailures(request, { increment: false }), 'This token was refused too often.');
    const given = bearerIn(request);
    const token = given === undefined ? undefined : await tokens.authenticate(given);
    if (given === undefined || token === undefined) {
      await ofFailures(request);
      throw unauthenticated(given, isForBrowsers(request));
    }
    request.token = token;
    request.isStillValid = async () => (await tokens.authenticate(given)) !== undefined;
    refuseBeyond(await ofToken(request), 'Too many requests came with your token.');
    if (!allows(token, permission)) throw forbidden(`The token does not have the permission ${permission}.`);
  });
};

/** The token as it was sent; undefined when the header is missing or of another kind. */
export const bearerIn = (request: FastifyRequest): string | undefined => {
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
  const detail = given === undefined ? 'Send a token: Authorization: Bearer hf_pat_….' : 'The token is unknown, expired or revoked.';
  // A browser asks its user for name and password.
  const challenge = byBrowser ? 'Basic realm="Holdfast: any name, and a token as the password"' : `Bearer realm="holdfast"${given === undefined ? '' : ', error="invalid_token"'}`;
  return new Problem(401, 'unauthenticated', detail, {}, { 'www-authenticate': challenge });
};

const forbidden = (detail: string): Problem => new Problem(403, 'forbidden', detail);
