// Servers, nodes and addresses that try to misuse a repository. Needs root.
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, request as forward, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ListObjectVersionsCommand, PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import { jest } from '@jest/globals';
import type { BackupRepository, Machine, RepositoryLocation, RepositoryLogin } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { BUCKET, startS3 } from '../../support/s3-server.js';
import { startSshd } from '../../support/sshd.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory } from '../machines/machine.local-harness.js';
import { filesIn } from './repositories.harness.js';

const timeoutMs = 400_000;
jest.setTimeout(timeoutMs);

const folder = mkdtempSync(join(tmpdir(), 'holdfast-hostile-'));
const [home, defaultFolder] = [join(folder, 'home'), join(folder, 'home/backups')];
const repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(home, 'work'), home, defaultFolder });
const stops: (() => unknown)[] = [];
let key: string, machine: Machine;

const open = (location: RepositoryLocation, login: RepositoryLogin = {}, clusterId = 'c'): BackupRepository => repositories.open({ clusterId, location, login, key });
const bucketBehind = async (listener: RequestListener, login: RepositoryLogin = { accessKeyId: 'id', secretAccessKey: 'secret' }): Promise<BackupRepository> => {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  stops.push(() => server.close().closeAllConnections());
  return open({ kind: 's3', url: `s3://${BUCKET}/holdfast`, endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }, login);
};

beforeAll(async () => {
  chmodSync(folder, 0o777);
  const local = await localHarness();
  stops.push(() => local.destroy());
  [key, machine] = await Promise.all([repositories.generateKey(), local.provider.create(request([]))]);
});
afterAll(async () => {
  for (const stop of stops) await stop();
  rmSync(folder, { recursive: true });
});

describe('Borg', () => {
  const [url, secret] = [join(folder, 'borg'), randomUUID()];
  const files = join(url, 'c/files');
  let repository: BackupRepository, program: string;
  const push = (name: string) => machine.exec({ argv: [program, 'push', name, 'secret'], timeoutMs });

  beforeAll(async () => {
    repository = open({ kind: 'borg', url });
    await repository.check();
    ({ program } = await repository.attach(machine));
    await machine.writeFile('secret', secret);
  });

  it("names the remedy for a dead machine's lock, and works after it", async () => {
    const borg = join((await machine.ensureSoftware('borg', 'any')).binDirectory, 'borg');
    const env = { BORG_HOST_ID: 'dead@1', BORG_BASE_DIR: join(folder, 'dead') };
    await machine.exec({ argv: [borg, 'with-lock', files, 'sh', '-c', 'kill -9 $PPID'], env, timeoutMs });
    const store = join(dirname(program), 'store');
    writeFileSync(store, readFileSync(store, 'utf8').replaceAll(/(lock.wait.)\d+/g, (_, setting: string) => `${setting}1`));
    expect((await push('log/a')).stderr).toMatch(/c\/files.*machine is off.*borg break-lock on the repositories in c/);
    await machine.run({ argv: [borg, 'break-lock', files], env, timeoutMs });
    expect(await push('log/a')).toMatchObject({ exitCode: 0 });
  });

  it("takes over its own machine's lock when another program has the pid, but not from a Borg that runs", async () => {
    const borg = join((await machine.ensureSoftware('borg', 'any')).binDirectory, 'borg');
    const hostId = readdirSync(join(url, 'c/hosts')).find((entry) => entry.startsWith(`${machine.id}=`))?.split('=')[1] ?? '';
    const env = { BORG_HOST_ID: hostId, BORG_BASE_DIR: join(folder, 'dead') };
    const whileHeld = await machine.exec({ argv: [borg, 'with-lock', files, program, 'push', 'log/held', 'secret'], env, timeoutMs });
    expect(whileHeld.stderr).toContain('borg break-lock');
    await machine.exec({ argv: [borg, 'with-lock', files, 'sh', '-c', 'kill -9 $PPID'], env, timeoutMs });
    await machine.run({ argv: ['sh', '-c', 'mv "$1"/* "$1/$2.1-0"', 'sh', join(files, 'lock.exclusive'), hostId], timeoutMs });
    expect(await push('log/b')).toMatchObject({ exitCode: 0 });
  });

  it('releases the lock of a removed machine once it is quiet, and of no other', async () => {
    const borg = join((await machine.ensureSoftware('borg', 'any')).binDirectory, 'borg');
    const hosts = join(url, 'c/hosts');
    const age = (path: string): unknown => execFileSync('find', [path, '-exec', 'touch', '-d', '10 minutes ago', '{}', '+']);
    const isLockedAfter = (present: string[]): Promise<boolean> => repository.releaseRemoved('c-n', present).then(() => existsSync(join(files, 'lock.exclusive')));
    expect(readdirSync(hosts)).toContainEqual(expect.stringContaining(`${machine.id}=`));
    await machine.exec({ argv: [borg, 'with-lock', files, 'sh', '-c', 'kill -9 $PPID'], env: { BORG_HOST_ID: 'dead@1', BORG_BASE_DIR: join(folder, 'dead') }, timeoutMs });
    for (const entry of ['c-n1=dead@1', 'c-n2=other@1']) writeFileSync(join(hosts, entry), '');
    age(hosts);
    expect(await isLockedAfter(['c-n2'])).toBe(true);
    age(join(files, 'data'));
    expect([await isLockedAfter(['c-n1']), await isLockedAfter(['c-n10'])]).toEqual([true, false]);
    expect(await push('log/after')).toMatchObject({ exitCode: 0 });
  });

  it('sends nothing when the unencrypted marker is offered as the repository', async () => {
    rmSync(files, { recursive: true });
    await machine.run({ argv: [program, 'list', 'log/'], timeoutMs });
    execFileSync('cp', ['-a', join(url, '.holdfast-repository'), files]);
    const { stderr } = await push('log/b');
    expect([...filesIn(url)].filter(([, bytes]) => bytes.includes(secret)).map(([path]) => path)).toEqual([]);
    expect(stderr).toContain('was replaced');
    await expect(repository.writeText('text', secret)).rejects.toThrow('was replaced');
  });
});

