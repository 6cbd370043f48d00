import { acceptedOperation, CLUSTER_ID, existing, servingCluster } from '../cluster/cluster.test-support.js';
import * as rules from '../index.js';
import * as withSpecs from '../rules-with-specs.test-support.js';
import type { Backup, BackupEvent, BackupSubject, ClusterBackups, ClusterEvent, Proof, RecordedFact, Repository } from '../index.js';
import { backup, cluster, daily, day, having, LOCAL, proof, S3, time } from './backups.test-support.js';

const domain = { ...rules, ...withSpecs };

const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];
const after = (state: ClusterBackups, ...events: readonly BackupEvent[]): ClusterBackups => events.reduce((before, event) => domain.BACKUPS_FOLD.evolve(before, { ...event, at: time(0) } as RecordedFact), state);

it('after a swap, a full backup is due at once', () => {
  const next = (state: ClusterBackups): unknown[] => [domain.isBackupDue(state, S3, day(0.5), 1), domain.parentFor(state, 's3', 1)?.id];
  expect(next(having(backup(0)))).toEqual([true, undefined]);
  expect(next(having(backup(0), backup(0.25, { era: 1 })))).toEqual([false, 'b0.25']);
});

describe('expiry', () => {
  const expired = (...backups: Backup[]): string[] => domain.expiredBackups(having(...backups)).map(({ id }) => id);
  const level = (supportLevel: 1 | 2 | 3): Partial<Backup> => ({ shape: { ...backup(0).shape, supportLevel } });

  it.each([[1, 7, 1], [2, 14, 2], [3, 30, 4]] as const)('at level %i keeps %i days of remote backups and %i local ones', (supportLevel, days, snapshots) => {
    expect(expired(...daily(0, days + 1, level(supportLevel)))).toEqual(['b0']);
    expect(expired(...daily(0, snapshots, { ...level(supportLevel), repositoryId: 'local' }))).toEqual(['b0']);
  });
  it('takes no more after a clock jump of a month than after a day', () => expect(expired(...daily(0, 7), backup(38))).toEqual(['b0']));
  it('leaves manual backups, parents of kept ones, and the newest proven one', () => {
    expect(expired(backup(0, { origin: 'manual' }), ...daily(1, 8))).toEqual([]);
    expect(expired(backup(0), backup(1, { parentId: 'b0' }), ...daily(2, 8))).toEqual([]);
    expect(expired(...daily(0, 1, proof('proven')), ...daily(2, 10))).toEqual(['b0', 'b2']);
  });
  it('leaves the newest proven one when further proofs of it fail, but not when it is damaged', () => {
    const expiredAfter = (...outcomes: Proof['outcome'][]): string[] =>
      domain.expiredBackups(after(having(backup(0, proof('proven')), ...daily(1, 9)), ...outcomes.map((outcome) => ({ type: 'BackupVerified', data: { backupId: 'b0', proof: proof(outcome).proof as Proof } }) as const))).map(({ id }) => id);
    expect([expiredAfter('failed', 'failed'), expiredAfter('failed', 'damaged', 'failed')]).toEqual([['b1'], ['b0', 'b1']]);
  });
  it('is not hastened by changes of the schedule or the repository', () => {
    const snapshots = (...days: number[]): Backup[] => days.map((number) => backup(number, { ...level(2), repositoryId: 'local' }));
    expect(expired(...snapshots(0, 1, 1.001, 1.002))).toEqual([]);
    expect(domain.expiredBackups({ ...having(...snapshots(0, 1, 2, 3)), repositories: [{ ...LOCAL, isRetired: true }] })).toEqual([]);
  });
  it.each([[2, 2], [3, 4]] as const)('at level %i keeps %i daily snapshots for their days when the schedule becomes hourly, and no longer', (supportLevel, count) => {
    const snapshot = (number: number, everyMs: number): Backup => backup(number, { ...level(supportLevel), repositoryId: 'local', schedule: { everyMs, offsetMs: 3 * HOUR_MS } });
    let kept = [snapshot(0, DAY_MS)];
    let hour = 7;
    for (; kept[0]?.id === 'b0' && hour < 200; hour += 1) {
      const state = having(...kept, snapshot((hour + 0.01) / 24, HOUR_MS));
      kept = state.backups.filter((each) => !domain.expiredBackups(state).includes(each));
    }
    expect([hour - 1, kept.length]).toEqual([count * 24, count]);
  });
  it('keeps the snapshots of yesterday and today when two more follow within a minute', () => {
    expect(expired(...[0, 1, 1 + 7.99 / 24, 1 + 8.01 / 24].map((number) => backup(number, { ...level(2), repositoryId: 'local' })))).toEqual([]);
  });
  it('does not count the backup that follows a restore in place', () => {
    const snapshots = [0, 1, 1].map((era, number) => backup(number, { era, repositoryId: 'local' }));
    expect([expired(...snapshots.slice(0, 2)), expired(...snapshots)]).toEqual([[], ['b0', 'b1']]);
  });
  it('does not count damaged backups', () => expect(expired(backup(0), ...daily(1, 20, proof('damaged')))).toEqual([]));

  it('purges a deleted cluster after 15 days, each of them counted', () => {
    const stepsAt = (...days: number[]): string[] => {
      let state = after(having(), { type: 'BackupsRetained', data: { until: time(15), days: 15 } });
      return days.map((number) => {
        const step = domain.retentionStep(state, day(number));
        if (step === 'count') state = after(state, { type: 'RetentionDayCounted', data: { countedAt: time(number) } });
        return step;
      });
    };
    expect(stepsAt(...Array(15).keys(), 14.9, 15).slice(-3)).toEqual(['count', 'wait', 'purge']);
    expect(stepsAt(0, 0.5, 31, 31.1, 1)).toEqual(['count', 'wait', 'count', 'wait', 'count']);
    expect(domain.retentionStep(having(), day(99))).toBe('wait');
  });
});

