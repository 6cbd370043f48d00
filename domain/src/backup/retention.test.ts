import { specOf } from '@holdfast/engines/specs';
import { outdatedBackupsOf } from '../alert/no-backups.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import * as domain from '../index.js';
import type { Backup, BackupEvent, ClusterBackups, Repository, RetentionChange, RetentionPlan, RetentionPolicy } from '../index.js';
import { LINKED, servingStandby } from '../standby/standby.test-support.js';
import { after, backup, cluster, daily, day, having, idsOf, LOCAL, proof, S3, time } from './backups.test-support.js';

const spec = specOf('postgresql');
const policyOf = (counts: Partial<RetentionPolicy>): RetentionPolicy => ({ days: 7, daily: 0, weekly: 0, monthly: 0, yearly: 0, ...counts });
const keeping = (counts: Partial<RetentionPolicy>, ...backups: Backup[]): ClusterBackups => ({
  ...having(...backups),
  policy: policyOf(counts),
  archiveId: 's3',
});
const kept = (state: ClusterBackups, now?: Date): string[] => idsOf(state.backups.filter((each) => !domain.expiredBackups(state, now).includes(each)));
const datesOf = (state: ClusterBackups, reason: string, now?: Date): string[] =>
  state.backups.filter(({ id }) => domain.lastingBackups(state, now).get(id) === reason).map(({ startedAt }) => startedAt.slice(0, 10));
const hold = (backupId: string): BackupEvent => ({ type: 'BackupHeld', data: { backupId } });
const deletion = (number: number, days = 15): BackupEvent => ({ type: 'BackupsRetained', data: { until: time(number + days), days } });

/** What the keeper does on one day, unless the cluster is deleted: it takes a backup, verifies, and expires. */
const live = (before: ClusterBackups, number: number, onProof?: (proven: Backup) => void): ClusterBackups => {
  let state = before;
  if (domain.isDayToCount(state, day(number))) state = after(state, { type: 'RetentionDayCounted', data: { countedAt: time(number) } });
  if (state.retention === undefined) {
    const parent = domain.opensLongPeriod(state, 's3', day(number)) ? undefined : domain.parentFor(state, 's3');
    state = after(state, { type: 'BackupTaken', data: { backup: backup(number, parent && { parentId: parent.id }) } });
    for (const hours of [0, 0, 4, 8, 12, 16, 20]) {
      const at = day(number + hours / 24);
      const due = domain.backupToVerify(state, at);
      if (due === undefined) continue;
      onProof?.(due);
      state = after(state, {
        type: 'BackupVerified',
        data: { backupId: due.id, proof: { outcome: 'proven', at: at.toISOString(), durationMs: 1, detail: '' } },
      });
    }
  }
  const removal = ({ id: backupId }: Backup): BackupEvent[] => [
    { type: 'BackupDeleted', data: { backupId, repositoryId: 's3', cause: 'expired' } },
    { type: 'BackupPurged', data: { backupId } },
  ];
  return after(state, ...domain.expiredBackups(state, day(number)).flatMap(removal));
};
const liveThrough = (state: ClusterBackups, from: number, to: number): ClusterBackups =>
  Array.from({ length: to - from + 1 }).reduce<ClusterBackups>((before, _, index) => live(before, from + index), state);

