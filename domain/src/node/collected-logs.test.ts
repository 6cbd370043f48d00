import { describe, expect, it } from '@jest/globals';
import type { ServiceLogLine } from '../ports/machine.js';
import { collectLines, costOfLine, costOfLines, newestWithin, oldestWithin, type BatchContext } from './collected-logs.js';

const linesOf = (...texts: string[]): ServiceLogLine[] => texts.map((text, at) => ({ id: String(at), text }));
const collect = (lines: ServiceLogLine[], changes: Partial<BatchContext> = {}) =>
  collectLines(lines, { passwords: ['kn0wn'], previous: undefined, nowMs: 100, isFlood: false, ...changes });
const ONE = costOfLine({ text: 'a' });

describe('the lines that fit', () => {
  const lines = linesOf('a', 'b', 'c');

  it('are counted in bytes, up to where they are cut', () => {
    expect(costOfLines(linesOf('aé€', 'x'.repeat(9_000))) - 2 * (ONE - 1)).toBe(6 + 4_000);
  });

  it('are the oldest, and at least one', () => {
    expect([0, 2 * ONE, 3 * ONE].map((bytes) => oldestWithin(lines, bytes).length)).toEqual([1, 2, 3]);
  });

  it('are the newest in a flood, whose first counts those before it', () => {
    expect(newestWithin(lines, 2 * ONE)).toEqual([{ ...lines[1], missed: 1 }, lines[2]]);
    expect(newestWithin(lines.with(0, { ...lines[0]!, missed: 5 }), 0)).toEqual([{ ...lines[2], missed: 7 }]);
    expect(newestWithin(lines.with(0, { ...lines[0]!, missed: 'unknown' }), 0)).toEqual([{ ...lines[2], missed: 'unknown' }]);
    expect(newestWithin([], 0)).toEqual([]);
  });
});

describe('collected lines', () => {
  it('are masked before they are cut, and not cut within a character', () => {
    const texts = collect(linesOf(`${'x'.repeat(3_997)}kn0wn!`, `${'x'.repeat(3_999)}😀`))?.lines.map(({ text }) => text.slice(3_996));
    expect(texts).toEqual(['x*** [1 more characters]', 'xxx [2 more characters]']);
  });

  it('have times that neither go back nor lie ahead, and continue the level of the last batch', () => {
    const lines = [10, 50, 40, 900, undefined].map((atMs, at) => ({ id: String(at), text: '\tmore', ...(atMs && { atMs }) }));
    const batch = collect(lines, { previous: { id: '', atMs: 20, level: 'error' } });
    expect(batch?.lines.map(({ atMs }) => atMs)).toEqual([20, 50, 50, 100, 100]);
    expect(batch?.cursor).toEqual({ id: '4', atMs: 100, level: 'error' });
    expect(collect([])).toBeUndefined();
  });

  it.each([
    [1_500, true, 1_500, 'About 1,500 lines were dropped'],
    ['unknown', true, 0, 'An unknown number of lines were dropped'],
    ['unknown', false, 0, 'Lines may be missing'],
  ] as const)('follow a note if %s are missed (flood: %s)', (missed, isFlood, dropped, text) => {
    const expected = [{ level: 'warning', dropped, text: expect.stringContaining(text) }, { text: 'a' }];
    expect(collect([{ id: '1', text: 'a', missed }], { isFlood })?.lines).toMatchObject(expected);
  });
});
