import type { FactMetadata } from '@holdfast/domain';
import { ApiTokens, type AuthenticatedToken, type TokenListing } from '@holdfast/infra/access';
import { digestOf } from '@holdfast/infra/digest';
import { Body, Controller, Delete, Get, Inject, Injectable, Module, Param, Post, Query, Req } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { ALL_PERMISSIONS, bearerIn } from '../access/permissions.js';
import { Answers, Context, instant, reason, type RequestContext } from '../http/requests.js';
import { notFound, Problem } from '../problems/problem.js';

export interface TokenWish {
  readonly name: string;
  readonly permissions?: readonly string[] | undefined;
  readonly expiresAt?: Date | undefined;
  readonly reason?: string | undefined;
}

/** The caller's authenticated token and its plain text. */
export interface Caller {
  readonly token: AuthenticatedToken;
  readonly secret: string;
}

/** Creates and revokes API tokens. A token can give at most its own permissions, until its own expiry. */
@Injectable()
class TokensService {
  constructor(@Inject(ApiTokens) private readonly tokens: ApiTokens) {}

  list(): Promise<TokenListing[]> {
    return this.tokens.list();
  }

  /** Throws 403 for permissions or an expiry beyond the caller's, 409 for a name that is or was in use. */
  async create(context: RequestContext, caller: Caller, wish: TokenWish): Promise<{ id: string; token: string }> {
    const rights = rightsWithin(caller.token, wish, new Date());
    const key = context.idempotencyKey;
    const request = key === undefined ? undefined : { key: JSON.stringify([caller.token.id, key]), contentHash: digestOf(wish), callerSecret: caller.secret };
    const created = await this.tokens.create({ name: wish.name, ...rights }, metaOf(context, wish.reason), request);
    if ('token' in created) return created;
    switch (created.refused) {
      case 'name-taken':
        throw new Problem(409, 'name-in-use', `Another token is or was named ${wish.name}. Facts name their actor by it, so a name is never used twice.`);
      case 'key-reused':
        throw new Problem(409, 'idempotency-key-reused', 'This Idempotency-Key was used for another token.');
      case 'shown-once':
        throw new Problem(409, 'token-shown-once', `Token ${wish.name} was created by this request before, and its secret can no longer be shown. Revoke it and create another.`);
    }
  }

  /** Throws 404 for an unknown token, 403 for one that may do more than the caller. */
  async revoke(context: RequestContext, caller: AuthenticatedToken, idOrName: string, reason?: string): Promise<void> {
    const token = await this.tokens.find(idOrName);
    if (token === undefined) throw notFound('unknown-token', `There is no token ${idOrName}.`);
    const beyond = token.id === caller.id ? [] : excessOf(caller, token.permissions);
    if (beyond.length > 0) throw beyondOwn(`Token ${token.name} may do more than yours: ${beyond.join(', ')}.`, beyond);
    await this.tokens.revoke(token.id, metaOf(context, reason));
  }
}

/** Permissions and expiry of a new token: those asked for, by default those of the token that creates it. */
export const rightsWithin = (
  creator: Pick<AuthenticatedToken, 'permissions' | 'expiresAt'>,
  { permissions = creator.permissions, expiresAt }: Pick<TokenWish, 'permissions' | 'expiresAt'>,
  now: Date,
): { permissions?: readonly string[]; expiresAt?: Date } => {
  const beyond = excessOf(creator, permissions);
  if (beyond.length > 0) throw beyondOwn(`Your token does not have these permissions, so it cannot give them: ${beyond.join(', ')}.`, beyond);
  if (expiresAt !== undefined && expiresAt <= now) throw new Problem(422, 'expired-already', 'The token would have expired already: expiresAt is in the past.');
  const latest = creator.expiresAt === undefined ? undefined : new Date(creator.expiresAt);
  if (latest !== undefined && expiresAt !== undefined && expiresAt > latest) throw beyondOwn(`Your token expires at ${creator.expiresAt}, so it cannot create one that lives longer.`, []);
  const end = expiresAt ?? latest;
  return { ...(permissions === undefined ? {} : { permissions }), ...(end === undefined ? {} : { expiresAt: end }) };
};

/** Permissions that the holder lacks. `all` stands for a token without a list, which may do everything. */
const excessOf = ({ permissions: own }: Pick<AuthenticatedToken, 'permissions'>, wanted: readonly string[] | undefined): readonly string[] =>
  own === undefined ? [] : wanted === undefined ? ['all'] : wanted.filter((permission) => !own.includes(permission));

const beyondOwn = (detail: string, permissions: readonly string[]): Problem => new Problem(403, 'beyond-own-permissions', detail, { permissions });

const metaOf = ({ actor, correlationId }: RequestContext, reason: string | undefined): FactMetadata => ({ actor, correlationId, ...(reason === undefined ? {} : { reason }) });

const tokenBody = z
  .strictObject({
    name: z
      .string()
      .regex(/^[a-z0-9][a-z0-9._-]{0,62}$/, 'Expected 1 to 63 lower-case letters, digits, dots, hyphens and underscores.')
      .meta({ description: 'Facts name the actor `token:NAME`. A name is never used twice, also not after the token was revoked.' }),
    permissions: z.array(z.enum(ALL_PERMISSIONS)).min(1).optional().meta({ description: 'At most those of the token that creates it, which are also the default.' }),
    expiresAt: instant.optional().meta({ description: 'No later than that of the token that creates it, which is also the default.' }),
    reason,
  })
  .meta({ id: 'TokenBody' });

const tokenView = z
  .object({
    id: z.string(),
    name: z.string(),
    actor: z.string(),
    permissions: z.array(z.string()).optional().meta({ description: 'All when absent.' }),
    createdAt: z.iso.datetime(),
    createdBy: z.string().optional().meta({ description: 'Actor.' }),
    expiresAt: z.iso.datetime().optional(),
    revokedAt: z.iso.datetime().optional(),
  })
  .meta({ id: 'Token' });
const tokenList = z.object({ items: z.array(tokenView) }).meta({ id: 'TokenList' });
const createdToken = z.object({ id: z.string(), token: z.string().meta({ description: 'Shown this once.' }) }).meta({ id: 'CreatedToken' });
const revokeQuery = z.strictObject({ reason });

@ApiTags('tokens')
@Controller('v1/tokens')
class TokensController {
  constructor(@Inject(TokensService) private readonly tokens: TokensService) {}

  @Get()
  @Answers(200, 'Lists tokens, newest first, without their secrets.', tokenList)
  async list(): Promise<z.infer<typeof tokenList>> {
    const items = await this.tokens.list();
    return { items: items.map(({ permissions, ...token }) => ({ ...token, ...(permissions === undefined ? {} : { permissions: [...permissions] }) })) };
  }

  @Post()
  @Answers(201, 'Creates a token that may do at most what yours may.', createdToken)
  create(@Context() context: RequestContext, @Req() request: FastifyRequest, @Body({ schema: tokenBody }) body: z.infer<typeof tokenBody>): Promise<z.infer<typeof createdToken>> {
    return this.tokens.create(context, { token: context.token, secret: bearerIn(request) ?? '' }, body);
  }

  @Delete(':token')
  @Answers(204, 'Revokes a token, by its id or name: it is refused from now on.')
  async revoke(@Context() context: RequestContext, @Param('token') token: string, @Query({ schema: revokeQuery }) query: z.infer<typeof revokeQuery>): Promise<void> {
    await this.tokens.revoke(context, context.token, token, query.reason);
  }
}

@Module({ controllers: [TokensController], providers: [TokensService] })
export class TokensModule {}
