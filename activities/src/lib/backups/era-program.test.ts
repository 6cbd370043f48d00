import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import type { BackupRepository, Machine } from '@holdfast/domain';
import { inEra } from './archived-log.js';
import { attachEra } from './backup-access.js';

const folder = mkdtempSync(join(tmpdir(), 'my-era-3-'));
afterAll(() => rmSync(folder, { recursive: true }));

it("the program of an era uses that era's folder, hides it in listings, and keeps the exit code", async () => {
  const own = { program: join(folder, 'repository'), put: () => undefined, get: () => undefined };
  writeFileSync(own.program, '#!/bin/sh\necho "$2 $*"; exit 3\n', { mode: 0o700 });
  const machine = { fileExists: existsSync, writeFile: writeFileSync } as unknown as Machine;
  const { program } = await attachEra({ attach: () => own } as unknown as BackupRepository, machine, 12);
  const run = (...args: string[]) => spawnSync(program, args, { encoding: 'utf8' });
  const stored = inEra('log/a', 12);
  expect(run('push', 'log/a', 'file')).toMatchObject({ status: 3, stdout: `${stored} push ${stored} file\n` });
  expect(run('list', 'log/a')).toMatchObject({ status: 3, stdout: `log/a list ${stored}\n` });
});
