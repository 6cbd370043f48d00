import { expect, it, jest } from '@jest/globals';
import { Queues } from './queues.js';

it('runs the work of a key in order, also after a failure, and that of other keys beside it', async () => {
  const [queues, first, begun] = [new Queues(), Promise.withResolvers<void>(), [] as string[]];
  const failing = queues.run('a', () => first.promise);
  const second = queues.run('a', async () => begun.push('a'));
  await queues.run('b', async () => begun.push('b'));
  expect(begun).toEqual(['b']);
  first.reject(new Error('It failed.'));
  await expect(failing).rejects.toThrow('It failed.');
  await second;
  expect(begun).toEqual(['b', 'a']);
});

it('does not wait longer than its patience for work that hangs', async () => {
  const queues = new Queues(10);
  void queues.run('a', () => new Promise(() => undefined));
  expect(await queues.run('a', async () => 'done')).toBe('done');
});

it('keeps the order of work that together takes longer than its patience', async () => {
  jest.useFakeTimers();
  const [queues, log] = [new Queues(100), [] as string[]];
  const work = async (name: string) => {
    log.push(`begin ${name}`);
    await new Promise((resolve) => setTimeout(resolve, 60));
    log.push(`end ${name}`);
  };
  for (const name of ['1', '2', '3']) void queues.run('a', () => work(name));
  await jest.advanceTimersByTimeAsync(180).finally(() => jest.useRealTimers());
  expect(log).toEqual(['begin 1', 'end 1', 'begin 2', 'end 2', 'begin 3', 'end 3']);
});

it('runs so much at once, and passes a turn on only once', async () => {
  jest.useFakeTimers();
  const [queues, ends] = [new Queues(1000, 2), [] as (() => void)[]];
  for (let count = 0; count < 5; count += 1) void queues.run('a', () => new Promise<void>((resolve) => ends.push(resolve)));
  const begunAfter = (ms: number) => jest.advanceTimersByTimeAsync(ms).then(() => ends.length);
  const begun = [await begunAfter(0), await begunAfter(1000)];
  ends[0]?.();
  begun.push(await begunAfter(0).finally(() => jest.useRealTimers()));
  expect([begun, queues.lengthOf('a'), queues.lengthOf('b')]).toEqual([[2, 4, 4], 4, 0]);
});
