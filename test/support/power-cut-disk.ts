// A file system in an image, whose copy holds only what has reached the disk. Needs root, to mount it.
import { execFileSync, spawnSync } from 'node:child_process';
import { chownSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export class PowerCutDisk {
  private readonly work = mkdtempSync(join(tmpdir(), 'holdfast-disk-'));
  private readonly image = join(this.work, 'image');

  /** Covers a node's folder before the node has files in it. */
  constructor(private readonly folder: string) {
    const { uid, gid } = statSync(folder);
    execFileSync('/sbin/mkfs.ext4', ['-q', '-E', 'lazy_itable_init=1,lazy_journal_init=1', this.image, '4g']);
    execFileSync('mount', ['-o', 'loop,noinit_itable', this.image, folder]);
    chownSync(folder, uid, gid);
  }

  /** Returns a line for each file below the path that would differ if the power failed now. */
  lostByPowerCut(path: string): string[] {
    const [copy, after] = [join(this.work, 'copy'), join(this.work, 'after')];
    // Commits names, as the file system does every five seconds, but no file's data.
    execFileSync('sync', [this.folder]);
    execFileSync('cp', ['--sparse=always', this.image, copy]);
    mkdirSync(after);
    execFileSync('mount', ['-o', 'loop', copy, after]);
    const { stdout, stderr } = spawnSync('diff', ['-rq', join(this.folder, path), join(after, path)], { encoding: 'utf8' });
    execFileSync('umount', [after]);
    return `${stdout}${stderr}`.split('\n').filter((line) => line !== '');
  }

  remove(): void {
    execFileSync('umount', ['-l', this.folder]);
    rmSync(this.work, { recursive: true, force: true });
  }
}
