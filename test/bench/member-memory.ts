import { readProc } from '../../infra/src/processes/index.js';
import type { SshContainers } from '../support/ssh-containers.js';

const kibOf = (text: string, field: string): number => Number(new RegExp(`^${field}: +(\\d+)`, 'm').exec(text)?.[1] ?? 0);

/**
 * The resident memory, in MB, of a server's units whose names begin with the prefix. `files` are the pages of their programs, each counted once.
 * The kernel's proportional figure would divide those among the containers, which real servers cannot do.
 */
export const memoryOfUnits = async (containers: SshContainers, address: string, prefix: string): Promise<{ own: number; files: number }> => {
  const pids = (await containers.processesOf(address)).map(({ pid }) => pid).filter((pid) => readProc(pid, 'cgroup').includes(`/system.slice/${prefix}`));
  if (pids.length === 0) throw new Error(`No unit ${prefix}* runs on ${address}.`);
  const fileKib = new Map<string, number>();
  for (const mapping of pids.flatMap((pid) => readProc(pid, 'smaps').split(/^(?=[\da-f]+-)/m))) {
    const [, access = '', offset, , , path = ''] = mapping.split(/\s+/, 6);
    if (!path.startsWith('/') || /^\/(dev|SYSV)/.test(path)) continue;
    const key = `${path} ${offset} ${access}`;
    fileKib.set(key, Math.max(fileKib.get(key) ?? 0, kibOf(mapping, 'Rss') - kibOf(mapping, 'Anonymous')));
  }
  const ownKib = pids.map((pid) => readProc(pid, 'smaps_rollup')).map((rollup) => kibOf(rollup, 'Pss_Anon') + kibOf(rollup, 'Pss_Shmem'));
  const megabytes = (kib: readonly number[]): number => (kib.reduce((sum, each) => sum + each, 0) * 1024) / 1e6;
  return { own: megabytes(ownKib), files: megabytes([...fileKib.values()]) };
};
