// Builds the archives that users install, and their checksums.
//   node scripts/release.mjs [product] [client] [provider] [--platform linux_amd64]... [--out FOLDER]
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { packClient, packProduct, packProvider, PLATFORMS } from './lib/release-archives.mjs';

const PARTS = { product: packProduct, client: packClient, provider: packProvider };
const root = dirname(dirname(fileURLToPath(import.meta.url)));

const requireAmong = (given, known, what) => {
  const unknown = given.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`There is no ${what} ${unknown}. Choose among: ${known.join(', ')}.`);
};

/** In the format of `sha256sum`. It covers the archives of earlier runs too, so parts can be built one by one. */
const writeChecksums = (folder) => {
  const archives = readdirSync(folder).filter((name) => /\.(?:tgz|zip)$/.test(name));
  const digestOf = (name) =>
    createHash('sha256')
      .update(readFileSync(join(folder, name)))
      .digest('hex');
  writeFileSync(
    join(folder, 'SHA256SUMS'),
    archives
      .sort()
      .map((name) => `${digestOf(name)}  ${name}\n`)
      .join(''),
  );
};

const scratch = mkdtempSync(join(tmpdir(), 'holdfast-release-'));
try {
  const options = { platform: { type: 'string', multiple: true, default: PLATFORMS }, out: { type: 'string', default: join(root, 'tmp/release') } };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  requireAmong(positionals, Object.keys(PARTS), 'part');
  requireAmong(values.platform, PLATFORMS, 'platform');
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const release = { root, version, scratch, out: resolve(values.out), platforms: values.platform };
  mkdirSync(release.out, { recursive: true });
  for (const part of positionals.length === 0 ? Object.keys(PARTS) : positionals) {
    for (const name of PARTS[part](release)) console.log(join(release.out, name));
  }
  writeChecksums(release.out);
} catch (error) {
  console.error(`The release cannot be built. ${error.message}`);
  process.exitCode = 1;
} finally {
  rmSync(scratch, { recursive: true });
}
