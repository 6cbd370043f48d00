// The keeper and the activities of backups on the real event store, with fake servers and clocks that the tests move.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { afterAll, afterEach, beforeAll, beforeEach, expect, jest } from '@jest/globals';
import { BackupAccess } from '@holdfast/activities';
import { backupsStream, CONTROL_PLANE_STREAM, type ClusterBackups, type RepositoryKind } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { AnswerSigner } from '@holdfast/infra/temporal';
import { BackupKeeper } from '../../../services/worker/src/background/backups/backup-keeper.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { accessOf, withBucket } from '../activities/activities.backup-stages.js';
import { Scene } from '../activities/activities.harness.js';
import { clusterOf, end } from '../activities/activities.stages.js';

export const [LOOK_MS, MINUTE_MS, HOUR_MS, DAY_MS] = [30_000, 60_000, 3_600_000, 86_400_000];
const { privateKey, publicKey } = generateKeyPairSync('ed25519');
const realNow = performance.now.bind(performance);
jest.setTimeout(120_000);

let server: EventStoreServer;
export let store: PostgresEventStore, scene: Scene, keeper: BackupKeeper;
let passedMs: number;
export let warnings: unknown[], looks: Promise<void>[];

beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
});
afterAll(async () => {
  await store.close();
  await server.stop();
});
beforeEach(() => {
  [passedMs, warnings, looks] = [0, [], []];
  scene = new Scene(store, { signer: new AnswerSigner(privateKey), publicKey });
  // An hour after a run of the schedule.
  scene.aheadMs = Date.UTC(2027, 0, 1, 4) - Date.now();
  restartKeeper();
  jest.spyOn(performance, 'now').mockImplementation(() => realNow() + passedMs);
  // The tests share a store, and one's recovery is not the next one's.
  jest.spyOn(BackupAccess.prototype, 'recoveredAt').mockResolvedValue(undefined);
});
afterEach(() => {
  jest.restoreAllMocks();
  expect(warnings).toEqual([]);
});

export const restartKeeper = (): void => {
  const made = new BackupKeeper(scene.ports, scene.clusterId, { warn: (details: unknown) => void warnings.push(details) });
  const look = made.look.bind(made);
  made.look = (cluster) => (looks[0] = look(cluster));
  keeper = made;
};

export const state = (): Promise<ClusterBackups> => accessOf(scene).read();
export const ids = async (): Promise<string[]> => (await state()).backups.map(({ id }) => id);
export const problem = async (): Promise<string | undefined> => (await state()).problem?.text;
export const alerts = async (): Promise<string[]> =>
  (await store.readStream(backupsStream(scene.clusterId))).map(({ type }) => type).filter((type) => type.startsWith('BackupProblem'));
export const endOperation = (kind = 'promote-node'): Promise<unknown> =>
  scene.run((a, c) => a.endOperation(c, { type: 'OperationSucceeded', data: { ...end(c), kind } }));

export const tickAfter = (ms: number): Promise<void> => {
  passedMs += ms;
  scene.aheadMs += ms;
  return keeper.tick(undefined);
};

/** Does what the workflow would do with an operation that the keeper has accepted. Returns the reason of a backup. */
const runAccepted = async (): Promise<string[]> => {
  const { backupWork } = await clusterOf(scene);
  if (backupWork === undefined) return [];
  scene.operationId = backupWork.operationId;
  const accepted = (await scene.facts()).findLast(({ type }) => type === 'OperationAccepted');
  const { backup, to, fromSecond } = (accepted?.data as { input: { backup?: string; fromSecond?: true; to: RepositoryKind } }).input;
  await scene.run(async (a, c) => {
    if (backup !== undefined) return a.publishProof(c, backup, await a.verifyBackup(c, backup, fromSecond), fromSecond);
    if (!scene.backups.isAway) return a.publishBackup(c, await a.takeBackup(c, { origin: 'scheduled', to }));
    await expect(a.takeBackup(c, { origin: 'scheduled' })).rejects.toThrow('It is away.');
    return a.cleanUpBackup(c);
  });
  await endOperation(backupWork.kind);
  return backup === undefined ? [String(accepted?.meta.reason)] : [];
};

/** Lets the time pass, look by look. Returns the reasons of the backups that were begun. */
export const live = async (ms: number, { stepMs = LOOK_MS, logAdvances = true, operationsRun = true } = {}): Promise<string[]> => {
  const reasons: string[] = [];
  for (let left = ms; left > 0; left -= stepMs) {
    if (logAdvances && !scene.backups.isAway)
      scene.backups.objects.set(`${(await state()).archiveId}/log/${new Date(Date.now() + scene.aheadMs + stepMs).toISOString().replaceAll(':', '_')}`, '');
    await tickAfter(stepMs);
    await Promise.all(looks);
    await Promise.all([...keeper.seconds.values()].flatMap(({ rounds }) => [...rounds.values()]));
    if (operationsRun) reasons.push(...(await runAccepted()));
  }
  return reasons;
};

/** Holds up the next call of this name until it is released, with or without a failure. */
export const hold = (name: string): Promise<(failure?: Error) => void> =>
  new Promise((reached) => {
    scene.world.gate = async (call) => {
      if (call !== name) return;
      scene.world.gate = undefined;
      await new Promise<void>((resolve, reject) => reached((failure) => (failure ? reject(failure) : resolve())));
    };
  });

export const recover = async (): Promise<void> => {
  jest.spyOn(BackupAccess.prototype, 'recoveredAt').mockRestore();
  const recovered = { type: 'ControlPlaneRecovered', data: { epoch: 1, backupAt: new Date().toISOString(), differences: [] } };
  await store.append(CONTROL_PLANE_STREAM, 'any', [{ ...recovered, id: randomUUID(), schemaVersion: 1, meta: accessOf(scene).meta }]);
};

export const DUE = expect.stringContaining('scheduled backup');
export const begin = async (): Promise<void> => {
  await withBucket(scene);
  await endOperation();
  expect(await live(20 * MINUTE_MS, { stepMs: 5 * MINUTE_MS })).toEqual([DUE]);
};
