import { expect, it } from '@jest/globals';
import type { MachineMetrics } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { BACKUP_INSPECTION, DISK_GUARD, freeBytesBesideKept, KEPT_DAYS, sweeperScript } from '../kept-data.js';
import { ScriptFolder } from '../script-folder.test-support.js';

const folder = new ScriptFolder();
const setDisk = (totalKib: number, freeKib: number | string) => folder.write({ 'bin/df': `echo; echo disk ${totalKib} 0 ${freeKib}` });
const sweepOnce = () => folder.run('sh', `sleep() { exit; }\n${sweeperScript}`);

it.each([100, 1000])('the machine and the control plane keep the same reserve of %i GiB', (gib) => {
  const reserveKib = freeBytesBesideKept({ diskTotalBytes: gib * 2 ** 30 } as MachineMetrics, 0) / 1024;
  setDisk(gib * 2 ** 20, reserveKib);
  expect(folder.run('sh', DISK_GUARD).status).toBe(1);
  setDisk(gib * 2 ** 20, reserveKib - 1);
  expect(folder.run('sh', DISK_GUARD).status).toBe(0);
});

it.each([
  ['kept/first', KEPT_DAYS * 24],
  [BACKUP_INSPECTION, 48],
])('the sweeper leaves %s for %i hours', (path, hours) => {
  setDisk(100, 50);
  folder.write({ [`${path}/table`]: 'rows' });
  folder.setAge(path, hours - 1);
  sweepOnce();
  expect(folder.read(`${path}/table`)).toBe('rows');
  folder.setAge(path, hours + 1);
  sweepOnce();
  expect(folder.read(`${path}/table`)).toBeUndefined();
});

it('the sweeper frees no more than it must, oldest first, and never an unfinished copy', () => {
  folder.write({ 'kept/.unfinished': '', 'kept/1': '', 'kept/2': '', 'kept/3': '' });
  setDisk(100, '$([ -e kept/2 ] && echo 1 || echo 50)');
  sweepOnce();
  expect(folder.run('sh', 'ls -A kept').stdout).toBe('.unfinished\n3\n');
});

it('the sweeper removes nothing if it cannot measure the disk', () => {
  folder.write({ 'kept/1': 'rows', 'bin/df': 'exit 1' });
  sweepOnce();
  expect(folder.read('kept/1')).toBe('rows');
});

it('a refreshed copy loses what its server has changed and added', () => {
  folder.write({ 'original/table': 'old', 'original/missing': '', 'copy/table': 'new', 'copy/added/a file': '' });
  folder.setAge('original/table', 1);
  expect(folder.run('bash', readScript(import.meta.url, 'refresh-copy.sh'), 'original', 'copy').status).toBe(0);
  expect(folder.run('sh', 'diff -r original copy && cat copy/table').stdout).toBe('old');
});

it('an inspected backup is removed instead of served after a reboot', () => {
  setDisk(100, 50);
  folder.write({ 'copy/lifetime': '99999999999 another-boot\n', 'bin/sleep': '' });
  folder.run('sh', readScript(import.meta.url, 'serve-inspected-backup.sh'), 'copy', 'copy/note', 'copy/lifetime', 'KILL', 'touch', 'served');
  expect(folder.run('sh', 'ls').stdout).toBe('bin\n');
});
