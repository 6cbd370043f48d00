import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { findProgram, installFolder, runWithRetries } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../contracts/machine.local-harness.js';

/** The path of a self-contained program from one of conda-forge's packages, which is fetched into the tools once. */
export const condaProgram = async (program: string, condaPackage: string): Promise<string> => {
  const folder = join(toolsDirectory, program);
  await installFolder(folder, program, async (made, scratch) => {
    if (findProgram('micromamba') === undefined) throw new Error(`This test needs ${condaPackage}. Put micromamba on the PATH, which fetches it.`);
    // micromamba refuses a folder that a failed attempt has left.
    const create = `rm -rf "$0" && exec micromamba create -y -q -p "$0" -c conda-forge ${condaPackage}`;
    await runWithRetries(['sh', '-c', create, join(scratch, 'env')], { timeoutMs: 300_000 }, () => undefined);
    await cp(join(scratch, 'env', 'bin', program), join(made, program), { dereference: true });
  });
  return join(folder, program);
};
