// When the relay lets a full copy replace a replica's data.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { EXIT_REFUSED, renderProgram, type Setting } from './node-program.js';

/** A mode of the real program in which a server is the fields of its INFO. The replica asks for offset 101 of the history `a`. */
const DECIDE = `
*dial = sub { connection($_[0]) };
*info = sub { +{ one($_[0]{title}) } };
sub mode_decide {
  my ($c, $info, $continues) = choose('a', 101);
  guard_copy($info, 'a', 101, !$continues);
  print $continues ? 'continues' : 'copies';
}
`;
const BACKLOG = { repl_backlog_active: 1, repl_backlog_first_byte_offset: 1, repl_backlog_histlen: 200 };
const SOURCE = { role: 'master', run_id: 'first', master_replid: 'a', master_repl_offset: 200, db0: 'keys=10', ...BACKLOG };
const OVERRUN = { repl_backlog_first_byte_offset: 102 };
const RESTARTED = { run_id: 'second', master_replid: 'b' };

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'relay-rules-'));
  mkdirSync(join(folder, 'log'));
  writeFileSync(join(folder, 'log/1.aof'), 'writes');
  writeFileSync(join(folder, 'run'), 'first');
});
afterEach(() => rmSync(folder, { recursive: true }));

const decide = (source: Record<string, string | number>, ...settings: Setting[]) => {
  const input = renderProgram([
    ['mode', 'decide'],
    ['upstream', 'source'],
    ['source', ...Object.entries({ ...SOURCE, ...source }).flat()],
    ['downstream', 'replica'],
    ['replica', 'db0', 'keys=10'],
    ['source-run', 'run', 'log'],
    ...settings,
  ]).replace('my ($mode) =', (main) => DECIDE + main);
  return spawnSync('perl', ['-'], { input, cwd: folder, encoding: 'utf8' });
};
const refusal = (text: string) => ({ status: EXIT_REFUSED, stderr: expect.stringContaining(text) });

it('copies only when the backlog lacks the position', () => {
  expect([decide({ repl_backlog_first_byte_offset: 101 }).stdout, decide(OVERRUN).stdout]).toEqual(['continues', 'copies']);
});

it('refuses a copy that has less than half of the keys, or that the replica cannot load', () => {
  expect(decide({ ...OVERRUN, db0: 'keys=5' }).stdout).toBe('copies');
  expect(decide({ ...OVERRUN, db0: 'keys=4' })).toMatchObject(refusal('10 keys with 4'));
  expect(decide(OVERRUN, ['no-full-copy', 'Too new.'])).toMatchObject(refusal('Too new.'));
});

it('refuses a source that has restarted from an older snapshot', () => {
  expect(decide({ ...RESTARTED, master_replid2: 'a', second_repl_offset: 100, aof_enabled: 1 })).toMatchObject(refusal('older snapshot'));
  expect(decide(RESTARTED)).toMatchObject(refusal('older snapshot'));
});

it('copies a source that has restarted from its append-only file only after preserving the former copy', () => {
  const kept = join(folder, 'kept');
  writeFileSync(kept, '');
  expect(decide({ ...RESTARTED, aof_enabled: 1 })).toMatchObject({ status: 70, stderr: expect.stringContaining('could not be preserved') });
  rmSync(kept);
  expect(decide({ ...RESTARTED, aof_enabled: 1 }).stdout).toMatch(/copies$/);
  expect(readdirSync(kept).map((name) => readFileSync(join(kept, name, 'log/1.aof'), 'utf8'))).toEqual(['writes']);
});
