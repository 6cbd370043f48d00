import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { checkpointsIn } from './seal.js';

const folder = mkdtempSync(join(tmpdir(), 'checkpoints-'));
afterAll(() => rmSync(folder, { recursive: true }));

it.each(['utf8', 'utf16le'] as const)('no kept checkpoint is skipped in a file that Windows has saved as %s', async (encoding) => {
  const checkpoints = Array.from({ length: 10_000 }, (_, number) => ({ number }));
  const file = join(folder, encoding);
  writeFileSync(file, `\ufeff${checkpoints.map((each) => JSON.stringify(each)).join(' \r\n')}`, encoding);
  const read: unknown[] = [];
  for await (const page of checkpointsIn(file, 500)) read.push(...page);
  expect(read).toEqual(checkpoints);
});
