import { addAbortSignal, type Readable } from 'node:stream';
import { AbortMultipartUploadCommand, GetObjectCommand, ListMultipartUploadsCommand, ListObjectsV2Command, S3Client, type MultipartUpload } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { RepositoryFailed, type LogScope, type ObjectLock, type PageRequest, type Protection } from '@holdfast/domain';
import { Deletions } from './deletions.js';
import { ANSWER_BYTES_MAX, LISTING_BYTES_MAX, ListingTooLong, NAMES_MAX, overlapping, readAtMost, STREAMED_BYTES_MAX } from './limits.js';
import { LogSweeps, SweepProgress } from './log-sweeps.js';
import { KEYS_BEFORE_RANGE, rangeOf, skippedBy } from './name-ranges.js';
import { findExcessRight, type RightsTest } from './node-rights.js';
import { ignoringStatus, ObjectLocks, OBJECTS_PER_CALL, statusOf, type Findings, type KnownLocks } from './object-lock.js';
import { failure, type Place } from './place.js';
import { credentialsOf } from './s3-credentials.js';
import { DEFAULT_REGION, usesPathStyle } from './s3-login.js';
import { VersionListing, type Version, type VersionPage } from './version-listing.js';

const SIGNED_SECONDS = 3600;
/** The most that S3 returns. */
const PAGE_SIZE = 1000;
/** A purge stops when it has met so many pages of locked versions, and does not ask about them again for a while. */
const [LOCKED_PAGES, PURGE_PAUSE_MS] = [2, 3_600_000];

interface Progress {
  readonly sweeps: SweepProgress;
  purge?: { readonly prefixes: string; readonly resumeMs: number; readonly lastEndMs: number };
}

/** Lasts as long as what is known of the repository's locks. */
const progresses = new WeakMap<KnownLocks, Progress>();

/** Calls `use` with the cluster's part of a bucket, and converts its errors to RepositoryFailed. */
export const withBucket = async <T>(
  place: Place,
  known: KnownLocks,
  doing: string,
  limitMs: number,
  use: (bucket: Bucket) => Promise<T>,
  pageSize = PAGE_SIZE,
): Promise<T> => {
  const { location } = place;
  const checksums = location.checksums === false ? 'WHEN_REQUIRED' : 'WHEN_SUPPORTED';
  const deadline = AbortSignal.timeout(limitMs);
  const client = new S3Client({
    ...(location.endpoint === undefined ? {} : { endpoint: location.endpoint }),
    ignoreConfiguredEndpointUrls: true,
    region: location.region ?? DEFAULT_REGION,
    forcePathStyle: usesPathStyle(location),
    credentials: async () => ({ ...(await credentialsOf(place)) }),
    requestChecksumCalculation: checksums,
    responseChecksumValidation: checksums,
    streamCollector: (body: Readable) => readAtMost(addAbortSignal(deadline, body), ANSWER_BYTES_MAX),
    requestHandler: { connectionTimeout: 10_000, socketTimeout: 30_000, requestTimeout: 30_000, throwOnRequestTimeout: true },
  });
  try {
    return await use(new Bucket(client, place, known, pageSize));
  } catch (problem) {
    if (problem instanceof RepositoryFailed) throw problem;
    throw failure(location, codeOf(problem), `${doing} from the control plane`, deadline.aborted ? `It timed out after ${limitMs / 60_000} minutes` : String(problem).slice(0, 2000));
  } finally {
    client.destroy();
  }
};

class VersionLeft extends Error {}

const codeOf = (problem: unknown): RepositoryFailed['code'] => {
  if (problem instanceof VersionLeft) return 'repository-refused';
  const status = statusOf(problem) ?? 503;
  if (status === 404) return 'repository-missing';
  if (status === 507) return 'repository-full';
  return status >= 500 || status === 408 || status === 429 ? 'repository-unreachable' : 'repository-refused';
};

