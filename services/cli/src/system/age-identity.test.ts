import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { identityArgument } from './age-identity.js';

const KEY = '# created: 2026-11-21\nAGE-SECRET-KEY-1EXAMPLE\n';
const folder = mkdtempSync(join(tmpdir(), 'identity-'));
afterAll(() => rmSync(folder, { recursive: true }));

it.each([
  ['UTF-8', Buffer.from(KEY)],
  ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${KEY}`)],
  ['UTF-16', Buffer.from(`\ufeff${KEY}`, 'utf16le')],
  ['big-endian UTF-16', Buffer.from(KEY, 'utf16le').swap16()],
])('a program gets a key in %s as plain text', (name, bytes) => {
  const file = join(folder, name);
  writeFileSync(file, bytes);
  expect(execFileSync('bash', ['-c', `cat ${identityArgument(file)}`, 'bash', file], { encoding: 'utf8' })).toBe(KEY);
});

it('leaves a missing file for age to report', () => expect(identityArgument(join(folder, 'absent'))).toBe('"$1"'));
