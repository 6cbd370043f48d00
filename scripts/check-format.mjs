// Checks the formatting of code with Prettier; `--write` corrects it. Files that are older than this check are listed in .prettierignore.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './lib/run-limited.mjs';
import { projectFiles } from './lib/working-tree.mjs';

const CODE = /\.(?:ts|tsx|mjs|cjs|css)$/;

// Prettier would read the list too, but matches each file against each of its lines.
const older = new Set(readFileSync(join(root, '.prettierignore'), 'utf8').split('\n'));
const files = projectFiles().filter((path) => CODE.test(path) && !path.includes('.generated.') && !older.has(`/${path}`));
const prettier = [join(root, 'node_modules/prettier/bin/prettier.cjs'), process.argv.includes('--write') ? '--write' : '--check', '--log-level=warn'];
const { status } = spawnSync(process.execPath, [...prettier, ...files], { cwd: root, stdio: 'inherit' });
if (status === 1) console.error('To format them: node scripts/check-format.mjs --write');
process.exit(status ?? 1);
