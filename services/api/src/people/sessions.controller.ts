import { mayManage, ROLES } from '@holdfast/domain';
import type { AuthenticatedToken, Browser, SessionListing } from '@holdfast/infra/access';
import { Body, Controller, Delete, Get, Inject, Param, Post, Put, Req, Res } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { cookieOf, fromOtherPage, identify, isFromOtherPage, originOf, unknownProject } from '../access/access-hook.js';
import { allows, permissionsOf } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers, Context, metaOf, type RequestContext } from '../http/requests.js';
import { notFound, Problem } from '../problems/problem.js';

const secret = z.string().max(200);
const signInBody = z
  .strictObject({
    token: secret,
    code: secret.meta({ description: 'The code from a sign-in link.' }),
    invitation: secret.meta({ description: 'The code from an invitation link. Refused if there is an OpenID provider.' }),
  })
  .partial()
  .refine((body) => Object.keys(body).length === 1, 'Expected one of token, code and invitation.')
  .meta({ id: 'SignInBody' });
const switchBody = z.strictObject({ project: z.string().max(200) }).meta({ id: 'SwitchProjectBody' });

const callerView = z
  .object({
    actor: z.string(),
    role: z.enum(ROLES).optional().meta({ description: 'Absent for an installation token.' }),
    project: z.string(),
    permissions: z.array(z.string()).meta({ description: 'Everything that the caller may do now.' }),
    expiresAt: z.iso.datetime().optional().meta({ description: 'When the session expires, or else the token.' }),
    urls: z.array(z.string()).optional().meta({ description: 'From GET, if Holdfast runs on three servers: the address of each.' }),
  })
  .meta({ id: 'Session' });
type CallerView = z.infer<typeof callerView>;

const sessionView = z
  .object({
    id: z.string(),
    actor: z.string(),
    project: z.string(),
    method: z.enum(['token', 'link', 'invitation', 'oidc']),
    address: z.string(),
    userAgent: z.string(),
    startedAt: z.iso.datetime(),
    expiresAt: z.iso.datetime(),
    isCurrent: z.boolean().meta({ description: 'This request used this session.' }),
  })
  .meta({ id: 'ListedSession' });
const sessionList = z.object({ items: z.array(sessionView) }).meta({ id: 'SessionList' });
const endedSessions = z.object({ ended: z.int() }).meta({ id: 'EndedSessions' });
const signInLink = z.object({ url: z.string().meta({ description: 'Works once, within 10 minutes.' }) }).meta({ id: 'SignInLink' });
const linkCode = z.strictObject({ code: secret }).meta({ id: 'SignInLinkCode' });
const linkHolder = callerView.pick({ actor: true, project: true }).meta({ id: 'SignInLinkHolder' });
const signInMethods = z.object({ oidc: z.object({ name: z.string() }).optional() }).meta({ id: 'SignInMethods' });

const USER_AGENT_MAX = 200;

/** Signing in and out. A session is a cookie that scripts cannot read, and stands for a token or a person. */
@ApiTags('sessions')
@Controller('v1')
export class SessionsController {
  constructor(@Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies) {}

  @Get('sign-in-methods')
  @Answers(200, 'Shows whether people sign in through an OpenID provider.', signInMethods)
  methods(): z.infer<typeof signInMethods> {
    return { oidc: this.ports.oidc && { name: this.ports.oidc.name } };
  }

  @Post('session')
  @Answers(200, 'Signs a browser in for 12 hours, and sets its cookie.', callerView)
  async signIn(@Req() request: FastifyRequest, @Res({ passthrough: true }) reply: FastifyReply, @Body({ schema: signInBody }) body: z.infer<typeof signInBody>): Promise<CallerView> {
    // Another page could otherwise sign its visitor in to an account of its own.
    if (isFromOtherPage(request, this.ports)) throw fromOtherPage();
    const cookie = await this.start(body, request);
    const caller = await this.ports.sessions.authenticate(cookie);
    if (caller === undefined) throw invalid('The token was revoked during the sign-in. Use another.');
    setSessionCookie(request, reply, this.ports, cookie);
    return viewCaller(caller);
  }

