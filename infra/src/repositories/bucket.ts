import { AbortMultipartUploadCommand, DeleteObjectCommand, GetObjectCommand, ListMultipartUploadsCommand, ListObjectVersionsCommand, paginateListObjectsV2, S3Client, S3ServiceException } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import type { RepositoryFailed } from '@holdfast/domain';
import { DEFAULT_REGION, failure, usesPathStyle, type Place } from './place.js';

const REQUESTS_AT_ONCE = 16;
const SIGNED_SECONDS = 3600;

/** Lends a cluster's part of a bucket to `use`, and turns its errors into RepositoryFailed. */
export const withBucket = async <T>(place: Place, doing: string, use: (bucket: Bucket) => Promise<T>): Promise<T> => {
  const { location, login: { accessKeyId = '', secretAccessKey = '' } } = place;
  const checksums = location.checksums === false ? 'WHEN_REQUIRED' : 'WHEN_SUPPORTED';
  const client = new S3Client({
    ...(location.endpoint === undefined ? {} : { endpoint: location.endpoint }),
    ignoreConfiguredEndpointUrls: true,
    region: location.region ?? DEFAULT_REGION,
    forcePathStyle: usesPathStyle(location),
    credentials: { accessKeyId, secretAccessKey },
    requestChecksumCalculation: checksums,
    responseChecksumValidation: checksums,
    requestHandler: { connectionTimeout: 10_000, socketTimeout: 30_000, requestTimeout: 30_000, throwOnRequestTimeout: true },
  });
  try {
    return await use(new Bucket(client, place));
  } catch (problem) {
    throw failure(location, codeOf(problem), `${doing} from the control plane`, String(problem));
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
    const names: string[] = [];
    for await (const { Contents = [] } of paginateListObjectsV2({ client: this.client }, { Bucket: this.name, Prefix: this.root + prefix })) {
      names.push(...Contents.map(({ Key = '' }) => Key.slice(this.root.length)));
    }
    return names.sort();
  }

  remove(names: readonly string[]): Promise<void> {
    return this.delete(names.map((name) => ({ Key: this.root + name })));
  }

  async purge(prefix: string): Promise<void> {
    await this.abortUploads(this.root + prefix);
    await this.delete(await this.versions(this.root + prefix));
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

  /** Empty for services that do not implement versions. */
  private async versions(Prefix: string, after = {}): Promise<Version[]> {
    try {
      const page = await this.client.send(new ListObjectVersionsCommand({ Bucket: this.name, Prefix, ...after }));
      const rest = page.IsTruncated === true ? await this.versions(Prefix, { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker }) : [];
      return [...(page.Versions ?? []), ...(page.DeleteMarkers ?? []), ...rest];
    } catch (problem) {
      if (statusOf(problem) === 501) return [];
      throw problem;
    }
  }

  /** Lists the uploads of the whole bucket: MinIO takes a prefix for a complete name. */
  private async abortUploads(prefix: string, after = {}): Promise<void> {
    const page = await this.client.send(new ListMultipartUploadsCommand({ Bucket: this.name, ...after }));
    if (page.IsTruncated === true) await this.abortUploads(prefix, { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker });
    for (const { Key, UploadId } of (page.Uploads ?? []).filter((upload) => upload.Key?.startsWith(prefix))) {
      await this.client.send(new AbortMultipartUploadCommand({ Bucket: this.name, Key, UploadId })).catch((problem: unknown) => {
        if (statusOf(problem) !== 404) throw problem;
      });
    }
  }
}

interface Version {
  readonly Key?: string | undefined;
  readonly VersionId?: string | undefined;
}
