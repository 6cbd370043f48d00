// Programs that are built from their makers' Go modules, because no distribution has a current version.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { findProgram, runProgram, runWithRetries, ToolInstallFailed, type Report } from './command.js';
import { offeredByConda } from './conda.js';
import { installFolder } from './install-folder.js';
import { GO_TOOLCHAIN, type GoModule } from './member-pins.js';

const BUILD_MS = 3_600_000;
const ASK_MS = 60_000;
/** Without cgo, the programs need no library. */
const ENVIRONMENT = { GOTOOLCHAIN: GO_TOOLCHAIN, CGO_ENABLED: '0', GOFLAGS: '-mod=mod', GOWORK: 'off' };
/** The tag is that of Temporal's own releases. */
const FLAGS = ['-trimpath', '-buildvcs=false', '-tags=disable_grpc_modules', '-gcflags=all=-dwarf=false', '-ldflags=-s -w'];

/** Returns a folder in the tools with the module's programs, which are built once. Throws ToolInstallFailed. */
export const ensureGoPrograms = async ({ name, path, version, sum, programs }: GoModule, tools: string, report: Report): Promise<string> => {
  const folder = join(tools, 'member', `${name}-${version}-${GO_TOOLCHAIN}`);
  await installFolder(folder, Object.keys(programs)[0] ?? '', async (made, scratch) => {
    const program = await findGo(tools, report);
    const go = (...argv: string[]): Promise<string> => runWithRetries([program, ...argv], { timeoutMs: BUILD_MS, cwd: scratch, env: ENVIRONMENT }, report);
    report(`Building ${name} ${version} from its Go module, which takes some minutes the first time …`);
    const text = await go('mod', 'download', '-json', `${path}@${version}`);
    const { Sum: found, Dir: source } = JSON.parse(text.slice(text.indexOf('{'), text.lastIndexOf('}') + 1)) as { Sum: string; Dir: string };
    if (found !== sum) throw new ToolInstallFailed(`${path}@${version} has the checksum ${found} instead of ${sum}, so it was not built. Check GOPROXY.`);
    // `go install` refuses a module with replace directives, such as etcd's.
    await go('mod', 'init', 'build');
    await go('mod', 'edit', '-require', `${path}@${version}`);
    await writeFile(join(scratch, 'go.sum'), await readFile(join(source, 'go.sum')));
    for (const [file, main] of Object.entries(programs)) await go('build', ...FLAGS, '-o', join(made, file), `${path}${main}`);
  });
  return folder;
};

const findGo = async (tools: string, report: Report): Promise<string> => {
  for (const program of [findProgram('go') ?? 'go', '/usr/local/go/bin/go']) {
    const { text } = await runProgram([program, 'version'], { timeoutMs: ASK_MS, cwd: '/' });
    if (Number(/ go1\.(\d+)/.exec(text)?.[1]) >= 21) return program;
  }
  // The installation tests a program with --version, which Go's do not take.
  const offer = offeredByConda({ software: 'go', version: '1.26', packages: ['go-nocgo=1.26', 'zstd'], server: 'zstd' }, tools);
  if (offer === undefined) throw new ToolInstallFailed('etcd and Temporal cannot be built. Install Go 1.21 or newer, and run this again.');
  await offer.fetch?.(report);
  return join(offer.binDirectory, 'go');
};
