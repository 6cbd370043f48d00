import { expect, it } from '@jest/globals';
import { nodeSending } from '../../kit/node-output.test-support.js';
import { runProgram } from './sides.js';

it('ends a program that prints too much', async () => {
  const job = { target: nodeSending(33) } as Parameters<typeof runProgram>[0];
  await expect(runProgram(job, [['mode', 'call-back']], 1000, () => undefined)).rejects.toThrow('too large');
});
