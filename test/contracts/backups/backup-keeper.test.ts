import { beforeEach, describe, expect, it, jest } from '@jest/globals';
import { BackupAccess } from '@holdfast/activities';
import { backupKeyReference, ControlPlaneSuperseded, RepositoryFailed, repositoryLoginReference, type Backup, type Provider } from '@holdfast/domain';
import { RELEASE_NOTE, replacedKeyMark } from '@holdfast/domain';
import { accessOf, backedUp, BUCKET, withBucket } from '../activities/activities.backup-stages.js';
import { THIRD } from '../activities/activities.harness.js';
import { clusterOf } from '../activities/activities.stages.js';
import { alerts, begin, DAY_MS, DUE, endOperation, hold, HOUR_MS, ids, keeper, live, LOOK_MS, looks, MINUTE_MS, problem } from './backup-keeper.scene.js';
import { recover, restartKeeper, scene, state, store, tickAfter, warnings } from './backup-keeper.scene.js';

describe('the keeper reports within two minutes', () => {
  beforeEach(begin);

  it('a repository that is away for 30 minutes, once; it keeps everything, and catches the missed run up', async () => {
    const [first] = await ids();
    await live(1, { stepMs: 22.5 * HOUR_MS });
    scene.backups.isAway = true;
    await live(2 * MINUTE_MS);
    expect(await problem()).toContain('Repository s3 (s3://bucket): It is away.');
    await live(5 * MINUTE_MS);
    expect(await alerts()).toEqual(['BackupProblemFound']);
    expect(await live(23 * MINUTE_MS)).toEqual([DUE, DUE]);
    expect(await problem()).toContain('did not finish');
    expect(await problem()).not.toContain('gap');
    scene.backups.isAway = false;
    expect(await live(20 * MINUTE_MS, { stepMs: MINUTE_MS })).toEqual([DUE]);
    expect(await state()).toMatchObject({ backups: [{ id: first }, { proof: { outcome: 'proven' } }], toPurge: [] });
    expect((await alerts()).at(-1)).toBe('BackupProblemSolved');
  });

  it('a repository that hangs', async () => {
    const [release] = await Promise.all([hold('repository'), tickAfter(LOOK_MS)]);
    for (let count = 0; count < 3; count += 1) await tickAfter(LOOK_MS);
    expect(await problem()).toContain('is unreachable');
    release();
    await Promise.all(looks);
    expect([await live(MINUTE_MS), await problem()]).toEqual([[], undefined]);
  });

  it('a stopped archiver, but not one that is back at the next look', async () => {
    for (const text of ['it does not run', undefined]) {
      scene.backups.archiverProblem = text;
      await live(LOOK_MS);
    }
    expect(await alerts()).toEqual([]);
    scene.backups.archiverProblem = 'it does not run';
    await live(2 * MINUTE_MS, { logAdvances: false });
    expect(await problem()).toContain('it does not run');
    expect(await live(5 * MINUTE_MS, { logAdvances: false })).toEqual([]);
  });

  it('a gap in the log, and takes one backup after it', async () => {
    await live(2 * MINUTE_MS, { logAdvances: false });
    expect(await problem()).toContain('has a gap after');
    expect([await live(LOOK_MS, { logAdvances: false }), await live(20 * MINUTE_MS, { stepMs: MINUTE_MS })]).toEqual([
      [expect.stringContaining('log has a gap')],
      [],
    ]);
    expect(await alerts()).toEqual(['BackupProblemFound', 'BackupProblemSolved']);
  });

  it('a bucket whose objects it can no longer lock', async () => {
    for (const lockedUntil of ['2099-01-01T00:00:00.000Z', undefined]) {
      scene.backups.lockedUntil = lockedUntil;
      await live(2 * MINUTE_MS);
    }
    expect(await problem()).toContain('no longer locked');
    expect(scene.backups.reading.lockedUntil).toEqual({ [BUCKET.id]: '2099-01-01T00:00:00.000Z' });
  });

  it('a release that a recovery has lost; it removes nothing', async () => {
    const [[backupId = ''], repository] = [await ids(), await accessOf(scene).open(BUCKET)];
    await recover();
    await repository.writeText(RELEASE_NOTE.name, '');
    await accessOf(scene).record(() => [{ type: 'BackupDeleted', data: { backupId, repositoryId: BUCKET.id, cause: 'expired' } }]);
    const before = await repository.list('');
    await live(2 * MINUTE_MS);
    expect(await repository.list('')).toEqual(expect.arrayContaining([...before]));
    expect(await problem()).toContain('released to their owner');
  });

  it('a rotation of the key that a recovery has lost; it offers no time that it cannot decrypt, and takes a backup', async () => {
    const [[backupId = ''], before] = [await ids(), { ...scene.backups.reading.restorableUntil }];
    await scene.nextOperation('rotate-backup-key');
    await scene.run((a, c) => a.prepareBackupKey(c));
    const lose = jest.spyOn(store, 'append').mockRejectedValue(new Error('The event is lost.'));
    await expect(scene.run((a, c) => a.switchBackupKey(c))).rejects.toThrow('is lost');
    lose.mockRestore();
    await endOperation('rotate-backup-key');
    await recover();
    restartKeeper();
    expect(await live(5 * MINUTE_MS)).toEqual([expect.stringContaining('log has a gap')]);
    const { [backupId]: until, ...later } = { ...scene.backups.reading.restorableUntil };
    expect([until, Object.values(later).map((time) => Date.now() + scene.aheadMs - Date.parse(time) < MINUTE_MS)]).toEqual([before[backupId], [true]]);
    expect(await problem()).toContain('backups rotate-key');
  });

  it('nothing for a rotation after a recovery whose worker has died before its event', async () => {
    await recover();
    await (await accessOf(scene).open(BUCKET)).writeText(replacedKeyMark(), JSON.stringify({ nextId: 'next', at: new Date(Date.now() + 1_000) }));
    restartKeeper();
    await live(2 * MINUTE_MS);
    expect((await problem()) ?? '').not.toContain('rotate-key');
  });

  it('nodes that another control plane has taken over; it begins and removes nothing', async () => {
    const [backupId = ''] = await ids();
    await accessOf(scene).record(() => [{ type: 'BackupDeleted', data: { backupId, repositoryId: BUCKET.id, cause: 'expired' } }]);
    const refusal = new ControlPlaneSuperseded(scene.id(1), 0, 0, 1);
    jest.spyOn(scene.ports.drivers.providers['local'] as Provider, 'get').mockRejectedValue(refusal);
    const before = scene.backups.snapshot();
    expect(await live(2 * MINUTE_MS, { logAdvances: false })).toEqual([]);
    expect(await problem()).toContain('taken over by a recovered control plane');
    expect([scene.backups.snapshot(), warnings.splice(0)[0]]).toMatchObject([before, { err: refusal }]);
  });
});

