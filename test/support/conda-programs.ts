import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { findProgram, installFolder, runProgram, runWithRetries } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../contracts/machines/machine.local-harness.js';

/** The minor version in terraform-provider-holdfast/go.mod. */
const GO_MINOR = 26;

/** The path of a self-contained program from one of conda-forge's packages, which is fetched into the tools once. */
export const condaProgram = async (program: string, condaPackage: string): Promise<string> => {
  const folder = join(toolsDirectory, program);
  await installFolder(folder, program, async (made, scratch) => {
    await cp(join(await condaPrefix(scratch, condaPackage), 'bin', program), join(made, program), { dereference: true });
  });
  return join(folder, program);
};

/** The folder of Go's installation: that on the PATH if it is new enough, or else conda-forge's, which is fetched into the tools once. */
export const goRoot = async (): Promise<string> => {
  const { exitCode, text } = await runProgram(['go', 'env', 'GOVERSION', 'GOROOT'], { timeoutMs: 60_000, env: { GOTOOLCHAIN: 'local' } });
  const [, minor, root] = /^go1\.(\d+).*\n(.+)$/m.exec(text) ?? [];
  if (exitCode === 0 && root !== undefined && Number(minor) >= GO_MINOR) return root;
  const folder = join(toolsDirectory, `go-1.${GO_MINOR}`);
  await installFolder(folder, join('bin', 'go'), async (made, scratch) => {
    await cp(join(await condaPrefix(scratch, `go-nocgo=1.${GO_MINOR}`), 'go'), made, { recursive: true, dereference: true });
  });
  return folder;
};

const condaPrefix = async (scratch: string, condaPackage: string): Promise<string> => {
  if (findProgram('micromamba') === undefined) throw new Error(`This test needs ${condaPackage}. Put micromamba on the PATH, which fetches it.`);
  // micromamba refuses a folder that a failed attempt has left.
  const create = `rm -rf "$0" && exec micromamba create -y -q -p "$0" -c conda-forge ${condaPackage}`;
  await runWithRetries(['sh', '-c', create, join(scratch, 'env')], { timeoutMs: 300_000 }, () => undefined);
  return join(scratch, 'env');
};
