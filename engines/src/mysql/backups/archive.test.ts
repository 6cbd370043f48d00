import { describe, expect, it } from '@jest/globals';
import type { ServerBackup } from '@holdfast/domain';
import { countHoles, countTransactions, FIRST_GROUP_TIMELINE, obsolete, planReplay, restorableUntil } from './archive.js';

const backupAt = (timeline: number, timeMs: number, from: number, to = from): ServerBackup => ({
  objects: [],
  isIncremental: false,
  dataBytes: 0,
  consistentAt: new Date(timeMs).toISOString(),
  details: { timeline: String(timeline), from: String(from), to: String(to) },
});
const segments = (...all: string[]): string[] => all.map((text) => `log/binlog-${text}`);
const until = (backup: ServerBackup, names: string[]): number => Date.parse(restorableUntil(backup, names));
const plan = (names: string[], atMs: number): string[] | undefined => planReplay(backupAt(0, 5, 3), names, atMs)?.map((step) => `${step.segment.timeline}:${step.until}`);

/** At time 30 a replica with 15 transactions was promoted. The former primary had 20, and went on. */
const FAILOVER = [...segments('0-10-0-10', '0-20-10-20', '0-90-20-21', '30-40-0-25'), 'log/promotion-30-0-15'];

describe('the archive of binary logs', () => {
  it('counts transactions in both dialects', () => {
    expect(['', '0-77-5', 'a-1-9:1-5:7,\nb-2-9:tag:3-4'].map(countTransactions)).toEqual([0, 5, 8]);
  });

  it('counts holes, and ignores a time that is no date', () => {
    expect(['a:1-15,b:1', 'a:1-100:102,b:1', 'a:1-5,b:10-12'].map(countHoles)).toEqual([0, 1, 1]);
    expect(until(backupAt(0, 5, 3), segments('0-10-0-10', `0-${1e19}-10-10`))).toBe(10);
  });

  it('ends the range at a gap, after which a newer backup goes on', () => {
    const names = segments('0-10-0-10', '0-20-10-10', '0-40-12-15');
    expect([backupAt(0, 5, 3), backupAt(0, 25, 11), backupAt(0, 35, 12)].map((backup) => until(backup, names))).toEqual([20, 25, 40]);
    expect([4, 20, 21].map((atMs) => plan(names, atMs))).toEqual([undefined, ['0:10'], undefined]);
  });

  it('follows the primary of the chosen time', () => {
    expect([20, 35, 50].map((atMs) => plan(FAILOVER, atMs))).toEqual([['0:10', '0:20'], ['0:10', '0:15', '30:25'], undefined]);
  });

  it('does not roll a backup past a failover that may have lost some of it', () => {
    expect([15, 16].map((to) => until(backupAt(0, 15, 14, to), FAILOVER))).toEqual([40, 30]);
  });

  it('passes a primary that archived nothing, and never enters the log of a restored cluster', () => {
    const names = [...segments('0-20-0-20', '32-40-0-25', '50-60-0-99'), 'log/promotion-30-0-15', 'log/promotion-32-30-18'];
    expect([40, 60].map((atMs) => plan(names, atMs))).toEqual([['0:15', '32:25'], undefined]);
  });

  it('gives up what precedes all backups, and empty segments that another continues', () => {
    const names = segments('0-10-0-10', '0-20-10-20', '0-30-20-20', '0-40-20-20', '0-50-22-25');
    expect(obsolete([backupAt(0, 45, 23), backupAt(0, 25, 19)], names)).toEqual(segments('0-10-0-10', '0-30-20-20'));
    expect(obsolete([backupAt(30, 95, 16)], FAILOVER)).toEqual(FAILOVER.slice(0, 3));
  });
});

describe('the archive of a group', () => {
  const [group, former] = [FIRST_GROUP_TIMELINE + 1, FIRST_GROUP_TIMELINE + 2];

  it('replays the segments of two members that have stored as many transactions', () => {
    const names = segments(`${group}-10-0-3`, `${group}-20-3-8`, `${group}-21-3-8`, `${group}-30-8-9`);
    expect(planReplay(backupAt(group, 15, 3), names, 25)?.map(({ segment }) => segment.name)).toEqual(names.slice(1));
  });

  it('gives up a former history once all of it precedes the backups, and all notes but the last', () => {
    const notes = [`${group}-0000000009-7-a-1`, `${group}-0000000010-5-a-2`, `${former}-0000000001-5-a-1`].map((note) => `log/reached/group-${note}`);
    const names = [...segments(`${former}-1-0-5`, `${former}-20-5-6`, `${group}-1-0-9`), ...notes];
    expect(obsolete([backupAt(group, 15, 7)], names)).toEqual([notes[0]]);
    expect(obsolete([backupAt(group, 25, 7)], names)).toEqual([names[0], notes[0]]);
  });
});
