/**
 * Buckets with S3 object lock (docs/explanation/backups.md). A lock protects one version, so whoever has the login can still hide an object behind a delete marker
 * or a newer version. Holdfast does neither in such a bucket: the oldest version of a name is the object, and what covers it is somebody else's.
 */
import {
  AbortMultipartUploadCommand, CompleteMultipartUploadCommand, CopyObjectCommand, CreateMultipartUploadCommand, DeleteObjectCommand, GetObjectLockConfigurationCommand, GetObjectRetentionCommand,
  HeadObjectCommand, PutObjectRetentionCommand, S3ServiceException, UploadPartCopyCommand, type CompletedPart, type ObjectLockRetention, type S3Client,
} from '@aws-sdk/client-s3';
import { MANIFEST, type ObjectLock } from '@holdfast/domain';
import { requestEach, ListingTooLong } from './limits.js';
import type { Version } from './version-listing.js';

/** A lock may fall this far short of `fromNowMs` before it is extended, since each extension is a request. */
const SLACK_MS = 2 * 86_400_000;
/** After a restart every lock has to be read again. Later calls do the rest. */
export const OBJECTS_PER_CALL = 2_000;
const PARTS_MAX = 10_000;

/** What this process has learnt about a repository's objects, by key. A lock in compliance mode is never shortened, so this cannot be too optimistic. */
export type KnownLocks = Map<string, { readonly versionId?: string | undefined; readonly untilMs?: number; readonly copyId?: string | undefined }>;

/** What `attend` does, by key. */
export interface Care {
  readonly lockOf: (key: string) => ObjectLock | undefined;
  /** Until when the object can be taken as locked without asking. */
  readonly lockedUntil: (original: Version) => number;
  readonly expiredAmong: (keys: readonly string[]) => readonly string[];
  readonly onRemoved: (key: string) => void;
  /** How long it may take until the objects are attended again. */
  readonly aheadMs?: number;
}

/** One object that fails must not leave the others unprotected, so problems are collected. */
export interface Findings {
  uncovered: number;
  readonly problems: unknown[];
}

interface History {
  readonly key: string;
  readonly original: Version;
  readonly others: readonly Version[];
}

/** An object whose lock is missing or runs short. */
interface Due {
  readonly original: Version;
  readonly lock: ObjectLock;
  readonly isManifest: boolean;
}

export const statusOf = (problem: unknown): number | undefined => (problem instanceof S3ServiceException ? problem.$metadata.httpStatusCode : undefined);

export const ignoringStatus = (...statuses: number[]) => (problem: unknown): undefined => {
  if (!statuses.includes(statusOf(problem) ?? 0)) throw problem;
};

export class ObjectLocks {
  /** The last end of a lock that this instance has learnt, even if it was forgotten since. */
  private lastEndMs = 0;

  constructor(
    private readonly client: S3Client,
    private readonly bucket: string,
    private readonly known: KnownLocks,
  ) {}

  /** False too when the login may not ask, or the service does not know the request. */
  async areEnabled(): Promise<boolean> {
    const answer = await this.client.send(new GetObjectLockConfigurationCommand({ Bucket: this.bucket })).catch(ignoringStatus(400, 403, 404, 405, 501));
    return answer?.ObjectLockConfiguration?.ObjectLockEnabled === 'Enabled';
  }

  isKnownLocked(key: string): boolean {
    return (this.known.get(key)?.untilMs ?? 0) > this.now();
  }

  /** In milliseconds; 0 when no lock is known. */
  lastKnownEnd(): number {
    return [...this.known.values()].reduce((lastMs, { untilMs = 0 }) => Math.max(lastMs, untilMs), this.lastEndMs);
  }

  /** Keeps what nothing else could tell: which version is Holdfast's own copy. */
  forget(isForgotten: (key: string) => boolean): void {
    for (const [key, { copyId }] of this.known) if (copyId === undefined && isForgotten(key)) this.known.delete(key);
  }

  /**
   * Protects one part of the repository, and remembers all of its objects. If the listing is too long, protects its beginning.
   * @param pages the versions of that part, each key's on one page
   */
  async protect(pages: AsyncIterable<readonly Version[]>, isInPart: (key: string) => boolean, lockOf: Care['lockOf'], findings: Findings): Promise<void> {
    const unlisted = new Set([...this.known.keys()].filter(isInPart));
    const covered: History[] = [];
    let due: Due[] = [];
    try {
      for await (const versions of pages) {
        const histories = [...historiesOf(versions, this.known).values()];
        for (const history of histories) {
          unlisted.delete(history.key);
          if (this.isCovered(history)) covered.push(history);
        }
        due = [...due, ...histories.flatMap((history) => this.dueOf(history, lockOf(history.key)))].sort(byUrgency).slice(0, OBJECTS_PER_CALL);
      }
    } catch (problem) {
      if (!(problem instanceof ListingTooLong)) throw problem;
      findings.problems.push(problem);
    }
    for (const key of unlisted) this.known.delete(key);
    await requestEach(due, ({ original, lock }) => this.lock(original, lock).catch(noting(findings)));
    await this.uncoverAll(covered, findings);
  }

