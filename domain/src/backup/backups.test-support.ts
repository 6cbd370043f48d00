import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import { DAY_MS } from '../grammar/quantities.js';
import { DEFAULT_SCHEDULE } from './backup-schedule.js';
import { evolveBackups, NO_BACKUPS, type Backup, type BackupEvent, type ClusterBackups, type Proof, type Repository } from './backups.state.js';

export const cluster = existing(...servingCluster());
/** Day 0 is Friday, 1 January 2027. */
export const day = (number: number): Date => new Date(Date.UTC(2027, 0, 1, 3) + number * DAY_MS);
export const time = (number: number): string => day(number).toISOString();
export const S3: Repository = { id: 's3', location: { kind: 's3', url: 's3://b' }, schedule: DEFAULT_SCHEDULE };
export const LOCAL: Repository = { id: 'local', location: { kind: 'local', url: '/b' } };
export const proof = (outcome: Proof['outcome']): Partial<Backup> => ({ proof: { outcome, at: time(0), durationMs: 1, detail: '' } });
export const backup = (number: number, changes: Partial<Backup> = {}): Backup => {
  const objects = [{ name: `base/b${number}/x`, bytes: 1, storedBytes: 1, checksum: '' }];
  return {
    ...{ id: `b${number}`, repositoryId: 's3', origin: 'scheduled', startedAt: time(number), durationMs: 1 },
    shape: { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 },
    parts: [{ objects, isIncremental: false, consistentAt: time(number), dataBytes: 1, details: {} }],
    ...changes,
  };
};
export const daily = (from: number, to: number, changes?: Partial<Backup>): Backup[] =>
  Array.from({ length: to - from + 1 }, (_, index) => backup(from + index, changes));
export const having = (...backups: Backup[]): ClusterBackups => ({ ...NO_BACKUPS, repositories: [LOCAL, S3], backups });
export const after = (state: ClusterBackups, ...events: readonly BackupEvent[]): ClusterBackups =>
  events.reduce((before, event) => evolveBackups(before, event, time(0)), state);
export const idsOf = (backups: readonly Backup[]): string[] => backups.map(({ id }) => id);
