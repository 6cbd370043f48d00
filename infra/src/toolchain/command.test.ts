import { expect, it } from '@jest/globals';
import { runWithRetries } from './command.js';

it('names a command that times out by its first words, and says what to do', async () => {
  const reported: string[] = [];
  const failure = runWithRetries(['/bin/sh', '-c', 'exec sleep 60', 'update', '-o', 'Dir::State=/tmp/x'], { timeoutMs: 100 }, (line) => reported.push(line));
  await expect(failure).rejects.toThrow(/^sh update did not finish within 0\.1 s\. Check [^\n]*try again\.$/);
  expect(reported[0]).toBe('sh update did not finish within 0.1 s; retrying in 2 s.');
}, 60_000);
