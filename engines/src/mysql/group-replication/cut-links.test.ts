import { expect, it } from '@jest/globals';
import type { SeenMember } from '../group-start.js';
import { LastingCuts, unheardAmong } from './cut-links.js';

const health = (unheard: string[], writable = true) => ({ reachable: true, writable, unheard }) as never;

it('reports an unheard member only when it was unheard throughout the time in which the group expels one', () => {
  const cuts = new LastingCuts();
  const looks: [number, string[]][] = [
    [0, ['b']],
    [24, ['b', 'c']],
    [25, ['b', 'c']],
    [26, []],
    [27, ['b']],
    [52, ['b']],
  ];
  expect(looks.map(([seconds, names]) => cuts.confirm(health(names), seconds * 1_000).unheard?.join() ?? '')).toEqual(['', '', 'b', '', '', 'b']);
});

it('chooses one unheard member for a restart, and none while a member takes no writes', () => {
  const chosen = (...all: never[]) => unheardAmong(all.map((each, at) => ({ node: { name: 'abc'[at] }, health: each }) as SeenMember))?.name;
  expect(chosen(health([]), health([]), health([]))).toBeUndefined();
  expect(chosen(health([]), health([]), health(['a']))).toBe('a');
  expect(chosen(health([]), health(['c']), health(['b']))).toBe('c');
  expect(chosen(health([], false), health([]), health(['b']))).toBeUndefined();
});
