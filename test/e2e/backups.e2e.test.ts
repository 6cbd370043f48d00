import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import { Client } from 'pg';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { SecretSearch } from '../support/secret-search.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, stepStarted } from '../support/truth.js';

const LIMIT_MS = 600_000;
const SOON_MS = 240_000;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-backups-'));
const RECOVERY_FILE = join(folder, 'saved.recovery.json');
let stack: TestStack;
let search: SecretSearch;
let s3: S3Server;
/** After row 2 and row 3 were committed. */
const times: string[] = [];

const query = async (cluster: string, sql: string): Promise<unknown[]> => {
  const client = new Client(clientUrl((await stack.api.get(`/clusters/${cluster}/credentials`)).body));
  await client.connect();
  return (await client.query<unknown[]>({ text: sql, rowMode: 'array' }).finally(() => client.end())).rows.flat();
};
const insert = async (id: number): Promise<string> => {
  await query('saved', `insert into orders values (${id}) on conflict do nothing`);
  return new Date(Date.now() + 1).toISOString();
};
const refusal = async (line: string): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli(...line.split(' '));
  return exitCode === 0 ? '' : stdout + stderr;
};
const keyOf = (): string => (JSON.parse(readFileSync(RECOVERY_FILE, 'utf8')) as { key: string }).key;

beforeAll(async () => {
  s3 = await startS3();
  stack = await TestStack.start();
  search = await SecretSearch.start(stack);
  await stack.deploy('saved', { replication: 'sync' });
  await query('saved', 'create table orders (id int primary key)');
  await insert(1);
}, 2 * LIMIT_MS);
afterAll(async () => {
  search.stop();
  await Promise.all([stack.stop(), s3.stop()]);
  rmSync(folder, { recursive: true });
}, LIMIT_MS);

