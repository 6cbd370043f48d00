// The format of keys/secrets.key: 32 bytes until the first rotation, and then JSON with the newest key and, encrypted with it, all earlier ones.
// No key is ever dropped, so a newer file opens every older state of the database.
import { randomBytes } from 'node:crypto';
import { KeyFileError, type Configuration } from '../configuration/index.js';
import { IN_FILE, keyServiceOf, type KeyServiceSettings } from './key-services.js';
import { decrypt, encrypt, KEY_BYTES } from './sealing.js';

/** Master keys, newest first. */
export type KeyRing = readonly [Buffer, ...Buffer[]];

export type KeyPlace = KeyServiceSettings & Pick<Configuration, 'keys'>;

interface RingFile {
  readonly format: number;
  /** `file`, or the key of a key service. */
  readonly keptIn: string;
  /** The newest key: in base64, or as the key service has encrypted it. */
  readonly key: string;
  readonly earlier: string;
}

const FORMAT = 1;
const EARLIER = 'earlier master keys';

export const newKey = (): Buffer => randomBytes(KEY_BYTES);

/** Throws KeyServiceFailed, also if the service encrypts but does not decrypt: such a file would lose every secret. */
export const formatRing = async (place: KeyPlace, [newest, ...earlier]: KeyRing, keptIn: string): Promise<Buffer> => {
  const key = keptIn === IN_FILE ? newest.toString('base64') : await keyServiceOf(keptIn, place).wrap(newest);
  const file: RingFile = { format: FORMAT, keptIn, key, earlier: encrypt(newest, EARLIER, Buffer.concat(earlier)).toString('base64') };
  const content = Buffer.from(`${JSON.stringify(file, undefined, 2)}\n`);
  await openRing(place, content);
  return content;
};

/** Throws KeyFileError and KeyServiceFailed. */
export const openRing = async (place: KeyPlace, content: Buffer): Promise<KeyRing> => {
  const path = place.keys.secrets;
  if (keeperOf(path, content) === IN_FILE) return parseRing(path, content);
  const file = parseFile(path, content);
  return ringOf(path, file, await keyServiceOf(file.keptIn, place).unwrap(file.key));
};

/** Like `openRing`, but calls no key service. Throws KeyFileError if the file needs one. */
export const parseRing = (path: string, content: Buffer): KeyRing => {
  if (content.length === KEY_BYTES) return [content];
  const file = parseFile(path, content);
  if (file.keptIn === IN_FILE) return ringOf(path, file, Buffer.from(file.key, 'base64'));
  const remedy = 'Run: ./holdfast secrets rotate master-key --keep-in file';
  throw new KeyFileError(`The master key is kept in ${file.keptIn}, but this command needs it in ${path}. ${remedy}`);
};

/** Returns `file`, or the key of the service that has encrypted the newest key. Throws KeyFileError. */
export const keeperOf = (path: string, content: Buffer): string => (content.length === KEY_BYTES ? IN_FILE : parseFile(path, content).keptIn);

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
  return { keptIn: IN_FILE, ...file } as RingFile;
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
