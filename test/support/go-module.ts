import { delimiter, join } from 'node:path';
import { runProgram, runWithRetries, type Output } from '@holdfast/infra/toolchain';
import { goRoot } from './conda-programs.js';
import { REPOSITORY_ROOT } from './repository-root.js';

export const PROVIDER_FOLDER = join(REPOSITORY_ROOT, 'terraform-provider-holdfast');
/** The first run compiles all dependencies. */
export const GO_MS = 15 * 60_000;

export type Go = (argv: readonly ['go' | 'gofmt', ...string[]], cwd?: string) => Promise<Output>;

/** Fetches Go and the modules that this one needs, if they are missing. */
export const prepareGo = async (folder = PROVIDER_FOLDER): Promise<Go> => {
  const root = await goRoot();
  const env = { GOROOT: root, PATH: `${join(root, 'bin')}${delimiter}${process.env['PATH'] ?? ''}`, GOTOOLCHAIN: 'local', CGO_ENABLED: '0' };
  await runWithRetries(['go', 'mod', 'download'], { timeoutMs: GO_MS, cwd: folder, env }, () => undefined);
  return (argv, cwd = folder) => runProgram(argv, { timeoutMs: GO_MS, cwd, env });
};
