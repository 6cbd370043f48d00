// Replaces the payload key and the answer key under an open workflow. Needs root, to mount a full disk.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { operationStream, primaryOf, replicasOf, type ClusterNode } from '@holdfast/domain';
import { loadOrCreateCodecKeys } from '@holdfast/infra/temporal';
import { eventually } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';
import { expectRun } from '../support/payload-keys.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const PATIENCE_MS = 120_000;
const TEST_MS = 400_000;
/** No new file fits into the folder. The server keeps its own files, without which it would crash. */
const COVER = `full=$(mktemp -d); mount -t tmpfs -o nr_inodes=2,mode=0777 --make-private holdfast-test "$full"
  mkdir "$full/pgdata"; mount --bind "$0/pgdata" "$full/pgdata"; mount --rbind "$full" "$0"; umount -R "$full"; rmdir "$full"`;

let stack: TestStack;
let covered: string | undefined;

const uncover = (): void => {
  if (covered !== undefined) execFileSync('umount', ['-l', covered]);
  covered = undefined;
};
const promote = ({ name }: ClusterNode): Promise<string> => stack.api.accepted('POST', `/clusters/shop/nodes/${name}/promote`, { confirm: name });
const succeeds = async (...argv: string[]): Promise<string> => {
  const result = await stack.cli(...argv);
  expect(result).toMatchObject({ exitCode: 0 });
  return result.stdout;
};
const processes = async (): Promise<unknown> => (await stack.store.pool.query('select id from secrets.key_holders order by id')).rows;

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy('shop');
}, TEST_MS);

afterAll(async () => {
  uncover();
  await stack.stop();
}, TEST_MS);

it(
  'goes on with a workflow from before the rotations, and refuses the old key once that has ended',
  async () => {
    const cluster = await readCluster(stack, 'shop');
    const [first, candidate, follower] = [primaryOf(cluster), ...replicasOf(cluster)] as [ClusterNode, ClusterNode, ClusterNode];
    const disk = join(stack.configuration.machinesDirectory, 'machines', follower.id, 'data');
    execFileSync('sh', ['-ec', COVER, disk]);
    covered = disk;
    const open = await promote(candidate);
    const stuck = await eventually('the promotion is stuck', PATIENCE_MS, async () => (await stack.api.get(`/operations/${open}`)).body['stuck']);

    const [oldKeys, before] = [loadOrCreateCodecKeys(stack.configuration.keys.codec), await processes()];
    for (const key of ['payload-key', 'answer-key']) await succeeds('secrets', 'rotate', key);
    const refusal = { exitCode: 2, stderr: expect.stringMatching(new RegExp(`${open}.*key-still-needed`, 's')) };
    expect(await stack.cli('secrets', 'retire', 'payload-key')).toMatchObject(refusal);
    await expectRun(stack, oldKeys, 'closed');
    await expectRun(stack, loadOrCreateCodecKeys(stack.configuration.keys.codec), 'closed');
    expect(await processes()).toEqual(before);

    // The next worker replays a history that has both keys.
    await stack.kill('worker');
    await stack.startPart('worker');
    const retry = async (): Promise<number> => (await stack.api.post(`/operations/${open}/retry`, { step: stuck['step'] })).status;
    await holdsSoon(async () => expect(await retry()).toBeLessThan(300), PATIENCE_MS);
    uncover();
    await holdsSoon(async () => {
      await retry();
      await stack.succeeded(open);
    }, PATIENCE_MS);
    const journal = (await stack.store.readStream(operationStream(open))).map(({ type }) => type);
    expect([journal.includes('OperatorAnswered'), journal.includes('OperationInterrupted')]).toEqual([true, false]);

    await succeeds('secrets', 'retire', 'payload-key');
    await holdsSoon(async () => stack.succeeded(await promote(first)), PATIENCE_MS);
    await expectRun(stack, oldKeys, 'refused');
    const audit = await succeeds('audit', '--type', 'InstallationKeyRotated,InstallationKeysRetired');
    expect(audit).toMatch(/refuses its earlier payload keys.*answer key was replaced.*payload key was replaced/s);
  },
  TEST_MS,
);
