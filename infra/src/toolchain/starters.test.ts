import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { writeStarter, writeStarterInPlace, writeStarterWithLoader } from './install-folder.js';

const root = realpathSync(mkdtempSync(join(tmpdir(), 'unpacked programs-')));
afterAll(() => rmSync(root, { recursive: true }));
const LIBRARIES = 'usr/lib/x86_64-linux-gnu';
mkdirSync(join(root, LIBRARIES), { recursive: true });
for (const file of ['usr/server', `${LIBRARIES}/ld-linux-x86-64.so.2`]) {
  writeFileSync(join(root, file), '#!/bin/sh\nprintf "%s|" "$LD_LIBRARY_PATH" "$@"\n', { mode: 0o700 });
}
const run = (starter: string) => execFileSync(starter, ['a b', ''], { encoding: 'utf8', env: { PATH: '/usr/bin:/bin' } }).replaceAll(root, '~');

it("gives a program its libraries, and its paths after the caller's arguments, also through a link", async () => {
  symlinkSync(await writeStarter(root, 'one', 'usr/server', ['--base=usr', '--share=usr/share']), join(root, 'link'));
  expect(run(join(root, 'link'))).toBe(`~/${LIBRARIES}|a b||--base=~/usr|--share=~/usr/share|`);
});

it('leaves the environment alone with a loader of its own', async () => {
  expect(run(await writeStarterWithLoader(root, 'two', 'usr/server'))).toBe(`|--library-path|~/${LIBRARIES}|~/usr/server|a b||`);
});

it('tells a program the place that its starter has taken', async () => {
  const said = run(await writeStarterInPlace(root, 'usr/bin/three'));
  expect(said).toBe(`|--argv0|~/usr/bin/three|--library-path|~/usr/bin/../../${LIBRARIES}|~/usr/bin/../programs/three|a b||`);
});
