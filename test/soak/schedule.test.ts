import { describe, expect, it } from '@jest/globals';
import { FAULTS, LAYOUTS, OUTAGES, OUTLAST_MS, roundOf, type Round } from './schedule.js';

describe.each(LAYOUTS)('the schedule of a soak test (%s)', (layout) => {
  const roundsOf = (seed: number, count: number): Round[] => Array.from({ length: count }, (_, index) => roundOf(seed, index + 1, layout));
  const all = FAULTS[layout];

  it('depends on the seed alone', () => {
    expect(roundsOf(7, 30)).toEqual(roundsOf(7, 30));
    expect(roundsOf(7, 30)).not.toEqual(roundsOf(8, 30));
  });

  it('has every fault once before any comes again', () => {
    const faults = roundsOf(1, 2 * all.length).map(({ fault }) => fault);
    expect([faults.slice(0, all.length).sort(), faults.slice(all.length).sort()]).toEqual([all.toSorted(), all.toSorted()]);
  });

  it('does not wait for writes while most servers are off', () => {
    expect(roundsOf(1, 500).filter(({ fault, outlastsRecovery }) => OUTAGES.includes(fault) && outlastsRecovery)).toEqual([]);
  });

  it('has no round that does nothing', () => {
    const isEmpty = ({ fault, target, restart, outlastsRecovery, holdMs }: Round): boolean =>
      (fault === 'switchover' && ['primary', 'holder'].includes(target)) ||
      (fault === 'restart-control-plane' && restart === undefined) ||
      (outlastsRecovery && holdMs < OUTLAST_MS);
    expect(roundsOf(1, 500).filter(isEmpty)).toEqual([]);
  });
});
