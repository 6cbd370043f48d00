import { expect, it } from '@jest/globals';
import { hasFailed, simulate } from './launch.js';

/** Plays the scenes of the operations that match, and strikes each distinct step with every kind of fault. */
export const sweepSuite = (operations: string): void => {
  it('keeps every invariant with each fault in each step of each operation', async () => {
    const results = await simulate('--once', '--sweep', operations);
    expect(results.filter(hasFailed)).toEqual([]);
    // A case that ends stuck never comes to rest, so only its writers and rows are checked.
    expect(results.filter(({ ending }) => ending === 'stuck').length).toBeLessThan(results.length / 50);
    expect(results.map(({ ending }) => ending)).toEqual(expect.arrayContaining(['succeeded', 'failed', 'cancelled', 'undone']));
  }, 3_600_000);
};
