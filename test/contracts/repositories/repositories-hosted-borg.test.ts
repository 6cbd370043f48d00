// Borg as hosted services offer it: a real server over SSH, with a home folder, another program name and restrictions. Needs root.
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import type { BackupRepository } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { findSoftware } from '@holdfast/infra/toolchain';
import { startSshd, type Sshd } from '../../support/sshd.js';
import { toolsDirectory } from '../machines/machine.local-harness.js';

jest.setTimeout(400_000);
const folder = mkdtempSync(join(tmpdir(), 'holdfast-hosted-'));
const home = join(folder, 'home');
const repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(folder, 'work') });
let sshd: Sshd, key: string;

const open = (path: string, remotePath: string): BackupRepository => {
  const location = { kind: 'borg', url: `ssh://guest@127.0.0.1:${sshd.port}${path}`, hostKey: sshd.hostKey(), remotePath } as const;
  return repositories.open({ clusterId: 'c', location, login: { sshPrivateKey: sshd.privateKey }, key });
};

beforeAll(async () => {
  mkdirSync(home);
  for (const each of [folder, home]) chmodSync(each, 0o777);
  // A copy: the tools may lie below /var/lib, which this server does not see.
  execFileSync('cp', ['-a', join((await findSoftware('borg', 'any', toolsDirectory)).binDirectory, '..'), join(folder, 'borg')]);
  const serve = (limits: string): string => `#!/bin/sh\ncd ${home} && HOME=${home} exec ${folder}/borg/bin/borg "$@" ${limits}\n`;
  const programs = { 'borg-append': serve(`--append-only --restrict-to-path ${home}`), 'borg-one': serve(`--restrict-to-repository ${home}/one`) };
  [sshd, key] = await Promise.all([startSshd({ programs }), repositories.generateKey()]);
});
afterAll(async () => {
  await sshd.stop();
  rmSync(folder, { recursive: true });
});

it('stores below the home folder of an append-only server, and purges it', async () => {
  const repository = open('/./backups', 'borg-append');
  await repository.check();
  await repository.writeText('base/text', 'text');
  expect(existsSync(join(home, 'backups/c/files/config'))).toBe(true);
  const same = open('/~/backups', 'borg-append');
  expect(await same.readText('base/text')).toBe('text');
  expect(await same.downloadCommand('base/text')).toContain("--remote-path 'borg-append'");
  await repository.purge('');
  expect(await repository.list('')).toEqual([]);
});

it.each([
  ['borg-one', 'with --restrict-to-path'],
  ['borg-absent', 'give it as the remote path'],
])('says what the server of %s lacks', async (program, advice) => {
  await expect(open('/./one', program).check()).rejects.toThrow(advice);
});
