// When secrets were stored. Nothing here needs a key or reads a value.
import type { Pool } from 'pg';
import { ROTATION_MARK } from './master-keys.js';

export interface SecretAges {
  /** When the tables were first created. */
  readonly installedAt: Date;
  /** When the master key was last replaced. */
  readonly rotatedAt: Date | undefined;
  /** When each payload key first signed, by id. */
  readonly payloadKeys: ReadonlyMap<string, Date>;
  /** When each payload key was retired, by id. */
  readonly retiredPayloadKeys: ReadonlyMap<string, Date>;
  /** When the key that signs answers was last replaced. */
  readonly answerKeyRotatedAt: Date | undefined;
  /** When each token was created, by id. */
  readonly tokens: ReadonlyMap<string, Date>;
  /** By reference. `since` is null for a value that was replaced before such times were recorded. */
  readonly stored: readonly { readonly reference: string; readonly createdAt: Date; readonly since: Date | null }[];
}

const STORED = `
  select reference, created_at as "createdAt", coalesce(changed_at, case when version = 1 then created_at end) as since
  from secrets.secrets order by reference collate "C"`;

export const readSecretAges = async (pool: Pool): Promise<SecretAges> => {
  const timesOf = async (sql: string): Promise<Map<string, Date>> => new Map((await pool.query<[string, Date]>({ text: sql, rowMode: 'array' })).rows);
  const [installed] = (await pool.query<{ at: Date }>('select at from public.event_store_migrations order by version limit 1')).rows;
  if (installed === undefined) throw new Error('The database has no record of its migrations.');
  const { rows } = await pool.query<SecretAges['stored'][number]>(STORED);
  return {
    installedAt: installed.at,
    rotatedAt: rows.find(({ reference }) => reference === ROTATION_MARK)?.since ?? undefined,
    payloadKeys: await timesOf('select id, at from secrets.payload_keys'),
    retiredPayloadKeys: await timesOf("select id, at from secrets.retired_keys where kind = 'payload-key'"),
    answerKeyRotatedAt: (await timesOf('select kind, max(at) from secrets.retired_keys group by kind')).get('answer-key'),
    tokens: await timesOf('select id, created_at from access.api_tokens'),
    stored: rows.filter(({ reference }) => reference !== ROTATION_MARK),
  };
};
