import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { AllActivities } from '@holdfast/activities';
import { expect, it } from '@jest/globals';
import { asyncLocalStorage, type Context } from '@temporalio/activity';
import { BackgroundProcess } from './background-process.js';

/** Answers each order with the names of all that it has got. */
const PROGRAM = `const names = [];
process.on('message', ({ call, name }) => process.send({ kind: 'result', call, result: (names.push(name), names) }));`;

it('an activity that failed because the process could not start is not run by the next one', async () => {
  const [folder, stop] = [mkdtempSync(join(tmpdir(), 'background-process-')), new AbortController()];
  // Only a file can be forked.
  const program = new URL('data:,');
  const background = new BackgroundProcess(program, { error: () => undefined });
  const activities = background.forwarding({} as AllActivities) as unknown as Record<string, () => Promise<unknown>>;
  const call = (name: string): unknown => asyncLocalStorage.run({ info: {}, cancellationSignal: stop.signal } as Context, () => activities[name]?.());
  const first = call('takeBackup');
  const running = background.run(stop.signal);
  try {
    await expect(first).rejects.toMatchObject({ type: 'worker-stopping' });
    writeFileSync(join(folder, 'program.mjs'), PROGRAM);
    program.href = pathToFileURL(join(folder, 'program.mjs')).href;
    expect(await call('verifyBackup')).toEqual(['verifyBackup']);
  } finally {
    stop.abort();
    await running;
    rmSync(folder, { recursive: true });
  }
});
