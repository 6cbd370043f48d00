import { S3Client } from '@aws-sdk/client-s3';
import { afterAll, expect, it, jest } from '@jest/globals';
import { SESSION_SECONDS, type S3Credentials } from './s3-login.js';

// One client for all sessions, since making thousands takes many seconds.
const { config } = new S3Client({ region: 'us-east-1', defaultsMode: 'legacy', credentials: { accessKeyId: 'id', secretAccessKey: 'key' } });
jest.unstable_mockModule('@aws-sdk/client-s3', () => ({ S3Client: jest.fn(() => ({ config })) }));
const { credentialsOf, SESSIONS_MAX } = await import('./s3-credentials.js');

const ANSWER = '<AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey><SessionToken>c</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>';
const sts = jest.spyOn(globalThis, 'fetch').mockImplementation(async () => new Response(ANSWER));
afterAll(() => sts.mockRestore());

const assume = (role: number): Promise<S3Credentials> =>
  credentialsOf({
    location: { kind: 's3', url: 's3://bucket', endpoint: 'http://127.0.0.1:1' },
    login: { accessKeyId: 'id', secretAccessKey: 'key', roleArn: `arn:aws:iam::123456789012:role/${role}` },
  });

it('a session is kept no longer than was asked for', async () => {
  expect(Number((await assume(-1)).expiration)).toBeLessThanOrEqual(Date.now() + SESSION_SECONDS * 1000);
});

it('the session that was used least recently makes room for a new one', async () => {
  const [first, second] = [await assume(0), await assume(1)];
  for (let role = 2; role < SESSIONS_MAX; role += 1) await assume(role);
  await assume(0);
  await assume(SESSIONS_MAX);
  expect(await assume(0)).toBe(first);
  expect(await assume(1)).not.toBe(second);
});
