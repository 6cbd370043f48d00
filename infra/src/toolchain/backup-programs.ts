import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hasApt, unpackPackages } from './apt.js';
import { runProgram, ToolInstallFailed, type Report } from './command.js';
import { installFolder, writeStarter } from './install-folder.js';

const BORG_STARTER = '#!/bin/sh\nexec "${0%/*}/python3" -I -m borg "$@"\n';

/** Programs from this computer's package sources, unpacked into the tools when first needed. They are only asked for in `any` version. */
const offered = (name: string, packages: readonly string[], programs: readonly string[], versionOption = '--version') => async (tools: string) => {
  const folder = join(tools, 'backup', name);
  const fetch = (report: Report): Promise<void> =>
    installFolder(folder, join('bin', name), async (made, scratch) => {
      report(`Unpacking ${name} into the tools …`);
      await unpackPackages(packages, made, join(scratch, 'apt'), report);
      for (const program of programs) await writeStarter(made, program, `usr/bin/${program}`);
      if (name === 'borg') await writeFile(join(made, 'bin', name), BORG_STARTER, { mode: 0o755 });
      const tried = await runProgram([join(made, 'bin', name), versionOption], { timeoutMs: 120_000 });
      if (tried.exitCode !== 0) throw new ToolInstallFailed(`The unpacked ${name} does not start: ${tried.text.trim()}`);
    });
  return hasApt() ? [{ version: 'any', binDirectory: join(folder, 'bin'), fetch }] : [];
};

/** What backup repositories need. */
export const BACKUP_SOFTWARE = {
  age: offered('age', ['age', 'zstd', 'pv'], ['age', 'age-keygen', 'zstd', 'pv']),
  borg: offered('borg', ['borgbackup'], ['python3']),
  rclone: offered('rclone', ['rclone'], ['rclone']),
  ssh: offered('ssh', ['openssh-client'], ['ssh'], '-V'),
};
