// Replaces a key of the installation in three steps. After a kill in any of them everything still works, and the next run goes on from there.
// 1. A new key is added to this host's key files.
// 2. Every running process reads it from its own copy of those files.
// 3. One transaction puts it to use, and records that in the audit.
import { setTimeout as delay } from 'node:timers/promises';
import { auditStream, DEFAULT_PROJECT, messageOf, type AuditEvent, type FactMetadata, type InstallationKey, type NewFact } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import { NIL, v5 } from 'uuid';
import { replaceKeyFile, syncKeyFile } from '../configuration/index.js';
import { processesWithout } from './key-holders.js';

/** No secret was changed, and the key in use is the same. */
export class RotationRefused extends Error {
  override readonly name = 'RotationRefused';
  constructor(
    readonly code: 'rotation-running' | 'key-file-outdated' | 'key-file-unwritable' | 'key-not-everywhere' | 'secrets-busy' | 'secret-damaged',
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** A change of keys that every running process must be ready for. */
export interface KeyChange<Result> {
  /** What a process announces when it is ready. */
  readonly claim: string;
  /** What other hosts need, in the order in which to copy it. */
  readonly files: readonly string[];
  /** Runs in a transaction during which no secret changes, and no process starts. */
  use(client: PoolClient): Promise<Result>;
}

/** A new key that is in this host's files, and not yet in use. */
export interface NextKey<Result extends object = object> extends KeyChange<Result> {
  readonly keyId: string;
  /** Whether an earlier run had added it. */
  readonly resumed: boolean;
  /** Runs after the commit. Nothing may depend on it, since the command may be killed before. */
  finish?(): Promise<void> | void;
}

export interface KeyStorage {
  readonly pool: Pool;
  transaction<T>(work: (client: PoolClient, appendFacts: (stream: string, facts: readonly NewFact[]) => Promise<void>) => Promise<T>): Promise<T>;
}

export interface ChangeOptions {
  /** How long to wait for running processes. */
  readonly waitMs: number;
  readonly meta: FactMetadata;
}

const ROTATION_LOCK = 7_400_057;
const POLL_MS = 250;
/** Writers of secrets queue behind a lock that is waited for, so the wait is short and is repeated. */
const LOCK_WAIT_MS = 500;
const LOCK_NOT_AVAILABLE = '55P03';

/** Runs the work unless a key is being changed. Throws RotationRefused. */
export const withKeysLocked = async <T>(pool: Pool, work: () => Promise<T>): Promise<T> => {
  const client = await pool.connect();
  // Without a listener, a lost connection would crash the process.
  client.on('error', () => undefined);
  try {
    if ((await client.query('select where pg_try_advisory_lock($1)', [ROTATION_LOCK])).rowCount === 0) {
      throw new RotationRefused('rotation-running', "Another rotation of one of Holdfast's keys is running. Wait until it has ended.");
    }
    const result = await work();
    // The server may notice the end of the connection only after the next command has begun.
    await client.query('select pg_advisory_unlock($1)', [ROTATION_LOCK]);
    return result;
  } finally {
    client.release(true);
  }
};

/** Steps 2 and 3. Throws RotationRefused, and the driver's errors. */
export const useNextKey = async <R extends object>(storage: KeyStorage, key: InstallationKey, next: NextKey<R>, options: ChangeOptions): Promise<R> => {
  next.files.forEach((file) => syncKeyFile(file));
  const result = await changeKeys(storage, next, { type: 'InstallationKeyRotated', data: { key, keyId: next.keyId } }, options);
  await next.finish?.();
  return result;
};

/** Waits until every running process is ready, and then makes the change together with its event. Throws RotationRefused, and the driver's errors. */
export const changeKeys = async <R>(storage: KeyStorage, change: KeyChange<R>, event: AuditEvent, { waitMs, meta }: ChangeOptions): Promise<R> => {
  // A separate event store keeps the event of a transaction that was killed. The same id keeps the next run from adding a second.
  const fact = { id: v5(JSON.stringify(event), NIL), ...event, schemaVersion: 1, meta };
  const attempt = (): Promise<{ result: R } | { lacking: string[] }> =>
    storage.transaction(async (client, appendFacts) => {
      await client.query(`set local lock_timeout = ${LOCK_WAIT_MS}; lock table secrets.secrets, secrets.key_holders in exclusive mode`);
      const lacking = await processesWithout(client, change.claim);
      if (lacking.length > 0) return { lacking };
      const result = await change.use(client);
      await client.query("delete from secrets.key_holders where until < now() - interval '1 hour'");
      await appendFacts(auditStream(DEFAULT_PROJECT), [fact]);
      return { result };
    });
  for (const deadlineMs = performance.now() + waitMs; ; await delay(POLL_MS)) {
    const lacking = await processesWithout(storage.pool, change.claim);
    const outcome = lacking.length > 0 ? { lacking } : await attempt().catch(whenBusy);
    if ('result' in outcome) return outcome.result;
    if (performance.now() >= deadlineMs) throw stillWaiting(change.files, outcome.lacking);
  }
};

const whenBusy = (error: unknown): { lacking: string[] } => {
  if ((error as { code?: string }).code !== LOCK_NOT_AVAILABLE) throw error;
  return { lacking: [] };
};

const stillWaiting = (files: readonly string[], lacking: readonly string[]): RotationRefused =>
  lacking.length === 0
    ? new RotationRefused('secrets-busy', 'Another transaction keeps the table of secrets locked, so the old key is still in use. Repeat this command.')
    : new RotationRefused(
        'key-not-everywhere',
        `The old key is still in use, because these do not have the new one: ${lacking.join('; ')}. ` +
          `Copy ${files.join(' and ')} to every other host that has ${files.length > 1 ? 'them' : 'it'}, and repeat this command.`,
      );

/** Like `replaceKeyFile`, but throws RotationRefused. */
export const writeKeyFile = (...[path, ...rest]: Parameters<typeof replaceKeyFile>): void => {
  try {
    replaceKeyFile(path, ...rest);
  } catch (cause) {
    const remedy = 'Run this command where the file and its folder can be written.';
    throw new RotationRefused('key-file-unwritable', `${path} cannot be replaced (${messageOf(cause)}). ${remedy}`, { cause });
  }
};
