// The master keys of one process. The key file says which keys there are, and the database says which of them is in use.
import { readFileSync } from 'node:fs';
import type { Pool } from 'pg';
import { asOwnerOfHome, loadOrCreateFile, requirePrivate } from '../configuration/index.js';
import { keeperOf, newKey, openRing, parseRing, type KeyPlace, type KeyRing } from './key-ring-file.js';
import { keyIdOf } from './sealing.js';

/** An empty secret that each rotation stores, so that the table names the key in use even if it has no other secret. */
export const ROTATION_MARK = 'installation/master-key';

/** Other processes send with a replaced key until they notice the rotation. */
const OVERLAP_MS = 15_000;

export class MasterKeys {
  private current: Buffer;
  private replaced: { readonly key: Buffer; readonly untilMs: number } | undefined;
  private reloading: Promise<void> | undefined;

  private constructor(
    private ring: KeyRing,
    private file?: { readonly place: KeyPlace; readonly content: Buffer },
  ) {
    this.current = ring[0];
  }

  /** One key that belongs to no file. */
  static of(key: Buffer): MasterKeys {
    return new MasterKeys([key]);
  }

  /** Reads the key file, or creates it with one key. Throws KeyFileError and KeyServiceFailed. */
  static async load(place: KeyPlace): Promise<MasterKeys> {
    const content = loadOrCreateKeys(place);
    return new MasterKeys(await openRing(place, content), { place, content });
  }

  /** Like `load`, but synchronous. Throws KeyFileError if a key service keeps the key. */
  static loadPlain(place: KeyPlace): MasterKeys {
    const content = loadOrCreateKeys(place);
    return new MasterKeys(parseRing(place.keys.secrets, content), { place, content });
  }

  get newest(): Buffer {
    return this.ring[0];
  }

  /** The key with which the installation began. */
  get first(): Buffer {
    return this.ring.at(-1) ?? this.newest;
  }

  get oldestFirst(): Buffer[] {
    return this.ring.toReversed();
  }

  get ids(): string[] {
    return this.ring.map(keyIdOf);
  }

  /** Reads the file again if this process lacks the key. Throws as `reload` does. */
  async find(id: string): Promise<Buffer | undefined> {
    if (!this.ids.includes(id)) await this.reload();
    return this.ring.find((key) => keyIdOf(key) === id);
  }

  /** Asks the database which key encrypts the secrets. Throws if the file lacks it. */
  async readInUse(database: Pick<Pool, 'query'>): Promise<Buffer> {
    const { id } = await readKeyInUse(database);
    const key = id === undefined ? this.first : await this.find(id);
    if (key === undefined) throw new Error(`keys/secrets.key lacks the master key ${id}, which the database uses. Copy that file from a host that has it.`);
    return key;
  }

  /** The keys for messages between processes: the one in use, those that may replace it at any moment, and briefly the one that it has replaced. */
  inUse(): KeyRing {
    const position = this.ring.findIndex((key) => key.equals(this.current));
    const replaced = this.replaced !== undefined && performance.now() < this.replaced.untilMs ? [this.replaced.key] : [];
    return [this.current, ...this.ring.slice(0, position), ...replaced];
  }

  /** Notes which key the database uses. */
  use(key: Buffer): void {
    if (key.equals(this.current)) return;
    [this.replaced, this.current] = [{ key: this.current, untilMs: performance.now() + OVERLAP_MS }, key];
  }

  /** Takes the keys of a changed file. Throws, and keeps the keys that it has, if the file is unusable or lacks the key in use. */
  reload(): Promise<void> {
    return (this.reloading ??= this.readAgain().finally(() => (this.reloading = undefined)));
  }

  private async readAgain(): Promise<void> {
    if (this.file === undefined) return;
    const { place } = this.file;
    const content = readKeys(place);
    if (content.equals(this.file.content)) return;
    const ring = await openRing(place, content);
    if (!ring.some((key) => key.equals(this.current))) {
      throw new Error(`${place.keys.secrets} no longer has the key ${keyIdOf(this.current)}. Restore the file, or restart this process to use it as it is.`);
    }
    [this.ring, this.file] = [ring, { place, content }];
  }
}

/** Returns the id of the key that encrypts the stored secrets; undefined if there are none. */
export const readKeyInUse = async (database: Pick<Pool, 'query'>): Promise<{ readonly id: string | undefined; readonly wasRotated: boolean }> => {
  const { rows } = await database.query<{ marked: string | null; other: string | null }>(
    'select (select key_id from secrets.secrets where reference = $1) as marked, (select key_id from secrets.secrets limit 1) as other',
    [ROTATION_MARK],
  );
  return { id: rows[0]?.marked ?? rows[0]?.other ?? undefined, wasRotated: typeof rows[0]?.marked === 'string' };
};

/** Returns the content of the key file. Throws KeyFileError, and the file system's errors. */
export const readKeys = ({ home, keys }: KeyPlace): Buffer =>
  asOwnerOfHome(home, keys.secrets, () => {
    requirePrivate(keys.secrets);
    return readFileSync(keys.secrets);
  });

/** Returns `file`, or the key of the service that keeps the master key. Does not call that service. */
export const readKeeper = (place: KeyPlace): string => keeperOf(place.keys.secrets, readKeys(place));

const loadOrCreateKeys = (place: KeyPlace): Buffer => {
  asOwnerOfHome(place.home, place.keys.secrets, () => loadOrCreateFile(place.keys.secrets, 0o600, newKey));
  return readKeys(place);
};
