import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import type { MachineMetrics } from '@holdfast/domain';
import { segmentFile } from './archived-log.js';
import { batchSegments, fetchScript, listOf } from './restore-fetch.js';

jest.setTimeout(60_000);

/** The numbers cross into the next log id, and the timeline changes. */
const FILES = Array.from({ length: 20 }, (_, at) => segmentFile(at < 9 ? 1 : 2, 250 + at));
const nameOf = (file: string): string => `log/7/${file}-0-node-${file.endsWith('1') ? 0 : 1700000000000}.wal`;
const REPOSITORY = `#!/bin/sh
cd "\${0%/*}" && echo "$1" >> calls && cd "$OLDPWD"
[ "$1" != pull ] || exec cp "\${0%/*}/$2" "$3"
folder=\${0%/*}/$2
shift 2
while [ $# -gt 0 ]; do cp "$folder$1" "$2.new" && mv "$2.new" "$2" || exit; shift 2; done`;

let folder: string;
const fetchFile = (file: string) => spawnSync('sh', ['../fetch.sh', file, 'got'], { cwd: join(folder, 'data'), encoding: 'utf8' });
const contentOf = (file: string): string => (expect(fetchFile(file)).toMatchObject({ status: 0, stderr: '' }), readFileSync(join(folder, 'data/got'), 'utf8'));
const calls = (): number => readFileSync(join(folder, 'calls'), 'utf8').split('\n').length - 1;
/** When no download is running. */
const waiting = (): string[] => {
  spawnSync('sh', ['-c', 'for lock in ahead/*/lock; do flock "$lock" true; done'], { cwd: folder });
  return readdirSync(join(folder, 'ahead'), { recursive: true, encoding: 'utf8' })
    .flatMap((path) => /[0-9A-F]{24}$/.exec(path) ?? [])
    .sort();
};

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-fetch-'));
  for (const each of ['data', 'log/7']) mkdirSync(join(folder, each), { recursive: true });
  const files = {
    ...Object.fromEntries(FILES.map((file) => [nameOf(file), file])),
    ...{ 'log/7/second.history': 'history', histories: listOf([{ file: '00000002.history', name: 'log/7/second.history' }]) },
    ...{ segments: listOf(FILES.map((file) => ({ file, name: nameOf(file) }))), 'fetch.sh': fetchScript(4) },
    ...{ repository: join(folder, 'program'), program: REPOSITORY },
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text, { mode: 0o700 });
});
afterEach(() => rmSync(folder, { recursive: true, maxRetries: 5 }));

it('downloads each batch once, and keeps no more than three', () => {
  for (const [at, file] of FILES.entries()) {
    expect(contentOf(file)).toBe(file);
    expect(waiting()).toEqual(FILES.slice(at + 1, at - (at % 4) + 12));
  }
  expect(calls()).toBe(5);
  expect(readFileSync(join(folder, 'fetched'), 'utf8')).toBe(`${FILES.join('\n')}\n`);
});

it('serves a segment again, and goes back when the server starts again', () => {
  for (const at of [13, 13, 2]) expect(contentOf(FILES[at] ?? '')).toBe(FILES[at]);
  expect(waiting()).toEqual(FILES.slice(3, 12));
  expect(contentOf('00000002.history')).toBe('history');
});

it('reports the end of the log only for a file that is not listed', () => {
  for (const file of [segmentFile(1, 249), segmentFile(2, 250), segmentFile(2, 270), '00000003.history']) expect(fetchFile(file).status).toBe(1);
  const [before = '', lost = ''] = FILES;
  rmSync(join(folder, nameOf(lost)));
  expect(contentOf(before)).toBe(before);
  expect(fetchFile(lost)).toMatchObject({ status: 255, stderr: expect.stringContaining(lost) });
  waiting();
  for (const list of ['segments', 'histories']) rmSync(join(folder, list));
  for (const file of [before, '00000002.history']) expect(fetchFile(file).status).toBe(255);
});

it('reads less ahead on a disk that the data nearly fills', () => {
  const disk = { diskTotalBytes: 100 * 2 ** 30, diskFreeBytes: 80 * 2 ** 30 } as MachineMetrics;
  expect([10, 62, 79].map((gibibytes) => batchSegments(disk, gibibytes * 2 ** 30))).toEqual([16, 8, 2]);
});
