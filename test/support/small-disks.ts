// File systems of their own for nodes of the provider `local`. Needs root, to mount them.
import { execFileSync } from 'node:child_process';
import { mkdirSync, statfsSync, statSync } from 'node:fs';

export class SmallDisks {
  private readonly mounted: string[] = [];

  /** Covers a node's folder before the node has files in it. */
  mount(folder: string): void {
    mkdirSync(folder, { recursive: true });
    const { uid, gid } = statSync(folder);
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=2g,mode=0755,uid=${uid},gid=${gid}`, 'holdfast-test', folder]);
    this.mounted.push(folder);
  }

  /** Shrinks or enlarges the disk, so that the server's own writes fill it. */
  leaveFree(folder: string, bytes: number): void {
    const { blocks, bfree, bsize } = statfsSync(folder);
    execFileSync('mount', ['-o', `remount,size=${(blocks - bfree) * bsize + bytes}`, folder]);
  }

  /** Lazily, since servers may still run. */
  unmount(): void {
    for (const folder of this.mounted.splice(0)) execFileSync('umount', ['-l', folder]);
  }
}