export class Bucket {
  private readonly name: string;
  private readonly root: string;
  private readonly locks: ObjectLocks;
  private readonly versions: VersionListing;
  private readonly deletions: Deletions;
  private readonly progress: Progress;

  constructor(
    private readonly client: S3Client,
    { base, clusterId }: Place,
    known: KnownLocks,
    private readonly pageSize: number,
  ) {
    const [name = '', ...prefix] = base.split('/');
    this.name = name;
    this.root = [...prefix, clusterId, ''].join('/');
    this.locks = new ObjectLocks(client, name, known);
    this.versions = new VersionListing(client, name, this.root, pageSize);
    this.deletions = new Deletions(client, name);
    this.progress = progresses.get(known) ?? { sweeps: new SweepProgress() };
    progresses.set(known, this.progress);
  }

  async list(prefix: string): Promise<string[]> {
    return (await allPages(this.keysPage(prefix))).map((key) => key.slice(this.root.length)).sort();
  }

  async listPage(prefix: string, request: PageRequest): Promise<string[]> {
    const skipped = skippedBy(request);
    /** Where a new listing begins, if that lies beyond this name. */
    const jumpFrom = (name: string): object | undefined => {
      const start = rangeOf(name, skipped)?.to.slice(0, -1) ?? name;
      return start > name ? { StartAfter: this.root + start, ...sizeAfter(start) } : undefined;
    };
    const sizeAfter = (name: string): object => (skipped.some(({ from }) => from > name) ? { MaxKeys: KEYS_BEFORE_RANGE } : {});
    const read: ReadPage<string> = async (after) => {
      const place = Object.keys(after).length > 0 ? after : (jumpFrom(prefix) ?? sizeAfter(prefix));
      const page = await this.client.send(new ListObjectsV2Command({ Bucket: this.name, Prefix: this.root + prefix, ...place }));
      const names = (page.Contents ?? []).map(({ Key = '' }) => Key.slice(this.root.length));
      const last = names.at(-1);
      const jump = last === undefined ? undefined : jumpFrom(last);
      const next = Boolean(page.NextContinuationToken) && (jump ?? { ContinuationToken: page.NextContinuationToken });
      return { items: names.filter((name) => rangeOf(name, skipped) === undefined), next };
    };
    const names: string[] = [];
    for await (const page of atMost(pagesOf(read), LISTING_BYTES_MAX)) {
      for (const name of page) names.push(name);
      if (names.length >= request.limit) break;
    }
    return names.sort().slice(0, request.limit);
  }

  /** The backups have a listing of their own and come first, so that they are locked however long the log is. */
  async protect(
    lockOf: (name: string) => ObjectLock | undefined,
    beforeFailing?: (done: Protection) => Promise<void>,
    log?: LogScope,
  ): Promise<Protection | undefined> {
    if (!(await this.locks.areEnabled())) return undefined;
    const findings: Findings = { uncovered: 0, problems: [] };
    const note = (problem: unknown): void => void findings.problems.push(problem);
    const sweeps = new LogSweeps(this.versions, this.locks, lockOf, findings);
    if (log !== undefined && 'request' in log) await sweeps.uncover(log).catch(note);
    else {
      const backups = atMost(versionsOf(this.versions.pages('base/')), STREAMED_BYTES_MAX);
      await this.locks.protect(backups, (key) => key.startsWith(`${this.root}base/`), (key) => lockOf(key.slice(this.root.length)), findings).catch(note);
      await (log === undefined ? sweeps.protectShort() : sweeps.advance(this.progress.sweeps, log)).catch(note);
      if (log !== undefined) await this.abortRivalUploads().catch(note);
    }
    const untilMs = this.locks.lastKnownEnd();
    const protection = { uncovered: findings.uncovered, ...(untilMs > 0 && { lockedUntil: new Date(untilMs).toISOString() }) };
    if (findings.problems.length === 0) return protection;
    await beforeFailing?.(protection);
    throw findings.problems[0];
  }

