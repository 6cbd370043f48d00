// npm's `prepare` script: builds everything and assembles dist/, the program that `npm pack` and an installation from a git URL ship.
// `--always` does so outside npm; `--clean` removes dist/ again.
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, realpathSync, rmSync, unlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { assemblePackage, WORKSPACES } from './lib/assemble-package.mjs';
import { writeBillOfMaterials } from './lib/bill-of-materials.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const target = join(root, 'dist');
const { npm_command: command, npm_config_local_prefix: project = root, npm_execpath: npm } = process.env;

/** Standard output is left to npm, whose callers read the archive's name there. */
const run = (...args) => {
  const { status, error } = spawnSync(process.execPath, args, { cwd: root, stdio: ['ignore', 2, 2] });
  if (status === 0) return;
  console.error(`The package cannot be built: node ${args.join(' ')} failed${error === undefined ? '; the reason is above' : `: ${error.message}`}.`);
  process.exit(1);
};

/**
 * For a git URL, npm first runs another `npm install` in a temporary clone. That one inherits `--global`, and so puts a link to the clone where the
 * package is about to be unpacked. Left there, the link would dangle as soon as npm removes the clone.
 */
const undoGlobalLink = () => {
  const prefix = process.env.npm_config_global_prefix ?? '';
  for (const link of [join(prefix, 'lib/node_modules/holdfast'), join(prefix, 'node_modules/holdfast')]) {
    if (!existsSync(link) || !lstatSync(link).isSymbolicLink() || realpathSync(link) !== root) continue;
    unlinkSync(link);
    mkdirSync(link);
  }
};

// npm also runs `prepare` after `npm install` in a checkout, which needs no package.
const isWanted = process.argv.includes('--always') || command === 'pack' || command === 'publish' || realpathSync(project) !== root;

if (process.argv.includes('--clean')) {
  rmSync(target, { recursive: true, force: true });
} else if (process.env._PACOTE_NO_PREPARE_ !== undefined) {
  undoGlobalLink();
} else if (isWanted) {
  if (npm !== undefined && !existsSync(join(root, 'node_modules', 'ts7'))) {
    const here = ['--global=false', '--location=project', `--prefix=${root}`];
    run(npm, 'install', ...here, '--no-save', '--include=dev', '--ignore-scripts', '--prefer-offline', '--dry-run=false', '--loglevel=error');
  }
  run('scripts/build.mjs', ...WORKSPACES);
  run('scripts/bundle-workflows.mjs');
  run('scripts/build-dashboard.mjs');
  assemblePackage(root, target);
  writeBillOfMaterials(root, target);
}