describe('over days, the keeper', () => {
  beforeEach(begin);

  it("follows each repository's own schedule, and backs up a replica", async () => {
    scene.world.passwords.set(repositoryLoginReference(scene.clusterId, 'borg'), '{}');
    await accessOf(scene).record(() => [{ type: 'RepositoryConfigured', data: { repository: { id: 'borg', location: { kind: 'borg', url: '/borg' }, schedule: { everyMs: 12 * HOUR_MS, offsetMs: 0 } } } }]);
    await live(DAY_MS, { stepMs: HOUR_MS });
    expect((await state()).backups.map(({ repositoryId, parts }) => [repositoryId, parts[0].details['node']])).toEqual(['bucket', 'borg', 'borg', 'borg', 'bucket'].map((id) => [id, THIRD.name]));
    expect((await state()).backups.map(({ schedule }) => Number(schedule?.everyMs) / HOUR_MS)).toEqual([24, 12, 12, 12, 24]);
  });

  it('proves a backup again after a week', async () => {
    const [backup] = (await state()).backups;
    await accessOf(scene).record(() => [{ type: 'BackupScheduleChanged', data: { repository: { id: BUCKET.id, location: BUCKET.location } } }]);
    await live(7 * DAY_MS - HOUR_MS, { stepMs: 7 * DAY_MS - HOUR_MS });
    expect((await state()).backups).toEqual([backup]);
    await live(2 * HOUR_MS, { stepMs: HOUR_MS });
    expect(Date.parse(String((await state()).backups[0]?.proof?.at)) - Date.parse(String(backup?.proof?.at))).toBeGreaterThan(7 * DAY_MS);
  });

  it('keeps a monthly and a held backup without their log, also after a deletion, and says when their version is gone', async () => {
    const policy = { days: 1, daily: 0, weekly: 0, monthly: 2, yearly: 0 };
    await live(DAY_MS, { stepMs: 8 * HOUR_MS });
    const [monthly = '', held = ''] = await ids();
    jest.spyOn(scene.ports.drivers.providers['local'] as Provider, 'softwareVersions').mockResolvedValue(['19']);
    await accessOf(scene).record(() => [{ type: 'BackupRetentionChanged', data: { policy } }, { type: 'BackupHeld', data: { backupId: held } }]);
    await live(5 * DAY_MS, { stepMs: 8 * HOUR_MS });
    await live(MINUTE_MS);
    const logDays = (): string[] => [...new Set([...scene.backups.objects.keys()].flatMap((name) => /log\/2027-01-(\d\d)/.exec(name)?.[1] ?? []))];
    expect([(await ids()).slice(0, 2), (await ids()).length, logDays()]).toEqual([[monthly, held], 4, ['06', '07']]);
    expect((await state()).versionWarning).toMatch(new RegExp(`cannot install PostgreSQL 18.*${monthly}.*${held}`));

    const until = new Date(scene.ports.clock.now().getTime() + DAY_MS).toISOString();
    await accessOf(scene).record(() => [{ type: 'BackupsRetained', data: { until, days: 1 } }]);
    await scene.write([{ type: 'ClusterDeleted', data: { clusterId: scene.clusterId } }]);
    await live(3 * DAY_MS, { stepMs: DAY_MS, logAdvances: false });
    expect([await ids(), logDays()]).toEqual([[monthly, held], []]);
    await accessOf(scene).record(() => [{ type: 'BackupHoldReleased', data: { backupId: held } }]);
    await live(60 * DAY_MS, { stepMs: DAY_MS, logAdvances: false });
    expect([(await state()).isDestroyed, scene.backups.objects.size]).toEqual([true, 0]);
  });

  it('expires nothing while its repository is away for a week, and goes on afterwards', async () => {
    await live(3 * DAY_MS, { stepMs: 8 * HOUR_MS });
    await accessOf(scene).record(() => [{ type: 'BackupRetentionChanged', data: { policy: { days: 3, daily: 0, weekly: 0, monthly: 0, yearly: 0 } } }]);
    const before = await ids();
    scene.backups.isAway = true;
    await live(7 * DAY_MS, { stepMs: 12 * HOUR_MS });
    expect([await ids(), await problem()]).toEqual([before, expect.stringContaining('It is away.')]);
    scene.backups.isAway = false;
    expect(await live(HOUR_MS, { stepMs: 10 * MINUTE_MS })).toEqual([DUE]);
    expect([(await ids()).slice(0, -1), await problem(), (await state()).toPurge]).toEqual([before.slice(1), undefined, []]);
  });

  it('reports a backup that is overdue because no operation runs', async () => {
    await live(25 * HOUR_MS, { stepMs: 5 * HOUR_MS, operationsRun: false });
    expect(await alerts()).toEqual([]);
    await live(2 * HOUR_MS, { stepMs: HOUR_MS, operationsRun: false });
    expect(await problem()).toContain('is overdue');
    expect([await live(2 * MINUTE_MS), await problem()]).toEqual([[DUE], undefined]);
  });

  it.each([31, -31])('expires no more when the clock jumps by %i days than in one day, and goes on', async (days) => {
    const [first] = await ids();
    await live(10 * DAY_MS, { stepMs: 6 * HOUR_MS });
    await live(2 * MINUTE_MS);
    const before = await ids();
    expect([...scene.backups.objects.keys()].filter((name) => name.includes(String(first)) || name.includes('log/2027-01-01'))).toEqual([]);
    expect(before.length).toBeGreaterThanOrEqual(8);
    scene.aheadMs += days * DAY_MS;
    expect(await live(90_000)).toEqual([DUE]);
    expect(await ids()).toEqual(expect.arrayContaining(before.slice(1)));
    for (const { parts } of (await state()).backups) expect(scene.backups.objects.has(`${BUCKET.id}/${parts[0].objects[0]?.name}`)).toBe(true);
  });
});

