import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { readScript } from '@holdfast/infra/scripts';

const BACKUP_STREAM = readScript(import.meta.url, 'scripts/stream-backup.pl');
const WRITE_BEHIND = readScript(import.meta.url, 'scripts/write-behind.sh');
const cwd = mkdtempSync(join(tmpdir(), 'holdfast-archive-'));
/** Stands for a server whose slots keep far more than its data. */
const PSQL = '#!/bin/sh\nwhile read -r _; do echo 1000000000000; done';
const STREAM = 'script=$1; stream() { perl -e "$script" . ./psql sh -c "$1"; }';
const shell = (script: string) => spawnSync('sh', ['-c', `${STREAM}; ${script}`, 'sh', BACKUP_STREAM], { cwd, encoding: 'utf8' });

beforeAll(() => {
  writeFileSync(join(cwd, 'psql'), PSQL, { mode: 0o700 });
  // The inner archive looks like a header of another manifest.
  const made = shell(`mkdir in && cd in && echo decoy > backup_manifest && tar -cf inner backup_manifest && : > empty &&
    head -c 3000001 /dev/urandom > table && head -c 1500000 /dev/urandom > backup_manifest && tar -cf ../archive empty table inner backup_manifest`);
  expect(made.status).toBe(0);
});
afterAll(() => rmSync(cwd, { recursive: true }));

it('passes an archive on unchanged and keeps its manifest, whatever the size of the pieces', () => {
  const script = 'stream "dd if=archive bs=333 status=none" > passed && cmp archive passed && cmp backup_manifest in/backup_manifest';
  expect(shell(script)).toMatchObject({ status: 0, stdout: '' });
});

it('moves the files into a pipe without reading them', () => {
  const written = `perl -e 'eval shift; die $@ if $@; open my $io, "<", "/proc/self/task/$$/io"; print STDERR grep /^wchar/, <$io>' "$1"`;
  const { stderr, status } = shell(`${written} . ./psql sh -c "cat archive" | cat > passed && cmp archive passed && cmp backup_manifest in/backup_manifest`);
  expect(status).toBe(0);
  // It writes the manifest twice. The table would add as much again.
  expect(Number(/wchar: (\d+)/.exec(stderr)?.[1])).toBeLessThan(4_000_000);
});

it('fails when the reader of its pipe has ended', () => {
  expect(shell('{ stream "cat archive" || echo failed >&2; } | head -c 5000 > passed').stderr).toContain('failed\n');
});

it('fails when the archive is cut off or cannot be passed on', () => {
  const cut = shell('stream "head -c 5000 archive" > passed || echo failed');
  expect(cut).toMatchObject({ stdout: 'failed\n', stderr: expect.stringContaining('ends within table') });
  expect(shell('stream "cat archive" > /dev/full || echo failed').stdout).toBe('failed\n');
  expect(shell('stream "cat archive; exit 1" > passed || echo failed').stdout).toBe('failed\n');
});

it('write_behind gives its command the input, and returns its exit code', () => {
  expect(shell(`${WRITE_BEHIND}\necho rows | write_behind "$PWD" sh -c 'cat; exit 7'`)).toMatchObject({ status: 7, stdout: 'rows\n' });
});