describe('object locks', () => {
  const daysOf = (state: ClusterBackups, name: string, today = 0): number[] => Object.values({ ...domain.objectLocksOf(state, 's3', day(today), (log) => log !== 'log/old')(name) }).map((ms) => ms / DAY_MS);
  const state = having(backup(0), backup(2, { parentId: 'b0' }), backup(3, { origin: 'last' }), backup(4), backup(400, { parentId: 'b4' }));

  it('last as long as the retention, and for a parent as long as that of its children', () => {
    expect(['base/b0/x', 'base/b2/manifest.json', 'base/b3/x', 'base/b4/x', 'log/new'].map((name) => daysOf(state, name))).toEqual([[9, 4], [7, 4], [15, 4], [14, 4], [7, 4]]);
  });
  it('do not cover names that Holdfast cannot have written', () => {
    expect(['log/my notes.txt', 'base/b0/a b/manifest.json'].map((name) => daysOf(state, name))).toEqual([[], []]);
  });
  it('end with the days of a deleted cluster, whatever the clock says', () => {
    const deleted = after(state, { type: 'BackupsRetained', data: { until: time(15), days: 15 } });
    expect([-30, 10, 45].map((today) => daysOf(deleted, 'base/b0/x', today))).toEqual([[0, 15], [0, 5], [0, 0]]);
  });
  it('are not set on what is given up, unfinished or imported', () => {
    expect([daysOf(state, 'log/old'), daysOf(state, 'base/b0/junk'), daysOf(state, 'base/b9/manifest.json'), daysOf(having(), 'log/new'), daysOf({ ...state, isImported: true }, 'base/b0/x')].flat()).toEqual([]);
  });
  it('report an attack until the bucket is configured again', () => {
    const attacked = after(state, { type: 'BackupObjectsRecovered', data: { repositoryId: 's3', count: 1 } }, { type: 'BackupScheduleChanged', data: { repository: S3 } });
    expect([LOCAL, S3].map((repository) => after(attacked, { type: 'RepositoryConfigured', data: { repository } }).attackedAt)).toEqual([time(0), undefined]);
  });
});

