import { DAY_MS, HOUR_MS } from '../grammar/quantities.js';
import type { BackupSchedule } from './backups.state.js';

/** The times between scheduled backups that users can choose. */
export const BACKUP_INTERVALS_HOURS: readonly number[] = [1, 2, 3, 4, 6, 8, 12, 24, 48, 72, 168];
export const DEFAULT_SCHEDULE: BackupSchedule = { everyMs: DAY_MS, offsetMs: 3 * HOUR_MS };
/** A full backup and the incremental ones after it. */
export const CHAIN_LENGTH_MAX = 7;

/** The newest time at which a run was due, in milliseconds. */
export const lastRunOf = ({ everyMs, offsetMs }: BackupSchedule, now: Date): number => Math.floor((now.getTime() - offsetMs) / everyMs) * everyMs + offsetMs;

export const nextRunsOf = (schedule: BackupSchedule, now: Date): string[] =>
  [1, 2, 3].map((count) => new Date(lastRunOf(schedule, now) + count * schedule.everyMs).toISOString());

/** `every day at 03:00 UTC`. */
export const scheduleInWords = ({ everyMs, offsetMs }: BackupSchedule): string => {
  const [count, unit, word] = everyMs < DAY_MS ? [everyMs / HOUR_MS, 'hour', 'from'] : [everyMs / DAY_MS, 'day', 'at'];
  return `every ${count === 1 ? unit : `${count} ${unit}s`} ${word} ${new Date(offsetMs).toISOString().slice(11, 16)} UTC`;
};
