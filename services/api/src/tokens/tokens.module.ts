import { AGENT_PERMISSIONS, DAY_MS, DEFAULT_PROJECT, mayManage, type MemberKind } from '@holdfast/domain';
import { ApiTokens, type AuthenticatedToken, type TokenListing } from '@holdfast/infra/access';
import { digestOf } from '@holdfast/infra/digest';
import { Body, Controller, Delete, Get, Inject, Injectable, Module, Param, Post, Query, Req } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { secretIn } from '../access/access-hook.js';
import { ALL_PERMISSIONS, allows, permissionsOf, requirePermission, type Rights } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers, Context, metaOf, reason, reasonQuery, type RequestContext } from '../http/requests.js';
import { asList, asName, deadline } from '../http/values.js';
import { notFound, Problem } from '../problems/problem.js';

export interface TokenWish {
  readonly name: string;
  readonly serviceAccount?: string | undefined;
  readonly permissions?: readonly string[] | undefined;
  readonly expiresAt?: Date | undefined;
  readonly reason?: string | undefined;
  readonly replaces?: string;
}

/** The caller's authenticated token and its plain text. */
export interface Caller {
  readonly token: AuthenticatedToken;
  readonly secret: string;
}

/** A member's token ends by itself, also when nobody remembers it or the person has lost their account at the OpenID provider. */
export const LIFE_DAYS_MAX: Readonly<Record<MemberKind, number>> = { person: 90, 'service-account': 365 };

