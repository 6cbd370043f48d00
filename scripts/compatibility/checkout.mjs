// Reads the interface of a checkout or a commit from its sources. Nothing is built, and no server runs.
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { merge } from './entries.mjs';
import { libraryOf } from './library.mjs';
import { routesOf } from './routes.mjs';

const OUTPUT_BYTES_MAX = 256 * 1024 * 1024;
const PROGRAMS = ['{infra,engines,services/*}/src/**/*.ts', 'holdfast', 'docker-compose.yml', 'deploy/**/*.{sh,yml}'];

const textOf = (folder, patterns) =>
  globSync(patterns, { cwd: folder })
    .filter((path) => !/\.(?:test|test-support|generated)\.ts$/.test(path))
    .map((path) => readFileSync(join(folder, path), 'utf8'))
    .join('\n');

/** A variable counts if the manual names it and a program reads it. A name in a comment or a message is not a read. */
const variablesOf = (folder) => {
  const table = textOf(folder, ['docs/**/configuration.md']).match(/^\| `[^|]*/gm) ?? [];
  const documented = [
    ...(table.join().match(/\b[A-Z][A-Z0-9_]+/g) ?? []),
    ...(textOf(folder, ['docs/*.md', 'docs/{tutorial,how-to,reference,explanation}/**/*.md']).match(/\b(?:HOLDFAST|TEMPORAL)_[A-Z0-9_]+/g) ?? []),
  ];
  const read = new Set(textOf(folder, PROGRAMS).match(/(?<=')[A-Z][A-Z0-9_]+(?=')|(?<=\$\{|\benv\.)[A-Z][A-Z0-9_]+|(?<=[{,] )[A-Z][A-Z0-9_]+(?=: \w)/g));
  return Object.fromEntries(documented.filter((name) => read.has(name) && !name.endsWith('_')).map((name) => [`variable ${name}`, []]));
};

const commandsOf = (folder) => {
  const words = ['--conditions=holdfast-source', '--import', import.meta.resolve('tsx'), join(import.meta.dirname, 'print-commands.mjs')];
  return JSON.parse(execFileSync(process.execPath, words, { cwd: folder, encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX }));
};

/**
 * @param {string} folder a checkout with its npm packages
 * @returns {import('./entries.mjs').Interface}
 */
export const interfaceOf = (folder) => {
  const description = JSON.parse(readFileSync(join(folder, 'services/api/openapi.generated.json'), 'utf8'));
  return merge(routesOf(description), commandsOf(folder), variablesOf(folder), libraryOf(folder, description));
};

/**
 * Lets the sources in `folder` use the npm packages that are installed in `repository`, and their own workspaces.
 * @param {string} repository
 * @param {string} folder
 */
export const linkPackages = (repository, folder) => {
  mkdirSync(join(folder, 'node_modules/@holdfast'), { recursive: true });
  for (const name of readdirSync(join(repository, 'node_modules/@holdfast'))) {
    symlinkSync(readlinkSync(join(repository, 'node_modules/@holdfast', name)), join(folder, 'node_modules/@holdfast', name));
  }
  for (const path of globSync(['node_modules/*', '{activities,engines,infra,services/*}/node_modules'], { cwd: repository })) {
    if (existsSync(join(folder, path, '..')) && !existsSync(join(folder, path))) symlinkSync(join(repository, path), join(folder, path));
  }
};

/** @param {string} folder sources whose CLI may import packages that are no longer installed */
const installFormerPackages = (folder) => {
  const { dependencies } = JSON.parse(readFileSync(join(folder, 'services/cli/package.json'), 'utf8'));
  const isInstalled = (name) => ['.', 'services/cli'].some((place) => existsSync(join(folder, place, 'node_modules', name)));
  const missing = Object.entries(dependencies).flatMap(([name, version]) => (isInstalled(name) ? [] : `${name}@${version}`));
  if (missing.length > 0) execFileSync('npm', ['install', '--no-save', '--ignore-scripts', '--prefix', join(folder, 'services'), ...missing]);
};

/**
 * @param {string} repository a clone that has the commit
 * @param {string} commit
 * @returns {import('./entries.mjs').Interface}
 */
export const interfaceOfCommit = (repository, commit) => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-release-'));
  try {
    execFileSync('tar', ['-x', '-C', folder], { input: execFileSync('git', ['archive', commit], { cwd: repository, maxBuffer: OUTPUT_BYTES_MAX }) });
    linkPackages(repository, folder);
    installFormerPackages(folder);
    return interfaceOf(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
};
