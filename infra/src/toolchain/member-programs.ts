// All programs of a member, in one folder that needs no package of its server. So a node that comes or goes there cannot change them.
import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { hasApt, unpackWithCLibrary } from './apt.js';
import { readProgram, runWithRetries, ToolInstallFailed, type Report } from './command.js';
import { findCondaClient } from './conda.js';
import { ensureGoPrograms } from './go-programs.js';
import { installFolder, writeStarterWithLoader } from './install-folder.js';
import { APT_PROGRAMS, CONDA_PACKAGES, GO_MODULES, MEMBER_PROGRAMS, PYTHON_REQUIREMENTS } from './member-pins.js';

const INSTALL_MS = 900_000;
const ASK_MS = 120_000;

/** Returns a folder in the tools that is to be copied to MEMBER_PROGRAMS, on servers of this computer's architecture. Throws ToolInstallFailed. */
export const ensureMemberPrograms = async (tools: string, report: Report): Promise<string> => {
  const folder = join(tools, 'member', basename(MEMBER_PROGRAMS));
  await installFolder(folder, join('bin', 'etcd'), async (made, scratch) => {
    if (!hasApt())
      throw new ToolInstallFailed("The members' programs are assembled on Debian or Ubuntu. Run this command there, such as on one of the servers.");
    await addStoreAndPatroni(made, scratch, report);
    await addPackages(made, scratch, report);
    for (const module of GO_MODULES) await cp(await ensureGoPrograms(module, tools, report), join(made, 'bin'), { recursive: true });
    await readProgram(['chmod', '-R', 'go-w', made], { timeoutMs: ASK_MS });
    await tryMemberPrograms(made);
  });
  return folder;
};

/** Throws ToolInstallFailed unless the programs in the folder run on this computer. */
export const tryMemberPrograms = async (folder: string): Promise<void> => {
  for (const [name = '', ...argv] of ['etcd --version', 'postgres --version', 'haproxy -v', 'age --version', 'python --version'].map((line) =>
    line.split(' '),
  )) {
    await readProgram([join(folder, 'bin', name), ...argv], { timeoutMs: ASK_MS });
  }
};

const addStoreAndPatroni = async (made: string, scratch: string, report: Report): Promise<void> => {
  const client = findCondaClient();
  // conda cannot install for another path.
  if (client === undefined || !basename(client).includes('mamba')) {
    throw new ToolInstallFailed("The members' PostgreSQL and Python come from conda-forge. Install micromamba, or set HOLDFAST_CONDA to its path.");
  }
  report("Installing the members' PostgreSQL, Python and Patroni …");
  const [prefix, cache, requirements] = [join(scratch, 'prefix'), join(scratch, 'cache'), join(scratch, 'requirements.txt')];
  const options = { timeoutMs: INSTALL_MS, env: { CONDA_PKGS_DIRS: cache, XDG_CACHE_HOME: cache, MAMBA_REGISTER_ENVS: 'false' } };
  const places = ['--prefix', prefix, '--relocate-prefix', MEMBER_PROGRAMS, '--override-channels', '--channel', 'conda-forge'];
  await runWithRetries([client, 'create', '--yes', '--copy', ...places, ...CONDA_PACKAGES], options, report);
  await writeFile(requirements, PYTHON_REQUIREMENTS.join('\n'));
  const pip = ['-I', '-m', 'pip', 'install', '--no-deps', '--no-build-isolation', '--no-input', '--disable-pip-version-check', '--require-hashes'];
  await runWithRetries([join(prefix, 'bin', 'python'), ...pip, '-r', requirements], options, report);
  for (const unused of ['include', 'man', 'share/man', 'share/doc']) await rm(join(prefix, unused), { recursive: true, force: true });
  await rename(prefix, made);
};

const addPackages = async (made: string, scratch: string, report: Report): Promise<void> => {
  report("Unpacking the members' HAProxy and age …");
  const unpacked = join(scratch, 'packages');
  await unpackWithCLibrary(Object.keys(APT_PROGRAMS), unpacked, join(scratch, 'apt'), report);
  await mkdir(join(made, 'usr', 'lib'), { recursive: true });
  // Debian 12's packages still have libraries in /lib.
  for (const parent of [join(unpacked, 'usr', 'lib'), join(unpacked, 'lib')].filter((path) => existsSync(path))) {
    for (const name of (await readdir(parent)).filter((each) => each.includes('-linux-'))) {
      await readProgram(['cp', '-a', '--remove-destination', join(parent, name), join(made, 'usr', 'lib')], { timeoutMs: ASK_MS });
    }
  }
  for (const program of Object.values(APT_PROGRAMS).flat()) {
    await cp(join(unpacked, program), join(made, program));
    await writeStarterWithLoader(made, basename(program), program);
  }
};
