import { expect, it } from '@jest/globals';
import { diskTrafficIn } from './disk-traffic.js';

const DISKSTATS = `   7       0 loop0 9 0 9 0 9 0 9 0 0 9 0
   8       0 sda 10 0 100 0 20 0 200 0 0 3000 0 0 0 0 0 0 0
   8       1 sda1 1 0 2 0 3 0 4 0 0 5000 0 0 0 0 0 0 0
 259     300 nvme0n1 30 0 300 0 40 0 400 0 0 1000 0 0 0 0 0 0 0
`;

it('counts the device that holds the data', () => {
  expect(diskTrafficIn(DISKSTATS, 0x801)).toEqual({ diskReadBytes: 1024, diskWrittenBytes: 2048, diskOperations: 4, diskBusySeconds: 5 });
  expect(diskTrafficIn(DISKSTATS, 0x11032c).diskOperations).toBe(70);
});

it('counts all disks once for a file system without a device, and knows nothing without disks', () => {
  expect(diskTrafficIn(DISKSTATS, 0x2c)).toEqual({ diskReadBytes: 400 * 512, diskWrittenBytes: 600 * 512, diskOperations: 100, diskBusySeconds: 2 });
  expect(Object.values(diskTrafficIn('', 0x801))).toEqual([NaN, NaN, NaN, NaN]);
});
