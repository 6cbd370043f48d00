// The format of keys/secrets.key: 32 bytes until the first rotation, and then JSON with the newest key and, encrypted with it, all earlier ones.
// No key is ever dropped, so a newer file opens every older state of the database.
import { randomBytes } from 'node:crypto';
import { KeyFileError } from '../configuration/index.js';
import { decrypt, encrypt, KEY_BYTES } from './sealing.js';

/** Master keys, newest first. */
export type KeyRing = readonly [Buffer, ...Buffer[]];

interface RingFile {
  readonly format: number;
  readonly key: string;
  readonly earlier: string;
}

const FORMAT = 1;
const EARLIER = 'earlier master keys';

export const newKey = (): Buffer => randomBytes(KEY_BYTES);

export const formatRing = ([newest, ...earlier]: KeyRing): Buffer => {
  const file: RingFile = { format: FORMAT, key: newest.toString('base64'), earlier: encrypt(newest, EARLIER, Buffer.concat(earlier)).toString('base64') };
  return Buffer.from(`${JSON.stringify(file, undefined, 2)}\n`);
};

/** Throws KeyFileError. */
export const parseRing = (path: string, content: Buffer): KeyRing => {
  if (content.length === KEY_BYTES) return [content];
  const file = parseFile(path, content);
  return ringOf(path, file, Buffer.from(file.key, 'base64'));
};

/** The parser's own message is not passed on, because it quotes the content. */
const parseFile = (path: string, content: Buffer): RingFile => {
  let file: Partial<RingFile> | null;
  try {
    file = JSON.parse(new TextDecoder().decode(content)) as typeof file;
  } catch {
    throw damaged(path);
  }
  if (typeof file?.format !== 'number') throw damaged(path);
  if (file.format !== FORMAT) throw new KeyFileError(`${path} has format ${file.format}. Use the version of Holdfast that wrote it.`);
  if (typeof file.key !== 'string' || typeof file.earlier !== 'string') throw damaged(path);
  return file as RingFile;
};

const ringOf = (path: string, { earlier }: RingFile, newest: Buffer): KeyRing => {
  try {
    const keys = decrypt(newest, EARLIER, Buffer.from(earlier, 'base64'));
    return [newest, ...Array.from({ length: keys.length / KEY_BYTES }, (_, at) => keys.subarray(at * KEY_BYTES, (at + 1) * KEY_BYTES))];
  } catch {
    throw damaged(path);
  }
};

const damaged = (path: string): KeyFileError =>
  new KeyFileError(`${path} is damaged: it has neither ${KEY_BYTES} bytes nor a valid list of keys. Restore the file from another host or a backup.`);
