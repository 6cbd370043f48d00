import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { readScript } from '@holdfast/infra/scripts';
import { LAYOUT } from '../layout.js';

const FILE = 'appendonlydir/appendonly.aof.1.incr.aof';
const folder = mkdtempSync(join(tmpdir(), 'shard-keeper-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Replaces the server's files, and runs the keeper's loop once. */
const round = (role: string, slots: string, writes: string) => {
  const data = join(folder, LAYOUT.data);
  rmSync(data, { recursive: true, force: true });
  mkdirSync(join(data, 'appendonlydir'), { recursive: true });
  const files = { [FILE]: writes, 'appendonlydir/appendonly.aof.manifest': '', 'nodes.conf': `a1 127.0.0.2:1@2 myself,${role} - 0 0 1 connected ${slots}\n` };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(data, name), text);
  spawnSync('sh', ['-c', `sleep() { exit; }\n${readScript(import.meta.url, 'keep-shard-data.sh')}`, join(folder, 'keeper')]);
};

it('preserves the last files with which a primary served slots, once it is a replica', () => {
  round('master', '0-5460', 'first');
  round('master', '0-5460', 'rewritten');
  round('master', '', 'emptied');
  expect(existsSync(join(folder, LAYOUT.held))).toBe(true);
  round('slave', '', 'copied');
  const kept = join(folder, 'kept');
  expect(readdirSync(kept).map((name) => readFileSync(join(kept, name, FILE), 'utf8'))).toEqual(['rewritten']);
});
