import { beforeEach, expect, it, jest } from '@jest/globals';
import { BackupAccess } from '@holdfast/activities';
import { repositoryLoginReference, statusOfSecond, type Proof, type Repository } from '@holdfast/domain';
import { accessOf, BUCKET, SECOND, withSecond } from '../activities/activities.backup-stages.js';
import {
  begin,
  DAY_MS,
  DUE,
  HOUR_MS,
  ids,
  keeper,
  live,
  looks,
  LOOK_MS,
  MINUTE_MS,
  problem,
  recover,
  restartKeeper,
  scene,
  state,
  tickAfter,
} from './backup-keeper.scene.js';

/** Without the manifests' signatures. */
const namesIn = ({ id }: Repository): string[] =>
  [...scene.backups.objects.keys()].flatMap((key) => (key.startsWith(`${id}/`) ? key.slice(id.length).replace(/\w+\/manifest/, 'manifest') : [])).sort();
const status = async () => statusOfSecond({ backups: await state(), reading: scene.backups.reading, now: scene.ports.clock.now() }, SECOND);
const expectCaughtUp = async (): Promise<void> => {
  await live(2 * MINUTE_MS);
  expect([namesIn(SECOND), await status(), await problem()]).toMatchObject([namesIn(BUCKET), { uncopied: [], lagMs: 0 }, undefined]);
};

beforeEach(async () => {
  await begin();
  await withSecond(scene);
  await accessOf(scene).record(() => [{ type: 'BackupRetentionChanged', data: { policy: { days: 2, daily: 0, weekly: 0, monthly: 1, yearly: 0 } } }]);
  await expectCaughtUp();
});

it('a second repository that is away for a week is reported, holds nothing up, and then catches up without what has expired', async () => {
  const before = await ids();
  scene.backups.awayIds.add(SECOND.id);
  await live(2 * MINUTE_MS);
  expect(await problem()).toContain('Second repository s3 (s3://far): It is away.');
  expect(await live(7 * DAY_MS, { stepMs: 8 * HOUR_MS })).toHaveLength(7);
  await live(MINUTE_MS);
  const { toPurge, backups } = await state();
  expect([backups.length, toPurge.map(({ repositoryId }) => repositoryId)]).toEqual([4, Array(4).fill(SECOND.id)]);
  expect([Math.round(Number((await status()).lagMs) / DAY_MS), (await status()).uncopied.length]).toEqual([7, 3]);
  scene.backups.awayIds.clear();
  await expectCaughtUp();
  expect([(await state()).toPurge, (await ids())[0]]).toEqual([[], before[0]]);
  await live(2 * DAY_MS, { stepMs: 8 * HOUR_MS });
  await expectCaughtUp();
});

it('a second repository that hangs delays no look at the first', async () => {
  let release = (): void => undefined;
  scene.backups.hanging = { id: SECOND.id, until: new Promise((resolve) => (release = resolve)) };
  for (let count = 0; count < 5; count += 1) await tickAfter(LOOK_MS).then(() => keeper.looking);
  expect([await problem(), scene.backups.reading.listedAt?.slice(0, 16)]).toEqual([
    expect.stringContaining('(s3://far): It is unreachable.'),
    scene.ports.clock.now().toISOString().slice(0, 16),
  ]);
  release();
  await Promise.all(looks);
});

it('a copy that stands still is reported as behind, and one that was removed is made again', async () => {
  const stuck = `log/${new Date(scene.ports.clock.now().getTime() + 1).toISOString()}`;
  scene.backups.isUnreadable = (name) => name.startsWith('log/') && name.replaceAll('_', ':') > stuck;
  await live(40 * MINUTE_MS, { stepMs: 5 * MINUTE_MS });
  expect(await problem()).toContain('It is behind, and can be restored only up to');
  scene.backups.isUnreadable = () => false;
  for (const key of scene.backups.objects.keys()) if (key.startsWith(`${SECOND.id}/`)) scene.backups.objects.delete(key);
  await live(DAY_MS, { stepMs: 8 * HOUR_MS });
  await expectCaughtUp();
});

