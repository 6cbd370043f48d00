import { addAbortSignal, type Readable } from 'node:stream';
import { AbortMultipartUploadCommand, DeleteObjectCommand, GetObjectCommand, ListMultipartUploadsCommand, ListObjectsV2Command, ListObjectVersionsCommand, S3Client } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { RepositoryFailed, type ObjectLock, type PageRequest, type Protection } from '@holdfast/domain';
import { ANSWER_BYTES_MAX, inBatches, LISTING_BYTES_MAX, ListingTooLong, NAMES_MAX, readAtMost, STREAMED_BYTES_MAX } from './limits.js';
import { rangeOf, skippedBy } from './name-ranges.js';
import { ignoringStatus, ObjectLocks, OBJECTS_PER_CALL, statusOf, type KnownLocks, type Version } from './object-lock.js';
import { failure, type Place } from './place.js';
import { credentialsOf } from './s3-credentials.js';
import { DEFAULT_REGION, usesPathStyle } from './s3-login.js';

const SIGNED_SECONDS = 3600;
/** Few names lie between two skipped ranges. */
const KEYS_BEFORE_RANGE = 50;

/** Calls `use` with the cluster's part of a bucket, and converts its errors to RepositoryFailed. */
export const withBucket = async <T>(place: Place, known: KnownLocks, doing: string, limitMs: number, use: (bucket: Bucket) => Promise<T>): Promise<T> => {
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
    return await use(new Bucket(client, place, known));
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

  constructor(
    private readonly client: S3Client,
    { base, clusterId }: Place,
    known: KnownLocks,
  ) {
    const [name = '', ...prefix] = base.split('/');
    this.name = name;
    this.root = [...prefix, clusterId, ''].join('/');
    this.locks = new ObjectLocks(client, name, known);
  }

  async list(prefix: string): Promise<string[]> {
    const names = await allPages(async (after) => {
      const { Contents = [], NextContinuationToken } = await this.client.send(new ListObjectsV2Command({ Bucket: this.name, Prefix: this.root + prefix, ...after }));
      return { items: Contents.map(({ Key = '' }) => Key.slice(this.root.length)), next: Boolean(NextContinuationToken) && { ContinuationToken: NextContinuationToken } };
    });
    return names.sort();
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
    for await (const page of pagesOf(read, LISTING_BYTES_MAX)) {
      for (const name of page) names.push(name);
      if (names.length >= request.limit) break;
    }
    return names.sort().slice(0, request.limit);
  }

  /** The backups have a listing of their own and come first, so that they are locked however long the log is. */
  async protect(lockOf: (name: string) => ObjectLock | undefined, beforeFailing?: (done: Protection) => Promise<void>): Promise<Protection | undefined> {
    if (!(await this.locks.areEnabled())) return undefined;
    const backups = `${this.root}base/`;
    const problems: unknown[] = [];
    let uncovered = 0;
    for (const prefix of [backups, this.root]) {
      const isInPart = (key: string): boolean => key.startsWith(backups) === (prefix === backups);
      try {
        uncovered += await this.locks.protect(pagesOf(this.versionsPage(prefix), STREAMED_BYTES_MAX), isInPart, (key) => lockOf(key.slice(this.root.length)));
      } catch (problem) {
        problems.push(problem);
      }
    }
    const untilMs = this.locks.lastKnownEnd();
    const protection = { uncovered, ...(untilMs > 0 && { lockedUntil: new Date(untilMs).toISOString() }) };
    if (problems.length === 0) return protection;
    await beforeFailing?.(protection);
    throw problems[0];
  }

  async remove(names: readonly string[]): Promise<void> {
    const keys = names.map((name) => this.root + name);
    const versionsOf = (key: string) => async (): Promise<Version[]> => (await this.versions(key)).filter(({ Key }) => Key === key);
    if (await this.locks.areEnabled()) return inBatches(keys.filter((key) => !this.locks.isKnownLocked(key)).slice(0, OBJECTS_PER_CALL), (key) => this.deleteUnlocked(versionsOf(key)));
    await inBatches(keys, async (Key) => {
      if ((await this.delete({ Key })).DeleteMarker === true) await this.deleteVersions(versionsOf(Key));
    });
  }

  /** Returns when the last lock ends, if locked objects are left. */
  async purge(prefixes: readonly string[]): Promise<string | undefined> {
    const list = async (): Promise<Version[]> => (await Promise.all(prefixes.map((prefix) => this.versions(this.root + prefix)))).flat();
    await this.abortUploads(...prefixes);
    if (await this.locks.areEnabled()) return this.deleteUnlocked(list);
    for (const prefix of prefixes) await inBatches(await this.list(prefix), (name) => this.delete({ Key: this.root + name }));
    await this.deleteVersions(list);
    return undefined;
  }

  sign(name: string): Promise<string> {
    return getSignedUrl(this.client, new GetObjectCommand({ Bucket: this.name, Key: this.root + name }), { expiresIn: SIGNED_SECONDS });
  }

  /** One request each: DeleteObjects requires a checksum, and services disagree on which. */
  private delete({ Key, VersionId }: Version): Promise<{ DeleteMarker?: boolean | undefined }> {
    return this.client.send(new DeleteObjectCommand({ Bucket: this.name, Key, VersionId }));
  }

  /** Leaves them to the bucket's lifecycle rules if the login may not delete versions (403). Some services have none (501). */
  private async deleteVersions(list: () => Promise<Version[]>): Promise<void> {
    try {
      const versions = await list();
      // Delete markers last: a version that stays must not come back.
      for (const areMarkers of [false, true]) await inBatches(versions.filter(({ ETag }) => (ETag === undefined) === areMarkers), (version) => this.delete(version));
      expectNone(await list());
    } catch (problem) {
      ignoringStatus(403, 501)(problem);
    }
  }

  private async deleteUnlocked(list: () => Promise<Version[]>): Promise<string | undefined> {
    const untilMs = await this.locks.deleteUnlocked(await list());
    if (untilMs > 0) return new Date(untilMs).toISOString();
    expectNone(await list());
    return undefined;
  }

  private versions(prefix: string): Promise<Version[]> {
    return allPages(this.versionsPage(prefix));
  }

  private versionsPage(Prefix: string): ReadPage<Version> {
    return async (after) => {
      const page = await this.client.send(new ListObjectVersionsCommand({ Bucket: this.name, Prefix, ...after }));
      const items = [...(page.Versions ?? []), ...(page.DeleteMarkers ?? [])].map(({ Key, VersionId, ETag, IsLatest, LastModified, Size }: Version) => ({ Key, VersionId, ETag, IsLatest, LastModified, Size }));
      return { items, next: page.IsTruncated === true && { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker } };
    };
  }

  /** Lists the uploads of the whole bucket: MinIO takes a prefix for a complete name. */
  async abortUploads(...prefixes: string[]): Promise<void> {
    const uploads = await allPages(async (after) => {
      const page = await this.client.send(new ListMultipartUploadsCommand({ Bucket: this.name, ...after }));
      return { items: page.Uploads ?? [], next: page.IsTruncated === true && { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker } };
    });
    for (const { Key, UploadId } of uploads.filter((upload) => prefixes.some((prefix) => upload.Key?.startsWith(this.root + prefix)))) {
      await this.client.send(new AbortMultipartUploadCommand({ Bucket: this.name, Key, UploadId })).catch(ignoringStatus(404));
    }
  }
}

const expectNone = ([left]: readonly Version[]): void => {
  if (left !== undefined) throw new VersionLeft(`A version of ${left.Key} is still there; a machine may still be writing`);
};

/** Gets the `next` of the page before. */
type ReadPage<T> = (after: object) => Promise<{ items: T[]; next: object | false }>;

/** Throws ListingTooLong when the listing exceeds the limits. */
async function* pagesOf<T>(read: ReadPage<T>, bytesMax: number): AsyncGenerator<T[]> {
  let [count, bytes] = [0, 0];
  for (let after: object | false = {}; after !== false; ) {
    const { items, next } = await read(after);
    count += items.length;
    bytes += JSON.stringify(items).length;
    if (count > NAMES_MAX || bytes > bytesMax) throw new ListingTooLong(`The response is longer than ${NAMES_MAX} names or ${bytesMax} bytes.`);
    // Copied, since a substring keeps its whole response in memory.
    yield structuredClone(items);
    after = next;
  }
}

const allPages = async <T>(read: ReadPage<T>): Promise<T[]> => {
  const all: T[] = [];
  for await (const page of pagesOf(read, LISTING_BYTES_MAX)) for (const item of page) all.push(item);
  return all;
};
