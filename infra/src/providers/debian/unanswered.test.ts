// A command that fails on a machine has not said that something is missing.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { DebianFiles } from './debian-files.js';
import { DebianFirewall } from './debian-firewall.js';
import { DebianSoftware } from './debian-software.js';
import type { MachineRunner } from './machine-runner.js';
import { policyCommand } from './package-recipes.js';

const ASK_APT = policyCommand([]).slice(1);
const KILLED = 137;
const endingWith = (exitCode: number): MachineRunner => ({ machineId: 'm-1', run: () => Promise.resolve(exitCode) }) as unknown as MachineRunner;

const folder = mkdtempSync(join(tmpdir(), 'holdfast-unanswered-'));
afterAll(() => rmSync(folder, { recursive: true }));

it.each([
  ['exit 100', true],
  ['echo another-package', false],
])('the question to apt fails if apt does (%s)', (behaviour, fails) => {
  writeFileSync(join(folder, 'apt-cache'), `#!/bin/sh\n${behaviour}\n`, { mode: 0o755 });
  expect(spawnSync('sh', ASK_APT, { env: { PATH: `${folder}${delimiter}${process.env['PATH']}` } }).status !== 0).toBe(fails);
});

it('software is not called unavailable because apt was killed', async () => {
  const run: MachineRunner['run'] = ({ argv }) => Promise.resolve(argv.includes('policy') ? KILLED : 0);
  const software = new DebianSoftware({ machineId: 'm-1', run } as MachineRunner, { recipes: [] });
  await expect(software.ensure('haproxy', '2.6')).rejects.toMatchObject({ name: 'CommandFailed', exitCode: KILLED });
});

it('a file is absent only if the test says so', async () => {
  const existsOn = (exitCode: number): Promise<boolean> => new DebianFiles(endingWith(exitCode), undefined).exists('data/PG_VERSION');
  expect([await existsOn(0), await existsOn(1)]).toEqual([true, false]);
  await expect(existsOn(KILLED)).rejects.toThrow('exit code 137');
});

it('a port is unguarded only if its rule or all rules are missing', async () => {
  const guardsOn = (exitCode: number): Promise<boolean> =>
    new DebianFirewall(endingWith(exitCode), new DebianSoftware(endingWith(0), { recipes: [] }), undefined).guards(5432);
  expect(await Promise.all([0, 1, 2].map(guardsOn))).toEqual([true, false, false]);
  await expect(guardsOn(KILLED)).rejects.toMatchObject({ name: 'CommandFailed' });
});
