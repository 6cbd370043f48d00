// A copy of this Node.js for other servers. Its builds need libatomic, which a small Debian or Ubuntu lacks.
import { copyFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { unpackPackage } from './apt.js';
import { readProgram, type Report } from './command.js';

const LIBRARY = 'libatomic.so.1';
const PATCH_MS = 120_000;

/** Writes `node` into the folder, and beside it the library, which it then finds there. Returns the files' names. Throws ToolInstallFailed. */
export const copyNode = async (folder: string, scratch: string, report: Report): Promise<readonly string[]> => {
  await copyFile(process.execPath, join(folder, 'node'));
  const [loaded] = /\/.*\/libatomic\.so[.\d]*$/m.exec(await readFile('/proc/self/maps', 'utf8')) ?? [];
  if (loaded === undefined) return ['node'];
  await copyFile(loaded, join(folder, LIBRARY));
  await unpackPackage('patchelf', join(scratch, 'patchelf'), join(scratch, 'apt'), report);
  await readProgram([join(scratch, 'patchelf/usr/bin/patchelf'), '--set-rpath', '$ORIGIN', join(folder, 'node')], { timeoutMs: PATCH_MS });
  return ['node', LIBRARY];
};