describe('ten years of daily backups', () => {
  const LAST_DAY = 3712;
  let state = keeping({ days: 7, daily: 14, weekly: 6, monthly: 12, yearly: 10 });
  const seen = { backupsMax: 0, unprovenDaysMax: 0, logDays: new Set<number>() };
  beforeAll(() => {
    for (let number = 0; number <= LAST_DAY; number += 1) {
      const noteAge = ({ proof: last }: Backup): void =>
        void (seen.unprovenDaysMax = Math.max(seen.unprovenDaysMax, number - (Date.parse(last?.at ?? time(number)) - +day(0)) / domain.DAY_MS));
      state = live(state, number, noteAge);
      if (number === 100) state = after(state, hold('b99'));
      seen.backupsMax = Math.max(seen.backupsMax, state.backups.length);
      if (number > 14) seen.logDays.add(number - Number(domain.backupsWithLog(state)[0]?.id.slice(1)));
    }
  });

  it('leave the first full backup of each year, month and week, and a held one with its chain', () => {
    expect(datesOf(state, 'yearly')).toEqual(Array.from({ length: 10 }, (_, index) => `${2028 + index}-01-01`));
    expect(datesOf(state, 'monthly')).toEqual([
      ...[4, 5, 6, 7, 8, 9, 10, 11, 12].map((month) => `2036-${String(month).padStart(2, '0')}-01`),
      '2037-02-01',
      '2037-03-01',
    ]);
    expect(datesOf(state, 'weekly')).toEqual(['2037-01-19', '2037-01-26', '2037-02-02', '2037-02-09', '2037-02-16', '2037-02-23']);
    const long = state.backups.filter(({ id }) => ['yearly', 'monthly', 'weekly'].includes(String(domain.lastingBackups(state).get(id))));
    expect(long.filter(({ parentId }) => parentId !== undefined)).toEqual([]);
    expect(idsOf(state.backups.slice(0, 7))).toEqual(['b94', 'b95', 'b96', 'b97', 'b98', 'b99', 'b365']);
    expect(state.backups.filter(({ parentId }) => parentId !== undefined && domain.findBackup(state, parentId) === undefined)).toEqual([]);
  });
  it('keep the log for the days of the policy and one chain, and a state that does not grow', () => {
    expect([Math.min(...seen.logDays), Math.max(...seen.logDays)]).toEqual([7, 13]);
    expect(seen.backupsMax).toBeLessThan(52);
  });
  it('are each verified again within about a month', () => {
    expect(seen.unprovenDaysMax).toBeLessThan(35);
    expect(state.backups.filter(({ proof: last }) => String(last?.at) < time(LAST_DAY - 35))).toEqual([]);
  });
  it('outlive their cluster, and expire as its days are counted', () => {
    const deleted = liveThrough(after(state, deletion(LAST_DAY)), LAST_DAY, LAST_DAY + 14);
    expect([deleted.backups, domain.isLogSpent(deleted, S3, day(LAST_DAY + 14))]).toEqual([state.backups, false]);
    const later = liveThrough(deleted, LAST_DAY + 15, LAST_DAY + 400);
    expect([later.backups.length, datesOf(later, 'yearly', day(LAST_DAY + 400))[0]]).toEqual([6 + 9, '2029-01-01']);
    expect(domain.isLogSpent(later, S3, day(LAST_DAY + 400))).toBe(true);
    expect(live(later, 99_999).backups).toEqual(later.backups);
    const atLast = liveThrough(later, LAST_DAY + 401, LAST_DAY + 3600);
    expect([idsOf(atLast.backups).at(-1), domain.isDayToCount(atLast, day(99_999))]).toEqual(['b99', false]);
  });
  it('go at once with --no-backup, except the held ones', () => expect(kept(after(state, deletion(LAST_DAY, 0)), day(LAST_DAY)).at(-1)).toBe('b99'));
});

