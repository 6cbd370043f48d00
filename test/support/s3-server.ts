import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateBucketCommand, DeleteObjectCommand, ListObjectVersionsCommand, S3Client, type ObjectVersion } from '@aws-sdk/client-s3';
import type { RepositoryLocation, RepositoryLogin } from '@holdfast/domain';
import { findProgram } from '@holdfast/infra/toolchain';
import { condaProgram } from './conda-programs.js';
import { freePort } from './free-ports.js';
import { holdsSoon } from './holds-soon.js';

export const BUCKET = 'backups';

export interface S3Server {
  readonly location: RepositoryLocation;
  readonly login: RepositoryLogin;
  readonly client: S3Client;
  /** Kills the server, and starts it again afterwards. */
  whileAway(work: () => Promise<void>): Promise<void>;
  /** Restarts the server with another secret key, which it returns. `login` and `client` keep the former one. */
  replaceLogin(): Promise<RepositoryLogin>;
  stop(): Promise<void>;
}

/** MinIO on loopback, or in the network of a container, with an empty bucket. */
export const startS3 = async (parent = tmpdir(), container?: { readonly pid: number; readonly address: string }): Promise<S3Server> => {
  const program = findProgram('minio') ?? (await condaProgram('minio', 'minio-server'));
  const directory = mkdtempSync(join(parent, 'holdfast-s3-'));
  const address = `${container?.address ?? '127.0.0.1'}:${await freePort()}`;
  const endpoint = `http://${address}`;
  const login = { accessKeyId: 'holdfast', secretAccessKey: `${randomUUID()}/+#;$'` };
  const env = { HOME: directory, MINIO_ROOT_USER: login.accessKeyId, MINIO_ROOT_PASSWORD: login.secretAccessKey, MINIO_BROWSER: 'off', MINIO_UPDATE: 'off' };
  const start = async (): Promise<() => Promise<unknown>> => {
    const child = spawn(container ? 'nsenter' : program, [...(container ? ['--net', `--target=${container.pid}`, program] : []), 'server', '--quiet', '--address', address, join(directory, 'data')], { env, cwd: directory, stdio: 'ignore' });
    const ended = once(child, 'exit');
    await holdsSoon(async () => {
      if (!(await fetch(`${endpoint}/minio/health/cluster`, { method: 'HEAD' })).ok) throw new Error('MinIO is not ready.');
    }, 120_000);
    return () => {
      child.kill('SIGKILL');
      return ended;
    };
  };
  let kill = await start();
  const client = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials: { ...login } });
  await client.send(new CreateBucketCommand({ Bucket: BUCKET }));
  return {
    location: { kind: 's3', url: `s3://${BUCKET}/holdfast`, endpoint, pathStyle: true },
    login,
    client,
    whileAway: async (work) => {
      await kill();
      try {
        await work();
      } finally {
        kill = await start();
      }
    },
    replaceLogin: async () => {
      await kill();
      env.MINIO_ROOT_PASSWORD = randomUUID();
      kill = await start();
      return { ...login, secretAccessKey: env.MINIO_ROOT_PASSWORD };
    },
    stop: async () => {
      client.destroy();
      await kill();
      rmSync(directory, { recursive: true, force: true });
    },
  };
};

export const LOCKED_BUCKET = 'locked';

/** Adds a bucket with object lock. */
export const lockedBucket = async ({ client, location }: S3Server): Promise<RepositoryLocation> => {
  await client.send(new CreateBucketCommand({ Bucket: LOCKED_BUCKET, ObjectLockEnabledForBucket: true }));
  return { ...location, url: `s3://${LOCKED_BUCKET}/holdfast` };
};

/** Of the locked bucket, with delete markers. */
export const versionsIn = async ({ client }: S3Server, Prefix: string): Promise<ObjectVersion[]> => {
  const { Versions = [], DeleteMarkers = [] } = await client.send(new ListObjectVersionsCommand({ Bucket: LOCKED_BUCKET, Prefix }));
  return [...Versions, ...DeleteMarkers];
};

/** Destroys what the server lets its administrator destroy. */
export const destroyVersions = async (server: S3Server, prefix: string): Promise<void> => {
  for (const { Key, VersionId } of await versionsIn(server, prefix)) {
    await server.client.send(new DeleteObjectCommand({ Bucket: LOCKED_BUCKET, Key, VersionId, BypassGovernanceRetention: true })).catch((problem: unknown) => {
      if (!String(problem).includes('WORM protected')) throw problem;
    });
  }
};
