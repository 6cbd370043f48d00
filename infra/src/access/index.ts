import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { EventStoreUnavailable, tokenStream, type FactMetadata, type NewFact, type TokenEvent } from '@holdfast/domain';
import type { Pool, PoolClient, QueryResult, QueryResultRow } from 'pg';
import { v4 } from 'uuid';
import { ADDRESS_UNREACHABLE_CODES, HOST_UNREACHABLE_CODES } from '../networks/index.js';

/** The identity behind a valid token. */
export interface AuthenticatedToken {
  readonly id: string;
  /** Recorded in every fact that the token causes: `token:NAME`. */
  readonly actor: string;
  /** The permissions it is limited to; absent: all. */
  readonly permissions?: readonly string[];
  /** RFC 3339 UTC; absent: it does not expire. */
  readonly expiresAt?: string;
}

export interface TokenListing extends AuthenticatedToken {
  readonly name: string;
  readonly createdAt: string;
  /** Actor that created it; absent for tokens that are older than this column. */
  readonly createdBy?: string;
  readonly revokedAt?: string;
}

export interface NewToken {
  /** Never reused, because facts name the actor `token:NAME`. */
  readonly name: string;
  readonly permissions?: readonly string[];
  readonly expiresAt?: Date;
}

/** Recognises a repeated request, so that it creates nothing and gets the same answer. */
export interface RepeatableRequest {
  /** The idempotency key: identical for a request and its repeats, and otherwise unique. */
  readonly key: string;
  /** Digest of what was asked for. */
  readonly contentHash: string;
  /** A secret that only the caller has and that is not stored: their own token. */
  readonly callerSecret: string;
}

/** `name-taken`: another token has the name, or had it. `key-reused`: the repeat asks for something else. `shown-once`: it comes too late to see the secret. */
export type TokenCreation = { readonly id: string; readonly token: string } | { readonly refused: 'name-taken' | 'key-reused' | 'shown-once' };

/** Holdfast's database. See `Storage.transaction` for how tokens and the facts about them are written together. */
export interface TokenDatabase {
  readonly pool: Pool;
  transaction<T>(work: (client: PoolClient, appendFacts: (stream: string, facts: readonly NewFact[]) => Promise<void>) => Promise<T>): Promise<T>;
}

/** `hf_pat_<id>_<secret>`: secret scanners find leaked tokens by the prefix. The id finds the row, so that the secret is never looked up. */
const TOKEN_PATTERN = /^hf_pat_([0-9a-f]{16})_([A-Za-z0-9_-]{43})$/;
const ID_BYTES = 8;
/** 256 bits cannot be guessed, so a fast hash is enough to store. */
const SECRET_BYTES = 32;
/** How long a repeated request returns the same secret. */
const REPEATABLE_MINUTES = 10;

/** `repeat_salt` and the creator's token together give the secret again, so it is cleared after REPEATABLE_MINUTES. */
const FORGET_SALTS = `update access.api_tokens set repeat_salt = null where repeat_salt is not null and created_at < now() - interval '${REPEATABLE_MINUTES} minutes'`;

/**
 * API tokens in Holdfast's database; of each secret only the SHA-256 is stored. That a token was created or revoked is a fact,
 * without which the change is not committed. All methods throw EventStoreUnavailable while the database is down.
 */
export class ApiTokens {
  constructor(private readonly database: TokenDatabase) {}

  /** Returns the token, which is not stored. */
  async create({ name, permissions, expiresAt }: NewToken, meta: FactMetadata, request?: RepeatableRequest): Promise<TokenCreation> {
    const id = request === undefined ? randomBytes(ID_BYTES).toString('hex') : sha256(request.key).subarray(0, ID_BYTES).toString('hex');
    const salt = randomBytes(SECRET_BYTES);
    const secret = request === undefined ? salt.toString('base64url') : secretOf(request, salt);
    const isNew = await this.database
      .transaction(async (client, appendFacts) => {
        await client.query(FORGET_SALTS);
        const { rowCount } = await client.query(
          `insert into access.api_tokens (id, actor, hash, permissions, expires_at, created_by, content_hash, repeat_salt)
           values ($1, $2, $3, $4, $5, $6, $7, $8) on conflict do nothing`,
          [id, actorOf(name), sha256(secret), permissions ?? null, expiresAt ?? null, meta.actor, request?.contentHash ?? null, request === undefined ? null : salt],
        );
        if (rowCount === 0) return false;
        const data = { tokenId: id, name, ...(permissions === undefined ? {} : { permissions }), ...(expiresAt === undefined ? {} : { expiresAt: expiresAt.toISOString() }) };
        await appendFacts(tokenStream(id), [factOf({ type: 'TokenCreated', data }, meta)]);
        return true;
      })
      .catch(rethrow);
    return isNew ? { id, token: `hf_pat_${id}_${secret}` } : this.repeated(id, request);
  }

  /** Returns the original result of a repeated request. */
  private async repeated(id: string, request: RepeatableRequest | undefined): Promise<TokenCreation> {
    const { rows } = await this.query<{ content_hash: string | null; repeat_salt: Buffer | null }>('select content_hash, repeat_salt from access.api_tokens where id = $1', [id]);
    const [first] = rows;
    if (first === undefined || request === undefined) return { refused: 'name-taken' };
    if (first.content_hash !== request.contentHash) return { refused: 'key-reused' };
    return first.repeat_salt === null ? { refused: 'shown-once' } : { id, token: `hf_pat_${id}_${secretOf(request, first.repeat_salt)}` };
  }