describe('a tier', () => {
  const months = [0, 31, 59].map((number) => backup(number));
  it('keeps no log, and neither does the parent of a manual backup', () => {
    const state = keeping({ monthly: 1 }, backup(0), backup(1), backup(1.5, { origin: 'manual', parentId: 'b1' }), ...daily(2, 10));
    expect([kept(state).slice(0, 4), domain.backupsWithLog(state)[0]?.id]).toEqual([['b0', 'b1', 'b1.5', 'b3'], 'b3']);
  });
  it('loses nothing to a clock that jumps about', () => {
    const state = keeping({ monthly: 3 }, ...months, backup(5000), backup(9000), backup(-3000), ...daily(60, 70));
    expect(datesOf(state, 'monthly').slice(0, 3)).toEqual(['2027-01-01', '2027-02-01', '2027-03-01']);
  });
  it('keeps a damaged backup, and a sound one beside it; a period without one does not count', () => {
    const state = keeping({ monthly: 2 }, backup(0), backup(31, proof('damaged')), backup(59, proof('damaged')), ...daily(60, 75));
    expect([...domain.lastingBackups(state).keys()].sort()).toEqual(['b0', 'b31', 'b59', 'b60']);
  });
  it('counts each kind of repository, and goes on from a replaced default', () => {
    const former: Repository = { ...LOCAL, id: 'default', defaultOf: 'folder', isRetired: true };
    const state = {
      ...keeping({ monthly: 2 }, backup(0, { repositoryId: 'default' }), backup(31, { repositoryId: 'default' })),
      repositories: [former, LOCAL, S3],
    };
    const more = { ...state, backups: [...state.backups, ...daily(32, 70), backup(60.5, { repositoryId: 'local' })] };
    expect([state, more].map((each) => [...domain.lastingBackups(each).keys()].sort())).toEqual([
      ['b0', 'b31'],
      ['b31', 'b59', 'b60.5'],
    ]);
    expect([domain.repositoriesToRecover(more), domain.isLogSpent(more, former, day(70)), domain.isLogSpent(state, former, day(70))]).toEqual([
      state.repositories,
      true,
      false,
    ]);
  });
  it('is locked for a month ahead, with its chain, and nothing for more than 37 days', () => {
    const state = after(keeping({ days: 90, weekly: 2, monthly: 1 }, backup(0), backup(3), backup(4), backup(5, { parentId: 'b4' })), hold('b5'));
    const lockOf = domain.objectLocksOf(state, 's3', day(5), () => true);
    const days = ['base/b0/x', 'base/b3/x', 'base/b4/x', 'log/x'].map((name) => Object.values({ ...lockOf(name) }).map((ms) => ms / domain.DAY_MS));
    expect(days).toEqual([
      [30, 30],
      [30, 4],
      [31, 30],
      [30, 4],
    ]);
  });
});

