// HOLDFAST_TEST_REPOSITORY chooses one of local, local-ssh, borg, borg-ssh, s3 (MinIO) and s3-garage.
import { execFileSync } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { getPriority } from 'node:os';
import { dirname, join } from 'node:path';
import { jest } from '@jest/globals';
import type { AttachedRepository, BackupRepositories, BackupRepository, CommandResult, Machine, PipedCommand, RepositoryAccess, StoredObject } from '@holdfast/domain';
import { argumentsOf, processIds, readProc, sendSignal } from '@holdfast/infra/processes';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { pageOf } from '../../support/generated-archive.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory, type LocalHarness } from '../machines/machine.local-harness.js';
import { brokenDownloads } from './repositories.broken-downloads.js';
import { filesIn, startStorage, type StorageOnDisk } from './repositories.harness.js';

const variant = process.env['HOLDFAST_TEST_REPOSITORY'] ?? 'local';
const isBorg = variant.startsWith('borg');
const isBucket = variant.startsWith('s3');
const timeoutMs = 400_000;
jest.setTimeout(timeoutMs);

const MARKER = 'plaintext-marker';
/** Incompressible, so that the marker would show through compression alone. */
const content = (bytes: number): Buffer => Buffer.concat([randomBytes(bytes / 2), Buffer.from(MARKER), randomBytes(bytes / 2)]);
/** `large` is more than one part of an S3 upload. */
const FILES = { one: content(300_000), two: content(300_000), large: content(30_000_000) };
const options = { signal: new AbortController().signal };

let storage: StorageOnDisk, local: LocalHarness, machine: Machine, workDirectory: string, repositories: BackupRepositories;
let access: RepositoryAccess, repository: BackupRepository, attached: AttachedRepository;

const sh = (script: string): PipedCommand => ({ argv: ['sh', '-c', script] });
const put = (name: string, script: string): Promise<StoredObject> => attached.put(name, sh(script), options);
const expectContent = (object: StoredObject, file: string): Promise<void> => attached.get(object, { argv: ['cmp', '-', file] }, options);
const program = (...args: string[]): Promise<CommandResult> => machine.exec({ argv: [attached.program, ...args], timeoutMs });
const expectExit = async (exitCode: number, ...args: string[]): Promise<void> => expect(await program(...args)).toEqual({ exitCode, stdout: '', stderr: exitCode === 0 ? '' : expect.stringMatching(/\w/) });
const expectFailure = (call: Promise<unknown>, code: string): Promise<void> => expect(call.catch((problem: Error & { code?: string }) => `${problem.code} ${problem.message}`)).resolves.toEqual(expect.stringMatching(`^${code} `));
const transferProcesses = (): number[] => processIds().filter((pid) => readProc(pid, 'environ').includes(`HOLDFAST_TRANSFER=${dirname(attached.program)} `));
const named = (pattern: RegExp): number[] => transferProcesses().filter((pid) => pattern.test(readProc(pid, 'comm').trim()));

/** A transfer that has sent a file, and waits for `finish` to send another. */
const pausedPut = async (name: string, file = 'large') => {
  const [flag, abort] = [randomUUID(), new AbortController()];
  let doneBytes = 0;
  const producer = sh(`cat ${file}; : > ${flag}.sent; until [ -e ${flag} ]; do sleep 0.1; done; cat two`);
  const outcome = attached.put(name, producer, { signal: abort.signal, onProgress: (progress) => void ({ doneBytes } = progress) }).then(() => 'stored', () => 'failed');
  await holdsSoon(async () => expect(await machine.fileExists(`${flag}.sent`)).toBe(true), 120_000);
  return { outcome, abort, doneBytes: () => doneBytes, finish: () => machine.writeFile(flag, '') };
};

const newCluster = async (): Promise<void> => {
  access = { ...storage.address, clusterId: randomUUID(), key: await repositories.generateKey() };
  repository = repositories.open(access);
  await repository.check();
  attached = await repository.attach(machine);
};

beforeAll(async () => {
  [storage, local] = await Promise.all([startStorage(variant), localHarness()]);
  machine = await local.provider.create(request([]));
  workDirectory = join(machine.dataDirectory, '..', 'control plane');
  repositories = createBackupRepositories({ toolsDirectory, workDirectory });
  for (const [name, bytes] of Object.entries(FILES)) await machine.writeFile(name, bytes);
  await newCluster();
});
afterAll(async () => {
  await local.destroy();
  await storage.stop();
});

