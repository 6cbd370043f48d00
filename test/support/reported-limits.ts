// Containers have this computer's kernel limits, which tests must not change. These functions change only what one container reports.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Runs a program as root in the container. */
export type Inside = (...argv: readonly string[]) => Promise<string>;

const coverMapCount = (count: number): string => `echo ${count} > /run/max_map_count; mount --bind /run/max_map_count /proc/sys/vm/max_map_count`;

/** Covers the setting with an ordinary file, until the container restarts. */
export const reportMapCount = (inside: Inside, count: number): Promise<string> => inside('sh', '-ec', coverMapCount(count));

/** Covers it again at each later boot. */
export const reportMapCountAfterBoots = (inside: Inside, count: number): Promise<string> => {
  const unit = `[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec '${coverMapCount(count)}'`;
  const install = 'cd /etc/systemd/system; echo "$0" > map-count.service; mkdir -p sysinit.target.wants; ln -sf ../map-count.service sysinit.target.wants';
  return inside('sh', '-ec', install, unit);
};

const LIBRARY = `#define _GNU_SOURCE
#include <errno.h>
#include <string.h>
#include <sys/resource.h>
int getrlimit(__rlimit_resource_t resource, struct rlimit *limit) {
  int result = prlimit(0, resource, 0, limit);
  const char *name = program_invocation_short_name;
  if (resource == RLIMIT_NOFILE && (!strcmp(name, "java") || !strcmp(name, "sh"))) limit->rlim_cur = limit->rlim_max = 65536;
  return result;
}
int getrlimit64(__rlimit_resource_t resource, struct rlimit64 *limit) { return getrlimit(resource, (struct rlimit *) limit); }`;

/** Where the hard limit is below 65,536, makes Java and the shell see that many open files. Needs a C compiler then. */
export const reportEnoughOpenFiles = async (inside: Inside): Promise<void> => {
  if (Number(await inside('sh', '-c', 'ulimit -H -n')) >= 65_536) return;
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-limits-'));
  try {
    execFileSync('cc', ['-shared', '-fPIC', '-s', '-o', join(folder, 'limits.so'), '-x', 'c', '-'], { input: LIBRARY });
    const install = 'echo "$0" | base64 -d > /usr/lib/limits.so; echo /usr/lib/limits.so > /etc/ld.so.preload';
    await inside('sh', '-ec', install, readFileSync(join(folder, 'limits.so'), 'base64'));
  } finally {
    rmSync(folder, { recursive: true });
  }
};
