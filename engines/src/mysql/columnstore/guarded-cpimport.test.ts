import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readScript } from '@holdfast/infra/scripts';

const GUARDED_CPIMPORT = readScript(import.meta.url, 'scripts/guarded-cpimport.sh');
const programs = mkdtempSync(join(tmpdir(), 'cpimport-'));
beforeAll(() => ['cpimport', 'logger'].forEach((name) => writeFileSync(join(programs, name), '#!/bin/sh\n', { mode: 0o755 })));
afterAll(() => rmSync(programs, { recursive: true }));

it.each([
  ['-s \x07 -e 0 -T SYSTEM -E \x11 app sales', 0],
  ['-P 1 -s , -e 0 -T +02:00 -E \\" app sales', 0],
  ['-s \x07 -e 0 -T SYSTEM -E \x11 app sales /etc/columnstore/Columnstore.xml', 1],
  ['-s \x07 -e 0 -T SYSTEM -E \x11 app -lfile', 1],
  // A user has set the enclosing character to a blank, so that the table's name gives the database too.
  ['-s \x07 -e 0 -T SYSTEM -E app other table', 1],
])('answers the bulk load %j with %i', (words, status) => {
  const env = { PATH: `${programs}:${process.env['PATH']}`, COLUMNSTORE_PROGRAMS: programs };
  expect(spawnSync('bash', ['-c', GUARDED_CPIMPORT, 'cpimport', '-m', '1', '-N', ...words.split(' ')], { env }).status).toBe(status);
});
