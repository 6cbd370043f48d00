import { expect, it } from '@jest/globals';
import type { BackupReading } from './backup-reading.js';
import type { BackupSubject } from './backups.rules.js';
import type { BackupInspection, ClusterBackups } from './backups.state.js';
import { after, backup, cluster, daily, day, having, idsOf, S3, time } from './backups.test-support.js';
import { planBackupDeletion, type BackupDeletion } from './deletion.js';

/** The log reaches from each backup to day 9. */
const withLog = (state: ClusterBackups, reading: BackupReading = {}): BackupSubject => ({
  ...{ cluster, now: day(9), backups: { ...state, archiveId: 's3' } },
  reading: { restorableUntil: Object.fromEntries(state.backups.map(({ id }) => [id, time(9)])), ...reading },
});
const plan = (subject: BackupSubject, id: string, withDependents = false): BackupDeletion => planBackupDeletion(subject, id, withDependents) as BackupDeletion;
const CHAINS = having(backup(1), backup(2, { parentId: 'b1' }), backup(3, { parentId: 'b2' }), backup(4), backup(9));

it('takes the incremental backups along only if asked to', () => {
  expect(plan(withLog(CHAINS), 'b1')).toMatchObject({ refusal: { code: 'backup-needed', detail: expect.stringMatching(/b2 .*b3 /) } });
  expect(idsOf(plan(withLog(CHAINS), 'b2', true).deleted)).toEqual(['b2', 'b3']);
  const manual = having(backup(1, { origin: 'manual' }), backup(2, { parentId: 'b1' }));
  expect(idsOf(plan(withLog(manual), 'b1').deleted)).toEqual(['b1']);
});

it('is refused for an unknown backup, and where a hold or an inspection needs one', () => {
  const held = after(CHAINS, { type: 'BackupHeld', data: { backupId: 'b3' } });
  const inspected = { ...CHAINS, inspection: { backupId: 'b3' } as BackupInspection };
  expect([plan(withLog(CHAINS), 'b0'), plan(withLog(held), 'b1', true), plan(withLog(inspected), 'b1', true)]).toMatchObject(
    ['unknown-backup', 'backup-held', 'backup-needed'].map((code) => ({ refusal: { code } })),
  );
});

it('loses no time that an older backup reaches through the log', () => {
  expect(plan(withLog(CHAINS), 'b4')).toMatchObject({ loss: expect.stringContaining('can restore all the times'), warnings: [] });
});

it('names the times before the oldest backup that stays, with those that a manual backup has reached', () => {
  expect(plan(withLog(CHAINS), 'b1', true).loss).toContain(`The data from ${time(1)} to ${time(4)} can no longer be restored.`);
  const manual = having(backup(1), backup(2, { origin: 'manual' }), backup(4));
  expect(plan(withLog(manual), 'b1').loss).toContain(`from ${time(1)} to ${time(4)} can no longer be restored, except that of b2 `);
});

it('names the times after a gap in the log without their end, which moves', () => {
  const subject = withLog(having(backup(1), backup(4)), { restorableUntil: { b1: time(2), b4: time(9) } });
  expect(plan(subject, 'b4').loss).toContain(`from ${time(4)} on can`);
  expect(plan(subject, 'b1').loss).toContain(`from ${time(1)} to ${time(2)} can`);
});

it('does not count on the log of another era', () => {
  const eras = having(backup(1), backup(4, { era: 1 }), backup(5, { era: 1, origin: 'manual' }), backup(6, { era: 1 }));
  const subject = withLog(eras, { restorableUntil: { b1: time(4), b4: time(9), b5: time(9), b6: time(9) } });
  expect(plan(subject, 'b4').loss).toContain(`from ${time(4)} to ${time(6)} can`);
});

it('names the time of a backup without log, and says when none is left', () => {
  const withoutLog = (state: ClusterBackups): BackupSubject => ({ ...withLog(state), reading: {} });
  expect(plan(withoutLog(having(...daily(1, 2))), 'b1').loss).toContain(`The data of ${time(1)} can no longer`);
  expect(plan(withoutLog(having(backup(1))), 'b1').loss).toContain('cannot be restored at all');
});

it('warns of tiers, copies, locks, standbys and the next backup', () => {
  const state = after(
    { ...CHAINS, policy: { days: 7, daily: 0, weekly: 0, monthly: 0, yearly: 1 } },
    { type: 'SecondRepositoryChanged', data: { repository: { id: 'second', location: S3.location, isSecond: true } } },
    { type: 'BackupCopied', data: { backupId: 'b1', repositoryId: 'second' } },
  );
  const subject = { ...withLog(state, { lockedIds: ['second'] }), cluster: { ...cluster, swaps: [], standbys: [{ name: 'west' } as never] } };
  expect(plan(subject, 'b1', true).warnings.join('\n')).toMatch(/b1 as a yearly.*\n.*second repository.*\n.*Locked.*\n.*standby west/);
  expect(plan(subject, 'b9').warnings).toEqual([expect.stringContaining('takes a new backup')]);
});
