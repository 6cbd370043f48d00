import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { SHIPPER_SCRIPT } from './archiving.js';
import { LAYOUT } from './layout.js';

let folder: string;
beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'holdfast-shipper-'))));
afterEach(() => rmSync(folder, { recursive: true, force: true }));

it('runs no command that an upstream puts into its answer', () => {
  mkdirSync(join(folder, 'archiving'));
  writeFileSync(join(folder, LAYOUT.upstreamConfig), "primary_conninfo = 'host=''upstream'' port=''5432'''");
  const psql = `#!/bin/sh\nif [ "$PGHOST" = upstream ]; then echo 'size[$(touch\${IFS}../ran)]'; else echo t f 5; fi`;
  writeFileSync(join(folder, 'psql'), psql, { mode: 0o755 });
  // The pause after the first round ends it.
  const script = `sleep() { exit; }\n${SHIPPER_SCRIPT}`;
  const { stdout } = spawnSync('bash', ['-c', script], { cwd: folder, env: { PATH: process.env['PATH'], PSQL: join(folder, 'psql') }, encoding: 'utf8' });
  expect(existsSync(join(folder, 'ran'))).toBe(false);
  expect(stdout).toContain('unexpected response');
});