  async remove(names: readonly string[]): Promise<void> {
    if (await this.locks.areEnabled()) {
      const some = names.filter((name) => !this.locks.isKnownLocked(this.root + name)).slice(0, OBJECTS_PER_CALL);
      return void (await this.deleteUnlocked(() => this.versions.pagesOfNames(some), Infinity));
    }
    const pages = Array.from({ length: Math.ceil(names.length / this.pageSize) }, (_, at) => names.slice(at * this.pageSize, (at + 1) * this.pageSize));
    await overlapping(pages, async (page) => {
      const marked = await this.deletions.deleteAll(page.map((name) => ({ Key: this.root + name })));
      if (marked.length > 0) await this.deleteVersions(() => this.versions.pagesOfNames(marked.map((key) => key.slice(this.root.length))));
    });
  }

  /** Returns when the last lock ends, if locked objects are left. What a failed call has removed is not listed again. */
  async purge(prefixes: readonly string[]): Promise<string | undefined> {
    const list = (): AsyncGenerator<VersionPage> => chained(prefixes.map((prefix) => this.versions.pages(prefix)));
    await this.abortUploads(...prefixes);
    if (await this.locks.areEnabled()) return this.purgeUnlocked(prefixes.join(), list);
    await overlapping(chained(prefixes.map((prefix) => pagesOf(this.keysPage(prefix)))), (keys) => this.deletions.deleteAll(keys.map((Key) => ({ Key }))));
    await this.deleteVersions(list);
    return undefined;
  }

  findExcessRight(test: RightsTest): Promise<string | undefined> {
    return findExcessRight(this.client, this.name, this.root, test);
  }

  sign(name: string): Promise<string> {
    return getSignedUrl(this.client, new GetObjectCommand({ Bucket: this.name, Key: this.root + name }), { expiresIn: SIGNED_SECONDS });
  }

  /** Leaves them to the bucket's lifecycle rules if the login may not delete versions (403). Some services have none (501). */
  private async deleteVersions(list: () => AsyncIterable<VersionPage>): Promise<void> {
    try {
      await overlapping(versionsOf(list()), async (versions) => {
        // Delete markers last: a version that stays must not come back.
        for (const areMarkers of [false, true]) await this.deletions.deleteAll(versions.filter(({ ETag }) => (ETag === undefined) === areMarkers));
      });
      await expectNone(list());
    } catch (problem) {
      ignoringStatus(403, 501)(problem);
    }
  }

  private async purgeUnlocked(prefixes: string, list: () => AsyncIterable<VersionPage>): Promise<string | undefined> {
    const { purge: paused } = this.progress;
    if (paused?.prefixes === prefixes && this.locks.now() < paused.resumeMs) return new Date(paused.lastEndMs).toISOString();
    const lockedMax = LOCKED_PAGES * this.pageSize;
    const ends = await this.deleteUnlocked(list, lockedMax);
    if (ends.length === 0) return undefined;
    const lastEndMs = ends.reduce((one, other) => Math.max(one, other));
    if (ends.length >= lockedMax) this.progress.purge = { prefixes, lastEndMs, resumeMs: Math.min(lastEndMs, this.locks.now() + PURGE_PAUSE_MS) };
    return new Date(lastEndMs).toISOString();
  }

  /** Stops after about so many locked versions, and returns when their locks end. */
  private async deleteUnlocked(list: () => AsyncIterable<VersionPage>, lockedMax: number): Promise<number[]> {
    const ends: number[] = [];
    await overlapping(versionsOf(list(), () => ends.length >= lockedMax), async (versions) => {
      const isKnown = ({ Key = '' }: Version): boolean => this.locks.isKnownLocked(Key);
      const known = versions.filter(isKnown);
      // The service refuses those that are locked.
      const { left } = await this.deletions.tryTogether(versions.filter((version) => !isKnown(version)));
      for (const end of await this.locks.deleteUnlocked([...known, ...left])) ends.push(end);
    });
    if (ends.length === 0) await expectNone(list());
    return ends;
  }