it('a purge waits for locked objects, says so, and keeps the key until they are gone', async () => {
  await backedUp(scene);
  scene.backups.lockedUntil = '2099-01-01T00:00:00.000Z';
  expect(await scene.run((a, c) => a.retainBackups(c, 0).then(() => a.purgeBackups(c)))).toEqual({ notice: expect.stringContaining('until 2099') });
  const left = (): unknown[] => [scene.backups.objects.size, scene.world.passwords.has(backupKeyReference(scene.clusterId))];
  expect([left(), scene.backups.reading.lockedUntil]).toEqual([[1, true], { [BUCKET.id]: scene.backups.lockedUntil }]);
  scene.backups.lockedUntil = undefined;
  await keeper.look(await clusterOf(scene));
  expect(left()).toEqual([0, false]);
});

describe('a rotation of the keys', () => {
  const rotate = (): Promise<string> =>
    scene.run(async (a, c) => {
      await a.prepareBackupKey(c);
      await a.switchBackupKey(c);
      return (await a.handOutBackupKey(c)).notice;
    });
  const hasFirstKey = (): boolean => scene.world.passwords.has(backupKeyReference(scene.clusterId));

  it('keeps the former key while a node lacks the new one, and while a backup from that time is left', async () => {
    await backedUp(scene);
    await rotate();
    await scene.run((a, c) => a.deleteBackup(c, 'b-1'));
    const start = jest.spyOn(scene.backups.driver.log!, 'start').mockRejectedValue(new Error('The node is down.'));
    const lookTwice = async (): Promise<void> => {
      for (let count = 0; count < 2; count += 1) await keeper.look(await clusterOf(scene));
    };
    await lookTwice();
    expect(hasFirstKey()).toBe(true);
    start.mockRestore();
    const { id } = await scene.run(async (a, c) => a.takeBackup(c, { origin: 'manual' }).then((backup) => a.publishBackup(c, backup).then(() => backup)));
    await lookTwice();
    expect([hasFirstKey(), (await state()).formerKeys]).toEqual([true, [{ id: 'first', neededBy: [id] }]]);
    await scene.run((a, c) => a.deleteBackup(c, id));
    await lookTwice();
    expect([hasFirstKey(), (await state()).formerKeys]).toEqual([false, []]);
  });

  it('records a complete backup that only the former signing key can recognise, and replaces that key', async () => {
    await withBucket(scene);
    const backup = await scene.run((a, c) => a.takeBackup(c, { origin: 'manual' }));
    const reference = `backup/${scene.clusterId}/manifest`;
    await scene.nextOperation('rotate-backup-key');
    await scene.run((a, c) => a.prepareBackupKey(c));
    scene.world.passwords.set(reference, 'former');
    await scene.run((a, c) => a.switchBackupKey(c));
    expect([(await state()).backups, scene.world.passwords.get(reference)]).toEqual([[backup], expect.stringMatching(/^canary/)]);
  });

  it('changes nothing while a repository is away', async () => {
    await backedUp(scene);
    const before = [await state(), [...scene.world.passwords]];
    scene.backups.isAway = true;
    await expect(rotate()).rejects.toThrow('It is away.');
    await scene.run((a, c) => a.discardBackupKey(c));
    expect([await state(), [...scene.world.passwords]]).toEqual(before);
  });
});

