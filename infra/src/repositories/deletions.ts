import { DeleteObjectCommand, DeleteObjectsCommand, type S3Client } from '@aws-sdk/client-s3';
import { requestEach, REQUESTS_AT_ONCE } from './limits.js';
import { statusOf } from './object-lock.js';
import type { Version } from './version-listing.js';

/** What S3 takes in one request. */
const OBJECTS_MAX = 1000;

/** Deletes objects or versions, many in a request where the service allows it: that requires a checksum, and services disagree on which. */
export class Deletions {
  private takesMany = true;

  constructor(
    private readonly client: S3Client,
    private readonly bucket: string,
  ) {}

  /** Returns the keys for which the service has reported a delete marker. Throws the first refusal. */
  async deleteAll(versions: readonly Version[]): Promise<string[]> {
    const { left, marked } = await this.tryTogether(versions);
    await requestEach(left, async ({ Key = '', VersionId }) => {
      if ((await this.client.send(new DeleteObjectCommand({ Bucket: this.bucket, Key, VersionId }))).DeleteMarker === true) marked.push(Key);
    });
    return marked;
  }

  /** Leaves what the service refuses, and a few objects, which take no longer with a request each. */
  async tryTogether(versions: readonly Version[]): Promise<{ left: Version[]; marked: string[] }> {
    const [left, marked] = [[] as Version[], [] as string[]];
    for (let at = 0; at < versions.length; at += OBJECTS_MAX) {
      const some = versions.slice(at, at + OBJECTS_MAX);
      const Delete = { Objects: some.map(({ Key, VersionId }) => ({ Key, VersionId })) };
      const isWorthIt = this.takesMany && some.length > REQUESTS_AT_ONCE;
      const answer = isWorthIt ? await this.client.send(new DeleteObjectsCommand({ Bucket: this.bucket, Delete })).catch(this.noteRefusal) : undefined;
      const refused = new Set(answer?.Errors?.map(({ Key }) => Key));
      left.push(...some.filter(({ Key }) => answer === undefined || refused.has(Key)));
      marked.push(...(answer?.Deleted ?? []).flatMap(({ Key = '', DeleteMarker }) => (DeleteMarker === true ? [Key] : [])));
    }
    return { left, marked };
  }

  private readonly noteRefusal = (problem: unknown): undefined => {
    const status = statusOf(problem) ?? 503;
    if (status >= 500 && status !== 501) throw problem;
    this.takesMany = false;
  };
}
