// A cluster whose nodes are confined in MinIO replaces the key of its backups.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { Client } from 'pg';
import { backupsOf, downloadBackup, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { BUCKET, startS3, type S3Server } from '../support/s3-server.js';
import { SecretSearch } from '../support/secret-search.js';
import { TestStack } from '../support/test-stack.js';
import { stepStarted } from '../support/truth.js';

const [LIMIT_MS, SOON_MS] = [600_000, 180_000];
const folder = mkdtempSync(join(tmpdir(), 'holdfast-backup-keys-'));
let stack: TestStack, search: SecretSearch, s3: S3Server, firstId: string;

const query = async (cluster: string, sql: string): Promise<unknown[]> => {
  const client = new Client(clientUrl((await stack.api.get(`/clusters/${cluster}/credentials`)).body));
  await client.connect();
  return (await client.query<unknown[]>({ text: sql, rowMode: 'array' }).finally(() => client.end())).rows.flat();
};
const keysIn = (file: string): string[] => readFileSync(join(folder, file), 'utf8').match(/AGE-SECRET-KEY-\w+/g) ?? [];
const downloadWith = (file: string, backupId = ''): Promise<void> => downloadBackup(stack, 'keyed', backupId, keysIn(file));
const imported = async (file: string) => JSON.parse(await run(stack, `backups import ${join(folder, file)} --json`));

beforeAll(async () => {
  s3 = await startS3();
  await s3.client.send(new PutBucketVersioningCommand({ Bucket: BUCKET, VersioningConfiguration: { Status: 'Enabled' } }));
  stack = await TestStack.start({ AWS_ACCESS_KEY_ID: String(s3.login.accessKeyId), AWS_SECRET_ACCESS_KEY: String(s3.login.secretAccessKey) });
  search = await SecretSearch.start(stack);
  await stack.deploy('keyed', { mode: 'single', nodes: 1 });
  await query('keyed', 'create table orders as select 1 as id');
}, LIMIT_MS);
afterAll(async () => {
  search.stop();
  await Promise.all([stack.stop(), s3.stop()]);
  rmSync(folder, { recursive: true });
}, LIMIT_MS);

it(
  'is backed up by a confined node, and rotates its key although the worker is killed',
  async () => {
    expect((await stack.api.post('/clusters/keyed/backups/rotate-key', {})).body).toMatchObject({ code: 'no-repository' });
    await run(stack, `backups configure keyed s3 ${s3.location.url} --endpoint ${s3.location.endpoint} --confine-nodes`);
    const view = await provenBackups(stack, 'keyed', 1);
    expect(view.areNodesConfined).toBe(true);
    firstId = String(view.items[0]?.id);
    await run(stack, `backups recovery-file keyed ${join(folder, 'old')}`);
    await query('keyed', 'insert into orders values (2)');
    const rotation = await stack.api.accepted('POST', '/clusters/keyed/backups/rotate-key', {});
    await stepStarted(stack, rotation, 'switch-key', SOON_MS);
    await stack.kill('worker');
    await stack.startPart('worker');
    await stack.succeeded(rotation);
    await run(stack, `backups recovery-file keyed ${join(folder, 'new')}`);
    expect(keysIn('new')).toEqual([expect.any(String), ...keysIn('old')]);
  },
  LIMIT_MS,
);

it(
  'has later backups that only the new recovery file opens',
  async () => {
    await query('keyed', 'insert into orders values (3)');
    const at = new Date(Date.now() + 1).toISOString();
    await run(stack, 'backups create keyed --incremental --wait');
    await query('keyed', 'insert into orders values (4)');
    const [newest] = (await provenBackups(stack, 'keyed', 2)).items;
    expect(newest?.parentId).toBe(firstId);
    await downloadWith('new', newest?.id);
    await expect(downloadWith('old', newest?.id)).rejects.toThrow('no identity matched');
    await holdsSoon(async () => expect((await backupsOf(stack, 'keyed')).restorable.map(({ to }) => to > at)).toEqual([true]), SOON_MS);

    const found = await search.find([
      ['key', String(keysIn('new')[0])],
      ['login', String(s3.login.secretAccessKey).slice(0, 36)],
    ]);
    expect(found.filter((place) => place.includes('local/machines/'))).toEqual(expect.arrayContaining([expect.stringMatching(/^key/)]));
    expect(found.filter((place) => (place.startsWith('key') ? !place.includes('in private file local/machines/') : place.includes('machines')))).toEqual([]);

    expect(await imported('old')).toMatchObject({ items: [{ id: firstId }], summary: expect.stringContaining('newer recovery file') });
    const { cluster, items } = await imported('new');
    expect(items).toHaveLength(2);
    const restore = `backups restore ${cluster.id} --name across --backup ${firstId} --at ${at}`;
    await holdsSoon(async () => void (await run(stack, `${restore} --plan-only`)), SOON_MS);
    await run(stack, `${restore} --wait`);
    expect(await query('across', 'table orders')).toEqual([1, 2, 3]);
  },
  LIMIT_MS,
);
