import { randomBytes } from 'node:crypto';
import { dirname } from 'node:path';
import type { Pool } from 'pg';
import { loadOrCreateFile } from '../configuration/index.js';

/** The keys of Temporal payloads: one encrypts, all decrypt, so that what was written before a rotation stays readable. */
export interface CodecKeys {
  readonly currentId: string;
  /** AES-256 keys by id. */
  readonly byId: ReadonlyMap<string, Buffer>;
}

export class CodecKeyFileMalformed extends Error {
  override readonly name = 'CodecKeyFileMalformed';
}

/** AES-256. */
const KEY_BYTES = 32;

const HEADER = '# Keys of Temporal payloads, one a line: id and base64. The first encrypts; the others still decrypt.\n';

/**
 * Reads the key file, or creates it with one new key, readable by its owner alone. docs/configuration.md tells how to replace a key.
 * Throws CodecKeyFileMalformed that names the line, never its content.
 */
export const loadOrCreateCodecKeys = (path: string): CodecKeys =>
  parseCodecKeys(
    loadOrCreateFile(path, 0o600, () => `${HEADER}${randomBytes(4).toString('hex')} ${randomBytes(KEY_BYTES).toString('base64')}\n`).toString(),
    path,
  );

export const parseCodecKeys = (text: string, path = 'the key file'): CodecKeys => {
  const byId = new Map<string, Buffer>();
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() === '' || line.startsWith('#')) continue;
    const [id, encoded, ...more] = line.trim().split(/\s+/);
    const key = Buffer.from(encoded ?? '', 'base64');
    if (id === undefined || more.length > 0 || key.length !== KEY_BYTES || byId.has(id)) {
      throw new CodecKeyFileMalformed(`Line ${index + 1} of ${path} is not an id of its own and ${KEY_BYTES} bytes in base64.`);
    }
    byId.set(id, key);
  }
  const [currentId] = byId.keys();
  if (currentId === undefined) throw new CodecKeyFileMalformed(`${path} holds no key.`);
  return { currentId, byId };
};

const LOCK = 7_400_005;

/** Thrown if this process lacks the current signing key. It would reject other processes' payloads and fail healthy operations. */
export class PayloadKeyMissing extends Error {
  override readonly name = 'PayloadKeyMissing';
}

/**
 * Checks that the key file has the newest key registered in the database, and registers this process's current key. Older keys may be absent.
 * Call before sending anything through Temporal. Throws PayloadKeyMissing.
 */
export const checkPayloadKeys = async (pool: Pool, file: string): Promise<void> => {
  const { currentId, byId } = loadOrCreateCodecKeys(file);
  const client = await pool.connect();
  let failed = true;
  try {
    await client.query(`
      begin; select pg_advisory_xact_lock(${LOCK});
      create schema if not exists secrets;
      create table if not exists secrets.payload_keys (ordinal bigint generated always as identity primary key, id text not null unique, at timestamptz not null default now())`);
    const { rows } = await client.query<{ id: string }>('select id from secrets.payload_keys order by ordinal desc limit 1');
    const [newest] = rows;
    if (newest !== undefined && !byId.has(newest.id)) {
      throw new PayloadKeyMissing(`${file} lacks the key ${newest.id}, with which this installation signs what it sends through Temporal. Copy the folder ${dirname(file)} from a computer where Holdfast runs, or from its backup, and start again.`);
    }
    await client.query('insert into secrets.payload_keys (id) select $1 where not exists (select from secrets.payload_keys where id = $1)', [currentId]);
    await client.query('commit');
    failed = false;
  } finally {
    // A failed transaction ends with its connection.
    client.release(failed);
  }
};
