import { expect, it } from '@jest/globals';
import { journalLines } from './journal.js';

const cursor = (number: number, sequence = 'a1'): string => `s=${sequence};i=${number.toString(16)};b=0`;
/** The machine began in second 5. Entry N was written in second N, and the output is cut off. */
const outputOf = (...numbers: number[]): string => {
  const entries = numbers.map((number) => JSON.stringify({ __CURSOR: cursor(number), __REALTIME_TIMESTAMP: `${number}000000`, MESSAGE: [27, 97] }));
  return ['5', ...entries, '{"__CURSOR":"i=0","MES'].join('\n');
};
const line = (number: number, missed?: number | string) => ({ id: cursor(number), text: '\u001ba', atMs: number * 1000, missed });

it('lines of the journal are oldest first, without the one at the cursor, and without those of an earlier machine', () => {
  expect(journalLines({ side: 'before', id: cursor(7) }, outputOf(7, 6, 5, 4))).toEqual([line(5), line(6)]);
  expect(journalLines({ side: 'after', id: cursor(6) }, outputOf(6, 7))).toEqual([line(7)]);
  expect(journalLines({ side: 'end', afterId: cursor(7) }, outputOf(8, 7, 6))).toEqual([line(8)]);
});

it('the first line says what lies between it and the cursor', () => {
  expect(journalLines({ side: 'after', id: cursor(6) }, outputOf(9))).toEqual([line(9, 'unknown')]);
  expect(journalLines({ side: 'end', afterId: cursor(6) }, outputOf(31, 30))).toEqual([line(30, 23), line(31)]);
  expect(journalLines({ side: 'end', afterId: cursor(6, 'b2') }, outputOf(30))).toEqual([line(30, 'unknown')]);
});
