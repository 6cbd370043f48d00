// The credentials for a bucket of the control plane and of confined nodes. Other nodes get their own: see s3-login.ts.
import { Readable } from 'node:stream';
import { S3Client } from '@aws-sdk/client-s3';
import { RepositoryFailed } from '@holdfast/domain';
import { DAY_MS } from '@holdfast/domain/grammar';
import { SignatureV4 } from '@smithy/signature-v4';
import { digestOf } from '../digest/index.js';
import { readAtMost } from './limits.js';
import {
  DEFAULT_REGION,
  isAmazon,
  S3_CREDENTIAL,
  SESSION_NAME,
  SESSION_SECONDS,
  stsEndpointOf,
  usesRole,
  type S3Access,
  type S3Credentials,
} from './s3-login.js';

/** Longer than a call of the repository's program, which cannot renew what it was given. */
const RENEW_BEFORE_MS = 10 * 60_000;
const STS_MS = 30_000;
const STS_ANSWER_BYTES_MAX = 64 * 1024;

/** Nodes archive for so long without Holdfast, which renews their session every day. */
const NODE_SESSION_MS = 30 * DAY_MS;

/** Two sessions for each of 1,000 clusters. Every login that somebody tries adds one. */
export const SESSIONS_MAX = 2_000;

/** By a digest of the login and where it is used; the least recently used first. */
const sessions = new Map<string, S3Credentials>();

/** Throws RepositoryFailed. */
export const credentialsOf = async (access: S3Access): Promise<S3Credentials> => {
  const {
    login,
    location: { region = DEFAULT_REGION },
  } = access;
  const key = { accessKeyId: login.accessKeyId ?? '', secretAccessKey: login.secretAccessKey ?? '' };
  if (!usesRole(access)) return { ...key, ...(login.sessionToken !== undefined && { sessionToken: login.sessionToken }) };
  const neededUntil = Date.now() + RENEW_BEFORE_MS;
  for (const [each, { expiration }] of sessions) if ((expiration?.getTime() ?? 0) < neededUntil) sessions.delete(each);
  const id = digestOf([login, region, stsEndpointOf(access)]);
  const known = sessions.get(id);
  if (known !== undefined) return keep(id, known);
  // Sends nothing itself: it has Amazon's chain of credential sources, and the hash for signatures.
  const { config } = new S3Client({ region, defaultsMode: 'legacy', ...(login.machineRole !== true && { credentials: key }) });
  const own = await config.credentials().catch((problem: unknown) => {
    const advice = 'Give the API and the workers an instance profile, a task role or a web identity.';
    throw new RepositoryFailed('repository-refused', `The control plane has no role of its own for ${access.location.url}: ${String(problem)}. ${advice}`);
  });
  const signer = new SignatureV4({ service: 'sts', region, credentials: own, sha256: config.sha256 });
  if (login.roleArn === undefined) return keep(id, own);
  const role = { RoleArn: login.roleArn, ...(login.externalId !== undefined && { ExternalId: login.externalId }) };
  const words = { doing: `Assuming the role ${login.roleArn}`, advice: "Check the role's trust policy, the external id and the login." };
  return keep(id, await assumeRole(access, role, SESSION_SECONDS, signer, words));
};

/** A session that can only add and read objects below `bucket/prefix`. MinIO grants such. Throws RepositoryFailed. */
export const nodeSessionOf = async (access: S3Access, folder: string): Promise<S3Credentials> => {
  const advice = 'Give the nodes a key of their own with --node-key: see docs/how-to/set-up-a-repository.md.';
  const refusal = (why: string): RepositoryFailed =>
    new RepositoryFailed('repository-refused', `Holdfast cannot make a login for the nodes in ${access.location.url}: ${why}. ${advice}`);
  if (isAmazon(access.location) || usesRole(access)) throw refusal('sessions of Amazon and of roles end within hours, and archiving would then stop');
  const id = digestOf([access.login, stsEndpointOf(access), folder]);
  const isFresh = ({ expiration }: S3Credentials): boolean => Number(expiration) > Date.now() + NODE_SESSION_MS - DAY_MS;
  const known = sessions.get(id);
  if (known !== undefined && isFresh(known)) return keep(id, known);
  const { region = DEFAULT_REGION } = access.location;
  const credentials = await credentialsOf(access);
  const signer = new SignatureV4({ service: 'sts', region, credentials, sha256: new S3Client({ region, defaultsMode: 'legacy', credentials }).config.sha256 });
  const session = await assumeRole(access, { Policy: nodePolicyOf(folder) }, NODE_SESSION_MS / 1000, signer, { doing: 'Making a login for the nodes', advice });
  if (!isFresh(session)) throw refusal('the service grants no session of 30 days');
  return keep(id, session);
};