it('gives every node its confined login once, also for a repository that gets no log', async () => {
  await withBucket(scene);
  const { schedule: _, ...repository } = BUCKET;
  await accessOf(scene).record(() => [{ type: 'BackupScheduleChanged', data: { repository } }, { type: 'LogArchiveChosen', data: {} }]);
  const [{ repositories }, attached] = [scene.backups.ports, [] as string[]];
  const { open } = repositories;
  repositories.open = (access) => ({ ...open(access), attach: (machine) => open(access).attach(machine).finally(() => attached.push(machine.id)) });
  await keeper.look(await clusterOf(scene));
  await accessOf(scene).record(() => [{ type: 'RepositoryLoginChanged', data: { repositoryId: BUCKET.id, hasConfinedNodes: true } }]);
  expect(attached).toEqual([]);
  for (let count = 0; count < 2; count += 1) await keeper.look(await clusterOf(scene));
  expect(attached.sort()).toEqual([1, 2, 3].map(scene.id));
});

it('a long purge runs once, and the sweeps of object lock go on beside it', async () => {
  await withBucket(scene);
  const purge = jest.spyOn(BackupAccess.prototype, 'purge').mockReturnValue(new Promise(() => undefined));
  const protect = jest.spyOn(BackupAccess.prototype, 'protect');
  for (let count = 0; count < 2; count += 1) await keeper.look(await clusterOf(scene));
  expect(purge).toHaveBeenCalledTimes(1);
  expect(protect.mock.calls.map(([, log]) => log)).toMatchObject([{ settled: [] }, { settled: [] }]);
}, 30_000);