  /** Takes effect immediately in every process. Idempotent. Returns false if there is no such token. */
  async revoke(id: string, meta: FactMetadata): Promise<boolean> {
    return this.database
      .transaction(async (client, appendFacts) => {
        const { rows } = await client.query<{ actor: string; revoked_at: Date | null }>('select actor, revoked_at from access.api_tokens where id = $1 for update', [id]);
        const [token] = rows;
        if (token === undefined) return false;
        if (token.revoked_at !== null) return true;
        await client.query('update access.api_tokens set revoked_at = now(), repeat_salt = null where id = $1', [id]);
        await appendFacts(tokenStream(id), [factOf({ type: 'TokenRevoked', data: { tokenId: id, name: nameOf(token.actor) } }, meta)]);
        return true;
      })
      .catch(rethrow);
  }

  /**
   * Returns undefined for a malformed, unknown, expired or revoked token. Queries the database each time, which takes a fraction
   * of a millisecond: a cache would accept revoked tokens.
   */
  async authenticate(token: string): Promise<AuthenticatedToken | undefined> {
    const [, id, secret] = TOKEN_PATTERN.exec(token) ?? [];
    if (id === undefined || secret === undefined) return undefined;
    const { rows } = await this.query<TokenRow & { hash: Buffer }>(
      `select id, actor, hash, permissions, expires_at from access.api_tokens
       where id = $1 and revoked_at is null and (expires_at is null or expires_at > now())`,
      [id],
      'authenticate-token',
    );
    const [row] = rows;
    return row === undefined || !timingSafeEqual(row.hash, sha256(secret)) ? undefined : rightsOf(row);
  }

  /** By id or name, also when it is no longer valid. */
  async find(idOrName: string): Promise<TokenListing | undefined> {
    const { rows } = await this.query<ListedRow>(`select * from access.api_tokens where id = $1 or actor = $2 order by (id = $1) desc limit 1`, [idOrName, actorOf(idOrName)]);
    return rows.map(listingOf)[0];
  }

  /** Newest first, with those that are no longer valid. */
  async list(): Promise<TokenListing[]> {
    return (await this.query<ListedRow>('select * from access.api_tokens order by created_at desc, id limit 1000')).rows.map(listingOf);
  }

  private query<Row extends QueryResultRow>(text: string, values: readonly unknown[] = [], name?: string): Promise<QueryResult<Row>> {
    return this.database.pool.query<Row>({ text, values: [...values], ...(name === undefined ? {} : { name }) }).catch(rethrow);
  }
}

/** The public part of a token, for logs and limits; undefined for a text that is not a token. */
export const tokenIdOf = (token: string): string | undefined => TOKEN_PATTERN.exec(token)?.[1];

interface TokenRow {
  readonly id: string;
  readonly actor: string;
  readonly permissions: string[] | null;
  readonly expires_at: Date | null;
}

interface ListedRow extends TokenRow {
  readonly created_at: Date;
  readonly created_by: string | null;
  readonly revoked_at: Date | null;
}

const rightsOf = ({ id, actor, permissions, expires_at }: TokenRow): AuthenticatedToken => ({
  id,
  actor,
  ...(permissions === null ? {} : { permissions }),
  ...(expires_at === null ? {} : { expiresAt: expires_at.toISOString() }),
});

const listingOf = (row: ListedRow): TokenListing => ({
  ...rightsOf(row),
  name: nameOf(row.actor),
  createdAt: row.created_at.toISOString(),
  ...(row.created_by === null ? {} : { createdBy: row.created_by }),
  ...(row.revoked_at === null ? {} : { revokedAt: row.revoked_at.toISOString() }),
});

const actorOf = (name: string): string => `token:${name}`;
const nameOf = (actor: string): string => actor.replace(/^token:/, '');
const sha256 = (text: string): Buffer => createHash('sha256').update(text).digest();
const secretOf = ({ callerSecret }: RepeatableRequest, salt: Buffer): string => createHmac('sha256', callerSecret).update(salt).digest('base64url');
const factOf = (event: TokenEvent, meta: FactMetadata): NewFact<TokenEvent> => ({ id: v4(), type: event.type, schemaVersion: 1, data: event.data, meta });

const rethrow = (error: unknown): never => {
  if (isDatabaseUnavailable(error)) throw new EventStoreUnavailable('The database of the API tokens cannot be reached.', { cause: error });
  throw error;
};

/** SQLSTATE classes of a server that cannot serve now: 08 connection, 53 resources, 57P operator's shutdown, 58 system. */
const UNAVAILABLE_STATES = /^(?:08|53|57P|58)/;
const UNAVAILABLE_CODES = new Set([...ADDRESS_UNREACHABLE_CODES, ...HOST_UNREACHABLE_CODES, 'ENOENT']);
/** Messages of `pg` errors that have no code. */
const UNAVAILABLE_SENTENCES = /Connection terminated|timeout exceeded|Query read timeout|Client has encountered a connection error/i;

/** Reports whether the database is unavailable, so that a retry may succeed. Avoids instanceof: errors may come from another realm. */
export const isDatabaseUnavailable = (error: unknown): boolean => {
  if (typeof error !== 'object' || error === null) return false;
  // An AggregateError has one error for each address that was tried.
  if ('errors' in error && Array.isArray(error.errors) && error.errors.some(isDatabaseUnavailable)) return true;
  const code = 'code' in error && typeof error.code === 'string' ? error.code : '';
  const message = 'message' in error && typeof error.message === 'string' ? error.message : '';
  return UNAVAILABLE_CODES.has(code) || UNAVAILABLE_STATES.test(code) || UNAVAILABLE_SENTENCES.test(message);
};