describe('folders', () => {
  it.each(['local', 'borg'] as const)("of kind %s are not created where the machines' user may not, or when they must exist", async (kind) => {
    const closed = join(folder, `closed-${kind}`);
    mkdirSync(closed, 0o755);
    await expect(open({ kind, url: join(closed, 'nologin') }).check()).rejects.toMatchObject({ code: 'repository-refused' });
    chmodSync(closed, 0o777);
    await expect(open({ kind, url: closed }).check({ mustExist: true })).rejects.toMatchObject({ code: 'repository-missing' });
    expect(readdirSync(closed)).toEqual([]);
  });

  it('are created in the home only for the default repository', async () => {
    const repository = open({ kind: 'local', url: defaultFolder });
    await repository.check();
    await repository.check({ mustExist: true });
    expect(statSync(join(defaultFolder, 'c')).mode & 0o777).toBe(0o700);
    renameSync(defaultFolder, `${defaultFolder}.away`);
    await expect(repository.check({ mustExist: true })).rejects.toMatchObject({ code: 'repository-missing' });
    expect(existsSync(defaultFolder)).toBe(false);
    symlinkSync(home, join(folder, 'link'));
    await expect(open({ kind: 'local', url: join(folder, 'link/recovery') }).check()).rejects.toThrow("Holdfast's home");
  });
});

describe('an answer is refused as too long', () => {
  it('when a small object expands to a large text', async () => {
    const repository = open({ kind: 'local', url: join(folder, 'bomb') });
    await repository.check();
    await repository.writeText('manifest', ' '.repeat(20_000_000));
    await expect(repository.readText('manifest')).rejects.toThrow('is longer than');
  });

  it('when a server prints without end over SSH', async () => {
    const sshd = await startSshd({ programs: { find: '#!/bin/sh\nexec yes other/0123456789\n' } });
    stops.push(() => sshd.stop());
    const repository = open({ kind: 'local', url: `ssh://guest@127.0.0.1:${sshd.port}${folder}/ssh`, hostKey: sshd.hostKey() }, { sshPrivateKey: sshd.privateKey });
    execFileSync('install', ['-d', join(folder, 'ssh/c')]);
    await expect(repository.list('log/')).rejects.toThrow('is longer than');
  });

  it.each([['pages', 3_000_000, 'names or'], ['a response', 5_000_000, 'longer than 4194304']])('when a bucket sends too much in %s', async (_, length, message) => {
    const page = `<ListBucketResult><Contents><Key>${'a'.repeat(length)}</Key></Contents><NextContinuationToken>more</NextContinuationToken></ListBucketResult>`;
    await expect((await bucketBehind((__, response) => void response.end(page))).list('')).rejects.toThrow(message);
  });
});

