// Debian 12 and 13 and Ubuntu 24.04 have rclone 1.60, which sends an ACL with each upload and cannot assume roles. conda-forge's build is one static program.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { readScript } from '../scripts/index.js';
import { runProgram } from './command.js';
import type { InstalledSoftware } from './install-folder.js';

/** For x86-64. install-rclone.sh has its checksum, and names the folder too. */
export const PINNED_RCLONE = {
  folder: 'rclone-1.73.3',
  url: 'https://conda.anaconda.org/conda-forge/linux-64/rclone-1.73.3-h519d9b9_0.conda',
} as const;

/** Includes the wait for another process's download. */
export const RCLONE_INSTALL_MS = 660_000;

export const INSTALL_RCLONE = readScript(import.meta.url, 'install-rclone.sh');

/** The pinned rclone, if it is in the tools. */
export const installedRclone = (tools: string): InstalledSoftware | undefined => {
  const binDirectory = join(tools, 'backup', PINNED_RCLONE.folder, 'bin');
  return existsSync(join(binDirectory, 'rclone')) ? { version: 'any', binDirectory } : undefined;
};

/** Returns undefined where it cannot be had. The distribution's rclone then serves, and the script has stored the reason. */
export const fetchRclone = async (tools: string, findZstd: () => Promise<string>): Promise<InstalledSoftware | undefined> => {
  if (process.arch !== 'x64' || process.env['HOLDFAST_CONDA'] === 'none') return undefined;
  await runProgram(['sh', '-c', INSTALL_RCLONE, 'sh', join(tools, 'backup'), PINNED_RCLONE.url, await findZstd()], { timeoutMs: RCLONE_INSTALL_MS });
  return installedRclone(tools);
};