it('stores, replaces, lists and removes streams and texts', async () => {
  expect(await repository.list('')).toEqual([]);
  const first = await put('base/1/data', 'true');
  await expectContent(first, '/dev/null');
  const object = await attached.put('base/1/data', { ...sh('cat "../$FILE"'), env: { FILE: 'large' }, cwd: join(machine.dataDirectory, 'repositories') }, options);
  expect([first.bytes, object.bytes]).toEqual([0, FILES.large.length]);
  expect(object.storedBytes / object.bytes).toBeCloseTo(1);
  await expectContent(object, 'large');
  await expectFailure(expectContent(first, 'large'), 'object-damaged');
  for (const text of ['earlier', 'läter\n']) await repository.writeText('base/10', text);
  expect(await repository.readText('base/10')).toBe('läter\n');
  expect(await repository.list('base/1')).toEqual(['base/1/data', 'base/10']);
  await repository.remove(['base/1/data', 'never/there']);
  expect(await repository.list('')).toEqual(['base/10']);
  await expectFailure(expectContent(object, 'large'), 'object-missing');
  await expectFailure(repository.readText('nothing'), 'object-missing');
});

it('pushes, pulls and lists for scripts, and never replaces a file', async () => {
  await expectExit(4, 'pull', 'log/a', 'pulled');
  await expectExit(0, 'push', 'log/a', 'one');
  await expectExit(0, 'push', 'log/a', 'one');
  await expectExit(3, 'push', 'log/a', 'two');
  await expectExit(0, 'push', 'log/b', 'two');
  await expectExit(1, 'push', 'log/c', 'no-file');
  await expectExit(1, 'push', '../outside', 'one');
  await expectExit(1, 'pull', 'log/a', 'no-folder/pulled');
  await expectExit(0, 'pull', 'log/a', 'pulled');
  await machine.run({ argv: ['cmp', 'one', 'pulled'], timeoutMs });
  expect([(await program('list', 'log/')).stdout, (await program('list', 'log/b')).stdout]).toEqual(['log/a\nlog/b\n', 'log/b\n']);
  await expectExit(0, 'list', 'nothing/');
});

it('lists a page at a time, without the skipped ranges', async () => {
  // More than a bucket's first request between two ranges returns. Borg takes a second for each.
  const names = Array.from({ length: isBorg ? 6 : 60 }, (_, at) => `paged/${String(at).padStart(3, '0')}`);
  await machine.writeFile('small', 'x');
  for (let at = 0; at < names.length; at += 6) await Promise.all(names.slice(at, at + 6).map((name) => expectExit(0, 'push', name, 'small')));
  const requests = [
    { skip: [], limit: 2 },
    { skip: [], limit: 1000, after: names[1] },
    { skip: [{ from: 'paged/001', to: 'paged/003' }, { from: 'paged/002', to: 'paged/004' }], limit: 3 },
    { skip: [{ from: 'paged/002', to: 'paged/058' }], limit: 1000 },
    { skip: [{ from: 'paged/057', to: 'paged/059' }], limit: 1000, after: names[0] },
    { skip: [{ from: 'paged/', to: 'paged/~' }], limit: 1 },
  ];
  for (const request of requests) expect(await attached.listPage('paged/', request)).toEqual(pageOf(names, 'paged/', request));
  expect(await repository.listPage('nothing/', { skip: [], limit: 5 })).toEqual([]);
  await repository.remove(names);
});

it('reports a failed producer or consumer, and keeps the earlier object', async () => {
  const object = await put('kept', 'cat one');
  await expect(put('kept', 'cat large; echo broken >&2; exit 7')).rejects.toMatchObject({ name: 'CommandFailed', exitCode: 7, outputTail: 'broken' });
  await expect(put('kept', 'echo little; kill -9 $$')).rejects.toMatchObject({ name: 'CommandFailed', exitCode: 137 });
  await expect(attached.get(object, sh('cat > /dev/full'), options)).rejects.toMatchObject({ name: 'CommandFailed', outputTail: expect.stringContaining('No space left') });
  await expectContent(object, 'one');
});

