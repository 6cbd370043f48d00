// Holdfast's backups, archiving and replay beside pgBackRest's: on the same server, data, cores and bucket.
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { BackupRepository, EngineNode, LogArchiving, RestoreJob } from '@holdfast/domain';
import type { Client } from 'pg';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials } from '../contracts/engines/postgresql/engine-postgresql.harness.js';
import { deploy, never } from '../contracts/engines/engine.harness.js';
import { folderRepository } from '../support/repositories.js';
import { BUCKET } from '../support/s3-server.js';
import { columnsOf, describeRound, engine, execute, jobOn, megabytesFrom, withNodes } from './backup-scene.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { type TlsBucket, withDelay, withTlsBucket } from './distant-bucket.js';
import { median, paired, timed, type Figure } from './figures.js';
import { createOrders, createTable, fillTable, GROWTH, growOrders, smallMegabytes, TABLES } from './orders.js';
import { PgBackRest } from './pgbackrest.js';

/** The newest that Debian 12's pgBackRest knows. */
const VERSION = '15';
const ROUND_TRIP_MS = 50;
const log = engine.backups.log as LogArchiving;

interface Scene {
  readonly primary: EngineNode;
  readonly bucket: TlsBucket;
  /** Opens a new repository in the bucket. */
  readonly open: (bucket: TlsBucket) => BackupRepository;
  /** Returns the milliseconds that a restore to a new node takes. */
  readonly restore: (repository: BackupRepository, order: Pick<RestoreJob, 'chain' | 'at'>) => Promise<number>;
}

export const backupPeers: Benchmark = {
  name: 'backup-peers',
  measures: 'Full backup and restore of rows that compress about 3 to 1 (HOLDFAST_BENCH_MB, default 5120, and a tenth of it), against pgBackRest.',
  run: (context) => inScene((scene) => measureBackups(scene, smallMegabytes(), context)),
};

export const archivePeers: Benchmark = {
  name: 'archive-peers',
  measures: 'Archiving and replay of a backlog of WAL (HOLDFAST_BENCH_WAL_MB, default 2048), against pgBackRest.',
  run: (context) => inScene((scene) => nearAndFar(scene, (bucket, where) => measureLog(scene, bucket, where, context))),
};

const inScene = (work: (scene: Scene) => Promise<Figure[]>): Promise<Figure[]> =>
  withTlsBucket((bucket) =>
    using(
      folderRepository,
      async (folder) => folder.destroy(),
      ({ repositories, access }) =>
        withNodes(VERSION, { memoryBytes: 2 ** 30 }, async ({ harness, onNewNode }) => {
          const { primary } = await deploy(harness, 'peers', 0);
          await execute(primary, ...TABLES.map(createTable));
          const open: Scene['open'] = ({ port, login }) => {
            const location = { kind: 's3', url: `s3://${BUCKET}/holdfast`, endpoint: `https://127.0.0.1:${port}`, pathStyle: true } as const;
            return repositories.open({ ...access, clusterId: randomUUID(), location, login });
          };
          const restore: Scene['restore'] = (repository, order) =>
            onNewNode(async (node) => {
              const job = { ...(await jobOn(node, repository, bucket.trusting(node.machine))), ...order };
              await settle(node);
              return timed(() => engine.backups.restore(job));
            });
          return work({ primary, bucket, open, restore });
        }),
    ),
  );

const nearAndFar = async ({ bucket }: Scene, measure: (bucket: TlsBucket, where: string) => Promise<Figure[]>): Promise<Figure[]> => [
  ...(await measure(bucket, 'on this computer')),
  ...(await withDelay(bucket.port, ROUND_TRIP_MS, (port) => measure({ ...bucket, port }, `${ROUND_TRIP_MS} ms away`))),
];

const setArchiveCommand = (node: EngineNode, command: string): Promise<unknown> =>
  execute(node, `alter system set archive_command = '${command}'`, 'select pg_reload_conf()');

/** The server's own archiver, which only pgBackRest needs. */
const untilArchived = async (node: EngineNode): Promise<void> => {
  await node.machine.run({ argv: ['sh', '-c', 'while set -- pgdata/pg_wal/archive_status/*.ready; [ -e "$1" ]; do sleep 0.05; done'], timeoutMs: 3_600_000 });
};

const withPeerArchiving = async <T>(node: EngineNode, peer: PgBackRest, work: () => Promise<T>): Promise<T> => {
  await setArchiveCommand(node, `${peer.command} archive-push %p`);
  const result = await work();
  await untilArchived(node);
  await setArchiveCommand(node, 'true');
  return result;
};

/** No measurement pays for what an earlier one has written. */
const settle = (node: EngineNode): Promise<unknown> => node.machine.run({ argv: ['sync', '-f', '.'], timeoutMs: 600_000 });

/** The distant bucket gets only the small size, to keep a run short. */
const measureBackups = async (scene: Scene, megabytes: number, context: BenchContext): Promise<Figure[]> => {
  const change = async (work: (client: Client) => Promise<void>): Promise<void> => {
    const client = await connectTo(scene.primary, credentials.superuser);
    await work(client).finally(() => client.end());
    await untilArchived(scene.primary);
  };
  await change((client) => createOrders(client, megabytes));
  const small = await nearAndFar(scene, (bucket, where) => compareBackups(scene, bucket, `${megabytes} MB, ${where}`, context));
  await change(growOrders);
  const large = await compareBackups(scene, scene.bucket, `${GROWTH * megabytes} MB, on this computer`, context);
  const growth = ['full backup', 'restore'].map((work, at) => {
    const what = `${work} of ${GROWTH * megabytes} MB; raw: ours of ${megabytes} MB`;
    const figure = { bench: 'backup-peers', what, unit: 'ms', goal: `ratio ≤ ${GROWTH}` } as const;
    return paired(figure, large[at]?.samples?.ours ?? [], small[at]?.samples?.ours ?? [], (ratio) => ratio <= GROWTH);
  });
  return [...small, ...large, ...growth];
};

