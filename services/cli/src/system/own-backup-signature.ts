// Signs Holdfast's own backups. Their encryption proves nothing: whoever knows the public recipient can make a file that decrypts.
// The manifest has the hash of every other file, and manifest.sig its signature by the key that signs answers.
import { createHash, createPrivateKey, createPublicKey, sign, verify, type KeyObject } from 'node:crypto';
import { createReadStream, existsSync, lstatSync, readdirSync, readFileSync, statSync, writeFileSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { pemBlocksIn } from '@holdfast/infra/configuration';
import { secretIn } from '../client/arguments.js';

export const MANIFEST_FILE = 'manifest.json';
const SIGNATURE_FILE = 'manifest.sig';

/** SHA-256 by path. */
export type Digests = Readonly<Record<string, string>>;

/** An answer is signed as JSON, so neither can pass for the other. */
const signedBytes = (folder: string): Buffer => Buffer.concat([Buffer.from('holdfast backup 1\n'), readFileSync(join(folder, MANIFEST_FILE))]);

/** Hashes these files of the folder, and all in these subfolders. */
export const digestsOf = async (folder: string, names: readonly string[]): Promise<Digests> => {
  const digests: [string, string][] = [];
  for (const name of filesIn(folder, names, statSync)) {
    const hash = createHash('sha256');
    await pipeline(createReadStream(join(folder, name)), hash);
    digests.push([name, hash.digest('hex')]);
  }
  return Object.fromEntries(digests);
};

/** Returns the names of the manifest and its signature. A host without an API has no key, and writes no signature. */
export const signManifest = (folder: string, privateKeyFile: string): string[] => {
  if (!existsSync(privateKeyFile)) return [MANIFEST_FILE];
  writeFileSync(join(folder, SIGNATURE_FILE), sign(null, signedBytes(folder), createPrivateKey(readFileSync(privateKeyFile))));
  return [MANIFEST_FILE, SIGNATURE_FILE];
};

/** Throws unless the file has Ed25519 public keys in PEM, and nothing else. */
export const readSigners = (file: string): KeyObject[] => {
  const keys = pemBlocksIn(secretIn(file)).map((pem) => createPublicKey(pem));
  if (keys.length === 0 || keys.some(({ asymmetricKeyType }) => asymmetricKeyType !== 'ed25519')) throw new Error('It has no Ed25519 key in PEM format.');
  return keys;
};

/** Says why an unpacked backup is not one that one of these keys has signed; undefined if it is. */
export const faultOfBackup = async (folder: string, signers: readonly KeyObject[]): Promise<string | undefined> => {
  const names = filesIn(folder, readdirSync(folder), lstatSync);
  if (names.some((name) => !lstatSync(join(folder, name)).isFile())) return 'it contains a link or a device';
  if (![MANIFEST_FILE, SIGNATURE_FILE].every((name) => names.includes(name))) return 'it has no signature, like those of earlier releases';
  const signature = readFileSync(join(folder, SIGNATURE_FILE));
  if (!signers.some((key) => verify(null, signedBytes(folder), key, signature))) return 'another key has signed it, or its manifest was changed';
  const { files } = JSON.parse(readFileSync(join(folder, MANIFEST_FILE), 'utf8')) as { files: Digests };
  const found = await digestsOf(
    folder,
    names.filter((name) => name !== MANIFEST_FILE && name !== SIGNATURE_FILE),
  );
  const differing = Object.keys({ ...files, ...found }).find((name) => files[name] !== found[name]);
  return differing === undefined ? undefined : `its file ${JSON.stringify(differing)} was changed, added or removed`;
};

const filesIn = (folder: string, names: readonly string[], statOf: (path: string) => Stats): string[] =>
  names.toSorted().flatMap((name) => {
    if (!statOf(join(folder, name)).isDirectory()) return name;
    return filesIn(
      folder,
      readdirSync(join(folder, name)).map((inner) => join(name, inner)),
      statOf,
    );
  });
