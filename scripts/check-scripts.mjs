// Runs ShellCheck on shell scripts, and compiles Perl programs with strictures and warnings: those of the product, or the files named as arguments.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { readConfiguration } from '../infra/dist/configuration/index.js';
import { readScript } from '../infra/dist/scripts/index.js';
import { findProgram, installFolder, offeredByConda, unpackPackage } from '../infra/dist/toolchain/index.js';
import { root } from './lib/run-limited.mjs';
import { projectFiles } from './lib/working-tree.mjs';

const SHELLCHECK = { software: 'shellcheck', version: '0.10', packages: ['shellcheck=0.10'], server: 'shellcheck' };

/**
 * Prefers the pinned version, since each release finds other things.
 * @type {() => Promise<string>}
 */
const ensureShellCheck = async () => {
  const { tools } = readConfiguration(process.env, root);
  const pinned = offeredByConda(SHELLCHECK, tools);
  await pinned?.fetch?.(console.log);
  const found = pinned === undefined ? findProgram('shellcheck') : join(pinned.binDirectory, 'shellcheck');
  if (found !== undefined) return found;
  const [folder, program] = [join(tools, 'shellcheck'), 'usr/bin/shellcheck'];
  await installFolder(folder, program, (made, scratch) => unpackPackage('shellcheck', made, join(scratch, 'apt'), console.log));
  return join(folder, program);
};

/** @type {(files: string[]) => Promise<boolean>} */
const passShellCheck = async (files) => {
  const options = ['--external-sources', '--source-path=SCRIPTDIR', '--format=gcc', '--severity=info'];
  return files.length === 0 || spawnSync(await ensureShellCheck(), [...options, ...files], { stdio: 'inherit' }).status === 0;
};

/**
 * A file without `#!` is a library, and is compiled as part of each program that includes it.
 * @type {(file: string) => boolean}
 */
const compiles = (file) => {
  if (!readFileSync(file, 'utf8').startsWith('#!')) return true;
  const { stderr, error } = spawnSync('perl', ['-Mstrict', '-wc'], {
    input: readScript(import.meta.url, file),
    encoding: 'utf8',
    env: { ...process.env, LC_ALL: 'C' },
  });
  if (stderr === '- syntax OK\n') return true;
  console.error(`${file}, with its includes:\n${error?.message ?? stderr}`);
  return false;
};

const named = process.argv.slice(2);
const files = (named.length > 0 ? named : projectFiles().filter((path) => !path.startsWith('test/'))).map((path) => resolve(root, path));
const results = [await passShellCheck(files.filter((file) => file.endsWith('.sh'))), ...files.filter((file) => file.endsWith('.pl')).map(compiles)];
process.exit(results.includes(false) ? 1 : 0);
