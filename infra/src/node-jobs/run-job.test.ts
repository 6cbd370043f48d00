// The programs of a job, with the test as the service manager. test/contracts/machines runs them on real machines.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import type { Command, Machine, ServiceSpec } from '@holdfast/domain';
import { ENDED_BY_GUARD, lookAtJob, startJob } from './index.js';

const JOB = { name: 'copy', key: 'one' };
let folder = '';
let service: ServiceSpec;
const path = (name: string) => join(folder, name);
const run = ({ argv: [program, ...args], stdin }: Pick<Command, 'argv' | 'stdin'>) =>
  spawnSync(program, args, { cwd: folder, input: stdin, encoding: 'utf8', env: { PATH: `${folder}:/usr/bin:/bin` } });
const machine = {
  run,
  fileExists: () => false,
  removePath: () => undefined,
  removeService: () => undefined,
  ensureService: (spec: ServiceSpec) => (service = spec),
} as unknown as Machine;

const order = (script: string, rest = {}) => startJob(machine, { ...JOB, begin: () => ({ argv: ['sh', '-c', script], ...rest }) });
const look = () => lookAtJob(machine, JOB);
const reboot = () => writeFileSync(path('copy.job/identity'), readFileSync(path('copy.job/identity'), 'utf8').replace(/ .*/, ' earlier-boot'));

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'run-job-'));
  writeFileSync(path('sleep'), '#!/bin/sh\necho "sleeps $1"\n', { mode: 0o700 });
});
afterEach(() => rmSync(folder, { recursive: true }));

it('runs its command once, forgets the input, and has the result only for its own key', async () => {
  await order('cat; echo failed >&2; exit 7', { stdin: 'secret' });
  expect(await look()).toEqual({ state: 'ordered' });
  expect([run(service).stdout, run(service).stdout]).toEqual(['', 'sleeps infinity\n']);
  expect(await look()).toEqual({ state: 'ended', exitCode: 7, stdout: 'secret', stderr: 'failed\n' });
  expect(readFileSync(path('copy.job/started'), 'utf8')).toBe('');
  expect(await lookAtJob(machine, { ...JOB, key: 'other' })).toEqual({ state: 'absent' });
});

it('does not run an order from before a reboot', async () => {
  await order(': > ran');
  reboot();
  run(service);
  expect(existsSync(path('ran'))).toBe(false);
});

it('does not trust a result from before a reboot', async () => {
  await order('true');
  run(service);
  reboot();
  expect(await look()).toEqual({ state: 'lost' });
});

it('does not take a killed command for a success', async () => {
  await order('kill -KILL $$');
  run(service);
  expect(await look()).toMatchObject({ exitCode: 137 });
});

it('has no result if the output cannot be stored', async () => {
  await order('echo done');
  mkdirSync(path('copy.job/stdout.new'));
  expect(run(service).stderr).toContain('cannot be stored');
  expect(await look()).toEqual({ state: 'lost' });
});

it('reports that its guard has ended it', async () => {
  await order('while echo works; do /bin/sleep 0.1; done', { guard: 'true' });
  run(service);
  expect(await look()).toMatchObject({ exitCode: ENDED_BY_GUARD });
}, 60_000);