/** The first two figures are those of the backup and of the restore. */
const compareBackups = async (scene: Scene, bucket: TlsBucket, what: string, { runs = 1, say }: BenchContext): Promise<Figure[]> => {
  const { primary } = scene;
  const isDistant = bucket !== scene.bucket;
  const rounds = [];
  for (let run = 0; run < runs; run += 1) {
    const [repository, peer] = [scene.open(bucket), await PgBackRest.create(primary, randomUUID().slice(0, 8), bucket, isDistant)];
    const job = await jobOn(primary, repository, bucket.trusting(primary.machine));
    await settle(primary);
    const began = performance.now();
    const backup = await engine.backups.take({ ...job, prefix: 'base/' });
    const backupMs = performance.now() - began;
    const restoreMs = await scene.restore(repository, { chain: [backup] });
    await settle(primary);
    const peerBackupMs = await withPeerArchiving(primary, peer, () => timed(() => peer.backUp()));
    await settle(primary);
    const peerRestoreMs = await timed(() => peer.restore());
    await peer.removeRestored();
    const share = (100 * (backup.objects[0]?.storedBytes ?? 0)) / (backup.objects[0]?.bytes ?? 0);
    rounds.push({ backupMs, peerBackupMs, restoreMs, peerRestoreMs, share });
    say(`${what}: ${describeRound(rounds.at(-1))}`);
  }
  const all = columnsOf(rounds);
  const [bench, goal] = ['backup-peers', 'ratio ≤ 1.00'];
  const times = [
    paired({ bench, what: `full backup of ${what}; raw: pgBackRest`, unit: 'ms', goal }, all('backupMs'), all('peerBackupMs'), (ratio) => ratio <= 1),
    paired({ bench, what: `restore of ${what}; raw: pgBackRest`, unit: 'ms', goal }, all('restoreMs'), all('peerRestoreMs'), (ratio) => ratio <= 1),
  ];
  return isDistant ? times : [...times, { bench, what: `stored size of ${what}`, unit: '%', ours: median(all('share')), runs }];
};

const measureLog = async (scene: Scene, bucket: TlsBucket, where: string, { runs = 1, say }: BenchContext): Promise<Figure[]> => {
  const rounds = [];
  for (let run = 0; run < runs; run += 1) {
    rounds.push(await compareLog(scene, bucket));
    say(`${where}: ${describeRound(rounds.at(-1))}`);
  }
  const all = columnsOf(rounds);
  const figure = (what: string): Pick<Figure, 'bench' | 'what' | 'unit' | 'goal'> => ({
    ...{ bench: 'archive-peers', unit: 'segments/s', goal: 'ratio ≥ 1.00' },
    what: `${what}, bucket ${where}; raw: pgBackRest`,
  });
  return [
    paired(figure('archiving'), all('archived'), all('peerArchived'), (ratio) => ratio >= 1),
    paired(figure('restore of an empty cluster, and replay'), all('replayed'), all('peerReplayed'), (ratio) => ratio >= 1),
  ];
};

/** Both back up the empty cluster, and then get the same segments. */
const compareLog = async (scene: Scene, bucket: TlsBucket): Promise<Record<'segments' | 'archived' | 'peerArchived' | 'replayed' | 'peerReplayed', number>> => {
  const { primary } = scene;
  const segmentNow = async (): Promise<number> => Number(await execute(primary, "select div(pg_current_wal_lsn() - '0/0', 16777216)"));
  await execute(primary, `truncate ${TABLES.join(', ')}`, 'checkpoint');
  const [repository, peer] = [scene.open(bucket), await PgBackRest.create(primary, randomUUID().slice(0, 8), bucket, bucket !== scene.bucket)];
  const job = await jobOn(primary, repository, bucket.trusting(primary.machine));
  await log.start(primary, credentials, job.repository);
  const backup = await engine.backups.take({ ...job, prefix: 'base/' });
  await withPeerArchiving(primary, peer, () => peer.backUp());
  await log.flush(primary, credentials, never());
  // The slot keeps the WAL for Holdfast, and the lack of a command for pgBackRest.
  await primary.machine.removeService('postgresql-archive');
  await setArchiveCommand(primary, '');
  const first = await segmentNow();
  await Promise.all(TABLES.map((table) => execute(primary, fillTable(table, megabytesFrom('HOLDFAST_BENCH_WAL_MB', 2048, 10)))));
  const at = new Date().toISOString();
  await delay(10);
  await execute(primary, 'insert into orders_0 values (0)', 'select pg_switch_wal()');
  const segments = (await segmentNow()) - first;
  const rate = async (work: () => Promise<unknown>): Promise<number> => (await settle(primary), (1000 * segments) / (await timed(work)));
  const shipped = `until read -r next < archiving/next && [ "$next" -ge ${first + segments} ]; do sleep 0.05; done`;
  const untilShipped = (): Promise<unknown> => primary.machine.run({ argv: ['sh', '-c', shipped], timeoutMs: 3_600_000 });
  const archived = await rate(() => log.start(primary, credentials, job.repository).then(untilShipped));
  await log.flush(primary, credentials, never());
  await log.stop(primary, credentials);
  const peerArchived = await rate(() => withPeerArchiving(primary, peer, () => untilArchived(primary)));
  await execute(primary, 'checkpoint');
  const replayed = (1000 * segments) / (await scene.restore(repository, { chain: [backup], at }));
  const peerReplayed = await rate(() => peer.restore(at));
  await peer.removeRestored();
  return { segments, archived, peerArchived, replayed, peerReplayed };
};
