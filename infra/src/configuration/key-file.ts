import { randomBytes } from 'node:crypto';
import { closeSync, existsSync, fchmodSync, fsyncSync, linkSync, mkdirSync, openSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** A key file is of the wrong size, or others may read it. */
export class KeyFileError extends Error {
  override readonly name = 'KeyFileError';
}

const KEY_BYTES = 32;

/** 32 random bytes, in a file that only its owner may read; created by the first caller. Throws KeyFileError. */
export const loadOrCreateKeyFile = (path: string): Buffer => {
  const key = loadOrCreateFile(path, 0o600, () => randomBytes(KEY_BYTES));
  if (key.length !== KEY_BYTES) throw new KeyFileError(`${path} has ${key.length} bytes; a key has ${KEY_BYTES}. Restore the file from a backup.`);
  if ((statSync(path).mode & 0o077) !== 0) throw new KeyFileError(`${path} can be read by others. Run: chmod 0600 ${path}`);
  return key;
};

/**
 * Returns the file's content, creating it with `create` if it is missing. Concurrent processes all read the same content.
 * The file is synced to disk before use: losing a key in a power failure would lose everything encrypted with it.
 */
export const loadOrCreateFile = (path: string, mode: number, create: () => string | Buffer): Buffer => {
  if (!existsSync(path)) createWhole(path, mode, create());
  return readFileSync(path);
};

const createWhole = (path: string, mode: number, content: string | Buffer): void => {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const draft = `${path}.${process.pid}.${randomBytes(4).toString('hex')}`;
  try {
    writeSynced(draft, mode, content);
    // A link, unlike a rename, never replaces the file of another process that was faster.
    linkSync(draft, path);
    syncFolder(dirname(path));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  } finally {
    rmSync(draft, { force: true });
  }
};

const writeSynced = (path: string, mode: number, content: string | Buffer): void => {
  const file = openSync(path, 'wx', mode);
  try {
    // The process's umask must not widen or narrow it.
    fchmodSync(file, mode);
    writeFileSync(file, content);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
};

/** Makes the directory entry durable; syncing the file covers only its content. */
const syncFolder = (path: string): void => {
  const folder = openSync(path, 'r');
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
};
