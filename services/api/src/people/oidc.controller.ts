// Sign-in through an OpenID provider, by the authorization code flow with PKCE.
import { messageOf } from '@holdfast/domain';
import { personOf, type Browser, type Identity, type SessionHolder } from '@holdfast/infra/access';
import { Body, Controller, Get, Inject, Post, Req, Res } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import * as client from 'openid-client';
import { z } from 'zod';
import { cookieOf, fromOtherPage, isFromOtherPage, originOf } from '../access/access-hook.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers } from '../http/requests.js';
import { notFound, unavailable } from '../problems/problem.js';
import { OidcClient } from './oidc-client.js';
import { browserOf, invalidInvitation, setSessionCookie } from './sessions.controller.js';

const startBody = z
  .strictObject({
    invitation: z.string().max(200).optional().meta({ description: 'Accepted on behalf of whoever signs in.' }),
    // A browser takes `//host` and `/\host` for another site.
    returnTo: z.string().max(1000).regex(/^\/(?![/\\])[!-~]*$/, 'Expected a path such as /clusters/shop.').default('/'),
  })
  .meta({ id: 'OidcStartBody' });
const started = z.object({ url: z.string().meta({ description: 'The provider’s page, which the browser must open.' }) }).meta({ id: 'OidcStart' });

/** What the browser keeps in a cookie while it is at the provider. Any API process can therefore finish the sign-in, and only for that browser. */
const attempt = startBody.extend({ state: z.string(), nonce: z.string(), verifier: z.string() });
type Attempt = z.infer<typeof attempt>;

/** Why a sign-in failed. The sign-in page has a sentence for each, so that no text from an address is ever shown. */
type Failure = 'expired' | 'refused' | 'not-a-member' | 'invitation-invalid' | 'already-member';

const CALLBACK = '/v1/oidc/callback';
const ATTEMPT_SECONDS = 600;

@ApiTags('sessions')
@Controller('v1/oidc')
export class OidcController {
  private provider: OidcClient | undefined;

  constructor(@Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies) {}

  @Post('start')
  @Answers(200, 'Begins a sign-in at the OpenID provider.', started)
  async start(@Req() request: FastifyRequest, @Res({ passthrough: true }) reply: FastifyReply, @Body({ schema: startBody }) body: z.infer<typeof startBody>): Promise<z.infer<typeof started>> {
    if (isFromOtherPage(request, this.ports)) throw fromOtherPage();
    const provider = await this.discovered();
    if (body.invitation !== undefined && (await this.ports.members.findInvitation(body.invitation)) === undefined) throw invalidInvitation();
    const [state, nonce, verifier] = [client.randomState(), client.randomNonce(), client.randomPKCECodeVerifier()];
    const { name, options } = cookieOf('sign-in', request, this.ports);
    // Lax: the browser comes back from another site.
    void reply.setCookie(name, JSON.stringify({ ...body, state, nonce, verifier } satisfies Attempt), { ...options, sameSite: 'lax', maxAge: ATTEMPT_SECONDS });
    const challenge = { code_challenge: await client.calculatePKCECodeChallenge(verifier), code_challenge_method: 'S256' };
    return { url: client.buildAuthorizationUrl(provider.configuration, { redirect_uri: originOf(request, this.ports) + CALLBACK, scope: 'openid', state, nonce, ...challenge }).href };
  }

  @Get('callback')
  @Answers(303, 'The OpenID provider’s callback. Signs the browser in, or redirects to the sign-in page with the reason.')
  async callback(@Req() request: FastifyRequest, @Res({ passthrough: true }) reply: FastifyReply): Promise<void> {
    const { name, options } = cookieOf('sign-in', request, this.ports);
    const begun = attemptIn(request.cookies[name]);
    const holder = begun === undefined ? 'expired' : await this.finish(request, begun);
    void reply.clearCookie(name, options).header('location', typeof holder === 'string' ? `/sign-in#failure=${holder}` : begun?.returnTo);
    if (typeof holder !== 'string') setSessionCookie(request, reply, this.ports, await this.ports.sessions.start(holder, 'oidc', browserOf(request)));
  }

  private async finish(request: FastifyRequest, begun: Attempt): Promise<SessionHolder | Failure> {
    const identity = await this.identify(request, begun).catch((error: unknown) => {
      // Only the messages: the errors carry the provider's tokens.
      const cause = error instanceof Error && error.cause instanceof Error ? `: ${error.cause.message}` : '';
      request.log.warn({ correlationId: request.id }, `A sign-in through the OpenID provider was refused. ${messageOf(error)}${cause}.`);
    });
    return identity === undefined ? 'refused' : this.holderOf(identity, begun.invitation, browserOf(request));
  }

  /** Throws unless the provider's answer is for this attempt, and its ID token is signed by the provider, meant for Holdfast, and current. */
  private async identify(request: FastifyRequest, { state, nonce, verifier }: Attempt): Promise<Identity> {
    const answer = new URL(CALLBACK, originOf(request, this.ports));
    answer.search = new URL(request.url, answer).search;
    const provider = await this.discovered();
    const tokens = await provider.redeem(answer, { expectedState: state, expectedNonce: nonce, pkceCodeVerifier: verifier, idTokenExpected: true });
    const { iss = '', sub = '' } = tokens.claims() ?? {};
    if (sub === '') throw new Error('The ID token has no subject');
    return { issuer: iss, subject: sub };
  }

  /** Having an account at the provider gives no rights. Only an invitation makes a member. */
  private async holderOf(identity: Identity, invitation: string | undefined, { correlationId }: Browser): Promise<SessionHolder | Failure> {
    const { members } = this.ports;
    const person = personOf(identity);
    if (invitation === undefined) {
      const [member] = await members.of(person);
      return member === undefined ? 'not-a-member' : { ...member, person };
    }
    const joined = await members.accept(invitation, identity, correlationId);
    if (joined === 'invalid') return 'invitation-invalid';
    return joined === 'already-member' ? joined : { ...joined.member, person };
  }

  /** Asks the provider at the first sign-in, so that the API starts, and tokens work, while the provider is down. */
  private async discovered(): Promise<OidcClient> {
    const { oidc } = this.ports;
    if (oidc === undefined) throw notFound('no-openid-provider', 'This installation has no OpenID provider. Sign in with a token.');
    this.provider ??= await OidcClient.discover(oidc).catch((error: unknown) => {
      throw unavailable('openid-provider-unavailable', `The OpenID provider at ${oidc.issuer} cannot be used: ${messageOf(error)}. Try again, or sign in with a token.`);
    });
    return this.provider;
  }
}

const attemptIn = (cookie: string | undefined): Attempt | undefined => {
  try {
    return attempt.parse(JSON.parse(cookie ?? ''));
  } catch {
    return undefined;
  }
};
