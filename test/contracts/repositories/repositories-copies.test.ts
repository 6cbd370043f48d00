// Copies between real repositories of different kinds, made by a machine. Needs root.
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import type { BackupRepositories, Machine } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory, type LocalHarness } from '../machines/machine.local-harness.js';
import { startStorage, type Storage } from './repositories.harness.js';

const timeoutMs = 400_000;
jest.setTimeout(timeoutMs);
const options = { signal: new AbortController().signal };
const asJob = { ...options, place: { name: 'backup-copy', key: 'same' } };
const storages: Record<string, Storage> = {};
let local: LocalHarness, machine: Machine, repositories: BackupRepositories;

beforeAll(async () => {
  local = await localHarness();
  machine = await local.provider.create(request([]));
  repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(machine.dataDirectory, '..', 'work') });
  await machine.run({ argv: ['sh', '-c', 'head -c 20000000 /dev/urandom > large; echo small > small'], timeoutMs });
  for (const variant of ['s3', 'local', 'borg']) storages[variant] = await startStorage(variant);
});
afterAll(async () => {
  for (const storage of Object.values(storages)) await storage.stop();
  await local.destroy();
});

/** The source has a stream and a file. The target has a newer key. */
const prepare = async (from: string, to: string) => {
  const [key, clusterId] = [await repositories.generateKey(), randomUUID()];
  const first = repositories.open({ ...storages[from].address, clusterId, key });
  const second = repositories.open({ ...storages[to].address, clusterId: randomUUID(), key: await repositories.generateKey(), keyId: 'a1' });
  for (const repository of [first, second]) await repository.check();
  const [source, target] = [await first.attach(machine), await second.attach(machine)];
  await machine.run({ argv: [source.program, 'push', 'log/small', 'small'], timeoutMs });
  return { clusterId, first, second, source, target, object: await source.put('base/large', { argv: ['cat', 'large'] }, options) };
};

it.each([
  ['s3', 'local'],
  ['local', 'borg'],
  ['borg', 's3'],
])('from %s to %s, a copy is read like its original, without that and its key', async (from, to) => {
  const { first, second, source, target, object } = await prepare(from, to);
  await target.copyFrom(source, object, asJob);
  await target.copyFrom(source, 'log/small', options);
  await target.copyFrom(source, object, asJob);
  await first.purge('');
  expect(await second.list('')).toEqual(['base/large', 'log/small']);
  await target.get(object, { argv: ['cmp', '-', 'large'] }, options);
  await machine.run({ argv: ['sh', '-c', '"$0" pull log/small pulled && cmp small pulled', target.program], timeoutMs });
});

it.each(['s3', 'borg'])('in %s, other content under an object’s name does not count as its copy', async (to) => {
  const { source, target, object } = await prepare('local', to);
  await target.put(object.name, { argv: ['cat', 'small'] }, options);
  await machine.run({ argv: [target.program, 'push', 'log/small', 'large'], timeoutMs });
  const refusal = { code: 'object-damaged', message: expect.stringContaining(storages[to].address.location.url) };
  for (const each of [object, 'log/small']) await expect(target.copyFrom(source, each, asJob)).rejects.toMatchObject(refusal);
});

it('stores nothing of an object that is missing or damaged, and names the repository at fault', async () => {
  const { clusterId, second, source, target, object } = await prepare('local', 's3');
  const [path, content] = [...(await storages['local'].raw(clusterId))].find(([name]) => name.endsWith('large'))!;
  const ofFirst = (code: string): object => ({ code, message: expect.stringContaining(storages['local'].address.location.url) });
  await storages['local'].overwrite(path, content.subarray(0, -1));
  await expect(target.copyFrom(source, object, asJob)).rejects.toMatchObject(ofFirst('object-damaged'));
  await expect(target.copyFrom(source, 'log/none', options)).rejects.toMatchObject(ofFirst('object-missing'));
  await storages['local'].overwrite(path, content);
  await storages['s3'].whileAway(() =>
    expect(target.copyFrom(source, 'log/small', asJob)).rejects.toMatchObject({ code: 'repository-unreachable', message: expect.stringContaining('s3://') }),
  );
  expect(await second.list('')).toEqual([]);
  await target.copyFrom(source, object, asJob);
  await target.get(object, { argv: ['cmp', '-', 'large'] }, options);
});
