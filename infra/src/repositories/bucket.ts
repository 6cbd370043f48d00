import { addAbortSignal, type Readable } from 'node:stream';
import { AbortMultipartUploadCommand, DeleteObjectCommand, GetObjectCommand, ListMultipartUploadsCommand, ListObjectsV2Command, ListObjectVersionsCommand, S3Client, S3ServiceException } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import type { RepositoryFailed } from '@holdfast/domain';
import { ANSWER_BYTES_MAX, LISTING_BYTES_MAX, NAMES_MAX, readAtMost } from './limits.js';
import { DEFAULT_REGION, failure, usesPathStyle, type Place } from './place.js';

const REQUESTS_AT_ONCE = 16;
const SIGNED_SECONDS = 3600;

/** Lends a cluster's part of a bucket to `use`, and turns its errors into RepositoryFailed. */
export const withBucket = async <T>(place: Place, doing: string, limitMs: number, use: (bucket: Bucket) => Promise<T>): Promise<T> => {
  const { location, login: { accessKeyId = '', secretAccessKey = '' } } = place;
  const checksums = location.checksums === false ? 'WHEN_REQUIRED' : 'WHEN_SUPPORTED';
  const deadline = AbortSignal.timeout(limitMs);
  const client = new S3Client({
    ...(location.endpoint === undefined ? {} : { endpoint: location.endpoint }),
    ignoreConfiguredEndpointUrls: true,
    region: location.region ?? DEFAULT_REGION,
    forcePathStyle: usesPathStyle(location),
    credentials: { accessKeyId, secretAccessKey },
    requestChecksumCalculation: checksums,
    responseChecksumValidation: checksums,
    streamCollector: (body: Readable) => readAtMost(addAbortSignal(deadline, body), ANSWER_BYTES_MAX),
    requestHandler: { connectionTimeout: 10_000, socketTimeout: 30_000, requestTimeout: 30_000, throwOnRequestTimeout: true },
  });
  try {
    return await use(new Bucket(client, place));
  } catch (problem) {
    throw failure(location, codeOf(problem), `${doing} from the control plane`, deadline.aborted ? `It did not end within ${limitMs / 60_000} minutes` : String(problem).slice(0, 2000));
  } finally {
    client.destroy();
  }
};

const statusOf = (problem: unknown): number | undefined => (problem instanceof S3ServiceException ? problem.$metadata.httpStatusCode : undefined);

const codeOf = (problem: unknown): RepositoryFailed['code'] => {
  const status = statusOf(problem) ?? 503;
  if (status === 404) return 'repository-missing';
  if (status === 507) return 'repository-full';
  return status >= 500 || status === 408 || status === 429 ? 'repository-unreachable' : 'repository-refused';
};

export class Bucket {
  private readonly name: string;
  private readonly root: string;

  constructor(
    private readonly client: S3Client,
    { base, clusterId }: Place,
  ) {
    const [name = '', ...prefix] = base.split('/');
    this.name = name;
    this.root = [...prefix, clusterId, ''].join('/');
  }

  async list(prefix: string): Promise<string[]> {
    const names = await allPages(async (after) => {
      const { Contents = [], NextContinuationToken } = await this.client.send(new ListObjectsV2Command({ Bucket: this.name, Prefix: this.root + prefix, ...after }));
      return { items: Contents.map(({ Key = '' }) => Key.slice(this.root.length)), next: Boolean(NextContinuationToken) && { ContinuationToken: NextContinuationToken } };
    });
    return names.sort();
  }

  remove(names: readonly string[]): Promise<void> {
    return this.delete(names.map((name) => ({ Key: this.root + name })));
  }

  async purge(prefix: string): Promise<void> {
    await this.abortUploads(this.root + prefix);
    await this.deleteVersions(this.root + prefix);
    await this.remove(await this.list(prefix));
  }

  sign(name: string): Promise<string> {
    return getSignedUrl(this.client, new GetObjectCommand({ Bucket: this.name, Key: this.root + name }), { expiresIn: SIGNED_SECONDS });
  }

  /** One request each: DeleteObjects requires a checksum, and services disagree on which. */
  private async delete(objects: readonly Version[]): Promise<void> {
    for (let at = 0; at < objects.length; at += REQUESTS_AT_ONCE) {
      await Promise.all(objects.slice(at, at + REQUESTS_AT_ONCE).map(({ Key, VersionId }) => this.client.send(new DeleteObjectCommand({ Bucket: this.name, Key, VersionId }))));
    }
  }

  /** Leaves them to the bucket's lifecycle rules if the login may not delete versions (403). Some services have none (501). */
  private async deleteVersions(Prefix: string): Promise<void> {
    try {
      const versions = await allPages(async (after) => {
        const page = await this.client.send(new ListObjectVersionsCommand({ Bucket: this.name, Prefix, ...after }));
        const items = [...(page.Versions ?? []), ...(page.DeleteMarkers ?? [])].map(({ Key, VersionId }) => ({ Key, VersionId }));
        return { items, next: page.IsTruncated === true && { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker } };
      });
      await this.delete(versions);
    } catch (problem) {
      if (statusOf(problem) !== 403 && statusOf(problem) !== 501) throw problem;
    }
  }

  /** Lists the uploads of the whole bucket: MinIO takes a prefix for a complete name. */
  private async abortUploads(prefix: string): Promise<void> {
    const uploads = await allPages(async (after) => {
      const page = await this.client.send(new ListMultipartUploadsCommand({ Bucket: this.name, ...after }));
      return { items: page.Uploads ?? [], next: page.IsTruncated === true && { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker } };
    });
    for (const { Key, UploadId } of uploads.filter((upload) => upload.Key?.startsWith(prefix))) {
      await this.client.send(new AbortMultipartUploadCommand({ Bucket: this.name, Key, UploadId })).catch((problem: unknown) => {
        if (statusOf(problem) !== 404) throw problem;
      });
    }
  }
}

/** `read` gets the `next` of the page before. Throws when the listing exceeds the limits. */
const allPages = async <T>(read: (after: object) => Promise<{ items: T[]; next: object | false }>): Promise<T[]> => {
  const all: T[] = [];
  let bytes = 0;
  for (let after: object | false = {}; after !== false; ) {
    const { items, next } = await read(after);
    bytes += JSON.stringify(items).length;
    if (all.length + items.length > NAMES_MAX || bytes > LISTING_BYTES_MAX) throw new Error(`The answer is longer than ${NAMES_MAX} names or ${LISTING_BYTES_MAX} bytes.`);
    // Copied, since a substring keeps its whole response in memory.
    for (const item of structuredClone(items)) all.push(item);
    after = next;
  }
  return all;
};

interface Version {
  readonly Key?: string | undefined;
  readonly VersionId?: string | undefined;
}
