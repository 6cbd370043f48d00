import { expect, it } from '@jest/globals';
import { requestEach } from './limits.js';

it('makes every request of a long list, without queueing all of it', async () => {
  const numbers = Array.from({ length: 2_500 }, (_, index) => index);
  const [requested, read] = [[] as number[], new Set<unknown>()];
  const watched = new Proxy(numbers, { get: (list, key) => read.add(key) && Reflect.get(list, key) });
  const done = requestEach(watched, async (number) => requested.push(number));
  expect(read.has('2499')).toBe(false);
  await done;
  expect(requested).toEqual(numbers);
});