describe('a change of the retention', () => {
  const subjectOf = (backups: ClusterBackups, today = 40) => ({ cluster, backups, now: day(today) });
  const plan = (state: ClusterBackups, change: RetentionChange, today?: number) => domain.planRetention(spec, subjectOf(state, today), change) as RetentionPlan;
  const long = keeping({ days: 10, monthly: 2 }, backup(0), ...daily(30, 40));

  it('begins with the preset, leaves omitted fields alone, and records nothing twice', () => {
    const { policy, events, loss, warnings } = plan(having(...daily(33, 40)), { monthly: 12, yearly: undefined });
    expect([policy, loss, warnings]).toEqual([policyOf({ monthly: 12 }), undefined, []]);
    expect([plan(after(having(), ...events), { days: 7 }).events, plan(having(), 'preset').events]).toEqual([[], []]);
    expect([policyOf({ days: 1 }), policyOf({ weekly: 4, yearly: 9 })].map(domain.policyInWords)).toEqual(['1 day', '7 days, 4 weekly and 9 yearly backups']);
  });
  it('names the backups and the log that it deletes, and needs agreement to each', () => {
    const shorter = plan(long, { days: 8, monthly: 1 });
    expect([idsOf(shorter.deleted), idsOf(shorter.withoutLog)]).toEqual([['b0', 'b30'], ['b31']]);
    const refusal = { code: 'deletes-backups', detail: expect.stringMatching(/b0 \(2027-01-01\), b30.*log after.*b31/) };
    expect(domain.decideRetention(shorter, ['b0', 'b30'])).toMatchObject({ refusal });
    expect(kept(after(long, ...(domain.decideRetention(shorter, domain.lostIdsOf(shorter)) as { events: readonly BackupEvent[] }).events))[0]).toBe('b31');
    expect(plan(keeping({ days: 40 }, ...daily(0, 40)), 'preset').loss).toMatch(/b19 \(2027-01-20\) and 13 more\.$/);
  });
  it('names the backups that expire sooner, also where more days hide that for a while', () => {
    const years = keeping({ days: 14, yearly: 10 }, backup(0), backup(365), backup(731), ...daily(790, 804));
    const shortened = (state: ClusterBackups, change: RetentionChange): string[] => idsOf(plan(state, change, 804).shortened);
    const swap = plan(years, { days: 45, yearly: 0 }, 804);
    expect([swap.deleted, swap.loss]).toEqual([[], expect.stringMatching(/sooner: b0 .*b365 .*b731 \(2029-01-01\)\.$/)]);
    expect(domain.decideRetention(swap, [])).toMatchObject({ refusal: { code: 'deletes-backups' } });
    expect(shortened(after(years, hold('b0')), { yearly: 3 })).toEqual(['b365', 'b731']);
    expect(shortened(after(years, ...swap.events), { days: 30 })).toEqual(['b0', 'b365', 'b731']);
    expect(shortened({ ...years, policy: policyOf({ days: 14, monthly: 2, yearly: 10 }) }, { monthly: 0 })).toEqual(['b790']);
    expect(plan(after(years, deletion(804)), { days: 45, yearly: 0 }, 804)).toMatchObject({ refusal: { code: 'backup-retained' } });
  });
  it('loses nothing by fewer days that all backups are within', () => {
    const young = keeping({ days: 30 }, backup(-99, { origin: 'manual' }), ...daily(38, 40), backup(40.5, { repositoryId: 'local' }));
    expect([{ days: 7 }, 'preset' as const].map((change) => plan(young, change).loss)).toEqual([undefined, undefined]);
  });
  it('gives a folder its schedule at support level 1, and its days', () => {
    const folder = { ...LOCAL, schedule: domain.DEFAULT_SCHEDULE };
    expect([having(), keeping({})].map((state) => domain.decideRepository(spec, cluster, state, folder).accepted)).toEqual([false, true]);
    expect(kept(keeping({}, ...daily(0, 8, { repositoryId: 'local' })))).toHaveLength(8);
  });
  it('is refused if it would keep over a thousand backups, and so is such a schedule', () => {
    const hourly = { ...S3, schedule: { everyMs: domain.HOUR_MS, offsetMs: 0 } };
    const refusal = { code: 'too-many-backups', detail: expect.stringContaining('at most 41 days') };
    expect([plan({ ...having(), repositories: [hourly] }, { days: 42 }), domain.decideRepository(spec, cluster, keeping({ days: 42 }), hourly)]).toMatchObject([
      { refusal },
      { refusal },
    ]);
  });
  it('deletes nothing during the days of a deleted cluster, and does not apply to imported or destroyed backups', () => {
    const deleted = after(long, deletion(40));
    expect([plan(deleted, { monthly: 1 }), plan(deleted, { monthly: 3 })]).toMatchObject([{ refusal: { code: 'backup-retained' } }, { deleted: [] }]);
    expect(idsOf(plan(liveThrough(deleted, 40, 55), { monthly: 1 }, 55).deleted)).toEqual(['b0']);
    for (const closed of [{ isImported: true }, { isDestroyed: true }] as const)
      expect(plan({ ...long, ...closed }, { days: 20 })).toMatchObject({ refusal: { code: 'cluster-deleted' } });
  });
  it('warns of backups that outlive their version', () => {
    expect(plan(long, { yearly: 10 }).warnings).toEqual([expect.stringContaining('the end of life of PostgreSQL 18')]);
    expect(domain.outlivedVersionOf({ ...spec, endOfLife: {} }, '18', policyOf({ yearly: 10 }), day(0))).toEqual([]);
  });
  it('names the other sites, which it does not change', () => {
    const [source, standby] = [existing(...servingCluster(), LINKED), existing(...servingStandby())];
    const warningsOf = (site: typeof source) => (domain.planRetention(spec, { ...subjectOf(long), cluster: site }, 'preset') as RetentionPlan).warnings;
    expect([source, standby, { ...standby, status: 'deleted' as const }].map(warningsOf)).toEqual([
      [expect.stringContaining('for west too')],
      [expect.stringContaining(`for ${standby.standby?.sourceName} too`)],
      [],
    ]);
  });

  it('by a hold keeps one backup, until it is released', () => {
    const state = having(...daily(0, 10));
    const held = after(state, hold('b1'), hold('b0'));
    const release: BackupEvent = { type: 'BackupHoldReleased', data: { backupId: 'b0' } };
    const decide = (backups: ClusterBackups, id: string, isWanted: boolean): unknown => domain.decideBackupHold(subjectOf(backups), id, isWanted);
    expect([decide(state, 'b0', true), decide(held, 'b0', true), decide(held, 'b0', false)]).toMatchObject([
      { events: [hold('b0')] },
      { events: [] },
      { events: [release] },
    ]);
    expect([kept(held)[0], kept(after(held, release))[0]]).toEqual(['b0', 'b1']);
    const codes = [
      decide(state, 'b99', true),
      decide(after(held, deletion(40)), 'b0', false),
      domain.decideForget({ backups: { ...held, repositories: [{ ...S3, isRetired: true }] }, reading: {}, now: day(0) }, 's3'),
    ];
    expect(codes).toMatchObject(['unknown-backup', 'backup-retained', 'backup-held'].map((code) => ({ refusal: { code } })));
  });
});