describe('objects are locked', () => {
  const versionOf = (name: string): string => `<Version><Key>holdfast/c/${name}</Key><VersionId>1</VersionId><ETag>e</ETag><IsLatest>true</IsLatest><LastModified>${new Date().toISOString()}</LastModified></Version>`;
  /** A bucket with a backup, a log, and endless pages of 3 MB in one folder. Returns what was locked, in order, and the error if there was one. */
  const protectBeside = async (flooded: 'base' | 'log'): Promise<string[]> => {
    const locked: string[] = [];
    const repository = await bucketBehind((request, response) => {
      const { pathname, searchParams: asked } = new URL(String(request.url), 'http://bucket');
      if (request.method === 'PUT') locked.push(pathname.replace(`/${BUCKET}/holdfast/c/`, ''));
      if (asked.has('object-lock')) return void response.end('<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>');
      if (!asked.has('versions')) return void request.resume().on('end', () => response.end('<Retention></Retention>'));
      const page = Number(asked.get('key-marker')) || 0;
      const [part, first] = asked.get('prefix') === 'holdfast/c/base/' ? ['base', 'base/b/data'] : ['log', 'log/a'];
      const version = versionOf(page === 0 ? first : `${part}/f${1000 + page}${'0'.repeat(3_000_000)}`);
      const next = `<IsTruncated>${part === flooded}</IsTruncated><NextKeyMarker>${page + 1}</NextKeyMarker>`;
      response.end(`<ListVersionsResult>${next}${version}</ListVersionsResult>`);
    });
    const lockOf = (name: string) => (name.includes('/f') ? undefined : { fromWriteMs: 86_400_000, fromNowMs: 0 });
    await repository.protect(lockOf, async ({ lockedUntil }) => void locked.push(`until ${lockedUntil}`)).catch((error: unknown) => locked.push(String(error)));
    return locked;
  };

  it('in a call that ends although the listing of the log does not, the backups first', async () => {
    expect(await protectBeside('log')).toEqual(['base/b/data', 'log/a']);
  });

  it('as far as they are listed when the listing of the backups has no end', async () => {
    expect(await protectBeside('base')).toEqual(['base/b/data', 'log/a', expect.stringMatching(/^until \d{4}-/), expect.stringContaining('is longer than')]);
  });
});

it('purges a bucket whose listing is longer than what is kept in memory', async () => {
  // 120 MB of names, as a million would have.
  const left = new Set(Array.from({ length: 40 }, (_, at) => `log/${10 + at}-`));
  const server = createServer({ maxHeaderSize: 2 ** 22 }, (request, response) => {
    const { pathname, searchParams: asked } = new URL(String(request.url), 'http://bucket');
    if (request.method === 'DELETE') left.delete(String(/log\/\d+-/.exec(pathname)));
    const after = asked.get('continuation-token') ?? '';
    const name = asked.has('list-type') && asked.get('prefix') === 'holdfast/c/log/' ? [...left].find((each) => each > after) : undefined;
    const page = name && `<Contents><Key>holdfast/c/${name}${'0'.repeat(3_000_000)}</Key></Contents><NextContinuationToken>${name}</NextContinuationToken>`;
    response.end(`<ListBucketResult>${page ?? ''}</ListBucketResult>`);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  stops.push(() => server.close().closeAllConnections());
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await open({ kind: 's3', url: `s3://${BUCKET}/holdfast`, endpoint }, { accessKeyId: 'id', secretAccessKey: 'secret' }).purge('');
  expect([...left]).toEqual([]);
});

it('purges a versioned bucket, and leaves the versions only if the login may not delete them', async () => {
  const s3 = await startS3();
  stops.push(() => s3.stop());
  await s3.client.send(new PutBucketVersioningCommand({ Bucket: BUCKET, VersioningConfiguration: { Status: 'Enabled' } }));
  const versions = async (): Promise<unknown[]> => (await s3.client.send(new ListObjectVersionsCommand({ Bucket: BUCKET }))).Versions ?? [];
  // Stands for a policy, which MinIO takes only through its own administration client.
  const restricted = await bucketBehind(({ url = '', method, headers }, response) => {
    if (url.includes('versionId=')) response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>');
    else forward(`${s3.location.endpoint}${url}`, { method, headers }, (answer) => answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers))).end();
  }, s3.login);
  const unrestricted = open(s3.location, s3.login);
  await unrestricted.writeText('log', 'expired');
  await unrestricted.remove(['log']);
  expect(await versions()).toEqual([]);
  await unrestricted.writeText('log/text', 'kept');
  await restricted.purge('');
  expect(await versions()).toHaveLength(1);
  await unrestricted.purge('');
  expect(await versions()).toEqual([]);
});
