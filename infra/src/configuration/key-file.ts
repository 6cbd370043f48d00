import { randomBytes } from 'node:crypto';
import { closeSync, existsSync, fchmodSync, fsyncSync, linkSync, lstatSync, mkdirSync, openSync, readFileSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { encodingOf } from '@holdfast/domain/grammar';

/** A key file is of the wrong size, or others may read it. */
export class KeyFileError extends Error {
  override readonly name = 'KeyFileError';
}

/** The installation uses a key that this process lacks. The process must exit, so that others take its work. */
export class KeyMissing extends Error {}

const KEY_BYTES = 32;

/** 32 random bytes, in a file that only its owner may read; created by the first caller. Throws KeyFileError. */
export const loadOrCreateKeyFile = (path: string): Buffer => {
  const key = loadOrCreateFile(path, 0o600, () => randomBytes(KEY_BYTES));
  if (key.length !== KEY_BYTES) throw new KeyFileError(`${path} has ${key.length} bytes; a key has ${KEY_BYTES}. Restore the file from a backup.`);
  requirePrivate(path);
  return key;
};

/** Throws KeyFileError if users other than its owner may read the file. */
export const requirePrivate = (path: string): void => {
  if ((statSync(path).mode & 0o077) !== 0) throw new KeyFileError(`${path} is readable by other users. Run: chmod 0600 ${path}`);
};

/** Replaces a key file, or the file that it links to, atomically and durably. Throws KeyFileError if it no longer has the content `before`. */
export const replaceKeyFile = (path: string, before: Buffer, content: Buffer, mode = 0o600): void => {
  const target = realpathSync(path);
  const draft = `${target}.new`;
  rmSync(draft, { force: true });
  try {
    writeSynced(draft, mode, content);
    if (!readFileSync(target).equals(before)) throw new KeyFileError(`Another program changed ${path} meanwhile. Repeat the command.`);
    renameSync(draft, target);
    syncFolder(dirname(target));
  } finally {
    rmSync(draft, { force: true });
  }
};

/** Returns the PEM blocks of a file with several public keys. */
export const pemBlocksIn = (text: string): string[] => text.match(/-----BEGIN [^]+?-----END [A-Z ]+-----/g) ?? [];

/** Makes a file durable that another process wrote, or that was copied. */
export const syncKeyFile = (path: string): void => [realpathSync(path), dirname(realpathSync(path))].forEach((each) => syncFolder(each));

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

/**
 * Under root, returns the other user who owns the home, such as the service's. That user can put symbolic links anywhere in it.
 * The user who has run `sudo`, and whose parts have always run as root, does not count.
 */
export const ownerOfHome = (home: string): { readonly uid: number; readonly gid: number } | undefined => {
  const found = process.geteuid?.() === 0 ? statSync(home, { throwIfNoEntry: false }) : undefined;
  if (found === undefined || found.uid === 0) return undefined;
  const isCallersOwn = process.env['SUDO_UID'] === String(found.uid) && lstatSync(join(home, 'keys'), { throwIfNoEntry: false })?.uid === 0;
  return isCallersOwn ? undefined : { uid: found.uid, gid: found.gid };
};

/**
 * Works on a file with the rights of `ownerOfHome` if the file is in the home, so that no link leads to a file that only root may read or write.
 * The work must be synchronous and start no program: the rights belong to the whole process.
 */
export const asOwnerOfHome = <T>(home: string, file: string, work: () => T): T => {
  const owner = file.startsWith(`${home}/`) ? ownerOfHome(home) : undefined;
  if (owner === undefined) return work();
  const [groups, gid] = [process.getgroups?.() ?? [], process.getegid?.() ?? 0];
  try {
    process.setgroups?.([]);
    process.setegid?.(owner.gid);
    process.seteuid?.(owner.uid);
    return work();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(gid);
    process.setgroups?.(groups);
  }
};

/** Returns the trimmed text of a file, read as `asOwnerOfHome` does; undefined if there is no such file. */
export const readHomeFile = (home: string, file: string): string | undefined => asOwnerOfHome(home, file, () => (existsSync(file) ? textOf(readFileSync(file)) : undefined));

const textOf = (bytes: Buffer): string => new TextDecoder(encodingOf(bytes)).decode(bytes).trim();
