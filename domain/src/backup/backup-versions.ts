// A backup can be restored only by the major version that took it, and may be kept for longer than that can be installed.
import type { CatalogueEngine } from '../catalogue/engine-traits.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { DAY_MS } from '../grammar/quantities.js';
import { endOfLifeNoticeOf } from '../update/update-alerts.js';
import type { Backup, ClusterBackups, RetentionPolicy } from './backups.state.js';
import { backupsInWords, lastingBackups } from './retention.js';

interface Subject {
  readonly cluster: Pick<ClusterShape, 'version' | 'provider' | 'status'>;
  readonly backups: ClusterBackups;
  readonly now: Date;
}

/** The backups whose version is watched: those that last, and manual ones of a version that the cluster has left. */
export const watchedBackups = ({ cluster, backups, now }: Subject): Backup[] => {
  const lasting = lastingBackups(backups, now);
  return backups.backups.filter(({ id, origin, shape }) => lasting.has(id) || (origin === 'manual' && shape.version !== cluster.version));
};

/**
 * Says which backups cannot be restored for lack of their version, or may soon not be. A serving cluster's own version has its own alert.
 * @param offered the versions that the cluster's provider can install; none if that is unknown
 */
export const versionWarningOf = (engine: CatalogueEngine, subject: Subject, offered: readonly string[]): string | undefined => {
  const { cluster, now } = subject;
  const whyOf = (version: string): string | undefined => {
    const named = `${engine.title} ${version}`;
    if (!engine.versions.includes(version)) return `This release of Holdfast cannot run ${named}, so it cannot restore`;
    if (offered.length > 0 && !offered.includes(version)) return `Provider ${cluster.provider} cannot install ${named}, so it cannot restore`;
    const notice = version === cluster.version && cluster.status !== 'deleted' ? undefined : endOfLifeNoticeOf(engine, version, now);
    return notice && `${notice} Its packages may then be withdrawn, and are needed to restore`;
  };
  const watched = watchedBackups(subject);
  const sentences = [...new Set(watched.map(({ shape }) => shape.version))].flatMap((version) => {
    const why = whyOf(version);
    return why === undefined ? [] : `${why} ${backupsInWords(watched.filter(({ shape }) => shape.version === version))}.`;
  });
  return sentences.join(' ') || undefined;
};

/** For the plan of a policy that keeps today's backups beyond their version's end of life. */
export const outlivedVersionOf = (engine: CatalogueEngine, version: string, policy: RetentionPolicy, now: Date): string[] => {
  const date = engine.endOfLife?.[version];
  const days = Math.max(policy.days, policy.daily, 7 * policy.weekly, 30 * policy.monthly, 365 * policy.yearly);
  if (date === undefined || now.getTime() + days * DAY_MS <= Date.parse(date)) return [];
  return [`Backups will be kept beyond ${date}, the end of life of ${engine.title} ${version}. A restore needs that version, so keep its packages.`];
};