  /** Locks, uncovers or removes the objects of one page. Returns how many of them took requests, apart from covered ones. */
  async attend(versions: readonly Version[], care: Care, findings: Findings): Promise<{ asked: number; areAllLocked: boolean }> {
    const histories = [...historiesOf(versions, this.known).values()];
    const covered = new Set(histories.filter((history) => this.isCovered(history)));
    const untilOf = ({ original }: History): number => Math.max(care.lockedUntil(original), this.knownEnd(original));
    const dueOf = (history: History): Due[] => this.dueOf(history, care.lockOf(history.key), untilOf(history), care.aheadMs);
    const open = histories.filter((history) => untilOf(history) <= this.now() || dueOf(history).length > 0);
    const expired = new Set(care.expiredAmong(open.map(({ key }) => key)));
    const due = open.filter(({ key }) => !expired.has(key)).flatMap(dueOf);
    const over = open.filter((history) => expired.has(history.key) && untilOf(history) <= this.now() && !covered.has(history));
    const problemsBefore = findings.problems.length;
    await requestEach(due, ({ original, lock }) => this.lock(original, lock, care.aheadMs).catch(noting(findings)));
    const areAllLocked = findings.problems.length === problemsBefore;
    await this.uncoverAll([...covered], findings);
    await requestEach(over, async ({ key, original, others }) => {
      if ((await this.deleteUnlocked([original, ...others]).catch(noting(findings)))?.length === 0) care.onRemoved(key);
    });
    return { asked: due.length + over.length, areAllLocked };
  }

  /** Deletes the versions that are not locked. Returns when the locks of the others end. */
  async deleteUnlocked(versions: readonly Version[]): Promise<number[]> {
    const ends: number[] = [];
    await requestEach(versions, async (version) => {
      const untilMs = this.knownEnd(version) > this.now() ? this.knownEnd(version) : Number((await this.retentionOf(version)).RetainUntilDate ?? 0);
      if (untilMs > this.now()) return void ends.push(untilMs);
      await this.delete(version);
      if (this.knownEnd(version) > 0) this.known.delete(String(version.Key));
    });
    return ends;
  }

  /** The service's time, which the client has learnt from its answers. A lock that was set by a wrong clock could not be taken back. */
  now(): number {
    return Date.now() + this.client.config.systemClockOffset;
  }

  private knownEnd({ Key = '', VersionId }: Version): number {
    const { versionId, untilMs = 0 } = this.known.get(Key) ?? {};
    return versionId === VersionId ? untilMs : 0;
  }

  private dueOf({ key, original }: History, lock: ObjectLock | undefined, untilMs = this.knownEnd(original), aheadMs?: number): Due[] {
    if (lock === undefined || this.extensionOf(original, lock, untilMs, aheadMs) === undefined) return [];
    return [{ original, lock, isManifest: key.endsWith(MANIFEST) }];
  }

  private async uncoverAll(covered: readonly History[], findings: Findings): Promise<void> {
    findings.uncovered += covered.length;
    await requestEach(covered, (history) => this.uncover(history).catch(noting(findings)));
  }

  private extensionOf({ LastModified }: Version, { fromWriteMs, fromNowMs }: ObjectLock, lockedUntilMs: number, aheadMs = 0): number | undefined {
    const now = this.now();
    const retainedMs = Math.min(Number(LastModified), now) + fromWriteMs;
    const neededMs = Math.max(retainedMs, now + fromNowMs - Math.min(SLACK_MS - aheadMs, fromNowMs / 2));
    // Some services keep whole seconds.
    return neededMs <= Math.max(lockedUntilMs, now) ? undefined : Math.ceil(Math.max(retainedMs, now + fromNowMs) / 1000) * 1000;
  }

  private async lock(version: Version, lock: ObjectLock, aheadMs?: number): Promise<void> {
    const { Mode, RetainUntilDate = 0 } = await this.retentionOf(version);
    const wantedMs = this.extensionOf(version, lock, Mode === 'COMPLIANCE' ? Number(RetainUntilDate) : 0, aheadMs);
    if (wantedMs === undefined) return;
    const Retention = { Mode: 'COMPLIANCE', RetainUntilDate: new Date(wantedMs) } as const;
    await this.client.send(new PutObjectRetentionCommand({ ...this.about(version), Retention, ...(Mode === 'GOVERNANCE' && { BypassGovernanceRetention: true }) }));
    this.remember(version, Retention);
  }