  @Get('session')
  @Answers(200, 'Shows who you are and what you may do; also for a token.', callerView)
  show(@Context() { token }: RequestContext): CallerView {
    return { ...viewCaller(token), urls: this.ports.controlPlane?.addresses().map(({ url }) => url) };
  }

  @Put('session')
  @Answers(200, 'Switches the session to another of your projects.', callerView)
  async switchProject(@Context() context: RequestContext, @Req() request: FastifyRequest, @Body({ schema: switchBody }) { project }: z.infer<typeof switchBody>): Promise<CallerView> {
    const caller = await identify(request, this.ports, project);
    if (typeof caller !== 'object') throw unknownProject(project);
    if (caller.session === undefined) {
      throw new Problem(409, 'not-a-session', 'A token has no session to switch. Send the header Holdfast-Project with each request.');
    }
    await this.ports.sessions.switchProject(caller, { actor: caller.actor, correlationId: context.correlationId });
    return viewCaller(caller);
  }

  @Delete('session')
  @Answers(204, 'Signs out: ends the current session.')
  async signOut(@Context() context: RequestContext, @Req() request: FastifyRequest, @Res({ passthrough: true }) reply: FastifyReply): Promise<void> {
    if (context.token.session !== undefined) await this.ports.sessions.end(context.token.session.id, metaOf(context));
    const { name, options } = cookieOf('session', request, this.ports);
    void reply.clearCookie(name, options);
  }

  @Post('sign-in-links')
  @Answers(201, 'Creates a link that signs a browser in with your token’s rights, without showing it the token.', signInLink)
  async link(@Context() context: RequestContext, @Req() request: FastifyRequest): Promise<z.infer<typeof signInLink>> {
    if (context.token.session !== undefined) {
      throw new Problem(403, 'token-required', 'A session cannot create a sign-in link, because it could then extend itself forever. Send a token.');
    }
    return { url: `${originOf(request, this.ports)}/sign-in#code=${await this.ports.sessions.createLink(context.token, metaOf(context))}` };
  }

  @Post('sign-in-links/holder')
  @Answers(200, 'Shows whom a sign-in link would sign in, so that its user can be asked first. Does not use it up.', linkHolder)
  async holder(@Body({ schema: linkCode }) { code }: z.infer<typeof linkCode>): Promise<z.infer<typeof linkHolder>> {
    const holder = await this.ports.sessions.holderOfLink(code);
    if (holder === undefined) throw invalidLink();
    return holder;
  }

  @Get('sessions')
  @Answers(200, 'Lists your sessions, newest first; with the permission `member.write`, those of the whole project.', sessionList)
  async list(@Context() { token }: RequestContext): Promise<z.infer<typeof sessionList>> {
    const sessions = await this.knownTo(token);
    return { items: sessions.map(({ member: _, tokenId: __, ...session }) => ({ ...session, isCurrent: session.id === token.session?.id })) };
  }

  @Delete('sessions')
  @Answers(200, 'Signs you out everywhere: ends your sessions and unused sign-in links in all projects. Tokens stay valid.', endedSessions)
  async endAll(@Context() context: RequestContext): Promise<z.infer<typeof endedSessions>> {
    return { ended: await this.ports.sessions.endAllOf(context.token.id, memberOf(context.token), metaOf(context)) };
  }

  @Delete('sessions/:session')
  @Answers(204, 'Ends a session, and its open event streams.')
  async end(@Context() context: RequestContext, @Param('session') id: string): Promise<void> {
    const { token } = context;
    const session = (await this.knownTo(token)).find((each) => each.id === id);
    if (session === undefined) throw notFound('unknown-session', `There is no session ${id}.`);
    if (!isOwn(token, session) && session.member !== undefined && !mayManage(token.role, session.member.role)) {
      throw new Problem(403, 'beyond-own-role', `This session belongs to an ${session.member.role}. Ask an owner to end it.`);
    }
    await this.ports.sessions.end(id, metaOf(context));
  }

