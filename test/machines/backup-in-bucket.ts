import { expect } from '@jest/globals';
import { provenBackups, run } from '../support/backups.js';
import { startS3 } from '../support/s3-server.js';
import type { TestStack } from '../support/test-stack.js';

/** Gives the cluster a bucket in the network of a container, waits for the first backup and its proof, lets `use` work with it, and takes the bucket away again. */
export const provesBackupInBucket = async (stack: TestStack, name: string, container: { readonly address: string; readonly pid: number }, use?: (backupId: string) => Promise<void>): Promise<void> => {
  const s3 = await startS3(undefined, container);
  const { body } = await stack.api.request('PUT', `/clusters/${name}/backup-repository`, { ...s3.location, login: s3.login });
  try {
    expect(body).toMatchObject({ repositories: [{ kind: 's3' }] });
    const { items } = await provenBackups(stack, name, 1);
    await use?.(String(items[0]?.id));
  } finally {
    await s3.stop();
    // Its address goes with the cluster's network.
    const [, id] = /holdfast\/(cl-[\w-]+)/.exec(await run(stack, `backups schedule ${name} s3 --every never`)) ?? [];
    await run(stack, `backups forget ${name} ${id}`);
  }
};
