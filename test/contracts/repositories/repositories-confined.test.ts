// What the login of a confined node can do, on MinIO and on a real sshd. Needs root.
import { execFile, execFileSync } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { DeleteObjectCommand, GetObjectCommand, PutObjectCommand, ListObjectsV2Command, PutBucketVersioningCommand, S3Client } from '@aws-sdk/client-s3';
import { jest } from '@jest/globals';
import type { AttachedRepository, BackupRepositories, BackupRepository, CommandResult, Machine, RepositoryLocation, RepositoryLogin } from '@holdfast/domain';
import { SecretNotFound } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { findSoftware } from '@holdfast/infra/toolchain';
import { DataBuckets, dataBucketReference } from '../../../activities/src/lib/peers/data-buckets.js';
import { condaProgram } from '../../support/conda-programs.js';
import { BUCKET, LOCKED_BUCKET, lockedBucket, startS3, type S3Server } from '../../support/s3-server.js';
import { startSshd, type Sshd } from '../../support/sshd.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory, type LocalHarness } from '../machines/machine.local-harness.js';
import { filesIn } from './repositories.harness.js';

const timeoutMs = 400_000;
jest.setTimeout(timeoutMs);
const options = { signal: new AbortController().signal };
const scratch = mkdtempSync(join(tmpdir(), 'holdfast-confined-'));
let local: LocalHarness, machine: Machine, repositories: BackupRepositories, key: string;

const open = (clusterId: string, location: RepositoryLocation, login: RepositoryLogin): BackupRepository =>
  repositories.open({ clusterId, location, login, key });

/** Does all that a node does, and expects that it was not given the secret. */
const useAsNode = async (repository: BackupRepository, secret = ''): Promise<AttachedRepository> => {
  await repository.check();
  const attached = await repository.attach(machine);
  const program = (...args: string[]): Promise<CommandResult> => machine.exec({ argv: [attached.program, ...args], timeoutMs });
  await attached.get(await attached.put('base/b/data', { argv: ['cat', 'large'] }, options), { argv: ['cmp', '-', 'large'] }, options);
  const calls = ['push-all log/ a small', 'push log/a small', 'push log/a large', 'pull-all log/ a pulled', 'pull log/none none', 'list log/'];
  const results: CommandResult[] = [];
  for (const call of calls) results.push(await program(...call.split(' ')));
  expect(results).toMatchObject([{ exitCode: 0 }, { exitCode: 0 }, { exitCode: 3 }, { exitCode: 0 }, { exitCode: 4 }, { stdout: 'log/a\n' }]);
  expect([...filesIn(dirname(attached.program))].flatMap(([path, bytes]) => (bytes.includes(secret.trim()) ? path : []))).toEqual([]);
  expect(await repository.list('')).toEqual(['base/b/data', 'log/a']);
  return attached;
};

beforeAll(async () => {
  local = await localHarness();
  machine = await local.provider.create(request([]));
  repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(machine.dataDirectory, '..', 'work') });
  key = await repositories.generateKey();
  await machine.writeFile('small', 'small');
  // More than one part of an upload.
  await machine.writeFile('large', randomBytes(18_000_000));
});
afterAll(async () => {
  await local.destroy();
  rmSync(scratch, { recursive: true });
});

it('a shared folder cannot confine nodes', () => {
  expect(() => open('c', { kind: 'local', url: '/mnt/backups' }, { confineNodes: true })).toThrow('cannot be confined in a shared folder');
});

