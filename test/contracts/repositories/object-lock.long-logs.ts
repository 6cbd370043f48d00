// Logs of many pages on MinIO. A page has 20 versions here, and not 1,000.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, request as forward, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectRetentionCommand,
  ListObjectVersionsCommand,
  PutBucketVersioningCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3';
import { jest } from '@jest/globals';
import { ArchivedLog } from '@holdfast/activities';
import type { Backup, LogScope, ObjectLock, RepositoryAccess } from '@holdfast/domain';
import { withBucket, type Bucket } from '../../../infra/src/repositories/bucket.js';
import { requestEach } from '../../../infra/src/repositories/limits.js';
import { ObjectLocks, type KnownLocks } from '../../../infra/src/repositories/object-lock.js';
import { readPlace } from '../../../infra/src/repositories/place.js';
import { ArchiveWatch } from '../../../services/worker/src/background/backups/archive-watch.js';
import { MYSQL, POSTGRESQL, steadyArchive, type GeneratedEngine } from '../../support/generated-archive.js';
import type { S3Server } from '../../support/s3-server.js';

const [PAGE, DAY_MS] = [20, 86_400_000];
const WEEK: ObjectLock = { fromWriteMs: 7 * DAY_MS, fromNowMs: 4 * DAY_MS };

/** A bucket of its own, behind a proxy that notes the requests. */
class Scene {
  readonly name = randomUUID();
  readonly known: KnownLocks = new Map();
  requests: string[] = [];
  refused: RegExp | undefined;
  private readonly proxy: Server;

  constructor(
    private readonly s3: S3Server,
    private readonly access: RepositoryAccess,
  ) {
    this.proxy = createServer((request, response) => {
      const { url, method, headers } = request;
      this.requests.push(`${method} ${url}`);
      if (this.refused?.test(`${method} ${url}`))
        return void request.resume().on('end', () => response.writeHead(400).end('<Error><Code>Refused</Code></Error>'));
      const onward = forward(`${s3.location.endpoint}${url}`, { method, headers });
      request.pipe(onward.on('response', (answer) => answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers))));
    });
  }

  async start(names: readonly string[], isLocked: boolean): Promise<this> {
    await once(this.proxy.listen(0, '127.0.0.1'), 'listening');
    await this.s3.client.send(new CreateBucketCommand({ Bucket: this.name, ObjectLockEnabledForBucket: isLocked }));
    await this.write(names);
    return this;
  }

  stop(): void {
    this.proxy.close().closeAllConnections();
  }

  use<T>(work: (bucket: Bucket) => Promise<T>): Promise<T> {
    const location = { ...this.s3.location, url: `s3://${this.name}`, endpoint: `http://127.0.0.1:${(this.proxy.address() as AddressInfo).port}` };
    this.requests = [];
    return withBucket(readPlace({ ...this.access, clusterId: 'c', location, login: this.s3.login }), this.known, 'Testing', 120_000, work, PAGE);
  }

  write(names: readonly string[]): Promise<void> {
    return requestEach(names, (name) => this.s3.client.send(new PutObjectCommand({ ...this.about(name), Body: 'log' })));
  }

  hide(name: string): Promise<unknown> {
    return this.s3.client.send(new DeleteObjectCommand(this.about(name)));
  }

  /** A name for each version and delete marker. */
  async stored(): Promise<string[]> {
    const { Versions = [], DeleteMarkers = [] } = await this.s3.client.send(new ListObjectVersionsCommand({ Bucket: this.name }));
    return [...Versions, ...DeleteMarkers].map(({ Key = '' }) => Key.slice(2)).sort();
  }

  async lockedDays(names: readonly string[]): Promise<number[]> {
    const days = new Set<number>();
    await requestEach(names, async (name) => {
      const { Retention } = await this.s3.client.send(new GetObjectRetentionCommand(this.about(name)));
      days.add(Math.round((Number(Retention?.RetainUntilDate) - Date.now()) / DAY_MS));
    });
    return [...days];
  }

  count(pattern: RegExp): number {
    return this.requests.filter((request) => pattern.test(request)).length;
  }

  about(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.name, Key: `c/${name}` };
  }
}

