import { afterEach, expect, it, jest } from '@jest/globals';
import type { BackupJob, EngineNode } from '@holdfast/domain';
import { ApplicationFailure } from '@temporalio/common';
import { verdictOn, whileCaughtUp } from './backup-checks.js';

afterEach(() => void jest.restoreAllMocks());

it.each([
  [0, 60_000, 60_000],
  [0, 9 * 3_600_000, 54 * 60_000],
  [9 * 3_600_000 - 1000, 1000, 54 * 60_000],
])('gives a replica whose backup took %i ms before this attempt and %i ms in it another %i ms to catch up', async (earlierMs, backupMs, limitMs) => {
  const now = jest.spyOn(performance, 'now').mockReturnValue(0);
  const timeout = jest.spyOn(AbortSignal, 'timeout');
  const job = { node: { name: 'replica' }, signal: new AbortController().signal } as BackupJob;
  await whileCaughtUp({ waitUntilCaughtUp: async () => undefined }, job, {} as EngineNode, async () => now.mockReturnValue(backupMs), { earlierMs });
  expect(timeout.mock.calls).toEqual([[60_000], [limitMs]]);
});

it.each([
  ['server-did-not-start', { outcome: 'failed', isSuspect: true }],
  ['no-room-for-backup', { outcome: 'failed' }],
  ['repository-unreachable', { outcome: 'failed' }],
  ['object-damaged', { outcome: 'damaged' }],
])('judges a backup whose verification fails with %s', (type, verdict) => expect(verdictOn(ApplicationFailure.create({ type }))).toEqual(verdict));