describe('backups of PostgreSQL', () => {
  it('go to a bucket only after it has passed a test, and are then taken and proven by themselves', async () => {
    const configure = async (changes: object) => (await stack.api.request('PUT', '/clusters/saved/backup-repository', { ...s3.location, login: s3.login, ...changes })).body;
    expect(await configure({ login: { ...s3.login, secretAccessKey: 'wrong' } })).toMatchObject({ code: 'repository-refused' });
    expect(await configure({ url: 's3://missing/x' })).toMatchObject({ code: 'repository-missing' });
    expect(await configure({})).toMatchObject({ needsRecoveryFile: true, repositories: [{ archivesLog: true, schedule: { words: 'every day at 03:00 UTC', keeps: '7 days' } }] });
    // Far from now, whatever the time of day.
    await run(stack, `backups schedule saved s3 --every 1d --at ${new Date(Date.now() - 3_600_000).toISOString().slice(11, 16)}`);
    const { items } = await provenBackups(stack, 'saved', 1);
    expect(await run(stack, 'clusters show saved')).toMatch(/Backups +restorable .* verified \d+ min ago in \d+ s/);
    await run(stack, `backups delete saved --confirm saved --backup ${items[0]?.id} --wait`);
    // The keeper repeats a run only after a pause.
    await run(stack, `backups schedule saved s3 --every 1d --at ${new Date(Date.now() - 1_800_000).toISOString().slice(11, 16)}`);
    expect((await provenBackups(stack, 'saved', 1)).items).toMatchObject([{ origin: 'scheduled', id: expect.not.stringMatching(String(items[0]?.id)) }]);
    await run(stack, `backups recovery-file saved ${RECOVERY_FILE}`);
    expect(await refusal(`backups recovery-file saved ${RECOVERY_FILE}2`)).toContain('already been shown');
  }, LIMIT_MS);

  it('are downloaded with standard tools', async () => {
    const script = await run(stack, `backups download saved --backup ${(await backupsOf(stack, 'saved')).items[0]?.id}`);
    writeFileSync(join(folder, 'backup.key'), keyOf());
    const { binDirectory } = await findSoftware('age', 'any', stack.configuration.tools);
    const { stdout } = await promisify(execFile)('bash', ['-c', `${script}tar tf base-*.tar*`], { cwd: folder, env: { PATH: [binDirectory, process.env['PATH']].join(':') } });
    expect(stdout).toContain('global/pg_control');
  }, LIMIT_MS);

  it('outlive their worker', async () => {
    times.push(await insert(2));
    // Without a checkpoint since its last backup, a replica can only take a full one.
    const cluster = await readCluster(stack, 'saved');
    await onNode(stack, cluster, servingPrimaryOf(cluster), (client) => client.query('checkpoint'));
    const backup = await stack.api.accepted('POST', '/clusters/saved/backups', { incremental: true });
    await stepStarted(stack, backup, 'take-backup', SOON_MS);
    await stack.kill('worker');
    await stack.startPart('worker');
    await stack.succeeded(backup);
    expect((await provenBackups(stack, 'saved', 2)).items[0]?.parentId).toBeDefined();
  }, LIMIT_MS);

  it('do not hold up a failover', async () => {
    const primary = servingPrimaryOf(await readCluster(stack, 'saved'));
    const proof = await stack.api.accepted('POST', '/clusters/saved/backups/verify', {});
    await loseMachine(stack, primary, 'local');
    await holdsSoon(async () => {
      const cluster = await readCluster(stack, 'saved');
      expect([servingPrimaryOf(cluster).id === primary.id, cluster.busyWith]).toEqual([false, undefined]);
      times[1] = await insert(3);
    }, SOON_MS);
    await stack.succeeded(proof);
    await query('saved', 'drop table orders');
  }, LIMIT_MS);

  it('raise an alert while the bucket is away, and catch up; a backup meanwhile fails and leaves nothing', async () => {
    await s3.whileAway(async () => {
      const backup = await stack.api.accepted('POST', '/clusters/saved/backups', {});
      await holdsSoon(async () => expect((await backupsOf(stack, 'saved')).problem?.text).toContain('Repository s3'), SOON_MS);
      expect(await refusal('doctor')).toContain('backups of saved');
      await query('saved', 'create table unharmed ()');
      expect(await stack.ended(backup, LIMIT_MS)).toBe('failed');
    });
    await holdsSoon(async () => {
      const { problem, restorable, items } = await backupsOf(stack, 'saved');
      expect({ problem, count: items.length, reaches: restorable.map(({ to }) => to > String(times[1])) }).toEqual({ count: 2, reaches: [true] });
    }, SOON_MS);
  }, LIMIT_MS);

  it('are restored to times before and after the failover, both at once', async () => {
    expect(await refusal('backups restore saved --name later --at 2099-01-01T00:00:00Z')).toContain('Nearest restorable time: 20');
    expect(await refusal('backups restore saved --name saved')).toContain('Cluster saved already exists');
    await Promise.all(times.map((at, index) => run(stack, `backups restore saved --name saved-${index} --nodes 1 --at ${at} --wait`)));
    expect([await query('saved-0', 'table orders'), await query('saved-1', 'table orders')]).toEqual([[1, 2], [1, 2, 3]]);
  }, LIMIT_MS);

  it('are found to be damaged, and deleted child first', async () => {
    for (const count of [1, 2]) {
      await run(stack, 'backups create saved-0 --incremental --wait');
      await provenBackups(stack, 'saved-0', count);
    }
    const { items, repositories } = await backupsOf(stack, 'saved-0');
    const files = (): string[] => readdirSync(String(repositories[0]?.url), { recursive: true, withFileTypes: true }).flatMap((entry) => (entry.isFile() && entry.parentPath.includes('/base/') ? [join(entry.parentPath, entry.name)] : []));
    for (const file of files()) truncateSync(file, 300);
    expect(await refusal(`backups verify saved-0 --backup ${items[1]?.id} --wait`)).toContain('object-damaged');
    expect((await backupsOf(stack, 'saved-0')).restorable).toEqual([]);
    expect(await refusal(`backups delete saved-0 --confirm saved-0 --backup ${items[1]?.id} --wait`)).toContain('Delete it first');
    for (const { id } of items) await run(stack, `backups delete saved-0 --confirm saved-0 --backup ${id} --wait`);
    expect(files()).toEqual([]);
  }, LIMIT_MS);

  it('have their key and login only in private files of their own nodes', async () => {
    const { id } = await readCluster(stack, 'saved');
    const found = await search.find([['key', keyOf().trim()], ['login', String(s3.login.secretAccessKey).slice(0, 36)]]);
    expect(found.filter((place) => !place.includes(`in private file local/machines/${id}-n`))).toEqual([]);
    expect(found).not.toEqual([]);
  }, LIMIT_MS);

  it('are restored by a new installation that has only the recovery file, as docs/how-to/recover-from-a-disaster.md says', async () => {
    search.stop();
    await stack.stop();
    stack = await TestStack.start({ AWS_ACCESS_KEY_ID: String(s3.login.accessKeyId), AWS_SECRET_ACCESS_KEY: String(s3.login.secretAccessKey) });
    const [, next = ''] = /Next +\.\/holdfast (.*)/.exec(await run(stack, `backups import ${RECOVERY_FILE}`)) ?? [];
    await holdsSoon(async () => void (await run(stack, `${next} --plan-only`)), SOON_MS);
    await run(stack, `${next} --nodes 1 --at ${times[1]} --wait`);
    expect(await query('saved', 'table orders')).toEqual([1, 2, 3]);
  }, LIMIT_MS);
});