  private async start({ token, code, invitation = '' }: z.infer<typeof signInBody>, request: FastifyRequest): Promise<string> {
    const { sessions, tokens, members } = this.ports;
    const browser = browserOf(request);
    if (token !== undefined) {
      const holder = await tokens.authenticate(token);
      if (holder === undefined) throw invalid('The token is unknown, expired or revoked.');
      return sessions.start({ token: holder }, 'token', browser);
    }
    if (code !== undefined) return this.redeem(code, request);
    // The provider's rules, such as a second factor, must hold for every person.
    if (this.ports.oidc !== undefined) throw new Problem(403, 'oidc-required', `Accept the invitation by signing in with ${this.ports.oidc.name}.`);
    const joined = await members.accept(invitation, undefined, browser.correlationId);
    if (typeof joined === 'string') throw invalidInvitation();
    return sessions.start({ ...joined.member, person: joined.person }, 'invitation', browser);
  }

  /** Any page can open a link. It must not move a signed-in browser into a stranger's project, where its user would then enter secrets. */
  private async redeem(code: string, request: FastifyRequest): Promise<string> {
    const { sessions } = this.ports;
    const present = await sessions.authenticate(request.cookies[cookieOf('session', request, this.ports).name] ?? '');
    const cookie = await sessions.redeem(code, browserOf(request), present?.actor);
    if (cookie !== undefined) return cookie;
    if (present === undefined) throw invalidLink();
    throw invalid(
      `This sign-in link was already used, has expired, or is not for ${present.actor}, who is signed in here. Reload the page to continue. ` +
        "To use somebody else's link, sign out first.",
    );
  }

  private async knownTo(caller: AuthenticatedToken): Promise<SessionListing[]> {
    const sessions = await this.ports.sessions.list(caller.project, caller.session?.person);
    return sessions.filter((session) => isOwn(caller, session) || allows(caller, session.member === undefined ? 'project.manage' : 'member.write'));
  }
}

const invalidLink = (): Problem => invalid('This sign-in link was already used or has expired. Run ./holdfast sessions link for a new one.');

export const invalidInvitation = (): Problem => invalid('This invitation was already used, was withdrawn or has expired. Ask for a new one.');

/** The member whose sessions are the caller's own. A token that may not manage its holder's tokens has only the sessions that it began. */
const memberOf = (caller: AuthenticatedToken): string | undefined => (allows(caller, 'token.write') ? caller.member?.id : undefined);

/** A session in another project is listed only to the person whose it is. */
const isOwn = (caller: AuthenticatedToken, { project, tokenId, member }: SessionListing): boolean =>
  project !== caller.project || tokenId === caller.id || (member !== undefined && member.id === memberOf(caller));

const invalid = (detail: string): Problem => new Problem(401, 'unauthenticated', detail, {}, { 'www-authenticate': 'Bearer realm="holdfast"' });

const viewCaller = (caller: AuthenticatedToken): CallerView => ({
  actor: caller.actor,
  role: caller.role,
  project: caller.project,
  permissions: permissionsOf(caller),
  expiresAt: caller.session?.expiresAt ?? caller.expiresAt,
});

export const browserOf = ({ ip, id, headers }: FastifyRequest): Browser => ({ address: ip, userAgent: (headers['user-agent'] ?? '').slice(0, USER_AGENT_MAX), correlationId: id });

export const setSessionCookie = (request: FastifyRequest, reply: FastifyReply, ports: ApiDependencies, value: string): void => {
  const { name, options } = cookieOf('session', request, ports);
  void reply.setCookie(name, value, { ...options, sameSite: 'strict' });
};
