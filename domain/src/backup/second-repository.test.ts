import { specOf } from '@holdfast/engines/specs';
import * as domain from '../index.js';
import type { BackupEvent, BackupReading, BackupSubject, ClusterBackups, Repository } from '../index.js';
import { after, backup, cluster, daily, day, having, idsOf, LOCAL, proof, S3, time } from './backups.test-support.js';

const spec = specOf('postgresql');
const SECOND: Repository = { id: 'far', location: { kind: 's3', url: 's3://far' }, isSecond: true, keepsDays: true };
const OTHER: Repository = { ...SECOND, id: 'other', location: { kind: 'borg', url: '/other' } };
const set = (repository?: Repository): BackupEvent => ({ type: 'SecondRepositoryChanged', data: { ...(repository && { repository }) } });
const copied = (repositoryId: string, ...ids: string[]): BackupEvent[] => ids.map((backupId) => ({ type: 'BackupCopied', data: { backupId, repositoryId } }));
const forget = (repositoryId: string): BackupEvent => ({ type: 'RepositoryForgotten', data: { repositoryId } });
const BACKUPS = [backup(0), backup(1, { parentId: 'b0' }), backup(2), backup(3, { parentId: 'b2' })];
const state = after({ ...having(...BACKUPS), archiveId: 's3' }, set(SECOND), ...copied('far', 'b0', 'b1'));

