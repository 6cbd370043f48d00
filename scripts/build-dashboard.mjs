// Builds the dashboard into services/dashboard/dist, unless that was built from the same sources. Types are checked by scripts/build.mjs.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';

const script = fileURLToPath(import.meta.url);
const root = join(dirname(dirname(script)), 'services/dashboard');
const dist = join(root, 'dist');
const stamp = join(dist, '.sources');

const filesIn = (folder) => readdirSync(folder, { recursive: true, withFileTypes: true }).flatMap((entry) => (entry.isFile() ? [join(entry.parentPath, entry.name)] : []));
const shared = ['grammar', 'catalogue'].flatMap((folder) => filesIn(join(root, '../../domain/src', folder)).sort());
shared.push(join(root, '../../domain/src/fact-types.ts'));
const library = join(root, '../../client/src');
shared.push(...filesIn(library).sort());
const manual = filesIn(join(root, '../../docs')).filter((file) => /\/(?:how-to|reference|explanation)\/.*\.md$/.test(file)).sort();
const sources = [script, join(root, '../../package-lock.json'), join(root, 'index.html'), ...filesIn(join(root, 'src')).sort(), ...shared, ...manual];
const digest = sources.reduce((hash, file) => hash.update(readFileSync(file)), createHash('sha256')).digest('hex');
if (existsSync(stamp) && readFileSync(stamp, 'utf8') === digest) process.exit(0);

console.error('Building the dashboard …');
// Jest sets NODE_ENV to `test`, which would give React's development build.
process.env.NODE_ENV = 'production';
const { build } = await import('vite');
// The libraries' "use client" is meant for rendering on a server.
const rolldownOptions = { onLog: (level, log, next) => log.code !== 'MODULE_LEVEL_DIRECTIVE' && next(level, log) };
const resolve = { alias: { '@holdfast/client': join(library, 'index.ts') } };
const { output } = await build({ root, resolve, configFile: false, logLevel: 'warn', build: { rolldownOptions, write: false, manifest: 'manifest.json', assetsInlineLimit: 0, chunkSizeWarningLimit: 1_000, reportCompressedSize: false } });

// An API may be serving the folder, and another build may be writing it: each file appears whole, and the page after its assets.
const written = new Set();
const write = (file, content) => {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.${process.pid}.part`, content);
  renameSync(`${file}.${process.pid}.part`, file);
  written.add(file);
};
const isAsset = ({ fileName }) => fileName.startsWith('assets/');
for (const file of [...output.filter(isAsset), ...output.filter((each) => !isAsset(each))]) {
  write(join(dist, file.fileName), file.code ?? file.source);
  if (isAsset(file)) write(join(dist, `${file.fileName}.gz`), gzipSync(file.code ?? file.source, { level: 9 }));
}
// The folders of the bundled packages, for the bill of materials.
const modules = output.flatMap(({ moduleIds = [] }) => moduleIds);
const packages = modules.flatMap((id) => /^[^\0]*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? []).map((folder) => relative(join(root, '../..'), folder));
write(join(dist, '.packages'), JSON.stringify([...new Set(packages)].sort()));
for (const file of filesIn(dist)) if (!written.has(file) && !file.endsWith('.part')) rmSync(file, { force: true });
write(stamp, digest);