it('takes logs during a long transfer, which has low priority, reports progress and shows no secret', async () => {
  const transfer = await pausedPut('long/data', 'one');
  await expectExit(0, 'push', 'long/log', 'one');
  expect(await repository.list('long/')).toEqual(['long/log']);
  await holdsSoon(async () => expect(transfer.doneBytes()).toBe(FILES.one.length));
  expect(new Set(named(/^(sh|zstd|age|rclone|python3)$/).map((pid) => getPriority(pid)))).toEqual(new Set([Math.min(19, getPriority() + 10)]));
  const visible = transferProcesses().map((pid) => argumentsOf(pid).join(' ') + readProc(pid, 'environ')).join();
  for (const secret of [access.key, access.login.secretAccessKey ?? 'PRIVATE KEY']) expect(visible).not.toContain(secret);
  await transfer.finish();
  expect(await transfer.outcome).toBe('stored');
});

it('stores nothing when a part of a transfer is killed, and purges the remains', async () => {
  const weigh = async () => {
    const raw = await storage.raw(access.clusterId);
    return isBorg ? [...raw.values()].reduce((sum, bytes) => sum + bytes.length, 0) / FILES.large.length : raw.size;
  };
  const before = await weigh();
  for (const victim of [/^sh$/, /^pv$/, /^bash$/, ...(isBorg ? [/^cat$/, /^python3$/] : [/^zstd$/, /^age$/, isBucket ? /^rclone$/ : /^(cat|ssh)$/])]) {
    const transfer = await pausedPut('killed/data');
    expect(named(victim).map((pid) => sendSignal(pid, 'SIGKILL'))).toContain(true);
    await transfer.finish();
    expect([victim, await transfer.outcome]).toEqual([victim, 'failed']);
    await holdsSoon(async () => expect(transferProcesses().map(argumentsOf)).toEqual([]));
  }
  const cancelled = await pausedPut('killed/data');
  cancelled.abort.abort();
  expect(await cancelled.outcome).toBe('failed');
  expect(await repository.list('killed/')).toEqual([]);
  await repository.purge('killed/');
  expect(await weigh()).toBeLessThan(before + 0.1);
});

if (!isBorg) it('removes what a killed transfer has left, and spares the objects beside it', async () => {
  await put('mixed/whole', 'cat one');
  const paths = async (): Promise<string[]> => [...(await storage.raw(access.clusterId)).keys()];
  const [before, transfer] = [await paths(), await pausedPut('mixed/killed')];
  await holdsSoon(async () => expect(await paths()).not.toEqual(before));
  // Stopped first, so that none cleans up after another.
  for (const signal of ['SIGSTOP', 'SIGKILL'] as const) for (const pid of transferProcesses()) sendSignal(pid, signal);
  expect(await transfer.outcome).toBe('failed');
  await repository.removeUnfinished('mixed/');
  expect(await paths()).toEqual(before);
});

it('ends an earlier transfer of the same name', async () => {
  const earlier = await pausedPut('again', 'one');
  const object = await put('again', 'cat two');
  expect(await earlier.outcome).toBe('failed');
  await expectContent(object, 'two');
});

it.each(['put', 'push'])('stores no plaintext of a %s, and refuses it when truncated, changed or swapped', async (way) => {
  const store = async (file: string) => {
    const [name, before] = [`${way}/${file}`, await storage.raw(access.clusterId)];
    await machine.writeFile('fresh', content(300_000));
    const object = way === 'put' ? await put(name, 'cat fresh') : await expectExit(0, 'push', name, 'fresh');
    const [path = '', bytes = Buffer.alloc(0)] = [...(await storage.raw(access.clusterId))].find(([each, { length }]) => !before.has(each) && length > 300_000) ?? [];
    return { name, object, path, bytes };
  };
  const { name, object, path, bytes } = await store('victim');
  const other = await store('other');
  for (const stored of (await storage.raw(access.clusterId)).values()) expect(stored.includes(MARKER)).toBe(false);
  const flipped = Buffer.from(bytes);
  flipped.writeUInt8(bytes.readUInt8(290_000) ^ 1, 290_000);
  for (const damaged of [bytes.subarray(0, 200_000), Buffer.alloc(0), flipped, other.bytes]) {
    await storage.overwrite(path, damaged);
    // The consumer succeeds without reading to the damage.
    if (object) await expectFailure(attached.get(object, sh('true'), options), 'object-damaged');
    else expect(await program('pull', name, 'damaged')).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('object-damaged') });
  }
  expect(readdirSync(machine.dataDirectory).filter((file) => file.startsWith('damaged'))).toEqual([]);
  await storage.overwrite(path, bytes);
});

