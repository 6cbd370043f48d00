import { expect, it } from '@jest/globals';
import { nodeSending } from '../../kit/node-output.test-support.js';
import { stateAfter, writeFirstState } from './steps.js';

it('reads no state that is far larger than the first', async () => {
  const node = nodeSending(16);
  node.machine.writeFile = () => Promise.resolve();
  await expect(stateAfter(node, 1, await writeFirstState(node, { logs: [] }))).rejects.toThrow(/sent more than \d+ bytes for .*state-1\.json/);
});
