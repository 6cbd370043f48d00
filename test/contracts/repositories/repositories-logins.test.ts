// The manual's policies and logins by role, on MinIO. STS and the metadata service are on loopback, and are named explicitly to every client.
import { execFile } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { request as forward, type RequestListener } from 'node:http';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { DeleteObjectCommand, ListObjectVersionsCommand, PutBucketVersioningCommand, S3Client } from '@aws-sdk/client-s3';
import { jest } from '@jest/globals';
import type { BackupRepositories, BackupRepository, Machine, RepositoryLocation, RepositoryLogin } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { credentialsOf } from '../../../infra/src/repositories/s3-credentials.js';
import { condaProgram } from '../../support/conda-programs.js';
import { withDebiansRclone } from '../../support/debians-rclone.js';
import { listenOnLoopback, type Listening } from '../../support/s3-proxy.js';
import { BUCKET, LOCKED_BUCKET, lockedBucket, startS3, type S3Server } from '../../support/s3-server.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory, type LocalHarness } from '../machines/machine.local-harness.js';

const timeoutMs = 200_000;
jest.setTimeout(timeoutMs);
const options = { signal: new AbortController().signal };
const roleArn = 'arn:aws:iam::123456789012:role/backups';

type Statement = { readonly Effect: string };
const manual = readFileSync(new URL('../../../docs/how-to/set-up-a-repository.md', import.meta.url), 'utf8');
const [policy = '', lockStatements = ''] = [...manual.matchAll(/```json\n(.*?)```/gs)].map(([, json]) => json);

let s3: S3Server, local: LocalHarness, machine: Machine, repositories: BackupRepositories, key: string, user: RepositoryLogin;
let sts: Listening, metadata: Listening, scratch: string;
let stsRequests: URLSearchParams[] = [];
let sessionMs = 3_600_000;

/** MinIO's STS, whose sessions are said to end after `sessionMs`. */
const shortSessions: RequestListener = (asked, response) =>
  void (async () => {
    const body = await text(asked);
    stsRequests.push(new URLSearchParams(body));
    forward(
      `${s3.location.endpoint}/`,
      { method: 'POST', headers: asked.headers },
      (answer) =>
        void text(answer).then((xml) => {
          response.writeHead(answer.statusCode ?? 502).end(xml.replace(/(?<=<Expiration>)[^<]*/, new Date(Date.now() + sessionMs).toISOString()));
        }),
    ).end(body);
  })();

/** Hands out a session of MinIO's, as EC2 does for an instance profile. */
const instanceProfile: RequestListener = ({ url = '' }, response) =>
  void (async () => {
    if (url.endsWith('/api/token')) return response.writeHead(200, { 'x-aws-ec2-metadata-token-ttl-seconds': '300' }).end('token');
    if (!url.endsWith('/security-credentials/profile')) return response.end('profile');
    const session = await credentialsOf({ location: s3.location, login: { ...user, roleArn } });
    const { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey, sessionToken: Token, expiration: Expiration } = session;
    return response.end(JSON.stringify({ Code: 'Success', AccessKeyId, SecretAccessKey, Token, Expiration }));
  })();

const userWith = async (bucket: string, document: string): Promise<{ accessKeyId: string; secretAccessKey: string }> => {
  const [program, name, secret] = [await condaProgram('mc', 'minio-client'), `user-${bucket}`, `${randomUUID()}/+#;$'`];
  const mc = (...args: string[]): Promise<unknown> => promisify(execFile)(program, ['--quiet', ...args], { env: { HOME: scratch, PATH: '/usr/bin:/bin' } });
  writeFileSync(join(scratch, 'policy.json'), document.replaceAll('BUCKET', bucket).replaceAll('PREFIX', 'holdfast'));
  await mc('alias', 'set', 'here', String(s3.location.endpoint), String(s3.login.accessKeyId), String(s3.login.secretAccessKey));
  await mc('admin', 'policy', 'create', 'here', name, join(scratch, 'policy.json'));
  await mc('admin', 'user', 'add', 'here', name, secret);
  await mc('admin', 'policy', 'attach', 'here', name, '--user', name);
  return { accessKeyId: name, secretAccessKey: secret };
};

const open = (login: RepositoryLogin, location: RepositoryLocation = s3.location): BackupRepository =>
  repositories.open({ clusterId: randomUUID(), location, login, key });

/** All that the control plane and a node do with a repository, up to its purge. */
const useFully = async (repository: BackupRepository): Promise<void> => {
  await repository.check();
  const attached = await repository.attach(machine);
  await attached.get(await attached.put('base/b/data', { argv: ['cat', 'data'] }, options), { argv: ['cmp', '-', 'data'] }, options);
  for (const action of ['push', 'pull']) await machine.run({ argv: [attached.program, action, 'log/a', 'data'], timeoutMs });
  expect(await machine.exec({ argv: [attached.program, 'pull', 'log/none', 'none'], timeoutMs })).toMatchObject({ exitCode: 4 });
  await repository.removeUnfinished('base/');
  await repository.remove(['log/a']);
  expect(await repository.list('')).toEqual(['base/b/data']);
};

