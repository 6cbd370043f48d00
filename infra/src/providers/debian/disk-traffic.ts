import type { MachineUsage } from '@holdfast/domain';

export type DiskTraffic = Pick<MachineUsage, 'diskReadBytes' | 'diskWrittenBytes' | 'diskOperations' | 'diskBusySeconds'>;

/** The kernel counts in these units, whatever the device's own sectors are. */
const SECTOR_BYTES = 512;
/** Partitions and mapped devices would count the same requests again. */
const WHOLE_DISK = /^(?:(?:sd|vd|xvd)[a-z]+|nvme\d+n\d+|mmcblk\d+)$/;
/** Places after a device's name in /proc/diskstats: see the kernel's Documentation/admin-guide/iostats.rst. */
const FIELDS = { reads: 0, sectorsRead: 2, writes: 4, sectorsWritten: 6, busyMs: 9 };

/**
 * The counters of a device in /proc/diskstats. A file system without a device of its own (overlayfs, Btrfs, ZFS) gets those of all disks together.
 * They are NaN if there is no disk.
 *
 * @param device `st_dev` of a file
 */
export const diskTrafficIn = (diskstats: string, device: number): DiskTraffic => {
  // See makedev(3). Linux has 12 bits of major and 20 bits of minor.
  const wanted = `${(device >>> 8) & 0xfff} ${(device & 0xff) | ((device >>> 12) & 0xfff00)}`;
  const all = [...diskstats.matchAll(/^ *(\d+) +(\d+) (\S+)((?: \d+){11,})$/gm)].map(([, major, minor, name = '', counters = '']) => ({
    number: `${major} ${minor}`,
    name,
    counters: counters.trim().split(' ').map(Number),
  }));
  const own = all.filter(({ number }) => number === wanted);
  const counted = own.length > 0 ? own : all.filter(({ name }) => WHOLE_DISK.test(name));
  const sum = (field: number): number => (counted.length === 0 ? NaN : counted.reduce((total, { counters }) => total + Number(counters[field]), 0));
  return {
    diskReadBytes: sum(FIELDS.sectorsRead) * SECTOR_BYTES,
    diskWrittenBytes: sum(FIELDS.sectorsWritten) * SECTOR_BYTES,
    diskOperations: sum(FIELDS.reads) + sum(FIELDS.writes),
    diskBusySeconds: sum(FIELDS.busyMs) / 1000 / counted.length,
  };
};