it('with the first repository away for a week, the copies stay; when it is forgotten, they take its place until they expire', async () => {
  await live(DAY_MS, { stepMs: 8 * HOUR_MS });
  await expectCaughtUp();
  const [before, names] = [await ids(), namesIn(SECOND)];
  scene.backups.awayIds.add(BUCKET.id);
  await live(7 * DAY_MS, { stepMs: DAY_MS, logAdvances: false, operationsRun: false });
  expect([await ids(), namesIn(SECOND), scene.backups.reading.awayIds]).toEqual([before, names, [BUCKET.id]]);

  const next: Repository = { ...BUCKET, id: 'next', location: { kind: 's3', url: 's3://next' } };
  scene.world.passwords.set(repositoryLoginReference(scene.clusterId, next.id), '{}');
  await accessOf(scene).record(() => [
    { type: 'RepositoryConfigured', data: { repository: next } },
    { type: 'LogArchiveChosen', data: { repositoryId: next.id } },
    { type: 'RepositoryForgotten', data: { repositoryId: BUCKET.id } },
  ]);
  expect((await state()).backups.map(({ id, repositoryId }) => [id, repositoryId])).toEqual(before.map((id) => [id, SECOND.id]));
  expect(await live(4 * DAY_MS, { stepMs: 8 * HOUR_MS })).toEqual(expect.arrayContaining([DUE]));
  await live(2 * MINUTE_MS);
  const isThere = (id: string): boolean => namesIn(SECOND).some((name) => name.includes(id));
  expect([before.map(isThere), (await status()).uncopied, await problem()]).toEqual([[true, false], [], undefined]);
});

it('after a recovery that has lost the fact of a copy, the copy is found without the first repository', async () => {
  const [backupId = ''] = await ids();
  await accessOf(scene).record(() => [{ type: 'BackupCopyLost', data: { backupId, repositoryId: SECOND.id } }]);
  await recover();
  restartKeeper();
  scene.backups.awayIds.add(BUCKET.id);
  await live(MINUTE_MS, { logAdvances: false });
  expect(await status()).toMatchObject({ uncopied: [], lagMs: 0 });
});

it('copies are verified in turn, and a damaged one is reported until it passes', async () => {
  const [backupId = ''] = await ids();
  await live(2 * DAY_MS, { stepMs: 4 * HOUR_MS });
  const proof = (await state()).copyProofs?.[backupId] as Proof;
  expect(proof).toMatchObject({ outcome: 'proven' });
  await accessOf(scene).record(() => [{ type: 'BackupCopyVerified', data: { backupId, proof: { ...proof, outcome: 'damaged' } } }]);
  await live(2 * MINUTE_MS, { operationsRun: false });
  expect(await problem()).toContain(`The copy of backup ${backupId}`);
  await live(2 * DAY_MS, { stepMs: 4 * HOUR_MS });
  await expectCaughtUp();
});

it('when the copying is ended, the nodes lose the login, and the copies stay', async () => {
  const [holders, names] = [(): string[] => [...scene.backups.attachments].filter((each) => each.startsWith(`${SECOND.id}/`)), namesIn(SECOND)];
  expect(holders()).not.toEqual([]);
  await accessOf(scene).record(() => [{ type: 'SecondRepositoryChanged', data: {} }]);
  await live(MINUTE_MS);
  expect([holders(), namesIn(SECOND)]).toEqual([[], names]);
});

it('for a week after a recovery, which may have lost a hold, no backup and no log expires in either repository', async () => {
  jest.spyOn(BackupAccess.prototype, 'recoveredAt').mockResolvedValue(scene.ports.clock.now().toISOString());
  await live(DAY_MS, { stepMs: 8 * HOUR_MS });
  await expectCaughtUp();
  const names = namesIn(BUCKET);
  await live(5 * DAY_MS, { stepMs: 8 * HOUR_MS });
  expect([namesIn(BUCKET), namesIn(SECOND), (await ids()).length]).toEqual([expect.arrayContaining(names), expect.arrayContaining(names), 7]);
  await live(2 * DAY_MS, { stepMs: 8 * HOUR_MS });
  await live(MINUTE_MS);
  expect(await ids()).toHaveLength(4);
});