const nodePolicyOf = (folder: string): string => {
  const [bucket, ...prefix] = folder.split('/');
  const Statement = [
    { Effect: 'Allow', Action: ['s3:GetObject', 's3:PutObject', 's3:AbortMultipartUpload'], Resource: `arn:aws:s3:::${folder}/*` },
    { Effect: 'Allow', Action: 's3:ListBucket', Resource: `arn:aws:s3:::${bucket}`, Condition: { StringLike: { 's3:prefix': `${prefix.join('/')}/*` } } },
    // Only a worker may mark a key as replaced.
    { Effect: 'Deny', Action: 's3:PutObject', Resource: `arn:aws:s3:::${folder}/base/replaced-keys*` },
    // Unless that is denied, MinIO lets a session manage its own user's keys (GHSA-jjjj-jwhf-8rgr).
    { Effect: 'Deny', Action: 'admin:*' },
  ];
  return JSON.stringify({ Version: '2012-10-17', Statement });
};

const keep = (id: string, credentials: S3Credentials): S3Credentials => {
  sessions.delete(id);
  sessions.set(id, credentials);
  const [oldest = id] = sessions.keys();
  if (sessions.size > SESSIONS_MAX) sessions.delete(oldest);
  return credentials;
};

const assumeRole = async (
  access: S3Access,
  parameters: Readonly<Record<string, string>>,
  seconds: number,
  signer: SignatureV4,
  { doing, advice }: { readonly doing: string; readonly advice: string },
): Promise<S3Credentials> => {
  const url = new URL(stsEndpointOf(access));
  const failure = (code: RepositoryFailed['code'], reason: string): RepositoryFailed =>
    new RepositoryFailed(code, `${doing} at ${url.origin} failed (repository ${access.location.url}): ${reason}`);
  const session = { ...parameters, RoleSessionName: SESSION_NAME, DurationSeconds: String(seconds) };
  const body = String(new URLSearchParams({ Action: 'AssumeRole', Version: '2011-06-15', ...session }));
  const unsigned = { host: url.host, 'content-type': 'application/x-www-form-urlencoded' };
  const { headers } = await signer.sign({ method: 'POST', protocol: url.protocol, hostname: url.hostname, path: url.pathname, headers: unsigned, body });
  const { status, text } = await post(url, headers, body).catch((problem: Error) => {
    throw failure('repository-unreachable', `${(problem.cause as Error | undefined)?.message ?? problem.message}. Check the STS endpoint, then try again.`);
  });
  const field = (name: string): string => new RegExp(`<${name}>([^<]*)</${name}>`).exec(text)?.[1]?.trim() ?? '';
  if (status !== 200) {
    const reason = `${status} ${field('Code')} ${field('Message')}`
      .replaceAll(/[^ -~]/g, ' ')
      .trim()
      .slice(0, 500);
    if (status >= 500 || status === 429 || field('Code') === 'Throttling') throw failure('repository-unreachable', `${reason}. Try again.`);
    throw failure('repository-refused', `${reason}. ${advice}`);
  }
  const secrets = { accessKeyId: field('AccessKeyId'), secretAccessKey: field('SecretAccessKey'), sessionToken: field('SessionToken') };
  const expiration = new Date(Math.min(Date.parse(field('Expiration')), Date.now() + seconds * 1000));
  // They are written into rclone's configuration.
  if (Object.values(secrets).every((value) => S3_CREDENTIAL.test(value)) && !Number.isNaN(Number(expiration))) return { ...secrets, expiration };
  throw failure('repository-refused', 'The answer holds no credentials. Check the STS endpoint.');
};

const post = async (url: URL, headers: Record<string, string>, body: string): Promise<{ status: number; text: string }> => {
  const response = await fetch(url, { method: 'POST', headers, body, redirect: 'error', signal: AbortSignal.timeout(STS_MS) });
  const bytes = response.body === null ? '' : await readAtMost(Readable.fromWeb(response.body), STS_ANSWER_BYTES_MAX);
  return { status: response.status, text: String(bytes) };
};
