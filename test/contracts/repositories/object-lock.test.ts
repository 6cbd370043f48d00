// Buckets with object lock on MinIO. The intruder has the administrator's login, which is more than a node should have.
import { randomBytes, randomUUID } from 'node:crypto';
import {
  CreateMultipartUploadCommand, DeleteObjectCommand, GetObjectRetentionCommand, ListMultipartUploadsCommand, PutObjectCommand, PutObjectLockConfigurationCommand,
} from '@aws-sdk/client-s3';
import { jest } from '@jest/globals';
import type { AttachedRepository, BackupRepository, Machine, ObjectLock, StoredObject } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { folderRepository, type TestRepository } from '../../support/repositories.js';
import { destroyVersions, LOCKED_BUCKET as Bucket, lockedBucket, startS3, versionsIn, type S3Server } from '../../support/s3-server.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { describeLongLogs } from './object-lock.long-logs.js';

const DAY_MS = 86_400_000;
const options = { signal: new AbortController().signal };
const forDays = (fromWrite: number, fromNow = 0) => (): ObjectLock => ({ fromWriteMs: fromWrite * DAY_MS, fromNowMs: fromNow * DAY_MS });
jest.setTimeout(300_000);

let s3: S3Server, local: LocalHarness, tools: TestRepository, machine: Machine, location: S3Server['location'];
let root: string, repository: BackupRepository, attached: AttachedRepository;

const put = (file: string): Promise<StoredObject> => attached.put(file, { argv: ['cat', file] }, options);
const expectIntact = (object: StoredObject): Promise<void> => attached.get(object, { argv: ['cmp', '-', object.name] }, options);
const stored = async (): Promise<string[]> => (await versionsIn(s3, root)).map(({ Key }) => String(Key).slice(root.length));
const lockOf = async (name: string): Promise<unknown[]> => {
  const { Retention } = await s3.client.send(new GetObjectRetentionCommand({ Bucket, Key: root + name }));
  return [Retention?.Mode, Math.round((Number(Retention?.RetainUntilDate) - Date.now()) / DAY_MS)];
};

beforeAll(async () => {
  [s3, local, tools] = await Promise.all([startS3(), localHarness(), folderRepository()]);
  [location, machine] = await Promise.all([lockedBucket(s3), local.provider.create(request([]))]);
  await machine.writeFile('small', 'small');
  // More than one part of an upload.
  await machine.writeFile('large', randomBytes(20_000_000));
});
beforeEach(async () => {
  const clusterId = randomUUID();
  root = `holdfast/${clusterId}/`;
  repository = tools.repositories.open({ ...tools.access, clusterId, location, login: s3.login });
  attached = await repository.attach(machine);
});
afterAll(async () => {
  await Promise.all([local.destroy(), s3.stop()]);
  tools.destroy();
});

it('does nothing in a bucket without object lock, or in a folder', async () => {
  for (const other of [tools.repositories.open({ ...tools.access, location: s3.location, login: s3.login }), tools.repository]) expect(await other.protect(forDays(7))).toBeUndefined();
});

it('keeps objects that an intruder destroys, deletes, replaces, or covers with a locked version', async () => {
  const objects = [await put('large'), await put('small')];
  await repository.writeText('unlocked', 'text');
  expect(await repository.protect((name) => (name === 'unlocked' ? undefined : forDays(7)()))).toEqual({ uncovered: 0, lockedUntil: expect.any(String) });
  await destroyVersions(s3, root);
  expect(await stored()).toEqual(['large', 'small']);
  for (const attack of [
    (Key: string) => s3.client.send(new DeleteObjectCommand({ Bucket, Key })),
    (Key: string) => s3.client.send(new PutObjectCommand({ Bucket, Key, Body: 'ransom' })),
    (Key: string) => s3.client.send(new PutObjectCommand({ Bucket, Key, Body: 'ransom', ObjectLockMode: 'COMPLIANCE', ObjectLockRetainUntilDate: new Date(Date.now() + 999 * DAY_MS) })),
    () => destroyVersions(s3, root),
  ]) {
    for (const object of objects) {
      await attack(root + object.name);
      await expect(expectIntact(object)).rejects.toMatchObject({ name: 'RepositoryFailed' });
    }
    expect([await repository.protect(forDays(7)), await repository.protect(forDays(7))]).toMatchObject([{ uncovered: 2 }, { uncovered: 0 }]);
    for (const object of objects) await expectIntact(object);
  }
  // Another worker knows the copies by their ETags.
  expect(new Set((await versionsIn(s3, root)).map(({ ETag }) => ETag)).size).toBe(3);
});