describe('a schedule', () => {
  it('is told in words, with its next times', () => {
    expect([domain.DEFAULT_SCHEDULE, { everyMs: DAY_MS / 4, offsetMs: 60_000 }].map(domain.scheduleInWords)).toEqual(['every day at 03:00 UTC', 'every 6 hours from 00:01 UTC']);
    expect(domain.nextRunsOf(domain.DEFAULT_SCHEDULE, day(0.5))).toEqual([1, 2, 3].map(time));
  });
  it('catches up once, and is not stopped by a manual, damaged or future backup', () => {
    const isDue = (...backups: Backup[]): boolean => domain.isBackupDue(having(...backups), S3, day(5.5));
    expect([isDue(backup(0)), isDue(backup(0), backup(5.4))]).toEqual([true, false]);
    expect(isDue(backup(5, { origin: 'manual' }), backup(5.1, proof('damaged')), backup(40))).toBe(true);
    expect(isDue(backup(5, proof('damaged')), backup(5.1, proof('damaged')))).toBe(false);
    expect(domain.isBackupDue(having(), { ...S3, isRetired: true }, day(1))).toBe(false);
  });
  it('builds only on short and sound chains', () => {
    const chain = daily(0, 6).map((each, index) => ({ ...each, parentId: `b${index - 1}` }));
    expect([[], chain.slice(0, 6), chain, [backup(0, proof('failed'))]].map((backups) => domain.parentFor(having(...backups), 's3')?.id)).toEqual([undefined, 'b5', undefined, undefined]);
  });
  it('proves the log between two backups', () => expect(domain.backupToVerify({ ...having(...daily(0, 1, proof('proven'))), archiveId: 's3' }, day(1.1))?.id).toBe('b0'));
  it.each([
    ['after a week', 8, 1, [0, 4, 8]],
    ['when the clock has jumped ahead', 40, 1, [0, 4, 8]],
    ['when the clock has jumped back', -40, 1, [0, 4, 8]],
    ['less often when that takes long', 8, HOUR_MS, [0, 10, 20]],
  ])('proves backups again, the oldest proof first and with pauses, %s', (_, today, durationMs, hours) => {
    const proven = (number: number): Proof => ({ outcome: 'proven', at: time(number), durationMs, detail: '' });
    let state = having(backup(0, { origin: 'manual', proof: proven(0.5) }), backup(0.1, { proof: proven(0.1) }), backup(0.2, proof('damaged')), backup(0.3, { proof: proven(0.3) }));
    expect(domain.backupToVerify(state, day(7))).toBeUndefined();
    const begun: unknown[] = [];
    for (let hour = 0; hour < 48; hour += 1) {
      const now = new Date(day(today).getTime() + hour * HOUR_MS);
      const due = domain.backupToVerify(state, now);
      if (due === undefined) continue;
      begun.push([due.id, hour]);
      state = after(state, { type: 'BackupVerified', data: { backupId: due.id, proof: { ...proven(0), at: now.toISOString() } } });
    }
    expect(begun).toEqual(['b0.1', 'b0.3', 'b0'].map((id, index) => [id, hours[index]]));
  });
  it('proves each backup, and tries a failed proof again after a day', () => {
    const state = having(backup(0), backup(1, proof('failed')), backup(2, proof('proven')));
    expect([0.5, 2].map((number) => domain.backupToVerify(state, day(number))?.id)).toEqual(['b0', 'b1']);
  });
});

