// Which attempts of a backup continue the work of earlier ones, and which count towards giving up.
import { beforeEach, expect, it, jest } from '@jest/globals';
import { type BackupJob, MachineUnreachable, RepositoryFailed } from '@holdfast/domain';
import { withBucket } from './activities.backup-stages.js';
import { Scene } from './activities.harness.js';
import type { Call } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const MINUTE_MS = 60_000;
const backUp: Call = (a, c) => a.takeBackup(c, { origin: 'manual' });
let scene: Scene, jobs: BackupJob[], nowMs: number;
/** What the driver does before it takes the backup. */
let first: () => void;

const failing =
  (error: Error, afterMs = 0) =>
  (): never => {
    nowMs += afterMs;
    throw error;
  };
const isGivenUp = async (): Promise<boolean> => (await scene.failureOf(backUp)).nonRetryable === true;
const starts = (): number => new Set(jobs.map(({ key }) => key)).size;

beforeEach(async () => {
  jest.restoreAllMocks();
  [scene, jobs, nowMs] = [new Scene(store, keys), [], Date.now()];
  await withBucket(scene);
  const { driver } = scene.backups;
  const { take } = { ...driver };
  jest.spyOn(scene.ports.clock, 'now').mockImplementation(() => new Date(nowMs));
  jest.spyOn(driver, 'take').mockImplementation(async (job) => {
    jobs.push(job);
    first();
    return take(job);
  });
});

it('continues on the same node after lost connections, without clearing it', async () => {
  first = failing(new MachineUnreachable('Lost.'), 60 * MINUTE_MS);
  expect(await isGivenUp()).toBe(false);
  const cleanUp = jest.spyOn(scene.backups.driver, 'cleanUp');
  first = failing(new MachineUnreachable('Lost.'), MINUTE_MS);
  for (let attempt = 0; attempt < 5; attempt += 1) expect(await isGivenUp()).toBe(false);
  expect(cleanUp).not.toHaveBeenCalled();
  first = () => undefined;
  await scene.run(backUp);
  expect([starts(), new Set(jobs.map(({ node }) => node.name)).size]).toEqual([1, 1]);
});

it('waits a quarter of an hour for a node, and then starts again', async () => {
  first = failing(new MachineUnreachable('Lost.'), 60 * MINUTE_MS);
  await isGivenUp();
  first = failing(new MachineUnreachable('Lost.'), 16 * MINUTE_MS);
  await isGivenUp();
  expect(starts()).toBe(1);
  await isGivenUp();
  expect(starts()).toBe(2);
});

it('gives up at the third failure, after a try on the primary', async () => {
  first = failing(new RepositoryFailed('repository-unreachable', 'The upload broke.'), 60 * MINUTE_MS);
  expect([await isGivenUp(), await isGivenUp(), await isGivenUp()]).toEqual([false, false, true]);
  expect([starts(), jobs.map(({ node }) => node.machine.id === scene.id(1))]).toEqual([3, [false, false, true]]);
});

it('keeps a finished backup while only the control plane cannot reach the repository', async () => {
  first = () => void (nowMs += 60 * MINUTE_MS);
  jest.spyOn(scene.backups.driver, 'cleanUp').mockImplementation(async () => void (scene.backups.isAway = jobs.length > 0));
  for (let attempt = 0; attempt < 4; attempt += 1) expect(await isGivenUp()).toBe(false);
  scene.backups.isAway = false;
  await scene.run(backUp);
  expect(jobs).toHaveLength(1);
});

const upgrade = (...ordinals: number[]): Promise<void> =>
  scene.write(ordinals.map((ordinal) => ({ type: 'NodeVersionChanged', data: { clusterId: scene.clusterId, nodeId: scene.id(ordinal), version: '19' } })));

it('stores nothing of the new version in the old era while an offline upgrade has not published it', async () => {
  first = () => undefined;
  await scene.write([1, 2, 3].map((ordinal) => ({ type: 'NodeFenced', data: { clusterId: scene.clusterId, nodeId: scene.id(ordinal) } })));
  await upgrade(1);
  const start = jest.spyOn(scene.backups.driver.log!, 'start');
  expect(await scene.failureOf(backUp)).toMatchObject({ type: 'versions-mixed' });
  expect([jobs, start.mock.calls]).toEqual([[], []]);
});

it('starts again, and names the new version, when its node was upgraded between two attempts', async () => {
  first = failing(new MachineUnreachable('Lost.'), 60 * MINUTE_MS);
  await isGivenUp();
  await upgrade(2, 3);
  first = () => undefined;
  const backup = await scene.run((a, c) => a.takeBackup(c, { origin: 'manual', incremental: true }));
  expect([backup, starts()]).toMatchObject([{ shape: { version: '19' } }, 2]);
});
