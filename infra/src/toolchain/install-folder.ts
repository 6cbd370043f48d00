import { existsSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { runWithRetries } from './command.js';

const CHMOD_MS = 60_000;

/**
 * Installs a folder of programs atomically: fills a temporary folder, tests it, then renames it. If processes race, the first result is used.
 * Does nothing if `program` exists, and replaces a folder without it. The result is world-readable, because servers run as other users.
 * @param program path within the folder whose presence shows that it is complete
 * @param fill fills and tests `made`, which is at the same depth as `folder`; `scratch` is removed afterwards
 */
export const installFolder = async (folder: string, program: string, fill: (made: string, scratch: string) => Promise<void>): Promise<void> => {
  if (existsSync(join(folder, program))) return;
  const parent = dirname(folder);
  if ((await mkdir(parent, { recursive: true })) !== undefined) await chmod(parent, 0o755);
  const made = await mkdtemp(join(parent, '.installing-'));
  const scratch = await mkdtemp(join(parent, '.scratch-'));
  try {
    await fill(made, scratch);
    await runWithRetries(['chmod', '-R', 'a+rX', made], { timeoutMs: CHMOD_MS }, () => undefined);
    await moveInPlace(made, folder, program, join(scratch, 'replaced'));
  } finally {
    await Promise.all([made, scratch].map((path) => rm(path, { recursive: true, force: true })));
  }
};

const moveInPlace = async (made: string, folder: string, program: string, aside: string): Promise<void> => {
  try {
    if (existsSync(folder) && !existsSync(join(folder, program))) await rename(folder, aside);
    await rename(made, folder);
  } catch (problem) {
    // Another process was faster, and has tested its programs too.
    if (!existsSync(join(folder, program))) throw problem;
  }
};

/**
 * Writes `bin/NAME` into a folder of unpacked packages: it starts the program with the libraries that were unpacked with it,
 * wherever the folder is moved to. Returns its path.
 * @param program path of the program within the folder
 * @param options text after the caller's own arguments; `$root` is the folder
 */
export const writeStarter = async (folder: string, name: string, program: string, options = ''): Promise<string> => {
  const starter = join(folder, 'bin', name);
  await mkdir(join(folder, 'bin'), { recursive: true });
  await writeFile(starter, STARTER.replace('PROGRAM', () => `${program}" "$@"${options === '' ? '' : ` ${options}`}`));
  await chmod(starter, 0o755);
  return starter;
};

/**
 * As `writeStarter`, for packages of another release than this computer's, which came with a C library of their own: it starts the
 * program through the loader among them. Nothing of this is left in the environment of what the program starts itself.
 */
export const writeStarterWithLoader = async (folder: string, name: string, program: string, options = ''): Promise<string> => {
  const starter = join(folder, 'bin', name);
  await mkdir(join(folder, 'bin'), { recursive: true });
  await writeFile(starter, LOADER_STARTER.replace('PROGRAM', () => `${program}" "$@"${options === '' ? '' : ` ${options}`}`));
  await chmod(starter, 0o755);
  return starter;
};

/**
 * Like `writeStarterWithLoader`, for programs that locate their files by their own path. The program must have been moved to the sibling
 * folder `programs`. The wrapper takes its place, and passes the original path as argv[0].
 * @param place path within the folder, such as `usr/lib/postgresql/17/bin/postgres`
 */
export const writeStarterInPlace = async (folder: string, place: string): Promise<void> => {
  const above = '../'.repeat(dirname(place).split('/').length);
  await mkdir(dirname(join(folder, place)), { recursive: true });
  await writeFile(join(folder, place), PLACE_STARTER.replace('ABOVE', () => above));
  await chmod(join(folder, place), 0o755);
};

const PLACE_STARTER = `#!/bin/sh
self=$(readlink -f "$0")
here=$(dirname "$self")
for folder in "$here"/ABOVEusr/lib/*-linux-*; do libraries=$folder; done
for file in "$libraries"/ld-linux-*.so.*; do loader=$file; done
exec "$loader" --argv0 "$self" --library-path "$libraries" "$here/../programs/$(basename "$self")" "$@"
`;

const LOADER_STARTER = `#!/bin/sh
root=$(dirname "$(dirname "$(readlink -f "$0")")")
for folder in "$root"/usr/lib/*-linux-*; do libraries=$folder; done
for file in "$libraries"/ld-linux-*.so.*; do loader=$file; done
exec "$loader" --library-path "$libraries" "$root/PROGRAM
`;

const STARTER = `#!/bin/sh
root=$(dirname "$(dirname "$(readlink -f "$0")")")
for folder in "$root"/usr/lib/*-linux-* "$root"/lib/*-linux-*; do
  [ -d "$folder" ] && LD_LIBRARY_PATH="$folder\${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
done
export LD_LIBRARY_PATH
exec "$root/PROGRAM
`;