describe('a bucket', () => {
  const manual = readFileSync(new URL('../../../docs/how-to/set-up-a-repository.md', import.meta.url), 'utf8');
  const [ownPolicy = '', , nodePolicy = ''] = [...manual.matchAll(/```json\n(.*?)```/gs)].map(([, json]) => json);
  let s3: S3Server, user: { accessKeyId: string; secretAccessKey: string };

  const mc = async (login: string, ...args: string[]): Promise<unknown> => {
    const env = { HOME: scratch, PATH: '/usr/bin:/bin', MC_UPDATE: 'off', MC_HOST_here: String(s3.location.endpoint).replace('//', () => `//${login}@`) };
    return promisify(execFile)(await condaProgram('mc', 'minio-client'), ['--quiet', ...args], { env });
  };
  const userWith = async (policy: string): Promise<typeof user> => {
    const [name, secret, admin] = [randomUUID(), randomUUID(), `${s3.login.accessKeyId}:${s3.login.secretAccessKey}`];
    writeFileSync(join(scratch, 'policy.json'), policy.replaceAll('BUCKET', BUCKET).replaceAll('PREFIX', 'holdfast').replaceAll('CLUSTER-ID', 'cl-own'));
    await mc(admin, 'admin', 'policy', 'create', 'here', name, join(scratch, 'policy.json'));
    await mc(admin, 'admin', 'user', 'add', 'here', name, secret);
    await mc(admin, 'admin', 'policy', 'attach', 'here', name, '--user', name);
    return { accessKeyId: name, secretAccessKey: secret };
  };
  const withNodeKey = async (policy: string): Promise<BackupRepository> => {
    const { accessKeyId: nodeAccessKeyId, secretAccessKey: nodeSecretAccessKey } = await userWith(policy);
    return open(`cl-own-${randomUUID()}`, s3.location, { ...user, nodeAccessKeyId, nodeSecretAccessKey });
  };

  beforeAll(async () => {
    s3 = await startS3();
    user = await userWith(ownPolicy);
  });
  afterAll(() => s3.stop());

  it('is refused without versions, and on Amazon without a key for the nodes', async () => {
    await expect(open('c', s3.location, { ...user, confineNodes: true }).check()).rejects.toThrow('keeps no versions');
    expect((await s3.client.send(new ListObjectsV2Command({ Bucket: BUCKET }))).KeyCount).toBe(0);
    await expect(open('c', { kind: 's3', url: 's3://bucket' }, { ...user, confineNodes: true }).attach(machine)).rejects.toThrow('--node-key');
    await s3.client.send(new PutBucketVersioningCommand({ Bucket: BUCKET, VersioningConfiguration: { Status: 'Enabled' } }));
  });

  it.each(['versions', 'object lock'])('with %s gives nodes a session that reaches no other cluster, deletes nothing and makes no key', async (kind) => {
    const [Bucket, location, login] = kind === 'versions' ? [BUCKET, s3.location, user] : [LOCKED_BUCKET, await lockedBucket(s3), s3.login];
    await open('cl-one2', location, login).writeText('base/text', 'text');
    const repository = open('cl-one', location, { ...login, confineNodes: true });
    const { program } = await useAsNode(repository, login.secretAccessKey);
    const held = (name: string): string => new RegExp(`^${name} = (.*)`, 'm').exec(readFileSync(join(dirname(program), 'rclone.conf'), 'utf8'))?.[1] ?? '';
    const credentials = { accessKeyId: held('access_key_id'), secretAccessKey: held('secret_access_key'), sessionToken: held('session_token') };
    const node = new S3Client({ endpoint: String(location.endpoint), region: 'us-east-1', forcePathStyle: true, credentials });
    const denied = { name: 'AccessDenied' };
    await expect(node.send(new GetObjectCommand({ Bucket, Key: 'holdfast/cl-one2/base/text' }))).rejects.toMatchObject(denied);
    await expect(node.send(new DeleteObjectCommand({ Bucket, Key: 'holdfast/cl-one/log/a' }))).rejects.toMatchObject(denied);
    await expect(node.send(new PutObjectCommand({ Bucket, Key: 'holdfast/cl-one/base/replaced-keys/first', Body: 'mark' }))).rejects.toMatchObject(denied);
    node.destroy();
    const session = `${credentials.accessKeyId}:${credentials.secretAccessKey}:${credentials.sessionToken}`;
    await mc(session, 'ls', `here/${Bucket}/holdfast/cl-one/log/`);
    await expect(mc(session, 'admin', 'user', 'svcacct', 'add', 'here', String(login.accessKeyId))).rejects.toThrow(/Access Denied/);
    expect((await repository.protect(() => undefined))?.uncovered ?? 0).toBe(0);
    await repository.purge('');
  });

  it("takes a key with the manual's policy for nodes", async () => void (await useAsNode(await withNodeKey(nodePolicy), user.secretAccessKey)));

  it.each([
    ['"s3:PutObject"', '"s3:PutObject", "s3:DeleteObject"', /may (destroy versions|delete backups)/],
    ['BUCKET/PREFIX/CLUSTER-ID-*', 'BUCKET/PREFIX/cl-*', /may read other clusters/],
    ['"PREFIX/CLUSTER-ID-*"', '"PREFIX/*"', /may list other clusters/],
    ['"s3:PutObject", ', '', /Storing with the nodes' login/],
  ])('refuses a key whose policy has, instead of %s, %s', async (right, other, cause) => {
    await expect((await withNodeKey(nodePolicy.replace(right, other))).check()).rejects.toThrow(cause);
  });

  it("gives a copy no key that reaches its source's data, if the project requires that", async () => {
    const adopt = async ({ accessKeyId: bucketKeyId, secretAccessKey }: RepositoryLogin, policies: object): Promise<unknown> => {
      const input = { bucket: s3.location.url, bucketEndpoint: s3.location.endpoint, bucketKeyId, source: { clusterId: 'source' } };
      const stored = new Map([[dataBucketReference('source'), JSON.stringify({ location: { ...s3.location, url: `s3://${BUCKET}/data` }, login: s3.login })]]);
      const find = (reference: string): unknown => (reference.endsWith('bucketSecret') ? secretAccessKey : stored.get(reference));
      const get = async (reference: string): Promise<unknown> => find(reference) ?? Promise.reject(new SecretNotFound(reference));
      const clusters = { ledger: { accepted: async () => ({ input }) }, secrets: { get, put: async (name: string, value: string) => stored.set(name, value) } };
      const store = { readState: async () => ({ state: { policies } }), now: async () => new Date() };
      await new DataBuckets(clusters as never, { repositories }, store as never).adopt({} as never, {
        cluster: { id: 'copy', engine: 'clickhouse-s3' } as never,
      });
      return stored.has(dataBucketReference('copy'));
    };
    const policies = { 'require-confined-nodes': {} };
    const listing = '"Resource": "arn:aws:s3:::BUCKET", "Condition": { "StringLike": { "s3:prefix": "PREFIX/*" } }';
    const own = await userWith(ownPolicy.replace(', "s3:ListBucketMultipartUploads"], "Resource": "arn:aws:s3:::BUCKET"', `], ${listing}`));
    await expect(adopt(s3.login, policies)).rejects.toThrow("reaches the source's data");
    expect([await adopt(s3.login, {}), await adopt(own, policies)]).toEqual([true, true]);
  });
});

describe('a server over SSH', () => {
  const home = join(scratch, 'home');
  const keysFile = join(home, '.ssh', 'authorized_keys');
  let sshd: Sshd, ownKeys: string;
  const locationOf = (kind: 'local' | 'borg', path: string): RepositoryLocation => ({
    kind,
    url: `ssh://keeper@127.0.0.1:${sshd.port}${path}`,
    hostKey: sshd.hostKey(),
  });
  const inFolderOf = async ({ program }: AttachedRepository, script: string): Promise<CommandResult> =>
    machine.exec({ argv: ['bash', '-c', `cd "$0" && . ./settings && ${script}`, dirname(program)], timeoutMs });

  beforeAll(async () => {
    // A copy: the tools may lie below /var/lib, which this server does not see.
    execFileSync('cp', ['-a', join((await findSoftware('borg', 'any', toolsDirectory)).binDirectory, '..'), join(scratch, 'borg')]);
    sshd = await startSshd({
      programs: { borg: `#!/bin/sh\nexec ${scratch}/borg/bin/borg "$@"\n` },
      accounts: `keeper:*:4712:4712::${home}:/bin/sh\n`,
      configuration: ['Match User keeper', 'AuthorizedKeysFile .ssh/authorized_keys'],
    });
    const publicOf = (privateKey: string): string => {
      writeFileSync(join(scratch, 'key'), privateKey, { mode: 0o600 });
      return execFileSync('ssh-keygen', ['-yf', join(scratch, 'key')], { encoding: 'utf8' });
    };
    ownKeys = publicOf(sshd.privateKey) + publicOf(sshd.otherPrivateKey);
    mkdirSync(dirname(keysFile), { recursive: true });
    // Without the last line's end.
    writeFileSync(keysFile, ownKeys.trim());
    execFileSync('chmod', ['755', scratch]);
    execFileSync('chown', ['-R', '4712:4712', home]);
  });
  afterAll(() => sshd.stop());

  it('lets nodes only add to and read their own folder, with a key that goes with the login and with the folder', async () => {
    const location = locationOf('local', `${home}/folder`);
    const confined = (id: string, sshPrivateKey: string): BackupRepository => open(id, location, { sshPrivateKey, confineNodes: true });
    const [repository, neighbour] = [confined('one', sshd.privateKey), confined('two', sshd.privateKey)];
    const [attached] = await Promise.all([useAsNode(repository, sshd.privateKey), neighbour.check()]);
    await neighbour.writeText('base/text', 'text');
    const before = filesIn(join(home, 'folder'));
    const ask = (command: string): Promise<CommandResult> => inFolderOf(attached, `"$ssh_bin/ssh" -F ssh_config repository '${command}' < /dev/null`);
    for (const command of ['', 'rm -r folder', 'read ../two/base/text 1', `read ${home}/folder/two/base/text 1`, 'list ../', 'discard x /../../log/a']) {
      expect([command, await ask(command)]).toMatchObject([command, { exitCode: 1, stdout: '', stderr: expect.stringContaining('Permission denied') }]);
    }
    await expect(attached.put('base/b/data', { argv: ['true'] }, options)).rejects.toThrow('File exists');
    await expect(attached.put('base/replaced-keys', { argv: ['true'] }, options)).rejects.toThrow('Permission denied');
    expect([...filesIn(join(home, 'folder'))].map(([path, bytes]) => before.get(path)?.equals(bytes))).toEqual([true, true, true]);

    const renewed = confined('one', sshd.otherPrivateKey);
    await renewed.check();
    expect(await ask('find log/a')).toMatchObject({ stdout: 'log/a\n' });
    await inFolderOf(attached, 'cp ssh_key former_key');
    await renewed.attach(machine);
    expect(await ask('find log/a')).toMatchObject({ stdout: 'log/a\n' });
    await inFolderOf(attached, 'cp former_key ssh_key');
    expect(await ask('find log/a')).toMatchObject({ exitCode: 255 });
    for (const each of [renewed, neighbour]) await each.purge('');
    expect([readFileSync(keysFile, 'utf8'), readdirSync(join(home, '.ssh', 'holdfast'))]).toEqual([ownKeys, ['.lock']]);
  });

  it('lets nodes reach only their own Borg repositories', async () => {
    const repository = open('one', locationOf('borg', '/./borg'), { sshPrivateKey: sshd.privateKey, confineNodes: true });
    const attached = await useAsNode(repository, sshd.privateKey);
    const list = 'BORG_BASE_DIR=cache BORG_RSH="$ssh_bin/ssh -F ssh_config" "$borg_bin/borg" list "$base/.holdfast-repository"';
    expect((await inFolderOf(attached, list)).stderr).toContain('path not allowed');
    await repository.purge('');
    expect(readFileSync(keysFile, 'utf8')).toBe(ownKeys);
  });
});