describe('a repository', () => {
  const configure = (state: ClusterBackups, repository: Repository, of = cluster): ClusterBackups => {
    const decision = domain.decideRepository(of, state, repository);
    if (!decision.accepted) throw new Error(decision.refusal.code);
    return after(state, ...decision.events);
  };
  it('gets the log when it is the safest with a schedule, and the engine has one', () => {
    const archiving = configure(having(), S3);
    expect(configure(archiving, { ...S3, ...LOCAL }, { ...cluster, supportLevel: 2 }).archiveId).toBe('s3');
    expect(configure(archiving, { id: 's3', location: S3.location }).archiveId).toBeUndefined();
    expect(configure(having(), S3, { ...cluster, engine: 'valkey' }).archiveId).toBeUndefined();
  });
  it('retires the former one of its kind, and needs a new recovery file', () => {
    const revealed = after(having(), { type: 'RecoveryFileRevealed', data: {} }, { type: 'BackupScheduleChanged', data: { repository: S3 } });
    expect(revealed.isRevealed).toBe(true);
    expect(configure(revealed, { ...S3, id: 'new' })).toMatchObject({ isRevealed: false, archiveId: 'new', repositories: [LOCAL, { isRetired: true }, { id: 'new' }] });
  });
  it('is refused for a deleted cluster, and local schedules at level 1', () => {
    expect(() => configure(having(), S3, { ...cluster, status: 'deleted' })).toThrow('cluster-deleted');
    expect(() => configure(having(), { ...S3, ...LOCAL })).toThrow('no-snapshots');
  });
  it('is forgotten only when nothing goes there and nothing is retained', () => {
    const forget = (id: string, ...events: BackupEvent[]): unknown => {
      const decision = domain.decideForget({ backups: after(having(), ...events), reading: {}, now: day(1) }, id);
      return decision.accepted ? after(having(), ...decision.events).repositories : decision.refusal.code;
    };
    expect(['local', 's3', 'x'].map((id) => forget(id))).toEqual([[S3], 'repository-in-use', 'unknown-repository']);
    expect(forget('local', { type: 'BackupStarted', data: { backupId: 'b1', repositoryId: 'local' } })).toBe('repository-in-use');
    expect([15, 0].map((days) => forget('s3', { type: 'BackupsRetained', data: { days, until: time(days) } }))).toEqual(['backup-retained', [LOCAL]]);
  });
  it('is not forgotten while objects there are locked', () => {
    const backups = after(having(), { type: 'BackupsRetained', data: { days: 0, until: time(0) } });
    expect([6.9, 7].map((number) => domain.decideForget({ backups, reading: { lockedUntil: { s3: time(7) } }, now: day(number) }, 's3').accepted)).toEqual([false, true]);
  });
  it('is not made inside another, but one that lies there already can be changed', () => {
    const inner = (location: Partial<Repository['location']>): Repository => ({ ...S3, id: 'inner', location: { ...S3.location, ...location } });
    const id = domain.newRepositoryId('cl-1f2e3d4c5b6a7988', '70cbb870-0000');
    for (const url of [`s3://b/x/${id}`, `s3://b/x/${id}/`, `s3://b/x/${id}/log/${id}`]) {
      expect(domain.decideRepository(cluster, having(), inner({ url }))).toMatchObject({ refusal: { code: 'nested-repository', detail: expect.stringContaining('use s3://b/x instead') } });
    }
    expect(() => configure(having(), inner({ endpoint: `https://host/b/${id}` }))).toThrow('nested-repository');
    expect(configure({ ...having(), repositories: [inner({ url: `s3://b/${id}` })] }, inner({ url: `s3://b/${id}` })).archiveId).toBe('inner');
  });
  it('of a deleted cluster gets a new login and nothing else, which ends the report of an attack', () => {
    const choose = (given: Partial<Repository['location']>, state = having()): unknown => {
      const chosen = domain.chooseForNewLogin(cluster, state, given);
      return 'refusal' in chosen ? chosen.refusal.code : chosen.repository;
    };
    expect(choose(S3.location)).toBe(S3);
    const refused = [choose({ ...S3.location, url: 's3://other' }), choose({ ...S3.location, endpoint: 'https://other' }), choose(S3.location, domain.NO_BACKUPS), choose(S3.location, { ...having(), isImported: true })];
    expect(new Set(refused)).toEqual(new Set(['cluster-deleted']));
    const attacked = after(having(), { type: 'BackupObjectsRecovered', data: { repositoryId: 's3', count: 1 } });
    expect(['local', 's3'].map((repositoryId) => after(attacked, { type: 'RepositoryLoginChanged', data: { repositoryId } }).attackedAt)).toEqual([time(0), undefined]);
  });
  it('is there by default only for provider local', () => {
    const refusal = (provider: string, kind?: 's3'): unknown => domain.repositoryRefusal({ cluster: { ...cluster, provider }, backups: domain.NO_BACKUPS }, kind)?.code;
    expect([refusal('local'), refusal('local', 's3'), refusal('ssh')]).toEqual([undefined, 'no-repository', 'no-repository']);
  });
  it('has a folder of its own, and secrets that outlive the cluster', async () => {
    const id = domain.newRepositoryId('cl-1', '0123456789');
    const access = await domain.accessTo({ get: (reference) => Promise.resolve(JSON.stringify(reference)) }, 'cl-1', { ...S3, id }, {});
    expect(access).toMatchObject({ clusterId: 'cl-1-01234567', key: '"backup/cl-1/key"', login: 'backup/cl-1/login/cl-1-01234567' });
    expect(domain.objectPrefix('b10').startsWith(domain.objectPrefix('b1'))).toBe(false);
  });
});