/** Creates, rotates and revokes API tokens. A token can give at most its own permissions, until its own expiry. */
@Injectable()
class TokensService {
  constructor(
    @Inject(ApiTokens) private readonly tokens: ApiTokens,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  async list(caller: AuthenticatedToken): Promise<TokenListing[]> {
    const tokens = await this.tokens.list(caller.project, allows(caller, 'member.write') ? undefined : caller.member?.id);
    return tokens.filter((token) => isKnownTo(caller, token));
  }

  /** Throws 403 for permissions or an expiry beyond the caller's, 409 for a name that is or was in use. */
  async create(context: RequestContext, caller: Caller, wish: TokenWish): Promise<{ id: string; token: string }> {
    const holder = await this.holderOf(caller.token, wish);
    // Without an OpenID provider, a token is a person's only way to sign in again.
    const isLimited = holder !== undefined && (holder.kind !== 'person' || this.ports.oidc !== undefined);
    const rights = rightsWithin(caller.token, wish, new Date(), isLimited ? LIFE_DAYS_MAX[holder.kind] : undefined);
    const key = context.idempotencyKey;
    const request = key === undefined ? undefined : { key: JSON.stringify([caller.token.id, key, ...(context.project === DEFAULT_PROJECT ? [] : [context.project])]), contentHash: digestOf(wish), callerSecret: caller.secret };
    const created = await this.tokens.create({ name: wish.name, replaces: wish.replaces, ...rights, ...(holder && { member: { id: holder.id, project: context.project } }) }, metaOf(context, wish.reason), request);
    if ('token' in created) return created;
    switch (created.refused) {
      case 'name-taken':
        throw new Problem(409, 'name-in-use', `Another token is or was named ${wish.name}. Events identify their actor by it, so a name cannot be reused.`);
      case 'key-reused':
        throw new Problem(409, 'idempotency-key-reused', 'This Idempotency-Key was used for another token.');
      case 'shown-once':
        throw new Problem(
          409,
          'token-shown-once',
          `Token ${wish.name} was already created by this request, and its secret can no longer be shown. Revoke it and create another.`,
        );
      case 'revoked':
        throw new Problem(409, 'token-revoked', 'The token is revoked, perhaps by an earlier rotation. See ./holdfast tokens list.');
    }
  }

  /** Creates a successor with the same holder, permissions and length of life, and revokes the token: both or neither. Throws as `create` and `revoke` do. */
  async rotate(context: RequestContext, caller: Caller, idOrName: string, reason?: string): Promise<{ id: string; name: string; token: string }> {
    const { id, member, permissions, createdAt, expiresAt, ...former } = await this.revocable(caller.token, idOrName);
    const isOwn = member?.id === caller.token.member?.id;
    if (!isOwn && member?.kind !== 'service-account') throw beyondOwn(`Token ${former.name} belongs to another person. Only they can rotate it; you can revoke it.`, []);
    if (id === caller.token.id && caller.token.session !== undefined) throw new Problem(409, 'token-of-session', `This session would end with token ${former.name}, before the new one is shown. Use ./holdfast tokens rotate.`);
    let name = successorOf(former.name);
    while ((await this.tokens.find(context.project, name)) !== undefined) name = successorOf(name);
    const end = expiresAt === undefined ? undefined : Math.min(Date.now() + Date.parse(expiresAt) - Date.parse(createdAt), caller.token.expiresAt === undefined ? Infinity : Date.parse(caller.token.expiresAt));
    const wish = { name, permissions, reason, replaces: id, serviceAccount: isOwn ? undefined : member?.id, expiresAt: end === undefined ? undefined : new Date(end) };
    return { name, ...(await this.create({ ...context, idempotencyKey: undefined }, caller, wish)) };
  }

  async revoke(context: RequestContext, caller: AuthenticatedToken, idOrName: string, reason?: string): Promise<void> {
    await this.tokens.revoke((await this.revocable(caller, idOrName)).id, metaOf(context, reason));
  }

  /** Throws 404 for an unknown token, 403 for one that may do more than the caller. */
  private async revocable(caller: AuthenticatedToken, idOrName: string): Promise<TokenListing> {
    const token = await this.tokens.find(caller.project, idOrName);
    if (token === undefined || !isKnownTo(caller, token)) throw notFound('unknown-token', `There is no token ${idOrName}.`);
    if (token.role !== undefined && token.member?.id !== caller.member?.id && !mayManage(caller.role, token.role)) throw beyondOwn(`Token ${token.name} belongs to an ${token.role}. Ask an owner to revoke it.`, []);
    const beyond = token.id === caller.id ? [] : excessOf(caller, token.role === undefined ? token.permissions : permissionsOf(token));
    if (beyond.length > 0) throw beyondOwn(`Token ${token.name} has permissions that yours lacks: ${beyond.join(', ')}.`, beyond);
    return token;
  }

  /** The member whose token it will be: the service account that is named, or else the caller. Undefined for a token of the installation. */
  private async holderOf(caller: AuthenticatedToken, { serviceAccount }: TokenWish): Promise<{ id: string; kind: MemberKind } | undefined> {
    if (serviceAccount === undefined) {
      if (caller.member !== undefined || caller.project === DEFAULT_PROJECT) return caller.member;
      throw new Problem(422, 'service-account-required', `A token of project ${caller.project} belongs to one of its members. Create a service account, and name it in serviceAccount.`);
    }
    requirePermission(caller, 'member.write');
    const account = (await this.ports.members.list(caller.project)).find(({ id, kind, name }) => kind === 'service-account' && (id === serviceAccount || name === serviceAccount));
    if (account === undefined) throw notFound('unknown-member', `There is no service account ${serviceAccount}.`);
    if (!mayManage(caller.role, account.role)) throw beyondOwn(`Service account ${account.name} is an ${account.role}. Ask an owner to create its token.`, []);
    return account;
  }
}

/** `ci` → `ci-2` → `ci-3`, within the 63 characters of a name. */
const successorOf = (name: string): string => {
  const [, stem = name, number = '1'] = /^(.+)-([1-9]\d{0,8})$/.exec(name) ?? [];
  const suffix = `-${Number(number) + 1}`;
  return stem.slice(0, 63 - suffix.length) + suffix;
};

/** Members never see the installation's tokens, and see those of other members only if they manage members. */
const isKnownTo = (caller: AuthenticatedToken, { member }: TokenListing): boolean =>
  member === undefined ? caller.member === undefined : member.id === caller.member?.id || allows(caller, 'member.write');

/** Permissions and expiry of a new token: those asked for, by default those of the token that creates it. */
export const rightsWithin = (
  creator: Rights & Pick<AuthenticatedToken, 'expiresAt'>,
  { permissions: wanted, expiresAt }: Pick<TokenWish, 'permissions' | 'expiresAt'>,
  now: Date,
  lifeDaysMax?: number,
): { permissions?: readonly string[]; expiresAt?: Date } => {
  const permissions = wanted ?? creator.permissions;
  const beyond = wanted === undefined ? [] : excessOf(creator, wanted);
  if (beyond.length > 0) throw beyondOwn(`Your token does not have these permissions, so it cannot grant them: ${beyond.join(', ')}.`, beyond);
  if (expiresAt !== undefined && expiresAt <= now) throw new Problem(422, 'expired-already', 'The token would have expired already: expiresAt is in the past.');
  const latest = creator.expiresAt === undefined ? undefined : new Date(creator.expiresAt);
  if (latest !== undefined && expiresAt !== undefined && expiresAt > latest) {
    throw beyondOwn(`Your token expires at ${creator.expiresAt}, so it cannot create one that expires later.`, []);
  }
  const longest = lifeDaysMax === undefined ? undefined : new Date(now.getTime() + lifeDaysMax * DAY_MS);
  // The caller's clock may be ahead when it asks for the longest life.
  if (longest !== undefined && expiresAt !== undefined && expiresAt.getTime() > longest.getTime() + DAY_MS) {
    throw new Problem(422, 'lives-too-long', `This token can be valid for at most ${lifeDaysMax} days. Choose an earlier expiry.`);
  }
  const [end] = [expiresAt, latest, longest].filter((time) => time !== undefined).sort((one, other) => one.getTime() - other.getTime());
  return { ...(permissions === undefined ? {} : { permissions }), ...(end === undefined ? {} : { expiresAt: end }) };
};

/** Permissions that the holder lacks. `all` stands for a token without a list, which may do everything. */
const excessOf = (own: Rights, wanted: readonly string[] | undefined): readonly string[] =>
  wanted?.filter((permission) => !allows(own, permission)) ?? (own.permissions === undefined && own.role === undefined ? [] : ['all']);

const beyondOwn = (detail: string, permissions: readonly string[]): Problem => new Problem(403, 'beyond-own-permissions', detail, { permissions });

const tokenBody = z
  .strictObject({
    name: asName(z.string().regex(/^[a-z0-9][a-z0-9._-]{0,62}$/, 'Expected 1 to 63 letters, digits, dots, hyphens and underscores.'))
      .meta({ description: 'Events identify the actor as `token:NAME`. A name cannot be reused, even after the token is revoked.' }),
    serviceAccount: asName(z.string().max(200)).optional().meta({
      description: 'Id or name of the service account that owns the token; needs the permission `member.write`. By default the token is yours.',
    }),
    permissions: asList(z.array(z.enum(ALL_PERMISSIONS)).min(1)).optional().meta({ description: 'Defaults to, and cannot exceed, the permissions of the creating token.' }),
    agent: z.boolean().optional().meta({ description: 'Instead of `permissions`: it can read, plan and propose, and sees no passwords or server logs.' }),
    expiresAt: deadline.optional().meta({ description: 'Defaults to, and cannot exceed, the creating token’s expiry. At most 365 days for a service account, and 90 for a person if there is an OpenID provider.' }),
    reason,
  })
  .refine(({ agent, permissions }) => agent !== true || permissions === undefined, { path: ['agent'], error: 'Give either agent or permissions.' })
  .meta({ id: 'TokenBody' });

const tokenView = z
  .object({
    id: z.string(),
    name: z.string(),
    actor: z.string(),
    holder: z.string().optional().meta({ description: 'Actor of the member who owns the token; absent for an installation token.' }),
    permissions: z.array(z.string()).optional().meta({ description: 'If absent, all permissions of the holder’s role.' }),
    createdAt: z.iso.datetime(),
    createdBy: z.string().optional().meta({ description: 'Actor.' }),
    expiresAt: z.iso.datetime().optional(),
    revokedAt: z.iso.datetime().optional(),
    lastUsedAt: z.iso.datetime().optional().meta({ description: 'To the minute; requests of its sessions count too.' }),
  })
  .meta({ id: 'Token' });
const tokenList = z.object({ items: z.array(tokenView) }).meta({ id: 'TokenList' });
const createdToken = z.object({ id: z.string(), token: z.string().meta({ description: 'Shown only once.' }) }).meta({ id: 'CreatedToken' });
const rotatedToken = createdToken.extend({ name: z.string() }).meta({ id: 'RotatedToken' });
const rotateBody = z.strictObject({ reason }).meta({ id: 'RotateTokenBody' }).optional();

@ApiTags('tokens')
@Controller('v1/tokens')
class TokensController {
  constructor(
    @Inject(TokensService) private readonly tokens: TokensService,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Get()
  @Answers(200, 'Lists tokens, newest first, without their secrets. Those of other members need the permission `member.write`.', tokenList)
  async list(@Context() context: RequestContext): Promise<z.infer<typeof tokenList>> {
    const items = await this.tokens.list(context.token);
    return { items: items.map(({ permissions, member, role: _, project: __, ...token }) => ({ ...token, holder: member?.actor, ...(permissions === undefined ? {} : { permissions: [...permissions] }) })) };
  }

  @Post()
  @Answers(201, 'Creates a token with at most your token’s permissions.', createdToken)
  create(@Context() context: RequestContext, @Req() request: FastifyRequest, @Body({ schema: tokenBody }) body: z.infer<typeof tokenBody>): Promise<z.infer<typeof createdToken>> {
    const { agent, ...given } = body;
    const wish = agent === true ? { ...given, permissions: AGENT_PERMISSIONS } : given;
    return this.tokens.create(context, { token: context.token, secret: secretIn(request, this.ports) ?? '' }, wish);
  }

  @Post(':token/rotate')
  @ApiBody({ required: false })
  @Answers(201, 'Revokes a token, by its id or name, and creates a successor with the same holder, permissions and lifetime. The successor of `ci` is named `ci-2`.', rotatedToken)
  rotate(@Context() context: RequestContext, @Req() request: FastifyRequest, @Param('token') token: string, @Body({ schema: rotateBody }) body: z.infer<typeof rotateBody>): Promise<z.infer<typeof rotatedToken>> {
    return this.tokens.rotate(context, { token: context.token, secret: secretIn(request, this.ports) ?? '' }, token, body?.reason);
  }

  @Delete(':token')
  @Answers(204, 'Revokes a token, by its id or name: it is refused from now on.')
  async revoke(@Context() context: RequestContext, @Param('token') token: string, @Query({ schema: reasonQuery }) query: z.infer<typeof reasonQuery>): Promise<void> {
    await this.tokens.revoke(context, context.token, token, query.reason);
  }
}

@Module({ controllers: [TokensController], providers: [TokensService] })
export class TokensModule {}
