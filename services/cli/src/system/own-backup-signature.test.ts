import { generateKeyPairSync } from 'node:crypto';
import { appendFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { digestsOf, faultOfBackup, MANIFEST_FILE, readSigners, signManifest } from './own-backup-signature.js';

const root = mkdtempSync(join(tmpdir(), 'holdfast-signature-'));
const [own, other] = [generateKeyPairSync('ed25519'), generateKeyPairSync('ed25519')];
const keyFile = join(root, 'private.pem');
writeFileSync(keyFile, own.privateKey.export({ type: 'pkcs8', format: 'pem' }));

afterAll(() => rmSync(root, { recursive: true }));

const signedBackup = async (): Promise<string> => {
  const folder = mkdtempSync(join(root, 'backup-'));
  mkdirSync(join(folder, 'keys'));
  for (const name of ['dump', 'keys/key']) writeFileSync(join(folder, name), name);
  writeFileSync(join(folder, MANIFEST_FILE), JSON.stringify({ files: await digestsOf(folder, ['dump', 'keys']) }));
  signManifest(folder, keyFile);
  return folder;
};

it('accepts a backup that one of the keys has signed, and no other', async () => {
  const folder = await signedBackup();
  expect(await faultOfBackup(folder, [other.publicKey, own.publicKey])).toBeUndefined();
  expect(await faultOfBackup(folder, [other.publicKey])).toContain('another key');
});

it.each<[string, (at: (name: string) => string) => void, string]>([
  ['a changed file', (at) => appendFileSync(at('dump'), '!'), '"dump"'],
  ['an added file', (at) => writeFileSync(at('keys/constructor'), ''), '"keys/constructor"'],
  ['a removed file', (at) => rmSync(at('keys/key')), '"keys/key"'],
  ['a changed manifest', (at) => appendFileSync(at(MANIFEST_FILE), ' '), 'manifest was changed'],
  ['no signature', (at) => rmSync(at('manifest.sig')), 'no signature'],
  ['an empty signature', (at) => writeFileSync(at('manifest.sig'), ''), 'another key'],
  ['a link to the right content', (at) => (renameSync(at('keys'), at('../moved')), symlinkSync(at('../moved'), at('keys'))), 'a link'],
])('refuses %s', async (_, change, fault) => {
  const folder = await signedBackup();
  change((name) => join(folder, name));
  expect(await faultOfBackup(folder, [own.publicKey])).toContain(fault);
});

it('reads public keys with CRLF and a byte order mark, and refuses a file without one', () => {
  const file = join(root, 'public.pem');
  const pem = [own, other].map(({ publicKey }) => publicKey.export({ type: 'spki', format: 'pem' }).toString()).join('');
  writeFileSync(file, `\uFEFF${pem.replaceAll('\n', '\r\n')}`);
  expect(readSigners(file).map((key) => key.equals(own.publicKey))).toEqual([true, false]);
  writeFileSync(file, 'age1public');
  expect(() => readSigners(file)).toThrow('no Ed25519 key');
});