describe('a point to restore', () => {
  const subject: BackupSubject = { cluster, now: day(6), backups: having(backup(0), backup(0.5), backup(1), backup(3), backup(5, proof('damaged'))), reading: { restorableUntil: { b0: time(1.5), b1: time(2), b3: time(4) } } };
  const choose = (asked: { backup?: string; at?: string }, changes: Partial<BackupSubject> = {}): unknown => {
    const point = domain.chooseRestorePoint({ ...subject, ...changes }, asked);
    return 'refusal' in point ? (point.refusal.extra?.['nearest'] ?? point.refusal.code) : [point.backup.id, point.at];
  };
  it('lies in a range; gaps are left out', () => expect(domain.restorableRanges(subject)).toEqual([{ from: time(0), to: time(2) }, { from: time(3), to: time(4) }]));
  it('begins with the newest backup that reaches it', () => {
    expect([choose({ at: time(1.2) }), choose({ at: time(0.7) }), choose({ at: time(0.5) })]).toEqual([['b1', time(1.2)], ['b0', time(0.7)], ['b0.5', undefined]]);
    expect([choose({}), choose({ backup: 'b1' })]).toEqual([['b3', time(4)], ['b1', undefined]]);
  });
  it('may lack the milliseconds of a backup, as screens show its time', () => {
    const late = backup(1 + 500 / DAY_MS);
    expect(choose({ at: time(1) }, { backups: having(late), reading: {} })).toEqual([late.id, undefined]);
    expect(choose({ at: time(1) }, { backups: having(backup(0), late) })).toEqual(['b0', time(1)]);
  });
  it('is refused with the nearest times', () => {
    expect([-1, 2.5, 99].map((number) => choose({ at: time(number) }))).toEqual([[time(0)], [time(2), time(3)], [time(4)]]);
    expect(choose({ backup: 'b5', at: time(5) })).toEqual([]);
  });
  it('is refused without a zone, without a backup, and while an imported log is unknown', () => {
    expect([choose({ at: '2027-01-02 03:00:00' }), choose({ backup: 'x' }), choose({}, { backups: having() })]).toEqual(['invalid-time', 'unknown-backup', 'unknown-backup']);
    expect(choose({}, { backups: after(subject.backups, { type: 'BackupsImported', data: {} }), reading: {} })).toBe('log-not-listed');
  });
  it('is the newest only by a recent listing of the log', () => {
    const listed = (number: number): unknown => choose({}, { backups: { ...subject.backups, archiveId: 's3' }, reading: { ...subject.reading, listedAt: time(number) } });
    const deleted = after({ ...subject.backups, archiveId: 's3' }, { type: 'BackupsRetained', data: { until: time(15), days: 15 } });
    expect(choose({}, { backups: deleted, reading: { ...subject.reading, listedAt: time(1) } })).toEqual(['b3', time(4)]);
    expect([listed(5.9), listed(6)]).toEqual(['log-not-listed', ['b3', time(4)]]);
  });
  it('gets the shards of the backup and the allowlist of its cluster', () => {
    const source = { ...cluster, replicasPerShard: 1, allowlist: ['10.0.0.0/8'], alternativeNames: ['db'] };
    expect(domain.deploymentLike(source, { ...backup(0), shape: { ...backup(0).shape, shards: 4 } })).toMatchObject({
      nodes: 8,
      allowlist: ['10.0.0.0/8'],
      alternativeNames: ['db'],
    });
  });
});