it('lets standard tools read an object with the key, and nobody with another key', async () => {
  await put('download', 'cat one');
  await repository.writeText('text', 'secret');
  await expectFailure(repositories.open({ ...access, key: await repositories.generateKey() }).readText('text'), 'object-damaged');
  await machine.writeFile('backup.key', access.key);
  // Stands for the user's own SSH configuration.
  if (variant.endsWith('-ssh')) await machine.writeFile('ssh', `#!/bin/sh\ncd ${dirname(attached.program)} && exec ${(await machine.ensureSoftware('ssh', 'any')).binDirectory}/ssh -F ssh_config "$@"`, { mode: 0o755 });
  const PATH = `${machine.dataDirectory}:${(await machine.ensureSoftware(isBorg ? 'borg' : 'age', 'any')).binDirectory}:/usr/bin:/bin`;
  await machine.run({ ...sh(`${await repository.downloadCommand('download')} | cmp - one`), env: { PATH }, timeoutMs });
});

it('tells a wrong login or address from an empty repository', async () => {
  for (const [change, code] of storage.wrong) {
    const wrong = repositories.open({ ...access, ...change });
    await expectFailure(wrong.list(''), code);
    attached = await wrong.attach(machine);
    await expectFailure(put('wrong', 'cat one'), code);
    await expectExit(1, 'pull', 'nothing', 'pulled');
    await wrong.detach(machine);
  }
  attached = await repository.attach(machine);
});

it('fails while the repository is away, and works when it is back', async () => {
  await storage.whileAway(async () => {
    for (const call of [() => repository.list(''), () => repository.purge(''), () => repository.remove(['away'])]) {
      await expectFailure(call(), isBucket ? 'repository-unreachable' : 'repository-missing');
    }
    for (const action of ['push', 'pull', 'list']) await expectExit(1, action, 'away', 'one');
  });
  await expectExit(0, 'push', 'away', 'one');
});

if (isBucket || variant.endsWith('-ssh')) brokenDownloads(() => ({ repositories, access, machine, attached }), isBorg);

// Garage's folder is not on the disk that can be made full.
if (variant !== 's3-garage') it('reports a full repository, and works when there is room again', async () => {
  // MinIO may reset the connection of a large upload before its answer is read; that is reported as unreachable.
  const full = '(repository-full|repository-unreachable .* failed to upload chunk .*(reset by peer|broken pipe|closed network connection))';
  await storage.whileFull(() => expectFailure(put('full', 'head -c 8M /dev/urandom'), full));
  expect(await repository.list('full')).toEqual([]);
  await holdsSoon(async () => expectContent(await put('full', 'cat one'), 'one'));
});

// Borg needs room for its cache.
if (!isBorg) it('archives a log while the disk of the machine is full', async () => {
  await repository.detach(machine);
  await machine.removePath('repositories');
  const folder = join(machine.dataDirectory, 'repositories');
  execFileSync('mount', ['--mkdir', '-t', 'tmpfs', '-o', 'size=1m', 'holdfast-test', folder]);
  try {
    await repository.attach(machine);
    expect((await machine.exec({ ...sh('cat large > repositories/filler'), timeoutMs })).stderr).toContain('No space left');
    await expectExit(0, 'push', 'from-full-disk', 'one');
  } finally {
    execFileSync('umount', [folder]);
    await machine.removePath('repositories');
    await repository.attach(machine);
  }
});

it('leaves no transfer, key or object after detach and purge, and spares other clusters', async () => {
  const neighbour = repository;
  await neighbour.writeText('spared', 'spared');
  await newCluster();
  await expectExit(0, 'push', 'log/a', 'one');
  const transfer = await pausedPut('base/b-1/data');
  for (let round = 0; round < 2; round += 1) {
    await repository.detach(machine);
    await repository.purge('');
  }
  expect([await transfer.outcome, transferProcesses(), await repository.list('')]).toEqual(['failed', [], []]);
  expect([...(await storage.raw(access.clusterId)).keys()]).toEqual([]);
  expect([...filesIn(machine.dataDirectory), ...filesIn(workDirectory)].filter(([, bytes]) => bytes.includes(access.key))).toEqual([]);
  expect(await neighbour.readText('spared')).toBe('spared');
});

it('spares a repository that lies inside the purged one', async () => {
  await newCluster();
  const inner = repositories.open({ ...access, clusterId: randomUUID(), location: { ...access.location, url: `${access.location.url}/${access.clusterId}` } });
  await inner.check();
  for (const each of [repository, inner]) await each.writeText('base/b-1/manifest.json', 'text');
  await repository.purge('');
  expect([await repository.list('base/'), await inner.readText('base/b-1/manifest.json')]).toEqual([[], 'text']);
});
