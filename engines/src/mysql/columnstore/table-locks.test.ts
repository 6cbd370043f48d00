// The lines of viewtablelock are simulated: ColumnStore is not among the gate's servers.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, it } from '@jest/globals';
import { readScript } from '@holdfast/infra/scripts';
import { COLUMNSTORE_DRIVERS } from './driver.js';
import { LAYOUT } from './layout.js';

const SUPERVISOR = readScript(import.meta.url, 'scripts/supervise.sh');
const NOTE_OLD_LOCKS = readScript(import.meta.url, 'scripts/table-locks.sh');

it.each([
  ['one lock for over an hour', '7 7 7', 1],
  ['one lock after another', '7 8 9', 0],
  ['a lock that was released', '7 7 7 none', 0],
])('warns as it should of %s', async (_, locks, warnings) => {
  const cwd = mkdtempSync(`${tmpdir()}/locks-`);
  mkdirSync(`${cwd}/${LAYOUT.run}`);
  const script = `set -eu; ${NOTE_OLD_LOCKS}
timeout() { echo "  app.sales  $id  cpimport  4711  BulkLoad  n/a  LOADING  1"; }
for id in ${locks}; do note_old_locks; SECONDS=$((SECONDS + 2000)); done`;
  execFileSync('bash', ['-c', script], { cwd });
  expect(await COLUMNSTORE_DRIVERS[0].disk.findFaults({ fileExists: async (path) => existsSync(`${cwd}/${path}`) })).toHaveLength(warnings);
  rmSync(cwd, { recursive: true });
});

it('leaves the supervisor a valid script', () => expect(spawnSync('bash', ['-n'], { input: SUPERVISOR }).status).toBe(0));
