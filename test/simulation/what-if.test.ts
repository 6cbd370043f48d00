import { expect, it } from '@jest/globals';
import { hasFailed, simulate } from './launch.js';

it('foresees what the loss of any one or two machines, or of one with Holdfast, then does to writes and data', async () => {
  const results = await simulate('--case', 'story/what-if-.*@1');
  expect(results.length).toBeGreaterThan(100);
  expect(results.filter(hasFailed)).toEqual([]);
}, 1_200_000);
