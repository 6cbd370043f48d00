// The program with a folder as its store, and with `cat` for age, zstd and pv. test/contracts/repositories has the real tools and servers.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { readScript } from '../../scripts/index.js';
import { LISTING_BYTES_MAX } from '../limits.js';
import { pageInput } from '../name-ranges.js';
import { PROGRAM, programFiles, readPlace } from '../place.js';
import { MARKER } from '../repositories.adapter.js';
import { SKIPPED } from '../transfers.js';

let folder = '';
const path = (name: string) => join(folder, name);
const bash = (args: string[], input = '') => spawnSync('bash', ['--norc', ...args], { cwd: folder, input, encoding: 'utf8' });
const run = (...args: string[]) => bash([path(PROGRAM), ...args]);
const push = (name: string, text: string) => {
  writeFileSync(path('source'), text);
  return run('push', name, 'source').status;
};
const install = async (kind: 'local' | 'borg') => {
  const place = readPlace({ clusterId: 'shop', key: `AGE-SECRET-KEY-1${'A'.repeat(58)}`, location: { kind, url: path('disk') }, login: {} });
  const files = await programFiles(place, async () => ({ binDirectory: folder }), 'control-plane');
  const cat = '#!/bin/sh\nexec cat\n';
  for (const [name, text] of Object.entries({ ...files, age: cat, zstd: cat, pv: cat })) writeFileSync(path(name), text, { mode: 0o700 });
};

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'repository-program-'));
  await install('local');
  expect(run('create').status).toBe(0);
});
afterEach(() => rmSync(folder, { recursive: true }));

it('takes the same file twice, and never replaces it', () => {
  expect([push('log/a', 'one'), push('log/a', 'one'), push('log/a', 'two'), run('pull', 'log/a', 'pulled').status]).toEqual([0, 0, 3, 0]);
  expect(readFileSync(path('pulled'), 'utf8')).toBe('one');
});

it('stores nothing of a producer that fails', () => {
  expect(run('put', 'base/a', 'sh', '-c', 'echo half; echo broken >&2; exit 7')).toMatchObject({ status: 5, stderr: '7\nbroken\n' });
  expect(readdirSync(path('disk/shop'), { recursive: true })).toEqual(['.unfinished']);
});

it('tells a missing object from one under the wrong name, and leaves no file of either', () => {
  push('log/a', 'one');
  renameSync(path('disk/shop/log/a'), path('disk/shop/log/b'));
  expect(run('pull', 'log/a', 'pulled').status).toBe(4);
  expect(run('pull', 'log/b', 'pulled').stderr).toMatch(/^object-damaged/);
  expect(readdirSync(folder).filter((name) => name.startsWith('pulled'))).toEqual([]);
});

it('refuses a name outside the folder of its cluster', () => {
  expect(run('purge', '../other').stderr).toMatch(/^repository-refused/);
});

it('tells a purged repository from an empty mount point', () => {
  rmSync(path('disk'), { recursive: true });
  mkdirSync(path('disk'));
  expect(run('list').stderr).toMatch(/^repository-missing/);
  mkdirSync(path(`disk/${MARKER}`));
  expect(run('list')).toMatchObject({ status: 0, stdout: '' });
});

it('lists a sorted page without the skipped names', () => {
  for (const name of 'gdbfaec') writeFileSync(path(`disk/shop/${name}`), '');
  expect(bash([path(PROGRAM), 'page'], pageInput({ skip: [{ from: 'b', to: 'd' }], limit: 2 })).stdout).toBe('a\nd\n');
});

it('limits a listing as the control plane does', () => {
  expect(readScript(import.meta.url, 'repository.sh')).toContain(`at_most $((${LISTING_BYTES_MAX / 2 ** 20} << 20))`);
});

it.each([
  ['Connection closed by remote host', { status: 0, stdout: expect.stringMatching(new RegExp(`^${SKIPPED} \\d+$`, 'm')) }],
  ['Permission denied. Connection closed by remote host', { status: 1, stderr: expect.stringMatching(/^repository-refused/) }],
])('resumes a download from Borg behind the last byte, unless it was refused: %s', async (error, result) => {
  await install('borg');
  writeFileSync(path('settings'), 'ssh_bin=unused\n', { flag: 'a' });
  const borg = `#!/bin/sh\n[ ! -e broke ] || exec printf abcdef\n: > broke; printf abc; echo '${error}' >&2; exit 2\n`;
  writeFileSync(path('borg'), borg, { mode: 0o700 });
  expect(run('get', 'base/a', '1', 'sh', '-c', 'cat > fetched')).toMatchObject(result);
  expect(readFileSync(path('fetched'), 'utf8')).toBe(result.status === 0 ? 'abcdef' : 'abc');
});
