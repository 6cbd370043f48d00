import { expect, it } from '@jest/globals';
import { Rationed } from './rationed.js';

it('asks afresh at first, then once a minute, for each key', async () => {
  const rationed = new Rationed<number>();
  let asked = 0;
  const ask = async () => (asked += 1);
  for (let second = 0; second < 600; second += 1) await rationed.of('polled', ask, second * 1000);
  expect([asked, await rationed.of('other', ask, 600_000)]).toEqual([39, 40]);
});
