import { DAY_MS } from '../grammar/quantities.js';
import type { ObjectLock } from '../ports/backups.js';
import { CHAIN_LENGTH_MAX } from './backup-schedule.js';
import { backupsIn, chainOf, MANIFEST, repositoryOf, timeOf, type Backup, type ClusterBackups } from './backups.state.js';
import { isObjectName } from './object-name.js';
import { daysOf, DELETED_DAYS, isLogSpent, lastingBackups } from './retention.js';

/** With a chain's days, it stays below the 40 to which the guide's bucket policy limits locks. */
const LOCK_DAYS_MAX = 30;
/** What is kept beyond its days stays locked this far ahead, and so remains this long after it has expired. */
const LOCK_AHEAD_MS = 4 * DAY_MS;

/** How long each object of a repository is locked, by its name. What is not kept gets no lock. */
export const objectLocksOf = (
  state: ClusterBackups,
  repositoryId: string,
  now: Date,
  isLogKept: (name: string) => boolean,
): ((name: string) => ObjectLock | undefined) => {
  const backups = state.isImported === true ? [] : backupsIn(state, repositoryId);
  const { retention } = state;
  const lockFor = (fromWriteMs: number): ObjectLock =>
    retention
      ? { fromWriteMs: 0, fromNowMs: Math.max(0, Math.min(Date.parse(retention.until) - now.getTime(), DELETED_DAYS * DAY_MS)) }
      : { fromWriteMs, fromNowMs: LOCK_AHEAD_MS };
  const keptMs = ({ origin, shape }: Backup): number => (origin === 'last' ? DELETED_DAYS : Math.min(daysOf(state, shape), LOCK_DAYS_MAX)) * DAY_MS;
  // A parent is locked as long as the newest backup that builds on it. The limit is for a clock that has jumped between them.
  const laterMs = (child: Backup, parent: Backup): number =>
    Math.max(0, Math.min(Date.parse(timeOf(child)) - Date.parse(timeOf(parent)), CHAIN_LENGTH_MAX * DAY_MS));
  const locks = new Map(backups.flatMap((backup) => chainOf(state, backup).map((link) => [link.id, lockFor(keptMs(backup) + laterMs(backup, link))] as const)));
  // Years of backups must survive more than four days without a worker.
  const lasting = lastingBackups(state, now);
  for (const backup of backups.filter(({ id }) => lasting.has(id))) {
    const isLong = lasting.get(backup.id) !== 'daily' && lasting.get(backup.id) !== 'weekly';
    for (const { id } of chainOf(state, backup)) {
      const { fromWriteMs, fromNowMs } = locks.get(id) as ObjectLock;
      locks.set(id, { fromWriteMs, fromNowMs: Math.max(fromNowMs, isLong ? LOCK_DAYS_MAX * DAY_MS : LOCK_AHEAD_MS) });
    }
  }
  const newest = backups.at(-1);
  const isSpent = newest !== undefined && isLogSpent(state, repositoryOf(state, { repositoryId }), now);
  const recorded = new Set(backups.flatMap(({ parts }) => parts.flatMap(({ objects }) => objects.map(({ name }) => name))));
  return (name) => {
    if (!isObjectName(name)) return undefined;
    if (name.startsWith('log/')) return newest && !isSpent && isLogKept(name) ? lockFor(keptMs(newest)) : undefined;
    return recorded.has(name) || name.endsWith(MANIFEST) ? locks.get(String(name.split('/')[1])) : undefined;
  };
};
