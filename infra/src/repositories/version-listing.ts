import { ListObjectVersionsCommand, type ObjectVersion, type S3Client } from '@aws-sdk/client-s3';
import type { NameRange, PageRequest } from '@holdfast/domain';
import { ListingTooLong, NAMES_MAX, STREAMED_BYTES_MAX } from './limits.js';
import { KEYS_BEFORE_RANGE, LOWEST, rangeOf, skippedBy } from './name-ranges.js';

/** Sorts after every name. */
const END = '~';

/** A delete marker has no ETag. */
export type Version = Pick<ObjectVersion, 'Key' | 'VersionId' | 'ETag' | 'IsLatest' | 'LastModified' | 'Size'>;

export interface VersionPage {
  /** All versions of some keys. Those of one key are newest first, but for its delete markers. */
  readonly versions: Version[];
  /** The name after which a later listing can continue, if this page has completed one. */
  readonly through: string | undefined;
  /** How many versions were asked for. */
  readonly cost: number;
  readonly isLast: boolean;
}

export class FloodOfVersions extends ListingTooLong {
  constructor(readonly objectName: string) {
    super(`The list of the versions of ${objectName.slice(0, 200)} is longer than ${NAMES_MAX} versions or ${STREAMED_BYTES_MAX} bytes.`);
  }
}

/** Lists any number of versions below a root, with one page and one key's versions in memory. */
export class VersionListing {
  constructor(
    private readonly client: S3Client,
    private readonly bucket: string,
    private readonly root: string,
    readonly pageSize: number,
  ) {}

  nameOf(key = ''): string {
    return key.slice(this.root.length);
  }

  /** The caller may delete what it has got. Throws FloodOfVersions. */
  async *pages(prefix: string, request: Omit<PageRequest, 'limit'> = { skip: [] }): AsyncGenerator<VersionPage> {
    const skipped = skippedBy(request);
    // A key's original comes last, and a newer version must not be taken for it. So the page's last key waits for the next page.
    let [held, heldBytes, last] = [[] as Version[], 0, prefix];
    for (let next: object | undefined = {}; next !== undefined;) {
      const start = rangeOf(last, skipped)?.to.slice(0, -1) ?? last;
      if (start > last && (start >= END || !start.startsWith(prefix))) {
        yield { versions: held, through: last, cost: 0, isLast: true };
        return;
      }
      const isBeforeRange = (start > last || last === prefix) && skipped.some(({ from }) => from > start && from.startsWith(prefix));
      const cost = isBeforeRange ? Math.min(KEYS_BEFORE_RANGE, this.pageSize) : this.pageSize;
      const page = await this.read(prefix, cost, start > last ? { KeyMarker: this.root + start } : next);
      const before = start > last ? start : last;
      last = page.versions.reduce((most, { Key }) => this.later(most, Key), before);
      next = page.next;
      const isWaiting = (name: string): boolean => next !== undefined && name === last;
      const versions = isWaiting(before) ? [] : held;
      if (versions === held) [held, heldBytes] = [[], 0];
      for (const version of page.versions) {
        const name = this.nameOf(version.Key);
        if (rangeOf(name, skipped) !== undefined) continue;
        (isWaiting(name) ? held : versions).push(version);
        if (isWaiting(name)) heldBytes += JSON.stringify(version).length;
      }
      if (held.length > NAMES_MAX || heldBytes > STREAMED_BYTES_MAX) throw new FloodOfVersions(last);
      const through = held.length === 0 && last !== before ? last : versions.reduce((most, { Key }) => this.later(most, Key), '');
      yield { versions, through: through || undefined, cost, isLast: next === undefined };
    }
  }

  /** The versions of exactly these names. Neighbours share requests. */
  pagesOfNames(names: readonly string[]): AsyncGenerator<VersionPage> {
    const sorted = names.toSorted();
    const gaps = [...sorted, END + END].map((to, at): NameRange => ({ from: at === 0 ? '' : `${sorted[at - 1]}${LOWEST}`, to }));
    return this.pages('', { skip: gaps });
  }

  private later(name: string, key: string | undefined): string {
    return this.nameOf(key) > name ? this.nameOf(key) : name;
  }

  private async read(prefix: string, MaxKeys: number, place: object): Promise<{ versions: Version[]; next: object | undefined }> {
    const page = await this.client.send(new ListObjectVersionsCommand({ Bucket: this.bucket, Prefix: this.root + prefix, MaxKeys, ...place }));
    const listed: Version[] = [...(page.Versions ?? []), ...(page.DeleteMarkers ?? [])];
    return {
      // Copied, since a substring keeps its whole response in memory.
      versions: structuredClone(
        listed.map(({ Key, VersionId, ETag, IsLatest, LastModified, Size }) => ({ Key, VersionId, ETag, IsLatest, LastModified, Size })),
      ),
      next: page.IsTruncated === true ? { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker } : undefined,
    };
  }
}
