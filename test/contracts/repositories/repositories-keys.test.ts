// A repository whose key is replaced, with the real age and Borg. Needs root.
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import { allKeysOf, type BackupRepositories, type Machine, type RepositoryAccess } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory, type LocalHarness } from '../machines/machine.local-harness.js';
import { startStorage, type Storage } from './repositories.harness.js';

const timeoutMs = 400_000;
jest.setTimeout(timeoutMs);
const options = { signal: new AbortController().signal };
let local: LocalHarness, machine: Machine, repositories: BackupRepositories;

beforeAll(async () => {
  local = await localHarness();
  machine = await local.provider.create(request([]));
  repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(machine.dataDirectory, '..', 'work') });
  for (const file of ['old', 'new']) await machine.writeFile(file, `${file} content`);
});
afterAll(() => local.destroy());

describe.each(['local', 's3', 'borg'])('%s', (variant) => {
  let storage: Storage;
  beforeAll(async () => void (storage = await startStorage(variant)));
  afterAll(() => storage.stop());
  const isBorg = variant === 'borg';

  it('reads what both keys have written, hides the new from the former key, and goes on without that', async () => {
    const first: RepositoryAccess = { ...storage.address, clusterId: randomUUID(), key: await repositories.generateKey() };
    const second: RepositoryAccess = { ...first, key: await repositories.generateKey(), keyId: 'a1', formerKeys: [{ id: 'first', key: first.key }] };
    const [before, after] = [repositories.open(first), repositories.open(second)];
    await before.check();
    let attached = await before.attach(machine);
    const exitOf = async (...args: string[]): Promise<number> => (await machine.exec({ argv: [attached.program, ...args], timeoutMs })).exitCode;
    const write = async (file: string) => {
      expect(await exitOf('push', `log/${file}`, file)).toBe(0);
      return attached.put(`base/${file}`, { argv: ['cat', file] }, options);
    };
    const old = await write('old');

    await after.check({ mustExist: true });
    attached = await after.attach(machine);
    // What a late call with the former key would leave.
    await machine.writeFile(join(attached.program, '..', 'key'), first.key);
    await after.attach(machine);
    const objects = { old, new: await write('new') };
    expect([await exitOf('push', 'log/old', 'old'), await exitOf('push', 'log/old', 'new')]).toEqual([0, 3]);
    expect(await after.list('')).toEqual(['base/new', 'base/old', 'log/new', 'log/old']);
    expect(await exitOf('pull-all', 'log/', 'old', 'old.pulled', 'new', 'new.pulled')).toBe(0);
    const lines = allKeysOf(second).map(({ key }) => `${key}\n`);
    await machine.writeFile('backup.key', lines.join(''));
    const env = { PATH: `${(await machine.ensureSoftware(isBorg ? 'borg' : 'age', 'any')).binDirectory}:/usr/bin:/bin` };
    for (const [file, object] of Object.entries(objects)) {
      await attached.get(object, { argv: ['cmp', '-', file] }, options);
      const script = `cmp ${file} ${file}.pulled && ${await after.downloadCommand(object.name)} | cmp - ${file}`;
      await machine.run({ argv: ['sh', '-c', script], env, timeoutMs });
    }

    // For Borg, the former key is tried as the passphrase of the new repositories.
    attached = await repositories.open({ ...first, keyId: 'a1' }).attach(machine);
    await expect(attached.get(objects.new, { argv: ['cat'] }, options)).rejects.toMatchObject({ code: 'object-damaged' });
    expect(await exitOf('pull', 'log/new', 'stolen')).toBe(1);

    await after.remove(['base/old']);
    await after.dropKey('first');
    const rest = repositories.open({ ...second, formerKeys: [] });
    attached = await rest.attach(machine);
    // As an archiver does with a timeline's history when it starts.
    expect([await exitOf('push', 'log/old', 'old'), await exitOf('pull', 'log/new', 'again')]).toEqual([0, 0]);
    expect(await rest.list('base/')).toEqual(['base/new']);
    await rest.purge('');
    expect([...(await storage.raw(first.clusterId)).keys()]).toEqual([]);
  });

  it('is read and purged if it was retired before the rotation', async () => {
    const first: RepositoryAccess = { ...storage.address, clusterId: randomUUID(), key: await repositories.generateKey() };
    await repositories.open(first).check();
    await repositories.open(first).writeText('base/text', 'text');
    const retired = repositories.open({ ...first, key: await repositories.generateKey(), keyId: 'a1', formerKeys: [{ id: 'first', key: first.key }] });
    expect([await retired.list(''), await retired.readText('base/text')]).toEqual([['base/text'], 'text']);
    await retired.purge('');
    expect([...(await storage.raw(first.clusterId)).keys()]).toEqual([]);
  });
});
