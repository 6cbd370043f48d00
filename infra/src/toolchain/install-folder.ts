import { existsSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { runWithRetries } from './command.js';

const CHMOD_MS = 60_000;

/**
 * Makes a folder of programs that exists only when it is whole: filled beside, tried, then renamed. Of processes that do this at
 * the same time one wins, and the others use what it made. Nothing to do when `program` is there; a folder without it (left by
 * something else) is replaced. Everybody may read what is made, since servers run as other users.
 * @param program path within the folder that tells that it is whole
 * @param fill puts everything into `made`, which lies as deep as `folder`, and tries it; `scratch` is removed afterwards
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
    // Another process was faster; its programs were tried too.
    if (!existsSync(join(folder, program))) throw problem;
  }
};

/**
 * Writes `bin/NAME` into a folder of unpacked packages: it starts the program with the libraries that were unpacked with it,
 * wherever the folder is moved to. Answers its path.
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
 * As `writeStarterWithLoader`, for programs that find their other files and each other from where they lie: the program has been
 * moved to the folder `programs` beside its own, the starter stands in its place, and the program is told that place as its name.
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
