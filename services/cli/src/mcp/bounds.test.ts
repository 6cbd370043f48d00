import { describe, expect, it } from '@jest/globals';
import { bounded, pageOf, RESULT_CHARACTERS_MAX } from './bounds.js';

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);

describe('a list', () => {
  it('of large rows comes in smaller pages, and loses none', async () => {
    const rows = numbers(100).map((id) => ({ id, text: 'x'.repeat(1_500) }));
    const seen: unknown[] = [];
    let cursor: string | undefined;
    do {
      const page = (await pageOf(rows, { limit: 100, cursor })) as { items: unknown[]; nextCursor?: string };
      expect(JSON.stringify(page).length).toBeLessThanOrEqual(RESULT_CHARACTERS_MAX);
      seen.push(...page.items);
      cursor = page.nextCursor;
    } while (cursor !== undefined);
    expect(seen).toEqual(rows);
  });

  it('refuses a cursor that it did not give', async () => {
    await expect(pageOf([1], { limit: 1, cursor: '-1' })).rejects.toMatchObject({ problem: { code: 'invalid-cursor' } });
  });
});

describe('a result', () => {
  it('that fits is unchanged', () => {
    expect(bounded({ items: numbers(1_000) })).toEqual({ items: numbers(1_000) });
  });

  it.each([
    ['entries', numbers(50_000)],
    ['characters', 'x'.repeat(50_000)],
    ['fields', Object.fromEntries(numbers(50_000).map((at) => [`key${at}`, at]))],
  ])('with too many %s is cut, says so, and keeps the rest', (unit, large) => {
    const result = bounded({ id: 'op-1', plan: { large, warnings: ['one', 'two'] }, nextCursor: '20' });
    expect(JSON.stringify(result).length).toBeLessThanOrEqual(RESULT_CHARACTERS_MAX);
    expect(result).toMatchObject({
      cut: [expect.stringMatching(new RegExp(`^plan.large: only the first \\d+ of 50000 ${unit}$`))],
      id: 'op-1',
      plan: { warnings: ['one', 'two'] },
      nextCursor: '20',
    });
  });

  it('that is cut in many places still fits', () => {
    const result = bounded({ nodes: numbers(200).map(() => ({ series: numbers(500) })) });
    expect(JSON.stringify(result).length).toBeLessThanOrEqual(RESULT_CHARACTERS_MAX);
    expect(result).toHaveProperty('cut', expect.arrayContaining([expect.stringMatching(/^and \d+ more$/)]));
  });
});