beforeAll(async () => {
  [s3, local, sts, metadata] = await Promise.all([startS3(), localHarness(), listenOnLoopback(shortSessions), listenOnLoopback(instanceProfile)]);
  for (const name of Object.keys(process.env).filter((each) => each.startsWith('AWS_'))) Reflect.deleteProperty(process.env, name);
  const files = { AWS_CONFIG_FILE: '/dev/null', AWS_SHARED_CREDENTIALS_FILE: '/dev/null' };
  Object.assign(process.env, { ...files, AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url, AWS_ENDPOINT_URL_STS: sts.url });
  machine = await local.provider.create(request([]));
  scratch = dirname(machine.dataDirectory);
  repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(scratch, 'work') });
  [key, user] = await Promise.all([repositories.generateKey(), userWith(BUCKET, policy)]);
  await machine.writeFile('data', randomBytes(1_000_000));
  await s3.client.send(new PutBucketVersioningCommand({ Bucket: BUCKET, VersioningConfiguration: { Status: 'Enabled' } }));
});
beforeEach(() => void ([stsRequests, sessionMs] = [[], 3_600_000]));
afterAll(async () => {
  for (const server of [sts, metadata]) server.stop();
  await local.destroy();
  await s3.stop();
});

it("the manual's policy suffices on a versioned bucket, and allows neither destroying a version nor another prefix", async () => {
  const repository = open(user);
  await useFully(repository);
  expect(await repository.protect(() => undefined)).toBeUndefined();
  await repository.purge('');
  const { Versions = [] } = await s3.client.send(new ListObjectVersionsCommand({ Bucket: BUCKET }));
  const { Key, VersionId } = Versions.find((version) => version.Key?.endsWith('base/b/data')) ?? {};
  const credentials = { accessKeyId: String(user.accessKeyId), secretAccessKey: String(user.secretAccessKey) };
  const client = new S3Client({ endpoint: String(s3.location.endpoint), region: 'us-east-1', forcePathStyle: true, credentials });
  await expect(client.send(new DeleteObjectCommand({ Bucket: BUCKET, Key, VersionId }))).rejects.toMatchObject({ name: 'AccessDenied' });
  client.destroy();
  await expect(open(user, { ...s3.location, url: `s3://${BUCKET}/other` }).check()).rejects.toMatchObject({ code: 'repository-refused' });
});

it("the manual's policy for object lock suffices, and allows no lock for years", async () => {
  const basic = JSON.parse(policy) as { Statement: Statement[] };
  const Statement = [...basic.Statement.filter(({ Effect }) => Effect !== 'Deny'), ...(JSON.parse(`[${lockStatements}]`) as Statement[])];
  const repository = open(await userWith(LOCKED_BUCKET, JSON.stringify({ ...basic, Statement })), await lockedBucket(s3));
  await useFully(repository);
  const lockFor = (days: number): Promise<unknown> => repository.protect(() => ({ fromWriteMs: days * 86_400_000, fromNowMs: 0 }));
  expect(await lockFor(37)).toEqual({ uncovered: 0, lockedUntil: expect.any(String) });
  await expect(lockFor(1000)).rejects.toMatchObject({ code: 'repository-refused' });
  expect(await repository.purge('')).toEqual(expect.any(String));
});

it('the control plane and nodes assume a role, and renew it before it ends', async () => {
  const repository = open({ ...user, roleArn, externalId: 'ours', stsEndpoint: sts.url });
  sessionMs = 60_000;
  for (let round = 0; round < 2; round += 1) await repository.list('');
  expect(stsRequests.splice(0).length).toBeGreaterThan(1);
  sessionMs = 3_600_000;
  for (let round = 0; round < 2; round += 1) await repository.list('');
  expect(stsRequests.splice(0)).toHaveLength(1);
  await useFully(repository);
  expect(new Set(stsRequests.splice(0).map((asked) => `${asked.get('RoleArn')} ${asked.get('ExternalId')}`))).toEqual(new Set([`${roleArn} ours`]));
  sessionMs = 1_000;
  await (await repository.attach(machine)).put('base/long', { argv: ['sh', '-c', 'head -c 20M /dev/urandom; sleep 2; cat data'] }, options);
  expect(stsRequests.length).toBeGreaterThan(1);
});

it('a role that is refused is not replaced by the key', async () => {
  const repository = open({ ...user, secretAccessKey: 'wrong', roleArn });
  await expect(repository.check()).rejects.toMatchObject({ code: 'repository-refused', message: expect.stringContaining(`Assuming the role ${roleArn}`) });
  await expect((await repository.attach(machine)).put('base/a', { argv: ['true'] }, options)).rejects.toThrow('AssumeRole');
});

it("the control plane and nodes log in with their machine's role", async () => {
  const repository = open({ machineRole: true, metadataEndpoint: metadata.url });
  await useFully(repository);
  expect(await repository.downloadCommand('base/b/data')).toContain('X-Amz-Security-Token=');
});

it("a node assumes a role with its machine's role", async () => {
  const attached = await open({ machineRole: true, metadataEndpoint: metadata.url, roleArn, stsEndpoint: sts.url }).attach(machine);
  // MinIO lets no session assume a role, so only the request shows.
  await expect(attached.put('base/a', { argv: ['true'] }, options)).rejects.toThrow('AssumeRole');
  expect(stsRequests[0]?.get('RoleArn')).toBe(roleArn);
});

it("a node with Debian's rclone refuses a role", async () => {
  const attached = await open({ ...user, roleArn, stsEndpoint: sts.url }).attach(await withDebiansRclone(machine));
  await expect(attached.put('base/a', { argv: ['true'] }, options)).rejects.toThrow('older than 1.68');
});