describe('a second repository', () => {
  it('retires only another second one, and gets no backups of its own', () => {
    const retired = (each: ClusterBackups): string[] => each.repositories.flatMap(({ id, isRetired }) => (isRetired ? id : []));
    const next: BackupEvent = { type: 'RepositoryConfigured', data: { repository: { ...S3, id: 'next' } } };
    expect([state, after(state, set(OTHER)), after(state, set()), after(state, next)].map(retired)).toEqual([[], ['far'], ['far'], ['s3']]);
    expect(domain.currentRepository(after(state, forget('s3')), 's3')).toBeUndefined();
  });

  it('is refused where the backups are, within a repository, and for a deleted cluster; and so is a first one in its place', () => {
    const at = (url: string, backups = state): unknown => domain.decideSecond(cluster, backups, { id: 'new', location: { kind: 's3', url } });
    const first = domain.decideRepository(spec, cluster, state, { id: 'new', location: SECOND.location });
    const refusals = [at('s3://b'), at('s3://x/cl-0123456789abcdef-01234567'), at('s3://x', { ...state, isDestroyed: true }), first];
    expect(refusals).toMatchObject(['same-repository', 'nested-repository', 'cluster-deleted', 'same-repository'].map((code) => ({ refusal: { code } })));
    expect(domain.decideSecond(cluster, having(), SECOND)).toMatchObject({ events: [set(SECOND)] });
    expect([state, having()].map((each) => domain.decideSecond(cluster, each, undefined))).toMatchObject([{ events: [set()] }, { events: [] }]);
  });

  it('keeps its folder when it is configured again, unless that is being purged', () => {
    const found = [state, after(state, set()), after(having(), set(SECOND), set())].map((each) => domain.secondAt(each, SECOND.location)?.id);
    expect(found).toEqual(['far', 'far', undefined]);
  });

  it('gets the newest chain first, parents before children, and nothing damaged', () => {
    expect(idsOf(domain.uncopiedBackups(state, 'other'))).toEqual(['b2', 'b3', 'b0', 'b1']);
    const damaged = { ...state, backups: [backup(0, proof('damaged')), backup(1.5, { parentId: 'b0' }), backup(2, proof('damaged')), BACKUPS[3]] };
    expect(idsOf(domain.uncopiedBackups(damaged, 'far'))).toEqual(['b1.5']);
  });

  it('loses a copy, and those that build on it, when an object is gone, and gains one that the facts lack', () => {
    const whole = (...ids: string[]): string[] => ids.flatMap((id) => [`base/${id}/x`, `base/${id}/signature/manifest.json`]);
    const copiesAfter = (listed: string[]): unknown => after(state, ...copied('other', 'b0'), ...domain.inventoryOf(state, 'far', listed)).copies;
    expect(domain.inventoryOf(state, 'far', [...whole('b0', 'b1', 'b3'), 'base/b2/x'])).toEqual([]);
    expect([copiesAfter(whole('b0', 'b2')), copiesAfter(whole('b1'))]).toEqual([{ b0: ['far', 'other'], b2: ['far'] }, { b0: ['other'] }]);
  });

  it('is purged of an expired backup apart from the first, also of a part of one', () => {
    const expire = (backupId: string): BackupEvent => ({ type: 'BackupDeleted', data: { backupId, repositoryId: 's3', cause: 'expired' } });
    const expired = after(state, set(OTHER), expire('b1'), expire('b3'), { type: 'BackupPurged', data: { backupId: 'b1', repositoryId: 's3' } });
    expect(expired.toPurge.map((place) => Object.values(place).join(' '))).toEqual(['b1 far', 'b1 other', 'b3 s3', 'b3 other']);
    expect(expired.copies).toEqual({ b0: ['far'] });
  });

  it('keeps the log and locks of what it has or is to get, but none for a repository without log', () => {
    const withFolder = { ...state, backups: [backup(-9, { repositoryId: 'local' }), ...BACKUPS] };
    const withLog = [SECOND, { ...SECOND, isRetired: true } as const, LOCAL].map((each) => idsOf(domain.backupsWithLogIn(withFolder, each)));
    expect(withLog).toEqual([['b0', 'b1', 'b2', 'b3'], ['b0', 'b1'], ['b-9']]);
    const lockOf = domain.objectLocksOf(state, 'far', day(3), () => true);
    expect(['base/b1/x', 'base/b2/x', 'log/x'].map((name) => lockOf(name) !== undefined)).toEqual([true, false, true]);
  });

  it('takes the place of a first one that is forgotten, until its backups expire', () => {
    const held = after({ ...state, backups: [BACKUPS[0], backup(1, proof('damaged')), BACKUPS[2]] }, { type: 'BackupHeld', data: { backupId: 'b0' } });
    const unscheduled = { ...held, repositories: [LOCAL, { ...S3, isRetired: true as const }, SECOND] };
    expect(domain.decideForget({ backups: unscheduled, reading: {}, now: day(3) }, 's3').accepted).toBe(true);
    const left = after(unscheduled, forget('s3'));
    expect(left.backups).toMatchObject([{ repositoryId: 'far' }, { repositoryId: 'far', proof: { outcome: 'failed', isSuspect: true } }]);
    expect([domain.inventoryOf(left, 'far', []), idsOf(domain.backupsWithLogIn(left, SECOND))]).toEqual([[], ['b0', 'b1']]);
    const later = {
      ...left,
      policy: { days: 2, daily: 0, weekly: 0, monthly: 0, yearly: 0 },
      backups: [...left.backups, ...daily(4, 6, { repositoryId: 'local' })],
    };
    expect(idsOf(domain.expiredBackups(after(later, ...copied('far', 'b6'))))).toEqual(['b1']);
  });

  const verified = (backupId: string, number: number, changes: Partial<domain.Proof> = {}): BackupEvent => ({
    type: 'BackupCopyVerified',
    data: { backupId, proof: { outcome: 'proven', at: time(number), durationMs: 1, detail: 'Why.', ...changes } },
  });

  it('has one copy verified a day: one that has failed, else a new one, and each again after a month', () => {
    const due = (number: number, ...events: BackupEvent[]): string | undefined => domain.copyToVerify(after(state, ...events), day(number))?.id;
    const both = [verified('b0', 3), verified('b1', 2)];
    expect([due(0.9), due(1.5), due(2.5, verified('b0', 2)), due(3, verified('b0', 2)), due(9, set())]).toEqual([undefined, 'b0', undefined, 'b1', undefined]);
    expect([due(31, ...both), due(40, ...both), due(40, ...both, verified('b0', 38, { outcome: 'failed' }))]).toEqual([undefined, 'b1', 'b0']);
  });

  it('reports a damaged copy, and counts on it neither for a restore nor for a hold, until it is made again', () => {
    const retired = { ...state, repositories: [LOCAL, { ...S3, isRetired: true as const }, SECOND] };
    const bad = after(retired, { type: 'BackupHeld', data: { backupId: 'b1' } }, verified('b0', 2, { outcome: 'damaged' }));
    const subject = { backups: bad, reading: {}, now: day(3) };
    expect([domain.copyProblemOf(bad), domain.statusOfSecond(subject, SECOND).restorable]).toEqual([expect.stringMatching(/b0.*Why/), []]);
    expect([domain.decideForget(subject, 's3'), bad.backups]).toMatchObject([{ refusal: { code: 'backup-held' } }, BACKUPS]);
    const lost: BackupEvent = { type: 'BackupCopyLost', data: { backupId: 'b0', repositoryId: 'far' } };
    const mended = [[lost, ...copied('far', 'b0')], [verified('b0', 3, { outcome: 'failed' })], copied('far', 'b2')];
    expect(mended.map((events) => domain.copyProblemOf(after(bad, ...events)) === undefined)).toEqual([true, true, false]);
    const left = after(bad, forget('s3'), { type: 'BackupVerified', data: { backupId: 'b0', ...proof('proven') } } as BackupEvent);
    expect([domain.copyProblemOf(left), domain.copyOf(left, left.backups[0])?.proof?.outcome]).toEqual([undefined, 'proven']);
  });

  it('keeps its newest sound copy until a newer one arrives, the copying is ended, or a deleted cluster’s days are over', () => {
    const stale = { ...state, backups: [...BACKUPS, ...daily(4, 20)] };
    const oldest = (...events: BackupEvent[]): string[] => {
      const later = after(stale, ...events);
      return idsOf(later.backups.filter((each) => !domain.expiredBackups(later, day(20)).includes(each)).slice(0, 1));
    };
    const [newer, deletion] = [copied('far', 'b20'), { type: 'BackupsRetained', data: { until: time(20), days: 0 } } as const];
    const damaged = verified('b20', 20, { outcome: 'damaged' });
    expect([oldest(), oldest(...newer, damaged), oldest(...newer), oldest(set()), oldest(deletion)]).toEqual([['b0'], ['b0'], ['b13'], ['b13'], []]);
  });

  it('is named apart in the recovery file', () => {
    const ids = (each: ClusterBackups): unknown => Object.values(domain.placesToRecover(each)).map((places) => places.map(({ id }) => id));
    expect([having(), state, after(state, forget('s3'), forget('local'))].map(ids)).toEqual([
      [['local', 's3']],
      [['local', 's3'], ['far']],
      [['far'], ['far']],
    ]);
  });
});

