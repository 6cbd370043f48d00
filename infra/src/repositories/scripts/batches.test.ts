import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { readScript } from '../../scripts/index.js';

const folder = mkdtempSync(join(tmpdir(), 'batch-script-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Prints the groups in which six files of 1 MiB are staged. Arguments: folder, content of the cgroup's memory.max. */
const GROUPS = `${readScript(import.meta.url, 'batches.sh')}
tmp=$1 limit=$2
cat() { if [ "$1" = /sys/fs/cgroup/memory.max ]; then echo "$limit"; else command cat "$@"; fi; }
on_names() { :; }
push_group() { echo "$*"; }
names=(a b c d e f) files=("$tmp"/{a..f})
truncate -s 1M "\${files[@]}"
push_together`;

it.each([
  [String(64 * 2 ** 20), '0 1 2 3\n4 5\n'],
  ['max', '0 1 2 3 4 5\n'],
])("a batch stages at most a sixteenth of its container's memory (%s)", (limit, groups) => {
  expect(execFileSync('bash', ['-c', GROUPS, 'bash', folder, limit], { encoding: 'utf8' })).toBe(groups);
});