it('finds the original of an object whose versions are on two pages of the listing', async () => {
  const object = await put('small');
  const write = (name: string): Promise<unknown> => s3.client.send(new PutObjectCommand({ Bucket, Key: root + name, Body: 'ransom' }));
  for (let batch = 0; batch < 37; batch += 1) await Promise.all(Array.from({ length: 27 }, (_, at) => write(`log/${batch}-${at}`)));
  // The thousandth version, and so the last of the first page.
  await write('small');
  expect(await repository.protect((name) => (name === 'small' ? forDays(7)() : undefined))).toMatchObject({ uncovered: 1 });
  await expectIntact(object);
  expect(await lockOf('small')).toEqual(['COMPLIANCE', 7]);
});

it("extends a lock that runs short, never shortens one, and goes by the bucket's clock", async () => {
  await put('small');
  for (const [lock, days] of [[forDays(1), 1], [forDays(1, 4), 4], [forDays(1, 5), 4], [forDays(7, 4), 7], [forDays(1), 7]] as const) {
    await repository.protect(lock);
    expect(await lockOf('small')).toEqual(['COMPLIANCE', days]);
  }
  const now = Date.now.bind(Date);
  const jump = jest.spyOn(Date, 'now').mockImplementation(() => now() + 31 * DAY_MS);
  await repository.protect(forDays(1, 10)).finally(() => jump.mockRestore());
  expect(await lockOf('small')).toEqual(['COMPLIANCE', 10]);
});

it('locks with optional checksums switched off', async () => {
  await put('small');
  await tools.repositories.open({ ...tools.access, clusterId: String(root.split('/')[1]), location: { ...location, checksums: false }, login: s3.login }).protect(forDays(1));
  expect(await lockOf('small')).toEqual(['COMPLIANCE', 1]);
});

it('removes and purges without delete markers, leaves what is locked, and says until when', async () => {
  await repository.check();
  for (const name of ['log/a', 'log/a-locked', 'log/b']) await repository.writeText(name, 'text');
  const protection = await repository.protect((name) => (name === 'log/a-locked' ? forDays(1)() : undefined));
  await repository.remove(['log/a', 'log/a-locked', 'never']);
  expect(await stored()).toEqual(['log/a-locked', 'log/b']);
  expect((Date.parse(String(protection?.lockedUntil)) - Date.now()) / DAY_MS).toBeCloseTo(1, 1);
  expect(await repository.purge('')).toBe(protection?.lockedUntil);
  expect(await stored()).toEqual(['log/a-locked']);
});

it('leaves no version once the locks have ended', async () => {
  for (const name of ['log/a', 'base/a']) await repository.writeText(name, 'text');
  await repository.protect(() => ({ fromWriteMs: 0, fromNowMs: 5_000 }));
  await s3.client.send(new DeleteObjectCommand({ Bucket, Key: `${root}base/a` }));
  await holdsSoon(async () => expect(await repository.remove(['log/a']).then(stored)).toEqual(['base/a', 'base/a']));
  await holdsSoon(async () => expect(await repository.purge('')).toBeUndefined());
  expect(await stored()).toEqual([]);
});

it('removes the expired objects of a short log, and locks the others', async () => {
  for (const name of ['log/a', 'log/b']) await repository.writeText(name, 'text');
  expect((await machine.run({ argv: [attached.program, 'list', 'log/b', 'unsorted'], timeoutMs: 60_000 })).stdout).toBe('log/b\n');
  const removed: string[] = [];
  const log = { settled: [], expiredAmong: () => ['log/a'], onRemoved: (name: string) => void removed.push(name) };
  await repository.protect(forDays(7), undefined, log);
  expect([removed, await stored(), await lockOf('log/b')]).toEqual([['log/a'], ['log/b'], ['COMPLIANCE', 7]]);
});

it('aborts an upload that could later count as the original of a stored log object, and no other', async () => {
  for (const name of ['log/a', 'log/b']) await s3.client.send(new CreateMultipartUploadCommand({ Bucket, Key: root + name }));
  await repository.writeText('log/a', 'text');
  await repository.protect(forDays(7), undefined, { settled: [], expiredAmong: () => [], onRemoved: () => undefined });
  const { Uploads = [] } = await s3.client.send(new ListMultipartUploadsCommand({ Bucket }));
  expect(Uploads.map(({ Key }) => Key)).toEqual([`${root}log/b`]);
});

describeLongLogs(() => ({ s3, access: tools.access }));

it.each(['GOVERNANCE', 'COMPLIANCE'] as const)('works with a default retention in mode %s', async (Mode) => {
  await s3.client.send(new PutObjectLockConfigurationCommand({ Bucket, ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled', Rule: { DefaultRetention: { Mode, Days: 1 } } } }));
  await repository.check();
  await expectIntact(await put('large'));
  expect(await lockOf('large')).toEqual([Mode, 1]);
  await repository.protect(forDays(7));
  expect(await lockOf('large')).toEqual(['COMPLIANCE', 7]);
});