describe('the version of an old backup', () => {
  const old = (version: string, changes?: Partial<Backup>): Backup => backup(0, { shape: { ...backup(0).shape, version }, ...changes });
  const warningOf = (backups: ClusterBackups, offered: string[] = [], today = 0, status: 'running' | 'deleted' = 'running'): string | undefined =>
    domain.versionWarningOf(spec, { cluster: { ...cluster, status }, backups, now: day(today) }, offered);
  const yearly = (version: string): ClusterBackups => keeping({ yearly: 10 }, old(version));

  it('is reported half a year before its end of life, if the cluster has left it or is deleted', () => {
    expect([warningOf(yearly('15')), warningOf(yearly('18'), [], 3000), warningOf(having(old('14')))]).toEqual([undefined, undefined, undefined]);
    expect(warningOf(yearly('15'), [], 200)).toMatch(/^PostgreSQL 15 reaches its end of life on 2027-11-\d\d\. .* restore b0 \(2027-01-01\)\.$/);
    expect(warningOf(yearly('18'), [], 3000, 'deleted')).toContain('PostgreSQL 18 reached');
    expect(warningOf(having(old('14', { origin: 'manual' })))).toContain('PostgreSQL 14 reached');
  });
  it('is reported when the provider or Holdfast no longer has it', () => {
    expect([warningOf(yearly('17'), ['18', '17']), warningOf(yearly('17'), ['18'])]).toEqual([
      undefined,
      expect.stringContaining('cannot install PostgreSQL 17'),
    ]);
    expect(warningOf(yearly('9'))).toContain('This release of Holdfast cannot run PostgreSQL 9');
  });
  it('raises an alert', () => {
    const { versionWarning: text = '' } = after(having(), { type: 'BackupVersionsChecked', data: { warning: 'b0 needs 14.' } });
    const signals = [
      { type: 'backup-versions', at: time(0), text },
      { type: 'backups', at: time(0), text: '' },
    ] as const;
    expect(outdatedBackupsOf({ cluster, signals })).toMatchObject([{ rule: 'end-of-life', evidence: 'b0 needs 14.' }]);
  });
});
