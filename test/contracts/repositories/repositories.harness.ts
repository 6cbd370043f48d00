import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GetObjectCommand, ListMultipartUploadsCommand, ListObjectsV2Command, PutObjectCommand } from '@aws-sdk/client-s3';
import type { RepositoryAccess, RepositoryFailed } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import { freePort } from '../../support/free-ports.js';
import { startGarage } from '../../support/garage-server.js';
import { BUCKET, startS3, type S3Server } from '../../support/s3-server.js';
import { startSshd } from '../../support/sshd.js';
import { toolsDirectory } from '../machines/machine.local-harness.js';

type Address = Pick<RepositoryAccess, 'location' | 'login'>;

/** Real storage, as its administrator sees it. */
export interface Storage {
  readonly address: Address;
  /** Addresses that must fail, and how. */
  readonly wrong: readonly (readonly [Partial<Address>, RepositoryFailed['code']])[];
  /** All that is stored for a cluster, by path; unfinished uploads too. */
  raw(clusterId: string): Promise<Map<string, Buffer>>;
  overwrite(path: string, content: Buffer): Promise<unknown>;
  whileAway(work: () => Promise<void>): Promise<void>;
  stop(): Promise<void>;
}

export interface StorageOnDisk extends Storage {
  whileFull(work: () => Promise<void>): Promise<void>;
}

/** @param variant `local`, `local-ssh`, `borg`, `borg-ssh`, `s3` (MinIO) or `s3-garage`. Needs root, to mount a disk that can be made full. */
export const startStorage = async (variant: string): Promise<StorageOnDisk> => {
  const disk = mkdtempSync(join(tmpdir(), 'holdfast-storage-'));
  const resize = (size: number | string): unknown => execFileSync('mount', ['-o', `remount,size=${size}`, disk]);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=4g,mode=777', 'holdfast-test', disk]);
  const kind = variant.startsWith('borg') ? 'borg' : 'local';
  const server = variant === 's3' ? await startS3(disk) : variant === 's3-garage' ? await startGarage() : undefined;
  const storage = server
    ? bucket(server)
    : variant.endsWith('-ssh') ? await overSsh(folder(kind, join(disk, 'backups'))) : folder(kind, join(disk, 'our backups'));
  return {
    ...storage,
    whileFull: async (work) => {
      const { blocks, bfree, bsize } = statfsSync(disk);
      resize((blocks - bfree) * bsize + 2 ** 20);
      await work().finally(() => resize('4g'));
    },
    stop: async () => {
      await storage.stop();
      execFileSync('umount', ['--lazy', disk]);
      rmSync(disk, { recursive: true });
    },
  };
};

export const filesIn = (directory: string): Map<string, Buffer> => {
  const paths = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  return new Map(paths.map((path) => [path, readFileSync(path)]));
};

const folder = (kind: 'local' | 'borg', url: string): Storage => ({
  address: { location: { kind, url }, login: {} },
  wrong: [[{ location: { kind, url: `${url}-other` } }, 'repository-missing']],
  raw: async (clusterId) => (readdirSync(url).includes(clusterId) ? filesIn(join(url, clusterId)) : new Map()),
  overwrite: async (path, content) => writeFileSync(path, content),
  // Leaves an empty mount point that anybody could write to.
  whileAway: async (work) => {
    renameSync(url, `${url}.away`);
    mkdirSync(url);
    chmodSync(url, 0o777);
    await work().finally(() => renameSync(`${url}.away`, url));
  },
  stop: async () => undefined,
});

const overSsh = async (inner: Storage): Promise<Storage> => {
  const { kind, url: path } = inner.address.location;
  const programs: Record<string, string> = {};
  if (kind === 'borg') {
    // A copy: the tools may lie below /var/lib, which this server does not see.
    execFileSync('cp', ['-a', join((await findSoftware('borg', 'any', toolsDirectory)).binDirectory, '..'), `${path}-borg`]);
    programs['borg'] = `#!/bin/sh\nHOME=${path}-home exec ${path}-borg/bin/borg "$@"\n`;
  }
  const sshd = await startSshd({ programs });
  const formerKey = sshd.hostKey();
  await sshd.replaceHostKey();
  const location = { kind, url: `ssh://guest@127.0.0.1:${sshd.port}${path}`, hostKey: sshd.hostKey() };
  return {
    ...inner,
    address: { location, login: { sshPrivateKey: sshd.privateKey } },
    wrong: [
      [{ login: { sshPrivateKey: sshd.otherPrivateKey } }, 'repository-refused'],
      [{ location: { ...location, hostKey: formerKey } }, 'repository-refused'],
      [{ location: { ...location, url: `${location.url}-other` } }, 'repository-missing'],
      [{ location: { ...location, url: `ssh://guest@127.0.0.1:${await freePort()}${path}` } }, 'repository-unreachable'],
    ],
    stop: () => sshd.stop(),
  };
};

const bucket = (server: S3Server): Storage => {
  const { location, login, client } = server;
  return {
    ...server,
    address: { location, login },
    wrong: [
      [{ login: { ...login, secretAccessKey: 'not-the-secret' } }, 'repository-refused'],
      [{ location: { ...location, url: 's3://no-such-bucket', checksums: false } }, 'repository-missing'],
    ],
    raw: async (clusterId) => {
      const { Contents = [] } = await client.send(new ListObjectsV2Command({ Bucket: BUCKET, Prefix: `holdfast/${clusterId}/` }));
      const { Uploads = [] } = await client.send(new ListMultipartUploadsCommand({ Bucket: BUCKET }));
      const found = new Map(Uploads.filter(({ Key }) => Key?.includes(clusterId)).map(({ UploadId }) => [`upload ${UploadId}`, Buffer.alloc(0)]));
      for (const { Key = '' } of Contents) found.set(Key, Buffer.from((await (await client.send(new GetObjectCommand({ Bucket: BUCKET, Key }))).Body?.transformToByteArray()) ?? []));
      return found;
    },
    overwrite: (Key, Body) => client.send(new PutObjectCommand({ Bucket: BUCKET, Key, Body })),
  };
};
