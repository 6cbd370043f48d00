// Where a clone's data comes from when the source's log cannot be used. The scene's cluster is its own source.
import { afterEach, expect, it, jest } from '@jest/globals';
import { BackupAccess } from '@holdfast/activities';
import { BACKUP, replacedKeyMark, type OperationAcceptedData } from '@holdfast/domain';
import { eventually } from '../../support/api-client.js';
import { archived, BUCKET, capture } from './activities.backup-stages.js';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const backupsIn = async (scene: Scene): Promise<OperationAcceptedData[]> =>
  (await scene.facts())
    .flatMap(({ type, data }) => (type === 'OperationAccepted' ? [data as OperationAcceptedData] : []))
    .filter(({ kind }) => kind === BACKUP);

const loseKey = async (scene: Scene): Promise<void> => {
  scene.backups.objects.set(`${BUCKET.id}/${replacedKeyMark()}`, JSON.stringify({ nextId: 'lost', at: new Date() }));
  jest.spyOn(BackupAccess.prototype, 'recoveredAt').mockResolvedValue(new Date(Date.now() + 1_000).toISOString());
};

afterEach(() => void jest.restoreAllMocks());

it('the log is used up to the primary’s next second', async () => {
  const scene = new Scene(store, keys);
  await archived(scene);
  expect([await scene.run(capture), await backupsIn(scene)]).toMatchObject([{ backupId: 'b-1', at: '2020-09-13T12:26:41.000Z' }, []]);
});

it.each<[string, (scene: Scene) => unknown]>([
  ['has a gap', ({ backups }) => backups.objects.clear()],
  ['has a key that a recovery has lost', loseKey],
  ['cannot be archived', ({ backups }) => jest.spyOn(backups.driver.log!, 'flush').mockRejectedValue(new Error('The archiver is down.'))],
])('if the log %s, two attempts share one backup, and fail with its cause', async (_, spoil) => {
  const scene = new Scene(store, keys);
  await archived(scene);
  await spoil(scene);
  const attempts = Promise.all([scene.failureOf(capture), scene.failureOf(capture)]);
  const { operationId, clusterId } = await eventually('a backup is accepted', 60_000, async () => (await backupsIn(scene))[0]);
  const problem = { code: 'repository-full', message: 'The bucket is full.' };
  await scene.write([{ type: 'OperationFailed', data: { operationId, clusterId, kind: BACKUP, durationMs: 1, step: 'take-backup', problem, undone: [] } }]);
  for (const failure of await attempts) expect(failure).toMatchObject({ nonRetryable: true, message: expect.stringContaining(problem.message) });
  expect(await backupsIn(scene)).toMatchObject([{ input: { forCopy: true } }]);
});
