import { expect, it } from '@jest/globals';
import { outsideTemporal } from './activity.interceptor.js';

const log = { debug: (): void => undefined, info: (): void => undefined, warn: (): void => undefined };
const returning = (result: unknown): Promise<unknown> => outsideTemporal(async () => result, [], new AbortController().signal, log);

it.each([
  ['escape sequences', 'Event a\u001b[2J\u0000b does not run.', 'Event ab does not run.'],
  ['secrets', 'It failed with password=hunter2 twice.', 'It failed with password=*** twice.'],
  ['statements, but keeps the warning', 'These events do not run: a.DETAIL: b\n\tvalues (1)', 'These events do not run: a.***'],
  ['halves of surrogate pairs', 'Event \ud83d, event \ud83d\ude00', 'Event , event \ud83d\ude00'],
])('a notice loses %s', async (_, notice, shown) => {
  expect(await returning({ nodeId: 'n1', notice })).toEqual({ nodeId: 'n1', notice: shown });
});

it('a long notice keeps its beginning and its end', async () => {
  const { notice } = (await returning({ notice: `These do not run: ${'event, '.repeat(10_000)}Enable them.` })) as { notice: string };
  expect(notice).toMatch(/^These do not run: .* … .*Enable them\.$/);
  expect(notice.length).toBeLessThanOrEqual(4_000);
});

it.each([[undefined], [null], ['text'], [[1]], [{ nodeId: 'n1' }]])('the result %j is passed on as it is', async (result) => {
  expect(await returning(result)).toBe(result);
});
