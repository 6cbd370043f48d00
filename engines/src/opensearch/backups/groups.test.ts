import { describe, expect, it } from '@jest/globals';
import { groupsOf, type Primary } from './groups.js';

const primary = (owner: string, gib: number): Primary => ({ owner, node: 'a', bytes: gib * 1024 ** 3 });

describe('the groups of a backup', () => {
  it('are one for a small or empty cluster', () => {
    expect(groupsOf([])).toEqual([[]]);
    expect(groupsOf([primary('b', 0.4), primary('a', 0.4)])).toEqual([['a', 'b']]);
  });

  it('stay few for many indexes', () => {
    expect(groupsOf(Array.from({ length: 1000 }, (_, day) => primary(`logs-${day}`, 1))).map(({ length }) => length)).toEqual(Array(8).fill(125));
  });

  it('never divide an index or a data stream', () => {
    expect(groupsOf([primary('a', 1), primary('b', 50), primary('b', 50), primary('c', 1)])).toEqual([['a', 'c'], ['b']]);
  });
});
