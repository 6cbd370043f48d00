import type { RepositoryAccess, RepositoryLocation } from '@holdfast/domain';
import { partMebibytes } from './transfers.js';
import { checkedName, checkedPrefix, programFailure, readPlace, refuseLinkLocal, serversOf } from './place.js';
import { stsEndpointOf } from './s3-login.js';

const login = { accessKeyId: 'id', secretAccessKey: 'very/secret', sshPrivateKey: '-----BEGIN OPENSSH PRIVATE KEY-----' };
const key = `AGE-SECRET-KEY-1${'Q'.repeat(58)}`;
const S3: RepositoryLocation = { kind: 's3', url: 's3://bucket/a/' };
const SSH: RepositoryLocation = { kind: 'borg', url: 'ssh://me@[::1]:23/a', hostKey: 'ssh-ed25519 AAAA root@host\n' };
const read = (location: RepositoryLocation, change: Partial<RepositoryAccess> = {}) => readPlace({ clusterId: 'c-1', location, login, key, ...change });
const refused = expect.objectContaining({ code: 'repository-refused' }) as Error;

it('reads addresses', () => {
  expect([read(S3), read(SSH)]).toMatchObject([{ base: 'bucket/a' }, { base: '/a', ssh: { user: 'me', host: '::1', port: '23' } }]);
});

it.each<RepositoryLocation>([
  ...['/', 'a', '/a/../b', '/a/$(id)', "/a'b", '/a\nb', '/a::b', '/{now}', 'ssh://-oProxyCommand=id@h/a', 'ssh://me@-F/a', 'ssh://me:pw@h/a', 'ssh://me@h/a;id', 'ssh://me@%d/a'].map((url) => ({ ...SSH, url })),
  ...['', 'ssh-ed25519 AAAA\n* ssh-rsa BBBB'].map((hostKey) => ({ ...SSH, hostKey })),
  ...['/a', 's3://b,env_auth=true:', 's3://bucket/../other'].map((url) => ({ ...S3, url })),
  ...['file:///a', 'http://h\nenv_auth = true', 'http://me:pw@h', 'http://h:99999'].map((endpoint) => ({ ...S3, endpoint })),
  { ...S3, region: 'a\ntype = local' },
])('refuses the location %j', (location) => expect(() => read(location)).toThrow(refused));

it.each([{ clusterId: '' }, { clusterId: '..' }, { key: 'AGE-PLUGIN-X-1' }, { login: {} }, { login: { ...login, secretAccessKey: 'a\ntype=local' } }])('refuses %j', (change) => {
  expect(() => read(S3, change)).toThrow(refused);
});

it.each(['/a', '../a', 'a/../b', 'a//b', '-rf', 'a b', 'a\n', '*', 'a'.repeat(201)])('refuses the name %j', (name) => {
  for (const check of [checkedName, checkedPrefix]) expect(() => check(name)).toThrow(refused);
});

it.each(['169.254.169.254', '2852039166', '[::ffff:a9fe:a9fe]', '[fe80::1]', '[fd00:ec2::254]'])('refuses the server %s', async (host) => {
  for (const location of [{ ...S3, endpoint: `http://${host}` }, { ...SSH, url: `ssh://me@${host}/a` }]) await expect(refuseLinkLocal(read(location))).rejects.toEqual(refused);
});

it("reads Borg's relative paths, and no other dots", () => {
  expect(['/./a', '/~/a/b', '/./.a'].map((path) => read({ ...SSH, url: `ssh://me@h${path}` }).base)).toEqual(['/./a', '/~/a/b', '/./.a']);
  for (const path of ['/./', '/./..', '/./../a', '/././a', '/a/./b', '/~root/a']) expect(() => read({ ...SSH, url: `ssh://me@h${path}` })).toThrow(refused);
  const changes = [{ kind: 'local', url: 'ssh://me@h/./a' }, { remotePath: 'borg; id' }, { remotePath: '-x' }, { url: '/a', remotePath: 'borg1' }] as const;
  for (const change of changes) {
    expect(() => read({ ...SSH, ...change })).toThrow(refused);
  }
});

const roleArn = 'arn:aws:iam::123456789012:role/backups';

it.each([
  { ...login, machineRole: true },
  { roleArn },
  { machineRole: false },
  { ...login, roleArn: `${roleArn}\nregion=a` },
  { ...login, roleArn, externalId: 'a\nb' },
  { ...login, roleArn, stsEndpoint: 'http://127.0.0.1 A=b' },
  { ...login, externalId: 'ours' },
  { ...login, metadataEndpoint: 'http://127.0.0.1:1' },
])('refuses the login %j', (wrong) => expect(() => read(S3, { login: wrong })).toThrow(refused));

it('asks the STS of the service that has the bucket, and checks the address of another', () => {
  const locations = [{ ...S3, region: 'eu-west-1' }, { ...S3, endpoint: 'https://s3.us-east-1.amazonaws.com' }, { ...S3, endpoint: 'https://minio.test' }];
  expect(locations.map((location) => stsEndpointOf({ location, login })))
    .toEqual(['https://sts.eu-west-1.amazonaws.com', 'https://sts.us-east-1.amazonaws.com', 'https://minio.test']);
  expect(serversOf(read(S3, { login: { ...login, roleArn, stsEndpoint: 'http://[::1]:1' } }))).toEqual(['::1']);
});

it('keeps secrets that a tool prints out of errors', () => {
  expect(programFailure(read(S3), 'Storing', `repository-full: ${key} very/secret`))
    .toMatchObject({ code: 'repository-full', message: expect.stringContaining(': *** ***. Free up space') });
});

it.each([1, 200, 5000])('fits %d GiB into 10,000 parts', (gibibytes) => {
  expect((gibibytes * 1024) / partMebibytes(gibibytes * 2 ** 30)).toBeLessThan(10_000);
});
