import { expect, it } from '@jest/globals';
import { jumpingTime } from './jumping-time.test-support.js';
import { poll, readPages } from './reading.js';

it('a poll backs off, and gives up', async () => {
  const time = jumpingTime();
  const looks: number[] = [];
  const polled = poll(time, { what: 'the server', patienceMs: 6000, longestPauseMs: 2000 }, async () => void looks.push(time.now()));
  await expect(polled).rejects.toMatchObject({ name: 'CloudUnavailable', message: expect.stringMatching(/Gave up.*the server.* 6 s/) });
  expect(looks).toEqual([0, 1000, 2500, 4500, 6500]);
});

it('an entry that moves to an earlier page is found, also when the total stays the same', async () => {
  let list = [1, 2, 3, 4];
  const found = await readPages(async (page) => {
    const entries = list.slice(page * 2 - 2, page * 2);
    list = [2, 3, 4, 5];
    return { entries, hasNext: page === 1, total: 4 };
  }, String);
  expect(found.sort()).toEqual([1, 2, 3, 4, 5]);
});

it('a list that stays shorter than its total is not returned', async () => {
  await expect(readPages(async (page) => ({ entries: [1], hasNext: page === 1, total: 2 }), String)).rejects.toThrow('still incomplete');
});
