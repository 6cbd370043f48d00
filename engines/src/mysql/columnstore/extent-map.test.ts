import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readScript } from '@holdfast/infra/scripts';

const LOAD_EXTENT_MAP = readScript(import.meta.url, 'scripts/load-extent-map.sh');
const ENTRY = '\x01\0\0\0d';

let folder: string;
beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'extent-map-'))));
afterEach(() => rmSync(folder, { recursive: true }));

const write = (name: string, content: string | Buffer, atSecond: number): void => {
  writeFileSync(join(folder, name), content);
  utimesSync(join(folder, name), atSecond, atSecond);
};
const snapshot = (suffix: string, atSecond: number): void => {
  for (const part of ['em', 'vbbm', 'vss']) write(`BRM_saves${suffix}_${part}`, `${part} of ${atSecond}`, atSecond);
};
const prepare = (loaderStatus = 0) =>
  spawnSync('bash', ['-c', `load_brm() { return ${loaderStatus}; }\n${LOAD_EXTENT_MAP}`, 'bash', folder], {
    cwd: dirname(fileURLToPath(import.meta.url)),
    encoding: 'utf8',
  });
const read = (name: string): string => readFileSync(join(folder, name), 'latin1');

it.each([
  ['the one that is named', 'BRM_savesA\n', 40, 20],
  ['the one before a snapshot that was begun', '', 30, 20],
  ['the newest, if the next was not begun', '', 40, 30],
  ['the one of the last start, if the first snapshot was begun', '', 20, 10],
])('chooses %s, also when it runs again', (_, current, changedAt, chosen) => {
  snapshot('', 10);
  snapshot('A', 20);
  snapshot('B', 30);
  write('BRM_saves_current', current, changedAt);
  write('BRM_saves_journal', '', 1);
  for (let run = 0; run < 2; run += 1) {
    expect(prepare().status).toBe(0);
    expect(['current', 'em', 'vss'].map((part) => read(`BRM_saves_${part}`))).toEqual(['BRM_saves\n', `em of ${chosen}`, `vss of ${chosen}`]);
    expect(readdirSync(folder).filter((name) => /^BRM_saves[AB]/.test(name))).toEqual([]);
  }
});

it.each(['', '\x05\0', '\x05\0\0\0ab', '\0\0\0\0\0\0\0\0'])('keeps the whole entries of a journal that ends with %j', (tail) => {
  const entries = '\x03\0\0\0abc\x01\0\0\0d';
  snapshot('', 10);
  write('BRM_saves_current', 'BRM_saves\n', 10);
  write('BRM_saves_journal', Buffer.from(entries + tail, 'latin1'), 20);
  expect(prepare().status).toBe(0);
  expect(read('BRM_saves_journal')).toBe(entries);
});

it('takes no older snapshot in place of a lost one, and deletes nothing', () => {
  snapshot('A', 10);
  write('BRM_saves_current', 'BRM_savesB\n', 20);
  write('BRM_saves_journal', '', 20);
  expect(prepare()).toMatchObject({ status: 1, stdout: expect.stringContaining('Restore a backup') });
  expect(read('BRM_savesA_em')).toBe('em of 10');
});

it.each([
  ['a snapshot that was named just before the kill', 'BRM_savesA', 10, ''],
  ['a snapshot that it follows', 'BRM_savesA', 30, ENTRY],
  ['the snapshot of a stop', 'BRM_stopped', 30, ''],
  ['the copy of a snapshot', 'BRM_saves', 10, ENTRY],
])('applies only what is new in the journal of %s', (_, prefix, writtenAt, left) => {
  for (const part of ['em', 'vbbm', 'vss']) write(`${prefix}_${part}`, part, 20);
  write('BRM_saves_current', prefix, 20);
  write('BRM_saves_journal', ENTRY, writtenAt);
  expect([prepare().status, read('BRM_saves_journal')]).toEqual([0, left]);
});

it.each([
  [1, true],
  [137, false],
])('keeps the older snapshots when the loader exits with %i', (status, isDamage) => {
  snapshot('', 10);
  snapshot('A', 20);
  write('BRM_saves_current', 'BRM_savesA', 20);
  write('BRM_saves_journal', '', 20);
  const { status: exited, stdout } = prepare(status);
  expect([exited, stdout.includes('damaged'), read('BRM_saves_em')]).toEqual([status, isDamage, 'em of 10']);
});

it('removes an empty file of table locks', () => {
  snapshot('', 10);
  for (const [name, content] of Object.entries({ BRM_saves_current: 'BRM_saves', BRM_saves_journal: '', tablelocks: '' })) write(name, content, 10);
  expect([prepare().status, readdirSync(folder).includes('tablelocks')]).toEqual([0, false]);
});
