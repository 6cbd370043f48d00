import { afterEach, expect, it, jest } from '@jest/globals';
import { measured } from './progress.js';

afterEach(() => void jest.useRealTimers());

it('changes what is awaited only while data moves', async () => {
  jest.useFakeTimers();
  const [shown, mib] = [new Set<string>(), [1_000_000, 1_000_001]];
  const wait = measured(
    { signal: new AbortController().signal, onProgress: (text) => void shown.add(text) },
    async () => (mib.shift() ?? 1_000_001) * 1024 ** 2,
  );
  for (let minute = 0; minute < 10; minute += 1) {
    wait.onProgress('repairing');
    await jest.advanceTimersByTimeAsync(61_000);
  }
  expect([...shown]).toEqual(['repairing', expect.stringContaining('1000000 MiB'), expect.stringContaining('1000001 MiB')]);
});