describe('facts of backups', () => {
  const place = { backupId: 'b1', repositoryId: 's3' };
  it('name an unfinished backup until it is purged', () => {
    const failed = after(having(backup(0)), { type: 'BackupStarted', data: place }, { type: 'BackupDeleted', data: { ...place, cause: 'unfinished' } }, { type: 'BackupProblemFound', data: { problem: 'full' } });
    expect(failed).toMatchObject({ started: undefined, toPurge: [place], unfinishedIn: ['s3'], problem: { text: 'full', since: time(0) } });
    const taken = after(failed, { type: 'BackupPurged', data: place }, { type: 'BackupTaken', data: { backup: backup(2) } }, { type: 'BackupProblemSolved', data: {} }, { type: 'BackupDownloaded', data: place });
    expect(after(taken, { type: 'BackupVerified', data: { backupId: 'b2', proof: proof('proven').proof as Proof } })).toEqual(having(backup(0), backup(2, proof('proven'))));
    expect(after(failed, { type: 'RepositoryPurged', data: place })).toMatchObject({ repositories: [LOCAL], backups: [], toPurge: [] });
    expect(after(failed, { type: 'BackupKeysDestroyed', data: {} })).toEqual({ ...domain.NO_BACKUPS, isDestroyed: true });
    expect(after(failed, { type: 'RestoreStarted', data: { ...place, targetId: 'cl-2' } }).claims).toEqual([{ ...place, targetId: 'cl-2' }]);
  });
  it('are decided again after a conflict, but not for ever', async () => {
    const record = async (conflicts: number, events: BackupEvent[]): Promise<number> => {
      let appends = 0;
      const append = (): Promise<never> => ((appends += 1) <= conflicts ? Promise.reject(new domain.VersionConflict('', 0)) : Promise.resolve({} as never));
      await domain.recordBackups({ append, readState: () => Promise.resolve(appends === 0 || conflicts === 0 ? undefined : ({ state: having(), last: { version: 0 } } as never)) }, { clusterId: 'cl-1', meta: { actor: '', correlationId: '' }, newId: () => '' }, () => events);
      return appends;
    };
    expect([await record(0, []), await record(0, [{ type: 'BackupStarted', data: place }]), await record(2, [{ type: 'BackupStarted', data: place }])]).toEqual([0, 1, 3]);
    await expect(record(99, [{ type: 'BackupStarted', data: place }])).rejects.toThrow(domain.VersionConflict);
  });
});

describe('the lock of the backups', () => {
  const during = (kind: string): rules.ExistingCluster => existing(...servingCluster(), acceptedOperation('running', kind));
  it.each([
    ['fail-over-cluster', 'back-up-cluster', true],
    ['back-up-cluster', 'add-node', true],
    ['delete-backup', 'back-up-cluster', false],
    ['delete-cluster', 'verify-backup', false],
    ['back-up-cluster', 'delete-cluster', false],
  ])('lets %s begin during %s: %s', (kind, running, accepted) => {
    const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
    expect(domain.decideOperation(during(running), { kind, input: {} }, context, {} as never, { operationId: 'new', requestHash: '', planHash: '' }).accepted).toBe(accepted);
  });
  it('is freed by its holder alone, which changes nothing else', () => {
    const end = (operationId: string): ClusterEvent => ({ type: 'OperationSucceeded', data: { clusterId: CLUSTER_ID, operationId, kind: 'back-up-cluster', durationMs: 1 } });
    const held = during('back-up-cluster');
    expect(['late', 'running'].map((id) => domain.decideRecord(held, id, end(id)))).toMatchObject([{ events: [] }, { events: [end('running')] }]);
    expect(domain.decideRecord(held, 'running', { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } }).accepted).toBe(false);
    expect(domain.evolveCluster(held, end('running'))).toEqual(cluster);
  });
});

it('the support level changes once a month', () => {
  const changed = { ...cluster, settingsChanged: { supportLevel: { by: '', at: time(0) } } };
  expect([29, 30].map((number) => domain.decideSettings(changed, { supportLevel: 3 }, day(number)).accepted)).toEqual([false, true]);
});

it('a failure of a repository has a code', () => expect(new domain.RepositoryFailed('repository-full', 'Full.')).toMatchObject({ name: 'RepositoryFailed', code: 'repository-full' }));

