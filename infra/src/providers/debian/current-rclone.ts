import { CommandFailed, type MakerSourcePolicy } from '@holdfast/domain';
import { quoteForShell } from '../../scripts/index.js';
import { INSTALL_RCLONE, PINNED_RCLONE, RCLONE_INSTALL_MS } from '../../toolchain/rclone.js';
import { mirrored } from './maker-sources.js';

interface Host {
  /** Runs a script as the machine's account, and returns its output. */
  ask(script: string): Promise<string>;
  asRoot(script: string, args: readonly string[], timeoutMs: number): Promise<void>;
  ensure(software: string): Promise<string>;
}

/**
 * Installs the pinned rclone into `parent`, and returns the folder of its program. Returns undefined where it cannot be had: backups must go on
 * with the distribution's. The reason of a failed download stays on the host.
 */
export const ensureCurrentRclone = async (host: Host, parent: string, policy: MakerSourcePolicy | undefined): Promise<string | undefined> => {
  const directory = `${parent}/${PINNED_RCLONE.folder}/bin`;
  const found = (await host.ask(`if [ -x ${quoteForShell([directory])}/rclone ]; then echo installed; else dpkg --print-architecture; fi`)).trim();
  if (found !== 'installed' && (found !== 'amd64' || policy?.isAllowed === false)) return undefined;
  await host.ensure('certificates');
  if (found === 'installed') return directory;
  const zstd = `${await host.ensure('age')}/zstd`;
  try {
    await host.asRoot(INSTALL_RCLONE, [parent, mirrored(PINNED_RCLONE.url, policy), zstd], RCLONE_INSTALL_MS);
    return directory;
  } catch (problem) {
    if (problem instanceof CommandFailed && typeof problem.exitCode === 'number') return undefined;
    throw problem;
  }
};