  private async retentionOf(version: Version): Promise<ObjectLockRetention> {
    if (version.ETag === undefined) return {};
    // For a version without a lock, Amazon answers 404 and MinIO 400.
    const { Retention = {} } = (await this.client.send(new GetObjectRetentionCommand(this.about(version))).catch(ignoringStatus(400, 404))) ?? {};
    this.remember(version, Retention);
    return Retention;
  }

  private remember({ Key = '', VersionId }: Version, { Mode, RetainUntilDate }: ObjectLockRetention): void {
    const { versionId = VersionId } = this.known.get(Key) ?? {};
    if (Mode !== 'COMPLIANCE' || versionId !== VersionId) return;
    this.known.set(Key, { ...this.known.get(Key), versionId: VersionId, untilMs: Number(RetainUntilDate) });
    this.lastEndMs = Math.max(this.lastEndMs, Number(RetainUntilDate));
  }

  /** A repeated upload has the same ETag. So has a copy, unless the service encrypts with managed keys. */
  private isCovered({ key, original, others }: History): boolean {
    return others.some(({ IsLatest, ETag, VersionId }) => IsLatest === true && ETag !== original.ETag && VersionId !== this.known.get(key)?.copyId);
  }

  /** Where the intruder has locked a version of their own, a copy of the original goes on top of it. */
  private async uncover({ key, original, others }: History): Promise<void> {
    let isStillCovered = false;
    for (const other of others) if (!(await this.delete(other).then(() => true, ignoringStatus(400, 403)))) isStillCovered = true;
    if (isStillCovered) this.known.set(key, { ...this.known.get(key), copyId: await this.copy(original) });
  }

  /** In the parts in which it was uploaded: that keeps its ETag, and one request copies 5 GiB at most. Returns the id of the new version. */
  private async copy(original: Version): Promise<string | undefined> {
    const { Key = '', VersionId = '', ETag = '', Size = 0 } = original;
    const target = { Bucket: this.bucket, Key };
    const CopySource = `${this.bucket}/${encodeURI(Key)}?versionId=${encodeURIComponent(VersionId)}`;
    if (!ETag.includes('-')) return (await this.client.send(new CopyObjectCommand({ ...target, CopySource, MetadataDirective: 'REPLACE' }))).VersionId;
    const { ContentLength = 0 } = await this.client.send(new HeadObjectCommand({ ...this.about(original), PartNumber: 1 }));
    const partBytes = Math.max(ContentLength, Math.ceil(Size / PARTS_MAX));
    const upload = { ...target, UploadId: (await this.client.send(new CreateMultipartUploadCommand(target))).UploadId };
    try {
      const Parts: CompletedPart[] = [];
      await requestEach(Array.from({ length: Math.ceil(Size / partBytes) }, (_, index) => index), async (index) => {
        const CopySourceRange = `bytes=${index * partBytes}-${Math.min(Size, (index + 1) * partBytes) - 1}`;
        const { CopyPartResult } = await this.client.send(new UploadPartCopyCommand({ ...upload, CopySource, CopySourceRange, PartNumber: index + 1 }));
        Parts[index] = { PartNumber: index + 1, ETag: CopyPartResult?.ETag };
      });
      return (await this.client.send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }))).VersionId;
    } catch (problem) {
      await this.client.send(new AbortMultipartUploadCommand(upload));
      throw problem;
    }
  }

  private async delete(version: Version): Promise<void> {
    await this.client.send(new DeleteObjectCommand(this.about(version)));
  }

  private about({ Key, VersionId }: Version): { Bucket: string; Key: string | undefined; VersionId: string | undefined } {
    return { Bucket: this.bucket, Key, VersionId };
  }
}

/** A node can add any number of manifests, which must not crowd out the backups. The newest objects are the most likely to have no lock at all. */
const byUrgency = (one: Due, other: Due): number => Number(one.isManifest) - Number(other.isManifest) || Number(other.original.LastModified) - Number(one.original.LastModified);

/** Notes a refusal, and throws when the service itself fails. */
const noting = ({ problems }: Findings) => (problem: unknown): undefined => {
  if ((statusOf(problem) ?? 503) >= 500) throw problem;
  if (statusOf(problem) !== 404) problems.push(problem);
};

const historiesOf = (versions: readonly Version[], known: KnownLocks): Map<string, History> => {
  const histories = new Map<string, History & { others: Version[] }>();
  for (const original of versions) {
    const key = String(original.Key);
    // An upload that was begun earlier and completed later may be listed as older than the version that is locked.
    const isSettled = histories.has(key) && histories.get(key)?.original.VersionId === known.get(key)?.versionId;
    if (original.ETag !== undefined && !isSettled) histories.set(key, { key, original, others: [] });
  }
  for (const version of versions) {
    const history = histories.get(String(version.Key));
    if (history?.original !== version) history?.others.push(version);
  }
  return histories;
};
