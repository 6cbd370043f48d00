import { expect, it } from '@jest/globals';
import { isUnexpected } from './known-failures.js';
import { simulate } from './launch.js';

/** Plays the scenes whose variants match, and strikes each of their steps with so many kinds of fault. */
export const sweepSuite = (variants: string, faultsPerStep: number): void => {
  it('keeps every invariant with faults in each step of each operation', async () => {
    const results = await simulate('--once', '--faults', String(faultsPerStep), '--sweep', `/${variants}`);
    expect(results.filter(isUnexpected)).toEqual([]);
    // A case that ends stuck never comes to rest, so most invariants are not checked.
    expect(results.filter(({ ending }) => ending === 'stuck').length).toBeLessThan(results.length / 50);
    expect(results.map(({ ending }) => ending)).toEqual(expect.arrayContaining(['succeeded', 'failed', 'cancelled', 'undone']));
  }, 1_800_000);
};
