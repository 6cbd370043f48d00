import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { findSoftware } from '@holdfast/infra/toolchain';
import type { BackupsView } from '../../services/api/src/views/backups.view.js';
import { eventually } from './api-client.js';
import type { TestStack } from './test-stack.js';

/** Runs a command line, and returns its output. Throws unless it succeeds. */
export const run = async (stack: TestStack, line: string): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli(...line.split(' '));
  if (exitCode !== 0) throw new Error(`${line} ended with ${exitCode}: ${stdout}${stderr}`);
  return stdout;
};

export const backupsOf = async (stack: TestStack, name: string): Promise<BackupsView> => (await stack.api.get(`/clusters/${name}/backups`)).body;

/** Runs the script of `backups download` with these keys. Throws unless it can decrypt the backup. */
export const downloadBackup = async (stack: TestStack, name: string, backupId: string, keys: readonly string[]): Promise<void> => {
  const script = await run(stack, `backups download ${name} --backup ${backupId}`);
  const PATH = `${(await findSoftware('age', 'any', stack.configuration.tools)).binDirectory}:${process.env['PATH']}`;
  const cwd = mkdtempSync(join(tmpdir(), 'holdfast-download-'));
  writeFileSync(join(cwd, 'backup.key'), keys.join('\n'));
  await promisify(execFile)('bash', ['-c', script], { cwd, env: { PATH } }).finally(() => rmSync(cwd, { recursive: true }));
};

/** Waits until the cluster has at least so many backups, all are proven, and nothing runs. Throws when an operation that Holdfast began for them has failed. */
export const provenBackups = async (stack: TestStack, name: string, count: number): Promise<BackupsView> => {
  const { view, failed } = await eventually(`${name} has ${count} proven backups`, 400_000, async () => {
    await delay(250);
    const operations = (await stack.api.get(`/operations?cluster=${name}&state=failed`)).body['items'] as unknown as { id: string; actor: string }[];
    const found = { view: await backupsOf(stack, name), failed: operations.find(({ actor }) => actor === 'system:backups') };
    const { items, operationId } = found.view;
    return found.failed !== undefined || (operationId === undefined && items.length >= count && items.every(({ proof }) => proof?.outcome === 'proven')) ? found : undefined;
  });
  if (failed !== undefined) await stack.succeeded(failed.id);
  return view;
};
