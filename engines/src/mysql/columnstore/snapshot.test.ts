import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readScript } from '@holdfast/infra/scripts';
import { WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { INCOMPLETE, MATCH_CONTENTS, NOTE_FILES, STREAM_FILES, UNPACK } from './snapshot.js';

const COPY_CHANGES = readScript(import.meta.url, 'scripts/copy-changes.sh');
let cwd: string;
const tryBash = (script: string) => spawnSync('bash', ['-ec', script], { cwd, encoding: 'utf8' });
const bash = (script: string): string => {
  const { status, stdout, stderr } = tryBash(script);
  expect([status, stderr]).toEqual([0, '']);
  return stdout;
};
const UNPACK_BOTH = `tar -cf changes.tar -C ${WORKSPACE_DATA} . && rm -r ${WORKSPACE_DATA} && mkdir ${WORKSPACE_DATA}
  for archive in columns changes; do tar -xf $archive.tar -C ${WORKSPACE_DATA}; done`;
const COMPARE = `diff -r data/columnstore ${WORKSPACE_DATA}/columnstore`;

beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'snapshot-'));
  bash(`mkdir -p ${WORKSPACE} data/mariadb data/columnstore/dropped; cd data/columnstore; for file in same rewritten dropped/file; do echo old > $file; done`);
  bash(NOTE_FILES);
  bash(`{ ${STREAM_FILES}; } > columns.tar`);
});
afterEach(() => rmSync(cwd, { recursive: true }));

it('copies only what has changed since the stream began, and gives the files as they then were', () => {
  bash('cd data/columnstore; echo new > rewritten; touch -r same rewritten; rm -r dropped; mkdir empty created; echo new > created/file');
  bash(`${COPY_CHANGES}\ncopy_until_still`);
  expect(bash(`cd ${WORKSPACE_DATA}/columnstore; find . -type f | sort`)).toBe('./created/file\n./rewritten\n');
  bash(UNPACK_BOTH);
  bash(MATCH_CONTENTS);
  bash(COMPARE);
});

it('copies again what changes or vanishes while it copies', () => {
  bash('cd data/columnstore; echo new > rewritten; echo new > brief');
  bash(`${COPY_CHANGES}\nsleep() { command sleep "$@"; [ ! -e data/columnstore/brief ] || { rm data/columnstore/brief; echo later > data/columnstore/same; }; }
    copy_until_still 2> /dev/null`);
  bash(UNPACK_BOTH);
  bash(MATCH_CONTENTS);
  bash(COMPARE);
});

it('fails when a file cannot be copied', () => {
  bash(`echo new > data/columnstore/dropped/file; mkdir -p ${WORKSPACE_DATA}/columnstore; : > ${WORKSPACE_DATA}/columnstore/dropped`);
  expect(tryBash(`${COPY_CHANGES}\ncopy_until_still`)).toMatchObject({ status: 1, stderr: expect.stringContaining('dropped') });
});

it('names a file that the archives lack', () => {
  bash(`${COPY_CHANGES}\ncopy_until_still`);
  bash(`${UNPACK_BOTH}; rm ${WORKSPACE_DATA}/columnstore/same`);
  expect(tryBash(MATCH_CONTENTS)).toMatchObject({ status: 1, stderr: `${INCOMPLETE}: columnstore/same 4\n` });
});

it('refuses an archive with a link, through which the next one would write', () => {
  bash(`mkdir -p ${WORKSPACE_DATA}; ln -s .. data/columnstore/link; tar -cf linked.tar -C data columnstore`);
  expect(tryBash(`{ ${UNPACK}; } < linked.tar`)).toMatchObject({ status: 1, stderr: expect.stringContaining('holds a link') });
});
