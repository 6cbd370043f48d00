import { describe, expect, it } from '@jest/globals';
import { checkPrimaries, checkReplica, checkRows, checkTimelines, longestPauseMs, missingWrites, type Attempt } from './history.js';

const at = (server: string, startMs: number, endMs: number, more: Partial<Attempt> = {}): Attempt => ({
  ...{ client: 'writer', server, startMs, endMs, outcome: 'acknowledged' },
  ...more,
});
const row = (id: number, more: Partial<Attempt> = {}): Attempt => at('a', id, id + 1, { id, isPromised: true, ...more });

describe('the check of rows', () => {
  it('accepts a write without an answer whether it exists or not', () => {
    const attempts = [row(1), row(2, { outcome: 'unknown' }), row(3, { outcome: 'unknown' }), row(4, { outcome: 'refused' }), at('a', 5, 6)];
    expect(checkRows(attempts, new Set([1, 2]))).toEqual([]);
  });

  it('finds an acknowledged write that is lost, and names it', () => {
    const expected = { rule: 'lost-write', count: 1, message: expect.stringContaining('row 2 of writer at a (2 to 3 ms)') };
    expect(checkRows([row(1), row(2), row(3)], new Set([1, 3]))).toEqual([expected]);
  });

  it('counts a lost write that was not promised, but accepts it', () => {
    const attempts = [row(1, { isPromised: false })];
    expect([checkRows(attempts, new Set()), missingWrites(attempts, new Set())]).toEqual([[], attempts]);
  });

  it('finds a refused write that exists', () => {
    expect(checkRows([row(1, { outcome: 'refused' })], new Set([1]))).toMatchObject([{ rule: 'refused-write', count: 1 }]);
  });

  it('finds a replica with fewer or other rows', () => {
    expect(checkReplica('b', new Set([1, 2]), new Set([2, 1]))).toEqual([]);
    const expected = { rule: 'diverged', count: 2, message: expect.stringContaining('it lacks row 2; only it has row 3') };
    expect(checkReplica('b', new Set([1, 3]), new Set([1, 2]))).toEqual([expected]);
  });
});

describe('the check of primaries', () => {
  it.each<[string, Attempt[], string[]]>([
    ['a failover', [at('a', 0, 1), at('b', 2, 3)], ['a', 'b']],
    ['a failover and a switchover back', [at('a', 0, 1), at('b', 2, 3), at('a', 4, 5)], ['a', 'b', 'a']],
    ['a primary that got no request', [at('a', 0, 1), at('c', 2, 3)], ['a', 'b', 'c']],
    ['a late answer to a request from before the failover', [at('b', 2, 3), at('a', 1, 9), at('b', 10, 11)], ['a', 'b']],
    ['a request that the new primary held until its promotion', [at('b', 0, 9), at('a', 4, 5)], ['a', 'b']],
    ['a former primary that refuses or is silent', [at('b', 0, 1), at('a', 2, 3, { outcome: 'refused' }), at('a', 4, 5, { outcome: 'unknown' })], ['a', 'b']],
  ])('accepts %s', (_, attempts, primaries) => expect(checkPrimaries(attempts, primaries)).toEqual([]));

  it.each<[string, Attempt[], string[]]>([
    ['a former primary that takes a write after its successor', [at('a', 4, 5), at('a', 0, 1), at('b', 2, 3)], ['a', 'b']],
    ['the same after a late answer of its own', [at('a', 0, 4), at('b', 2, 3), at('a', 5, 6)], ['a', 'b']],
    ['a replica that takes a write', [at('a', 0, 1), at('c', 2, 3)], ['a', 'b']],
    ['more changes than there were promotions', [at('a', 0, 1), at('b', 2, 3), at('a', 4, 5), at('b', 6, 7)], ['a', 'b', 'a']],
  ])('finds %s', (_, attempts, primaries) => expect(checkPrimaries(attempts, primaries)).toMatchObject([{ rule: 'two-primaries', count: 1 }]));
});

describe('the longest pause', () => {
  it('lies between acknowledgements, whatever failed meanwhile', () => {
    expect(longestPauseMs([at('a', 0, 90), at('a', 0, 20), at('a', 0, 50, { outcome: 'unknown' })], 10, 100)).toBe(70);
  });

  it('may begin at the start or last until the end', () => {
    const attempts = [at('a', 0, 1), at('a', 0, 60), at('a', 0, 500)];
    expect([longestPauseMs(attempts, 10, 70), longestPauseMs(attempts, 50, 200), longestPauseMs([], 0, 30)]).toEqual([50, 140, 30]);
  });
});

describe('the check of timelines', () => {
  const check = (...writes: string[]) =>
    checkTimelines(writes.map(([server = '', timeline], index) => ({ ...at(server, 2 * index, 2 * index + 1), timeline: Number(timeline) })));

  it('lets a server lead again on a later timeline', () => {
    expect(check('a1', 'a1', 'b2', 'a4')).toEqual([]);
  });

  it('finds a write of a former leader, and two servers on one timeline', () => {
    for (const found of [check('a1', 'b2', 'a1'), check('a1', 'b2', 'c2')]) expect(found).toMatchObject([{ rule: 'two-primaries', count: 1 }]);
  });
});