describe('a worker that wakes up after its successor has begun', () => {
  const verify = (fencingToken: number): Promise<unknown> => scene.run((a, c) => a.verifyBackup({ ...c, fencingToken }, 'b-1'));

  it("leaves the successor's sandbox alone, and does not call the backup damaged", async () => {
    await backedUp(scene);
    const late = verify(1);
    const wakeLate = await hold('verify');
    const successor = verify(2);
    const wakeSuccessor = await hold('verify');
    scene.world.calls.length = 0;
    wakeLate(new RepositoryFailed('object-damaged', 'Its files are gone.'));
    await expect(late).rejects.toMatchObject({ type: 'backup-superseded' });
    await expect(verify(1)).rejects.toMatchObject({ type: 'backup-superseded' });
    expect([scene.world.calls, await scene.recorded()]).toEqual([[], []]);
    wakeSuccessor();
    expect([await successor, scene.world.calls]).toMatchObject([{ outcome: 'proven' }, ['remove work folder']]);
  });
});

describe('a backup that is complete in the repository, and only begun in a restored event store,', () => {
  const take = (): Promise<Backup> => scene.run((a, c) => a.takeBackup(c, { origin: 'manual' }));
  let backup: Backup;
  beforeEach(async () => {
    await withBucket(scene);
    backup = await take();
  });

  it('is not taken again when its operation goes on', async () => {
    expect([await take(), scene.world.calls.filter((call) => call === 'take')]).toEqual([backup, ['take']]);
  });

  it('is recorded by the next backup when a recovery has ended its operation', async () => {
    await scene.nextOperation('back-up-cluster');
    await take();
    expect(await state()).toMatchObject({ backups: [backup], toPurge: [] });
  });

  it.each(['a node has changed its manifest', 'an object is missing'])('is given up when %s', async (fault) => {
    const { objects } = scene.backups;
    const [data = '', manifest = ''] = objects.keys();
    if (fault === 'an object is missing') objects.delete(data);
    else objects.set(manifest, String(objects.get(manifest)).replace('manual', 'scheduled'));
    await scene.nextOperation('back-up-cluster');
    await take();
    expect(await state()).toMatchObject({ backups: [], toPurge: [{ backupId: backup.id }] });
  });
});
