import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { resolveHome } from '@holdfast/infra/configuration';

const run = promisify(execFile);

/**
 * Returns the interpreter of a virtual environment with these packages, such as `hcloud==2.27.0`, which is kept in the tools folder.
 * Start their programs with `-m`: the environment is moved into place when it is complete, which breaks the scripts in its `bin`.
 */
export const pythonWith = async (packages: readonly string[]): Promise<string> => {
  const loose = packages.find((name) => !name.includes('=='));
  if (loose !== undefined) throw new Error(`Pin the version of ${loose} with ==.`);
  const tools = process.env['HOLDFAST_TOOLS'] ?? resolveHome(fileURLToPath(new URL('../../..', import.meta.url))).tools;
  const { stdout: interpreter } = await run('python3', ['-c', 'import sys; print(sys.executable, sys.version)']);
  const folder = join(
    tools,
    `python-${createHash('sha256')
      .update([interpreter, ...packages].join(' '))
      .digest('hex')
      .slice(0, 12)}`,
  );
  const python = join(folder, 'bin', 'python');
  if (existsSync(python)) return python;
  await mkdir(tools, { recursive: true });
  const partial = await mkdtemp(`${folder}.partial-`);
  try {
    await run('python3', ['-m', 'venv', partial]);
    await run(join(partial, 'bin', 'python'), ['-m', 'pip', 'install', '--quiet', '--no-compile', '--disable-pip-version-check', ...packages]);
    await rename(partial, folder);
  } catch (error) {
    // Another suite may have been faster.
    if (!existsSync(python)) throw error;
  } finally {
    await rm(partial, { recursive: true, force: true });
  }
  return python;
};