describe('a restore', () => {
  const reading: BackupReading = {
    listedAt: time(4),
    restorableUntil: { b1: time(4), b3: time(4) },
    'second far': { restorableUntil: { b1: time(3.5) }, listedAt: time(4) },
  };
  const subjectOf = (more: BackupReading = {}, backups = state): BackupSubject => ({ cluster, backups, reading: { ...reading, ...more }, now: day(4) });
  const [usual, away] = [subjectOf(), subjectOf({ awayIds: ['s3'], listedAt: time(3) })];
  const choose = (subject: BackupSubject, asked: Parameters<typeof domain.chooseRestoreSource>[2]): unknown => domain.chooseRestoreSource(spec, subject, asked);

  it('reads the first repository, and the second if it is asked to', () => {
    expect(choose(usual, {})).toEqual({ backup: BACKUPS[3], at: time(4), warnings: [] });
    const warnings = [`The second repository, s3://far, gives the data of ${time(3.5)}.`];
    expect(choose(usual, { fromSecond: true })).toMatchObject({ backup: { id: 'b1', repositoryId: 'far' }, at: time(3.5), fromSecond: true, warnings });
  });
  it('turns to the second while the first is away only if that gives the same data', () => {
    expect([choose(away, { at: time(3.2) }), choose(away, { backup: 'b0' })]).toMatchObject([{ fromSecond: true, backup: { id: 'b1' } }, { fromSecond: true }]);
    expect(choose(away, {})).toMatchObject({ refusal: { code: 'first-repository-away', detail: expect.stringContaining(time(3.5)) } });
    expect(choose(away, { at: time(3.9) })).toMatchObject({
      refusal: { code: 'time-not-restorable', detail: expect.stringMatching(/unreachable.*From the second/) },
    });
    const deleted = { ...state, backups: [...BACKUPS, backup(4, { origin: 'last' })] };
    const undeletions = [deleted, after(deleted, ...copied('far', 'b4'))].map((each) => choose({ ...away, backups: each }, {}));
    expect(undeletions).toMatchObject([{ refusal: { code: 'first-repository-away' } }, { backup: { id: 'b4' }, fromSecond: true }]);
  });
  it('is refused without a copy, or before the second was listed', () => {
    const [none, unlisted] = [subjectOf({}, having(...BACKUPS)), { ...usual, reading: {} }];
    const refusals = [choose(none, { fromSecond: true }), choose(none, { backup: 'b9' }), choose(unlisted, { fromSecond: true })];
    expect(refusals).toMatchObject(['no-copy', 'unknown-backup', 'log-not-listed'].map((code) => ({ refusal: { code } })));
  });
  it('would lose what the lag says', () => {
    const [far, other] = [SECOND, OTHER].map((each) => domain.statusOfSecond(usual, each));
    expect([far.lagMs, idsOf(far.uncopied), far.restorable.at(-1)?.to, other.lagMs]).toEqual([12 * domain.HOUR_MS, ['b2', 'b3'], time(3.5), undefined]);
  });
});
