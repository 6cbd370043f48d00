// scripts/check-scripts.mjs fails on each kind of fault that it is there to find.
import { afterAll, expect, it } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { repository } from './tidy/repository-files.js';

/** The first run may install ShellCheck. */
const TIMEOUT_MS = 600_000;
const SOUND = {
  'main.sh': '#!/bin/sh\n. ./lib.sh\nshow "$1"\n',
  'lib.sh': '# shellcheck shell=sh\nshow() { cat "$1"; }\n',
  'main.pl': "#!/usr/bin/perl\nrequire './lib.pl';\nshow(@ARGV);\n",
  'lib.pl': 'sub show { print @_ }\n',
};

const folder = mkdtempSync(join(tmpdir(), 'script-checks-'));
afterAll(() => rmSync(folder, { recursive: true }));

const check = (files: Record<string, string>) => {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const argv = ['scripts/check-scripts.mjs', ...Object.keys(files).map((name) => join(folder, name))];
  const { status, stdout, stderr } = spawnSync(process.execPath, argv, { cwd: repository, encoding: 'utf8', timeout: TIMEOUT_MS });
  return { status, said: stdout + stderr };
};

it('passes sound programs and their libraries', () => expect(check(SOUND)).toMatchObject({ status: 0 }));

it.each([
  ['an unquoted value in a shell library', 'lib.sh', 'cat $1', 'SC2086'],
  ["bash's syntax in a program for sh", 'main.sh', '[[ -e $1 ]]', 'SC3010'],
  ['an undeclared variable in a Perl library', 'lib.pl', 'print $typo;', 'Global symbol "$typo"'],
  ['a mere warning of Perl', 'main.pl', 'my $twice; my $twice;', 'masks earlier declaration'],
] as const)('fails on %s', (_what, name, line, finding) => {
  expect(check({ ...SOUND, [name]: `${SOUND[name]}${line}\n` })).toEqual({ status: 1, said: expect.stringContaining(finding) });
});
