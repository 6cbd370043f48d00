import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, it } from '@jest/globals';
import { quoteForShell, readScript, withArguments } from './index.js';

const WORDS = ['a=b', '', 'plain', "it's", 'two words', '$HOME', '$&', '`id`', '*', '~', 'a\nb\n', '\\', '#', '{a,b}'];
const folder = mkdtempSync(join(tmpdir(), 'holdfast-scripts-'));
afterAll(() => rmSync(folder, { recursive: true }));

it.each(['sh', 'bash'])('%s reads quoted words literally', (shell) => {
  expect(execFileSync(shell, ['-c', quoteForShell(['printf', '%s|', ...WORDS])]).toString()).toBe(`${WORDS.join('|')}|`);
});

it('puts bound arguments before those of the caller, and keeps the interpreter', () => {
  const script = withArguments('#!/bin/sh\nprintf "%s|" "$@"\n', WORDS);
  expect(script).toMatch(/^#!\/bin\/sh\n/);
  expect(execFileSync('sh', ['-c', script, 'sh', 'last']).toString()).toBe(`${WORDS.join('|')}|last|`);
});

it.each([
  ['sh', '. ./lib/a.sh\n. ./b.sh\n. ./on-the-node\n', '. ../b.sh\na\n', 'b $&\na\n. ./on-the-node\n'],
  ['pl', "require './lib/a.pl';\nrequire './b.pl';\nrequire POSIX;\n", "require '../b.pl';\na\n", 'b $&\na\nrequire POSIX;\n'],
  ['lua', "dofile './lib/a.lua';\ndofile './b.lua';\n", "dofile '../b.lua';\na\n", 'b $&\na\n'],
])('includes each .%s file once, relative to the file that names it', (ending, main, library, whole) => {
  mkdirSync(join(folder, 'lib'), { recursive: true });
  for (const [name, text] of Object.entries({ main, 'lib/a': library, b: 'b $&\n' })) writeFileSync(join(folder, `${name}.${ending}`), text);
  expect(readScript(pathToFileURL(join(folder, 'module.js')).href, `main.${ending}`)).toBe(whole);
});
