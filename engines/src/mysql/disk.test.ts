import { expect, it } from '@jest/globals';
import { filesOverBound } from './disk.js';

const MIB = 1024 ** 2;

it.each([
  ['none while it takes a third of the room', Array(10).fill(1_000), 20_000, 0],
  ['the oldest files beyond that', Array(10).fill(1_000), 8_000, 4],
  ['never the last two', [1_000, 1_000, 1_000], 0, 1],
  ['never the last 256 MiB', Array(10).fill(50), 0, 4],
])('of the binary log, a disk gives up %s', (_, mebibytes: number[], freeMib, count) => {
  expect(
    filesOverBound(
      mebibytes.map((size, at) => ({ name: `binlog.${at}`, bytes: size * MIB })),
      freeMib * MIB,
    ),
  ).toBe(count);
});