type Start = (names: readonly string[], isLocked: boolean) => Promise<Scene>;
const numbered = (count: number): string[] => Array.from({ length: count }, (_, at) => `log/${1000 + at}`);

/** Does what the keeper does in each round. */
class Keeper {
  lock = WEEK;
  kept: readonly Backup[] = [];
  log: ArchivedLog | undefined;
  uncovered = 0;
  /** Requests about locks, in each round. */
  asked: number[] = [];
  private readonly watch: ArchiveWatch;

  constructor(
    private readonly scene: Scene,
    engine: GeneratedEngine,
  ) {
    this.watch = new ArchiveWatch(engine.driver(16), { firstPage: 5, page: 1000, charactersMax: 2 ** 20 });
  }

  async rounds(count: number): Promise<void> {
    this.asked = [];
    for (let round = 0; round < count; round += 1) {
      const check = (bucket: Bucket) => this.watch.check({ isLocked: true, listPage: bucket.listPage.bind(bucket), kept: async () => this.kept });
      this.log = (await this.scene.use(check)).log;
      await this.protect(this.watch.sweep(this.kept));
      this.asked.push(this.scene.count(/retention/));
      expect(this.scene.count(/versions/)).toBeLessThanOrEqual(20);
    }
  }

  async protect(scope: LogScope): Promise<void> {
    this.uncovered += (await this.scene.use((bucket) => bucket.protect(() => this.lock, undefined, scope)))?.uncovered ?? 0;
  }
}

const testSweeps = (start: Start): void => {
  it.each([
    [POSTGRESQL.name, POSTGRESQL, 120],
    [MYSQL.name, MYSQL, 240],
  ])('of %s is locked, renewed and expired in bounded rounds', async (_, engine, segments) => {
    const { archiver, names, backups } = steadyArchive(engine, segments, 3);
    const scene = await start(names, true);
    const keeper = new Keeper(scene, engine);
    let aheadMs = 1_200_000;
    jest.spyOn(ObjectLocks.prototype, 'now').mockImplementation(() => Date.now() + aheadMs);
    keeper.kept = backups.slice(1);
    const expired = new Set(new ArchivedLog(engine.driver(), names).obsolete(keeper.kept));
    const needed = names.filter((name) => !expired.has(name));
    await keeper.rounds(9);
    expect([expired.size > 70, await scene.stored(), await scene.lockedDays(needed)]).toEqual([true, needed, [7]]);
    expect([Math.max(...keeper.asked) <= 12 * PAGE, keeper.asked.at(-1), scene.known.size < 2 * PAGE]).toEqual([true, 0, true]);
    const whole = new ArchivedLog(engine.driver(), needed);
    expect(backups.map((backup) => keeper.log?.restorableUntil(backup, {}))).toEqual(backups.map((backup) => whole.restorableUntil(backup, {})));

    aheadMs = DAY_MS + 1_300_000;
    await keeper.rounds(3);
    expect(keeper.asked).toEqual([0, 0, 0]);

    aheadMs = 5 * DAY_MS;
    keeper.kept = backups.slice(2);
    const lapsing = new Set(whole.obsolete(keeper.kept));
    await keeper.rounds(6);
    const days = [await scene.lockedDays([...lapsing]), await scene.lockedDays(needed.filter((name) => !lapsing.has(name)))];
    expect([await scene.stored(), days]).toEqual([needed, [[7], [9]]]);

    jest.restoreAllMocks();
    await keeper.rounds(3);
    const added = [...archiver.write(), ...archiver.write()];
    await scene.write(added);
    // The newest hundred binary logs are in no run, and fill the tail's pages of one round.
    await keeper.rounds(engine === MYSQL ? 2 : 1);
    expect(await scene.lockedDays(added)).toEqual([7]);
  });

  it('is recovered for a restore at once, and by the sweep within a pass; a deletion renews its locks', async () => {
    const { names } = steadyArchive(MYSQL, 240, 1);
    const scene = await start(names, true);
    const keeper = new Keeper(scene, MYSQL);
    await keeper.rounds(8);
    for (const at of [5, 119, 120]) await scene.hide(String(names[at]));
    await keeper.protect({ prefix: 'log/binlog-', request: { after: names[100], skip: [], limit: 30 } });
    expect([keeper.uncovered, scene.count(/versions/)]).toEqual([2, 2]);
    keeper.lock = { fromWriteMs: 0, fromNowMs: 15 * DAY_MS };
    await keeper.rounds(8);
    expect([keeper.uncovered, await scene.stored(), await scene.lockedDays(names)]).toEqual([3, names, [15]]);
  });

  it('gets the lock that the bucket has refused before', async () => {
    const names = numbered(100);
    const scene = await start(names, true);
    const keeper = new Keeper(scene, MYSQL);
    scene.refused = /^PUT .*1010\?.*retention/;
    await expect(keeper.rounds(1)).rejects.toMatchObject({ code: 'repository-refused' });
    scene.refused = undefined;
    await keeper.rounds(5);
    expect(await scene.lockedDays(names)).toEqual([7]);
  });
};

