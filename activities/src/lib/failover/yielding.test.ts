import { expect, it } from '@jest/globals';
import { MockActivityEnvironment } from '@temporalio/testing';
import { yieldingToFailovers } from './yielding.js';

it('keeps trying to free a lost endpoint’s machine while a failover waits, since that needs the endpoint', async () => {
  const clusters = { isFailoverWaiting: async () => true, ledger: { requestRepair: async () => undefined } };
  const failing = { freeEndpointMachine: (..._: unknown[]) => Promise.reject(new Error('The connection broke.')) };
  const { freeEndpointMachine }: typeof failing = yieldingToFailovers(clusters as never, failing as never);
  const free = (how?: string) => new MockActivityEnvironment().run(() => freeEndpointMachine({ step: 'free' }, how));
  await expect(free('lost')).rejects.toThrow('The connection broke.');
  await expect(free()).rejects.toThrow('left unfinished');
});
