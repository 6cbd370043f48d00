import { describe, expect, it } from '@jest/globals';
import { lagBehind, machineValues, serverValues, type LogMark } from './samples.js';

const disk = { diskReadBytes: 0, diskWrittenBytes: 0, diskOperations: 0, diskBusySeconds: 0 };
const usage = { ...disk, atMs: 0, cpuSeconds: 10, cpuCount: 4, memoryUsedBytes: 3, memoryTotalBytes: 8, diskFreeBytes: 70, diskTotalBytes: 100, receivedBytes: 1000, sentBytes: 0 };
const levels = { memoryUsedBytes: 3, memoryTotalBytes: 8, diskUsedBytes: 30, diskTotalBytes: 100 };

describe('rates', () => {
  it('come from two readings', () => {
    const later = { atMs: 10_000, cpuSeconds: 20, receivedBytes: 6000, diskReadBytes: 10, diskWrittenBytes: 20, diskOperations: 30, diskBusySeconds: 4 };
    expect(machineValues({ ...usage, ...later }, usage)).toEqual({
      ...{ ...levels, cpuPercent: 25, networkInBytesPerSecond: 500, networkOutBytesPerSecond: 0 },
      ...{ diskReadBytesPerSecond: 1, diskWriteBytesPerSecond: 2, diskOperationsPerSecond: 3, diskBusyPercent: 40 },
    });
  });
  it('are unknown, and not 0, at first and after a long gap', () => {
    expect(machineValues(usage, undefined)).toStrictEqual(levels);
    expect(machineValues({ ...usage, atMs: 61_000 }, usage)).toStrictEqual(levels);
  });
  it('are unknown when the counter has started again', () => {
    const activity = { atMs: 0, connections: 2, connectionsMax: 9, writes: 50 };
    expect(serverValues({ ...activity, atMs: 1000, writes: 1 }, activity)).toStrictEqual({ connections: 2, connectionsMax: 9 });
  });
});

it('what is no measure is left out', () => {
  expect(serverValues({ atMs: 0, connections: NaN, connectionsMax: Infinity, writes: 0, lag: { lagBytes: -1, lagSeconds: 2 } }, undefined)).toStrictEqual({ lagSeconds: 2 });
});

describe('lag', () => {
  const at = (seconds: number, appliedBytes: number): LogMark => ({ atMs: seconds * 1000, appliedBytes });

  it('is 0 for a replica that has what its primary had', () => {
    expect(lagBehind(at(10, 100), at(10, 120), [at(0, 50)])).toEqual({ values: { lagBytes: 0, lagSeconds: 0 }, pending: [] });
  });
  it('counts from the oldest position that the replica lacks', () => {
    expect(lagBehind(at(30, 400), at(30, 150), [at(0, 100), at(10, 200), at(20, 300)]).values).toEqual({ lagBytes: 250, lagSeconds: 20 });
  });
  it('ignores the positions of a former primary', () => {
    expect(lagBehind(at(30, 150), at(30, 150), [at(0, 900)]).values).toEqual({ lagBytes: 0, lagSeconds: 0 });
  });
  it('keeps growing in bounded memory', () => {
    let lag = lagBehind(at(0, 1), at(0, 0), []);
    for (let second = 1; second <= 2000; second++) lag = lagBehind(at(second, second + 1), at(second, 0), lag.pending);
    expect(lag.values).toEqual({ lagBytes: 2001, lagSeconds: 2000 });
    expect(lag.pending.length).toBeLessThanOrEqual(256);
  });
});
