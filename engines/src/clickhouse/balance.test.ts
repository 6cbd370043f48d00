import { nextMove } from './balance.js';

const shareOf = (parts: number[], room = Infinity) => ({
  rows: parts.reduce((sum, rows) => sum + rows, 0),
  room,
  parts: parts.map((rows) => ({ rows, size: rows })),
});

it.each([
  ['the part nearest to what is missing', [shareOf([60, 45, 5]), shareOf([10])], 45],
  ['a smaller part where the disk is small', [shareOf([60, 45, 5]), shareOf([10], 20)], 5],
  ['a part of another shard if the fullest has only one', [shareOf([100]), shareOf([50, 30]), shareOf([])], 30],
  ['no part that would reverse the difference', [shareOf([100]), shareOf([1])], undefined],
  ['nothing between shards that are nearly even', [shareOf([100, 2, 2]), shareOf([100])], undefined],
  ['nothing of an empty table', [shareOf([]), shareOf([])], undefined],
])('moves %s', (_, shares, rows) => {
  expect(nextMove(shares)?.part.rows).toBe(rows);
});
