import { join } from 'node:path';
import { aptPolicy, candidateIn, type ListOffered } from './offered-software.js';
import { hasApt, unpackPackage } from './apt.js';
import { runProgram, ToolInstallFailed, type Report } from './command.js';
import { installFolder, writeStarter } from './install-folder.js';

const NAME = 'pgbouncer';

/** PgBouncer from this computer's package sources, unpacked into the tools when it is first asked for. */
export const offeredPgbouncer: ListOffered = async (tools) => {
  const version = hasApt() ? candidateIn(await aptPolicy([NAME]), NAME) : undefined;
  if (version === undefined) return [];
  const folder = join(tools, `${NAME}-${version}`);
  return [{ version, binDirectory: join(folder, 'bin'), fetch: (report) => unpack(folder, report) }];
};

const unpack = (folder: string, report: Report): Promise<void> =>
  installFolder(folder, join('bin', NAME), async (made, scratch) => {
    report('Unpacking PgBouncer into the tools …');
    await unpackPackage(NAME, made, join(scratch, 'apt'), report);
    const tried = await runProgram([await writeStarter(made, NAME, `usr/sbin/${NAME}`), '--version'], { timeoutMs: 60_000 });
    if (tried.exitCode !== 0) throw new ToolInstallFailed(`The unpacked PgBouncer does not start: ${tried.text.trim()}`);
  });
