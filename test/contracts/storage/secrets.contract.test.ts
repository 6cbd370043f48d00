import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { Pool } from 'pg';
import { SecretNotFound } from '@holdfast/domain';
import { migrate } from '@holdfast/infra/migrations';
import { createPool } from '@holdfast/infra/event-store-postgres';
import { PostgresSecrets, SecretsKeyReplaced } from '@holdfast/infra/secrets';
import { checkPayloadKeys, PayloadKeyMissing } from '@holdfast/infra/temporal';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';

describe('secrets on PostgreSQL', () => {
  let server: EventStoreServer;
  let pool: Pool;
  let secrets: PostgresSecrets;
  const key = randomBytes(32);

  beforeAll(async () => {
    server = await startEventStoreServer();
    pool = createPool(server.url);
    secrets = new PostgresSecrets(pool, key);
    await migrate(pool);
  }, 60_000);
  afterAll(async () => {
    await pool.end();
    await server.stop();
  });

  it('lets no process start that lacks the key of payloads in use, and tells what to copy', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-keys-'));
    const line = (id: string): string => `${id} ${randomBytes(32).toString('base64')}\n`;
    const [old, next] = [line('old'), line('next')];
    const starts = (computer: string, keys?: string): Promise<void> => {
      const file = join(folder, computer, 'codec.key');
      if (keys !== undefined) {
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, keys);
      }
      return checkPayloadKeys(pool, file);
    };
    await Promise.all([starts('first', old), starts('first', old)]);
    await expect(starts('second')).rejects.toThrow(new RegExp(`lacks the key old, .* Copy the folder ${join(folder, 'second')} from`));
    await starts('second', old);
    // A new key, in two steps.
    for (const computer of ['first', 'second']) await starts(computer, old + next);
    await starts('first', next + old);
    await starts('second', old + next);
    await starts('second', next);
    await expect(starts('third', old)).rejects.toThrow(PayloadKeyMissing);
    rmSync(folder, { recursive: true });
  });

  it('makes a secret once, also for callers at the same time', async () => {
    const values = await Promise.all(Array.from({ length: 10 }, () => secrets.ensure('cluster/a/superuser')));
    expect(new Set(values).size).toBe(1);
    expect(values[0]).toMatch(/^[A-Za-z0-9]{36}$/);
    expect(await secrets.get('cluster/a/superuser')).toBe(values[0]);
    expect(await secrets.ensure('cluster/a/replication')).not.toBe(values[0]);
  });

  it('keeps what somebody has brought, and replaces it, also for callers at the same time', async () => {
    const brought = 'line one\nline two äö\n';
    await secrets.put('host/a/private-key', brought);
    expect(await secrets.get('host/a/private-key')).toBe(brought);
    const values = Array.from({ length: 8 }, (_, at) => `value ${at}`);
    await Promise.all(values.map((value) => secrets.put('host/a/private-key', value)));
    expect(values).toContain(await secrets.get('host/a/private-key'));
    expect(await secrets.ensure('host/a/private-key')).toBe(await secrets.get('host/a/private-key'));
  });

  it('keeps no value in its table', async () => {
    const value = await secrets.ensure('cluster/b/superuser');
    const { rows } = await pool.query<{ dump: string }>(
      `select string_agg(s::text || encode(ciphertext, 'escape') || encode(wrapped_key, 'escape'), '') as dump from secrets.secrets s`,
    );
    expect(rows[0]?.dump).not.toContain(value.slice(0, 12));
  });

  it('opens nothing with another key', async () => {
    await secrets.ensure('cluster/c/one');
    await expect(new PostgresSecrets(pool, randomBytes(32)).get('cluster/c/one')).rejects.toThrow(/was encrypted with key/);
  });

  it('stores nothing under another key, and says which file to restore', async () => {
    const other = new PostgresSecrets(pool, randomBytes(32));
    const count = async (): Promise<number | null> => (await pool.query('select from secrets.secrets')).rowCount;
    const before = await count();
    for (const attempt of [() => other.ensure('cluster/new/superuser'), () => other.put('host/new/key', 'a key'), () => other.prepareNext('cluster/c/one')]) {
      await expect(attempt()).rejects.toThrow(SecretsKeyReplaced);
      await expect(attempt()).rejects.toThrow('keys/secrets.key');
    }
    expect(await count()).toBe(before);
  });

  it('prepares a next value, which replaces the current one when it is activated', async () => {
    const reference = 'cluster/e/application';
    await expect(secrets.prepareNext(reference)).rejects.toThrow(SecretNotFound);
    const current = await secrets.ensure(reference);
    const prepared = await Promise.all(Array.from({ length: 5 }, () => secrets.prepareNext(reference)));
    const [next] = prepared;
    expect(new Set(prepared).size).toBe(1);
    expect(next).not.toBe(current);
    expect([await secrets.get(reference), await secrets.ensure(reference)]).toEqual([current, current]);
    await secrets.activateNext(reference);
    await secrets.activateNext(reference);
    expect(await secrets.get(reference)).toBe(next);
    expect(await secrets.prepareNext(reference)).not.toBe(next);
  });

  it('lets one of several callers replace a value that they have read', async () => {
    const reference = 'cluster/g/authority';
    expect([await secrets.replace(reference, 'absent', 'none'), await secrets.replace(reference, undefined, 'first')]).toEqual([false, true]);
    const values = ['one', 'two', 'three'];
    const stored = await Promise.all(values.map((value) => secrets.replace(reference, 'first', value)));
    expect(await secrets.replace(reference, undefined, 'late')).toBe(false);
    expect(values.filter((_, at) => stored[at])).toEqual([await secrets.get(reference)]);
  });

  it('discards the next value when somebody brings another', async () => {
    const reference = 'cluster/f/application';
    await secrets.ensure(reference);
    await secrets.prepareNext(reference);
    await secrets.put(reference, 'brought');
    await secrets.activateNext(reference);
    expect(await secrets.get(reference)).toBe('brought');
  });

  it.each([
    ['moved to another reference', `set (wrapped_key, ciphertext) = (select wrapped_key, ciphertext from secrets.secrets where reference = 'cluster/c/other')`],
    ['given the key of another', `set wrapped_key = (select wrapped_key from secrets.secrets where reference = 'cluster/c/other')`],
    ['given out as another version', 'set version = version + 1'],
    ['changed in its value', 'set ciphertext = set_byte(ciphertext, 14, get_byte(ciphertext, 14) # 1)'],
    ['changed in its key', 'set wrapped_key = set_byte(wrapped_key, 14, get_byte(wrapped_key, 14) # 1)'],
    ['cut', 'set ciphertext = substr(ciphertext, 1, 20)'],
  ])('opens no record that was %s', async (_, change) => {
    const value = await secrets.ensure('cluster/c/other');
    const reference = `cluster/c/${randomBytes(4).toString('hex')}`;
    await secrets.ensure(reference);
    await pool.query(`update secrets.secrets ${change} where reference = $1`, [reference]);
    const failure: unknown = await secrets.get(reference).catch((error: unknown) => error);
    expect(String(failure)).toBe(`Error: The record of the secret ${reference} was changed after it was encrypted, or belongs to another secret.`);
    await expect(secrets.ensure(reference)).rejects.toThrow('was changed');
    expect(await secrets.get('cluster/c/other')).toBe(value);
  });

  it('destroys what a prefix names, and nothing else', async () => {
    await secrets.ensure('cluster/d/superuser');
    const kept = await secrets.ensure('cluster/dd/superuser');
    await secrets.destroy('cluster/d/');
    await secrets.destroy('cluster/d/');
    await expect(secrets.get('cluster/d/superuser')).rejects.toThrow(SecretNotFound);
    expect(await secrets.get('cluster/dd/superuser')).toBe(kept);
  });
});
