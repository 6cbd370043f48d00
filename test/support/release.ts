import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { REPOSITORY_ROOT } from './repository-root.js';

/** Builds one archive of the release into the folder, checks it against the release's checksums, and returns its path. */
export const buildRelease = async (folder: string, argv: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> => {
  const run = promisify(execFile);
  const { stdout } = await run(process.execPath, [join(REPOSITORY_ROOT, 'scripts/release.mjs'), ...argv, '--out', folder], { env: { ...process.env, ...env } });
  await run('sha256sum', ['--check', 'SHA256SUMS'], { cwd: folder });
  return stdout.trim();
};