describe('an inspection', () => {
  const inspection: rules.BackupInspection = {
    backupId: 'b1',
    at: time(1.5),
    nodeId: String(cluster.nodes[1]?.id),
    port: 5453,
    forMs: 5,
    until: time(10),
    source: 'repository',
    moments: [],
    searched: '',
  };
  const backups = after(having(...daily(0, 2)), { type: 'BackupInspected', data: { inspection } });
  const open: BackupSubject = { cluster, backups, reading: { restorableUntil: { b1: time(3), b2: time(3) } }, now: day(9) };
  const ended = { backups: after(backups, { type: 'BackupInspectionEnded', data: {} }) };

  it.each([
    [{ at: time(2.5) }, ended, { backup: 'b2', at: time(2.5), forMs: 3_600_000 }],
    [{ at: time(2.5), backup: 'b1', forMs: 7 }, ended, { backup: 'b1', at: time(2.5), forMs: 7 }],
    [{ forwardMs: DAY_MS }, {}, { backup: 'b1', at: time(2.5), forMs: 5 }],
    [{ backMs: 1.5 * DAY_MS }, {}, { backup: 'b0', at: time(0), forMs: 5 }],
  ])('keeps its backup while that reaches the time: %j', (asked, changes, input) => expect(domain.chooseInspection({ ...open, ...changes }, asked)).toEqual({ input }));

  it.each([
    ['invalid-time', {}, {}],
    ['invalid-time', { at: time(1), backMs: 1 }, {}],
    ['invalid-duration', { backMs: 1, forMs: 2 * DAY_MS }, {}],
    ['invalid-duration', { backMs: 1e17 }, {}],
    ['time-not-restorable', { backMs: DAY_MS }, {}],
    ['no-inspection', { backMs: 1 }, { now: day(10) }],
    ['no-inspection', { backMs: 1 }, { cluster: { ...cluster, nodes: [] } }],
    ['not-supported', { at: time(1) }, { cluster: { ...cluster, engine: 'valkey', version: '9' } }],
  ])('is refused with %s: %j', (code, asked, changes) => expect(domain.chooseInspection({ ...open, ...changes }, asked)).toMatchObject({ refusal: { code } }));

  it('keeps its backup from expiring', () => expect(domain.expiredBackups({ ...having(...daily(0, 10)), inspection }).map(({ id }) => id)).toEqual(['b0', 'b2']));

  it('names its port, the nearest moments, and the restore', () => {
    expect(domain.backupInspectionPort(cluster)).toBe(5453);
    expect(domain.nearestMoments([9, 3, 1].map((number) => ({ at: time(number), what: '' })), time(4), 2).map(domain.justBefore)).toEqual(['2027-01-02T02:59:59.999Z', '2027-01-04T02:59:59.999Z']);
    expect(domain.restoreCommandFor(cluster, inspection)).toContain(`restore orders --backup b1 --at ${time(1.5)}`);
  });
});

it('a time that is not archived yet is refused with the advice to wait', () => {
  const subject = { cluster: existing(...servingCluster()), backups: { ...having(backup(0)), archiveId: 's3' }, reading: {}, now: day(1) };
  expect([1, 0.5].map((number) => JSON.stringify(domain.chooseRestorePoint(subject, { at: time(number) })).includes('try again'))).toEqual([true, false]);
});

describe('a backup whose verification has failed for an unknown reason', () => {
  const failed = proof('failed').proof as Proof;
  const suspect = backup(1, { proof: { ...failed, isSuspect: true } });
  const subjectOf = (backups: ClusterBackups, restorableUntil = {}): BackupSubject => ({ cluster, backups, reading: { restorableUntil }, now: day(1.5) });
  const both = having(backup(0), suspect);

  it('is not offered, and is replaced', () => {
    expect(domain.restorableRanges(subjectOf(both))).toEqual([{ from: time(0), to: time(0) }]);
    expect(domain.isBackupDue(both, S3, day(1.5))).toBe(true);
    expect(domain.chooseRestorePoint(subjectOf(both, { b0: time(1.2), b1: time(1.2) }), {})).toMatchObject({ backup: { id: 'b0' }, at: time(1.2) });
  });

  it('is restored on request, or if no other has the data', () => {
    for (const asked of [{}, { backup: 'b1' }, { at: time(1) }]) expect(domain.chooseRestorePoint(subjectOf(both), asked)).toEqual({ backup: suspect });
    expect(domain.chooseRestorePoint(subjectOf(having(suspect)), {})).toEqual({ backup: suspect });
  });

  it('is trusted once it has been restored', () => {
    const trustedAfter = (...proofs: Proof[]): number =>
      domain.trustedBackups(after(both, ...proofs.map((each) => ({ type: 'BackupVerified' as const, data: { backupId: 'b1', proof: each } })))).length;
    expect([trustedAfter(failed), trustedAfter({ ...failed, outcome: 'proven' }, { ...failed, isSuspect: true })]).toEqual([1, 2]);
  });
});
