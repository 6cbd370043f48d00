import { describe, expect, it } from '@jest/globals';
import { FAULTS, OUTLAST_MS, roundOf, type Round } from './schedule.js';

const roundsOf = (seed: number, count: number): Round[] => Array.from({ length: count }, (_, index) => roundOf(seed, index + 1));

describe('the schedule of a soak test', () => {
  it('depends on the seed alone', () => {
    expect(roundsOf(7, 30)).toEqual(roundsOf(7, 30));
    expect(roundsOf(7, 30)).not.toEqual(roundsOf(8, 30));
  });

  it('has every fault once before any comes again', () => {
    const faults = roundsOf(1, 2 * FAULTS.length).map(({ fault }) => fault);
    expect([faults.slice(0, FAULTS.length).sort(), faults.slice(FAULTS.length).sort()]).toEqual([FAULTS.toSorted(), FAULTS.toSorted()]);
  });

  it('has no round that does nothing', () => {
    const isEmpty = ({ fault, target, restart, outlastsRecovery, holdMs }: Round): boolean =>
      (fault === 'switchover' && ['primary', 'holder'].includes(target)) ||
      (fault === 'restart-control-plane' && restart === undefined) ||
      (outlastsRecovery && holdMs < OUTLAST_MS);
    expect(roundsOf(1, 500).filter(isEmpty)).toEqual([]);
  });
});
