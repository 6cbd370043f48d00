import { afterEach, expect, it, jest } from '@jest/globals';
import { BorgCapacity } from './borg-capacity.js';

afterEach(() => void jest.restoreAllMocks());

it('warns before Borg refuses the log, until it has shrunk or is replaced, and counts once an hour', async () => {
  const now = jest.spyOn(performance, 'now');
  const capacity = new BorgCapacity();
  const problemAt = (minute: number, count: number, id = 'first') => {
    now.mockReturnValue(minute * 60_000);
    return capacity.findProblem(id, { list: async () => new Array<string>(count) });
  };
  expect([await problemAt(0, 299_999), await problemAt(59, 300_000)]).toEqual([undefined, undefined]);
  expect(await problemAt(60, 300_000)).toMatch(/300000 log objects.*Use a bucket/);
  expect(await problemAt(120, 1_000)).toBeUndefined();
  expect([await problemAt(180, 300_000), await problemAt(181, 0, 'second')]).toEqual([expect.any(String), undefined]);
});
