import type { FactMetadata } from '@holdfast/domain';
import { endSessions } from './sessions.js';
import { revokeTokens, type TokenDatabase } from './tokens.js';

/** Who has access in a restored database. Some of them may have lost it after the backup. */
export interface RestoredAccess {
  readonly tokens: number;
  /** People, including those who are invited. */
  readonly people: number;
}

const VALID_TOKENS = 'select id from access.api_tokens where revoked_at is null and (expires_at is null or expires_at > now())';

export const countAccess = async ({ pool }: TokenDatabase): Promise<RestoredAccess> => ({
  tokens: (await pool.query(VALID_TOKENS)).rows.length,
  people: (await pool.query("select from access.members where kind = 'person' and removed_at is null")).rows.length,
});

/** Ends all sessions and sign-in links, and on request revokes all tokens. Can be repeated. */
export const endRestoredAccess = (database: TokenDatabase, meta: FactMetadata, revokesTokens: boolean): Promise<void> =>
  database.transaction(async (client, appendFacts) => {
    await endSessions(client, appendFacts, meta, 'true', []);
    if (!revokesTokens) return;
    for (const { id } of (await client.query<{ id: string }>(VALID_TOKENS)).rows) await revokeTokens(client, appendFacts, meta, 'id', id);
  });
