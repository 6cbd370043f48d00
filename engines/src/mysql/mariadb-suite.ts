// MariaDB from a newer Debian release than this computer's. It brings its own C library, so every program starts through that library's loader.
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { SoftwareNotAvailable } from '@holdfast/domain';
import {
  debianSuite,
  installFolder,
  runProgram,
  ToolInstallFailed,
  unpackFromSource,
  writeStarter,
  writeStarterInPlace,
  writeStarterWithLoader,
  type Report,
} from '@holdfast/infra/toolchain';

export const MARIADB_SUITE = { suite: 'trixie', version: '11.8' } as const;
/** Created last, so it marks a complete folder. Folders without it predate Galera support. */
export const GALERA_LIBRARY = join('bin', 'libgalera_smm.so');

const PACKAGES = ['mariadb-server', 'mariadb-backup'];
const ASK_MS = 60_000;
/** Where `writeStarterInPlace` expects the programs themselves. */
const PROGRAMS = join('usr', 'programs');
const CLIENTS = ['mariadb', 'mariadb-backup', 'mariadb-binlog', 'mariadb-dump', 'mbstream'];
const SCRIPTS = ['mariadb-install-db', 'wsrep_sst_common', 'wsrep_sst_mariabackup'];
const USED_BY_SCRIPTS = ['my_print_defaults', 'resolveip', 'socat', 'lsof', 'ss', 'ps', 'pgrep'];
const INSTALL_DB = `#!/bin/sh
root=$(dirname "$(dirname "$(readlink -f "$0")")")
exec "$root/usr/bin/mariadb-install-db" "$@" --basedir="$root/usr"
`;

/** Options that tell an unpacked server where its own files are. Debian 13 renamed their folder. */
export const serverOptions = (made: string): string[] => {
  const share = `usr/share/${existsSync(join(made, 'usr', 'share', 'mariadb', 'charsets')) ? 'mariadb' : 'mysql'}`;
  return ['--basedir=usr', `--lc-messages-dir=${share}`, `--character-sets-dir=${share}/charsets`];
};

export const isFromSuite = (folder: string): boolean => existsSync(join(folder, PROGRAMS));

/** Also for folders of earlier releases. mariadb-upgrade runs the clients that lie beside it. */
export const addUpgradeProgram = async (folder: string): Promise<void> => {
  const starter = join(folder, 'bin', 'mariadb-upgrade');
  if (existsSync(starter)) return;
  if (isFromSuite(folder)) for (const name of ['mariadb-check', 'mariadb-upgrade']) await writeStarterInPlace(folder, join('usr', 'bin', name));
  const draft = `.mariadb-upgrade-${randomUUID()}`;
  if (isFromSuite(folder)) await symlink('../usr/bin/mariadb-upgrade', join(folder, 'bin', draft));
  else await writeStarter(folder, draft, 'usr/bin/mariadb-upgrade');
  await rename(join(folder, 'bin', draft), starter);
};

export const unpackMariadbSuite = (folder: string, report: Report): Promise<void> =>
  installFolder(folder, GALERA_LIBRARY, async (made, scratch) => {
    const { suite, version } = MARIADB_SUITE;
    report(`Unpacking MariaDB ${version} from Debian ${suite} into the tools folder …`);
    await unpackFromSource(await debianSuite(suite), PACKAGES, made, join(scratch, 'apt'), report);
    await replaceByStarters(made);
    const server = await writeStarterWithLoader(made, 'mariadbd', join(PROGRAMS, 'mariadbd'), serverOptions(made));
    for (const name of CLIENTS) await symlink(join('..', 'usr', 'bin', name), join(made, 'bin', name));
    await writeFile(join(made, 'bin', 'mariadb-install-db'), INSTALL_DB, { mode: 0o755 });
    const { exitCode, text } = await runProgram([server, '--no-defaults', '--version'], { timeoutMs: ASK_MS });
    const found = exitCode === 0 ? /\bVer (\d+\.\d+)\./.exec(text)?.[1] : undefined;
    if (found === undefined) throw new ToolInstallFailed(`The unpacked MariaDB does not start: ${text.trim()}`);
    if (found !== version) throw new SoftwareNotAvailable('mariadb', version, [found]);
    await symlink(join('..', 'usr', 'lib', 'galera', basename(GALERA_LIBRARY)), join(made, GALERA_LIBRARY));
  });

/** The server puts `usr/bin` first on the PATH of its scripts, so only what runs on this computer may stay there. */
const replaceByStarters = async (made: string): Promise<void> => {
  const [bin, sbin, programs] = [join(made, 'usr', 'bin'), join(made, 'usr', 'sbin'), join(made, PROGRAMS)];
  await rename(bin, programs);
  await rename(join(sbin, 'mariadbd'), join(programs, 'mariadbd'));
  await rm(sbin, { recursive: true });
  await mkdir(bin);
  for (const name of SCRIPTS) await rename(join(programs, name), join(bin, name));
  for (const name of [...CLIENTS, ...USED_BY_SCRIPTS]) await writeStarterInPlace(made, join('usr', 'bin', name));
  await writeStarterInPlace(made, join('usr', 'sbin', 'mariadbd'));
};