const testPurges = (start: Start, makeVersioned: (bucket: string) => Promise<unknown>): void => {
  it.each([
    ['a page', undefined],
    ['one object', /^POST /],
  ])('is removed and purged with its versions, %s in a request', async (_, refused) => {
    const names = numbered(120);
    const scene = await start(names.slice(0, 60), false);
    await makeVersioned(scene.name);
    await scene.write([...names, 'other']);
    scene.refused = refused;
    const removed = new Set([...names.slice(10, 49), names[100]].map(String));
    await scene.use((bucket) => bucket.remove([...removed]));
    expect(new Set(await scene.stored())).toEqual(new Set([...names.filter((name) => !removed.has(name)), 'other']));
    expect(await scene.use((bucket) => bucket.purge(['base/', 'log/']))).toBeUndefined();
    expect(await scene.stored()).toEqual(['other']);
    expect([scene.count(/^POST /) > 3, scene.count(/^DELETE /) > 250]).toEqual([!refused, Boolean(refused)]);
  });

  it('is purged up to its locked objects, about which a purge does not keep asking', async () => {
    const names = numbered(260);
    const scene = await start(names, true);
    const lockOf = (name: string): ObjectLock | undefined => (name >= 'log/1060' ? WEEK : undefined);
    const sweep = { settled: [], expiredAmong: () => [], onRemoved: () => undefined };
    for (let round = 0; round < 7; round += 1) await scene.use((bucket) => bucket.protect(lockOf, undefined, sweep));
    const until = await scene.use((bucket) => bucket.purge(['log/']));
    expect([await scene.stored(), Math.round((Date.parse(String(until)) - Date.now()) / DAY_MS)]).toEqual([names.slice(60), 7]);
    expect(scene.count(/retention/)).toBeLessThanOrEqual(7 * PAGE);
    expect([await scene.use((bucket) => bucket.purge(['log/'])), scene.count(/retention|versions/)]).toEqual([until, 0]);
  });
};

export const describeLongLogs = (context: () => { s3: S3Server; access: RepositoryAccess }): void =>
  describe('a log of many pages', () => {
    const scenes: Scene[] = [];
    const start: Start = (names, isLocked) => {
      const scene = new Scene(context().s3, context().access);
      scenes.push(scene);
      return scene.start(names, isLocked);
    };
    afterEach(() => {
      jest.restoreAllMocks();
      for (const scene of scenes.splice(0)) scene.stop();
    });
    testSweeps(start);
    testPurges(start, (name) => context().s3.client.send(new PutBucketVersioningCommand({ Bucket: name, VersioningConfiguration: { Status: 'Enabled' } })));
  });
