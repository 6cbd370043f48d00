// How rclone is installed, and what it sends to a versioned bucket of MinIO through a connection that breaks.
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import { jest } from '@jest/globals';
import { CommandFailed, type AttachedRepository, type Machine, type MakerSourcePolicy, type StoredObject } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { findSoftware, PINNED_RCLONE } from '@holdfast/infra/toolchain';
import { ensureCurrentRclone } from '../../../infra/src/providers/debian/current-rclone.js';
import { withDebiansRclone } from '../../support/debians-rclone.js';
import { listenOnLoopback, S3Proxy, type Listening } from '../../support/s3-proxy.js';
import { BUCKET, startS3, type S3Server } from '../../support/s3-server.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory, type LocalHarness } from '../machines/machine.local-harness.js';

const timeoutMs = 200_000;
jest.setTimeout(timeoutMs);
const options = { signal: new AbortController().signal };
const LARGE_BYTES = 60_000_000;
const isPinnedHere = process.arch === 'x64';

if (isPinnedHere)
  describe('on a host', () => {
    let parent: string;
    beforeEach(() => void (parent = mkdtempSync(join(tmpdir(), 'holdfast-rclone-'))));
    afterEach(() => rmSync(parent, { recursive: true }));

    const install = (policy: MakerSourcePolicy): Promise<string | undefined> =>
      ensureCurrentRclone(
        {
          ask: async (script) => execFileSync('sh', ['-c', script], { encoding: 'utf8' }),
          ensure: async () => (await findSoftware('age', 'any', toolsDirectory)).binDirectory,
          asRoot: async (script, args) => {
            const [exitCode] = (await once(spawn('sh', ['-c', script, 'sh', ...args], { stdio: 'ignore' }), 'close')) as [number];
            if (exitCode !== 0) throw new CommandFailed('m-1', ['sh'], exitCode, '');
          },
        },
        parent,
        policy,
      );

    it('the pinned build is installed, and stays in use when downloads are forbidden later', async () => {
      const directory = await install({ isAllowed: true });
      expect(execFileSync(`${directory}/rclone`, ['version'], { encoding: 'utf8' })).toContain(PINNED_RCLONE.folder.replace('-', ' v'));
      expect([await install({ isAllowed: false }), readdirSync(parent)]).toEqual([directory, ['.rclone-lock', PINNED_RCLONE.folder]]);
    });

    it('a download with another checksum is not installed, and not repeated at once', async () => {
      const asked: unknown[] = [];
      const mirror = await listenOnLoopback(({ url }, response) => void response.end(String(asked.push(url))));
      try {
        expect([await install({ isAllowed: false, mirror: mirror.url }), asked]).toEqual([undefined, []]);
        expect(await install({ isAllowed: true, mirror: mirror.url })).toBeUndefined();
        expect(new Set(asked.splice(0))).toEqual(new Set([PINNED_RCLONE.url.replace('https:/', '')]));
        expect(readFileSync(join(parent, '.rclone-failed'), 'utf8')).toContain('Hash Sum mismatch');
        expect([await install({ isAllowed: true, mirror: mirror.url }), asked]).toEqual([undefined, []]);
        expect(existsSync(join(parent, PINNED_RCLONE.folder))).toBe(false);
      } finally {
        mirror.stop();
      }
    });
  });

describe('with a bucket', () => {
  let s3: S3Server, local: LocalHarness, machine: Machine, proxy: S3Proxy, listening: Listening;

  beforeAll(async () => {
    [s3, local] = await Promise.all([startS3(), localHarness()]);
    await s3.client.send(new PutBucketVersioningCommand({ Bucket: BUCKET, VersioningConfiguration: { Status: 'Enabled' } }));
    proxy = new S3Proxy(String(s3.location.endpoint));
    listening = await listenOnLoopback(proxy.listener);
    machine = await local.provider.create(request([]));
    for (const [name, bytes] of Object.entries({ large: LARGE_BYTES, segment: 5_000_000 })) await machine.writeFile(name, randomBytes(bytes));
  });
  afterAll(async () => {
    listening.stop();
    await local.destroy();
    await s3.stop();
  });

  describe.each(isPinnedHere ? ['pinned', 'packaged'] : ['packaged'])('the %s rclone', (build) => {
    let attached: AttachedRepository, object: StoredObject;
    const put = (name: string, file: string): Promise<StoredObject> => attached.put(name, { argv: ['cat', file] }, options);
    const read = (script = 'cat'): Promise<void> => attached.get(object, { argv: ['sh', '-c', `{ ${script}; } | cmp - large`] }, options);

    beforeAll(async () => {
      const repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(machine.dataDirectory, '..', 'work') });
      const access = { clusterId: randomUUID(), location: { ...s3.location, endpoint: listening.url }, login: s3.login, key: await repositories.generateKey() };
      attached = await repositories.open(access).attach(build === 'pinned' ? machine : await withDebiansRclone(machine));
      proxy.reset();
      object = await put('base/data', 'large');
    });

    it('stores streams and logs where a version id is answered with 501, and a log in one request with its MD5', async () => {
      proxy.reset({ refuse: ({ url }) => (url?.includes('versionId=') ? 501 : undefined) });
      await attached.get(await put('base/small', 'segment'), { argv: ['cmp', '-', 'segment'] }, options);
      await machine.run({ argv: [attached.program, 'push', 'log/a', 'segment'], timeoutMs });
      const writes = proxy.requests.filter(({ method, url }) => method !== 'HEAD' && url?.includes('log/a'));
      expect(writes).toMatchObject([{ method: 'PUT', headers: { 'content-md5': expect.any(String) } }]);
      const unwanted = proxy.requests.filter(({ url, headers }) => url?.includes('versionId=') === true || 'x-amz-acl' in headers);
      expect(unwanted.length > 0).toBe(build === 'packaged');
    });

    it('does not take a refused upload for stored when the earlier object has its size', async () => {
      await put('base/again', 'segment');
      proxy.reset({ refuse: ({ method, url }) => (method === 'POST' && url?.includes('uploadId=') ? 501 : undefined) });
      await expect(put('base/again', 'segment')).rejects.toThrow(build === 'packaged' ? 'older than 1.68' : '501');
    });

    it('continues a download that is cut again and again', async () => {
      proxy.reset({ cutAfter: 4_000_000 });
      await read();
      expect(proxy.cuts).toBeGreaterThan(12);
      expect(proxy.sentBytes).toBeLessThan(2 * LARGE_BYTES);
    });

    it('continues a download after the bucket was away', async () => {
      proxy.reset({ cutAfter: 45_000_000, awayMs: 5_000 });
      await read();
      expect(proxy.cuts).toBe(1);
    });

    it('continues a download whose reader paused until the connection was closed', async () => {
      proxy.reset({ idleMs: 1_000 });
      await read('head -c 1000; sleep 5; cat');
      expect(proxy.cuts).toBeGreaterThan(0);
    });

    it('ends a download when the login is refused on the way', async () => {
      proxy.reset({ cutAfter: 4_000_000, refuse: () => (proxy.cuts > 0 ? 403 : undefined) });
      await expect(read()).rejects.toMatchObject({ code: 'repository-refused' });
    });
  });
});