  private keysPage(prefix: string): ReadPage<string> {
    return async (after) => {
      const page = await this.client.send(new ListObjectsV2Command({ Bucket: this.name, Prefix: this.root + prefix, MaxKeys: this.pageSize, ...after }));
      const next = Boolean(page.NextContinuationToken) && { ContinuationToken: page.NextContinuationToken };
      return { items: (page.Contents ?? []).map(({ Key = '' }) => Key), next };
    };
  }

  async abortUploads(...prefixes: string[]): Promise<void> {
    await this.abort(await this.uploadsBelow(prefixes));
  }

  /** A version is dated by the start of its upload. One that is completed after its name was stored could so become the oldest, and count as the original. */
  private async abortRivalUploads(): Promise<void> {
    const uploads = await this.uploadsBelow(['log/']);
    if (uploads.length === 0) return;
    const stored = new Set<string | undefined>();
    for await (const { versions } of this.versions.pagesOfNames([...new Set(uploads.map(({ Key }) => this.versions.nameOf(Key)))])) {
      for (const { Key } of versions) stored.add(Key);
    }
    await this.abort(uploads.filter(({ Key }) => stored.has(Key)));
  }

  /** Lists the uploads of the whole bucket: MinIO takes a prefix for a complete name. */
  private async uploadsBelow(prefixes: readonly string[]): Promise<MultipartUpload[]> {
    const uploads = await allPages(async (after) => {
      const page = await this.client.send(new ListMultipartUploadsCommand({ Bucket: this.name, ...after }));
      return { items: page.Uploads ?? [], next: page.IsTruncated === true && { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker } };
    });
    return uploads.filter((upload) => prefixes.some((prefix) => upload.Key?.startsWith(this.root + prefix)));
  }

  private async abort(uploads: readonly MultipartUpload[]): Promise<void> {
    for (const { Key, UploadId } of uploads) {
      await this.client.send(new AbortMultipartUploadCommand({ Bucket: this.name, Key, UploadId })).catch(ignoringStatus(404));
    }
  }
}

const expectNone = async (pages: AsyncIterable<VersionPage>): Promise<void> => {
  for await (const [left] of versionsOf(pages)) {
    if (left !== undefined) throw new VersionLeft(`A version of ${left.Key} is still there; a machine may still be writing`);
  }
};

async function* versionsOf(pages: AsyncIterable<VersionPage>, isEnough = (): boolean => false): AsyncGenerator<Version[]> {
  for await (const { versions } of pages) {
    if (isEnough()) return;
    yield versions;
  }
}

async function* chained<T>(parts: readonly AsyncIterable<T>[]): AsyncGenerator<T> {
  for (const part of parts) yield* part;
}

/** Gets the `next` of the page before. */
type ReadPage<T> = (after: object) => Promise<{ items: T[]; next: object | false }>;

async function* pagesOf<T>(read: ReadPage<T>): AsyncGenerator<T[]> {
  for (let after: object | false = {}; after !== false; ) {
    const { items, next } = await read(after);
    // Copied, since a substring keeps its whole response in memory.
    yield structuredClone(items);
    after = next;
  }
}

/** Throws ListingTooLong when the listing exceeds the limits. */
async function* atMost<T>(pages: AsyncIterable<T[]>, bytesMax: number): AsyncGenerator<T[]> {
  let [count, bytes] = [0, 0];
  for await (const items of pages) {
    count += items.length;
    bytes += JSON.stringify(items).length;
    if (count > NAMES_MAX || bytes > bytesMax) throw new ListingTooLong(`The response is longer than ${NAMES_MAX} names or ${bytesMax} bytes.`);
    yield items;
  }
}

const allPages = async <T>(read: ReadPage<T>): Promise<T[]> => {
  const all: T[] = [];
  for await (const page of atMost(pagesOf(read), LISTING_BYTES_MAX)) for (const item of page) all.push(item);
  return all;
};
