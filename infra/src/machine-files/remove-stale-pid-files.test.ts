import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { REMOVE_STALE_PID_FILES } from './index.js';

const folder = mkdtempSync(join(tmpdir(), 'pid-files-'));
mkdirSync(join(folder, 'data'));
afterAll(() => rmSync(folder, { recursive: true }));

const isKept = (text: string) => {
  writeFileSync(join(folder, 'data/server.pid'), text);
  execFileSync('sh', ['-c', REMOVE_STALE_PID_FILES, 'sh', 'data/server.pid'], { cwd: folder });
  return existsSync(join(folder, 'data/server.pid'));
};

it("removes an empty file, and one with another program's pid", () => {
  expect([isKept(''), isKept(`${process.pid}\n`)]).toEqual([false, false]);
});

it('keeps a file while any process works in its folder', async () => {
  const child = spawn('cat', { cwd: join(folder, 'data') });
  try {
    expect(isKept('')).toBe(true);
  } finally {
    child.stdin.end();
    await once(child, 'exit');
  }
});
