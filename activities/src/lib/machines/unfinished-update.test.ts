import type { EngineNode } from '@holdfast/domain';
import { unlessHalfInstalled } from './unfinished-update.js';

const NOT_STARTED = Object.assign(new Error('It did not start.'), { name: 'ServerDidNotStart' });

const failing = (error: Error, unfinished: string[]): Promise<unknown> => {
  const node = { name: 'shop-2', machine: { updates: { pending: async () => ({ unfinished }) } } } as unknown as EngineNode;
  return unlessHalfInstalled('shop', node, Promise.reject(error));
};

it('gives up a server whose packages are half installed, and names the remedy', async () => {
  await expect(failing(NOT_STARTED, ['libpq5'])).rejects.toMatchObject({ final: true, message: expect.stringMatching(/libpq5.*clusters update shop/) });
});

it('leaves other failures as they are', async () => {
  await expect(failing(NOT_STARTED, [])).rejects.toBe(NOT_STARTED);
  await expect(failing(new Error('No route.'), ['libpq5'])).rejects.toThrow('No route.');
});
