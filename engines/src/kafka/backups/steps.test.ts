import { expect, it } from '@jest/globals';
import { nodeSending } from '../../kit/node-output.test-support.js';
import { WHILE_LOADING } from './load.js';
import { stateAfter, writeFirstState } from './steps.js';

it('reads no state that is far larger than the first', async () => {
  const node = nodeSending(16);
  node.machine.writeFile = () => Promise.resolve();
  await expect(stateAfter(node, 1, await writeFirstState(node, { logs: [] }))).rejects.toThrow(/sent more than \d+ bytes for .*state-1\.json/);
});

it('loads a century of messages without a new segment for their age, which a compacted topic also gets from max.compaction.lag.ms', () => {
  expect(Number(WHILE_LOADING['segment.ms'])).toBeGreaterThan(100 * 365 * 86_400_000);
  expect(WHILE_LOADING['cleanup.policy']).toBe('delete');
});
