// Holdfast's backups, archiving and replay beside pgBackRest's: on the same server, data, cores and bucket.
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { BackupJob, BackupRepository, EngineNode, LogArchiving, RestoreJob } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from '../contracts/engine-postgresql.harness.js';
import { deploy, never } from '../contracts/engine.harness.js';
import { request } from '../contracts/machine.harness.js';
import { localHarness } from '../contracts/machine.local-harness.js';
import { installWithCertificate } from '../contracts/node-identity.js';
import { folderRepository } from '../support/repositories.js';
import { BUCKET } from '../support/s3-server.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { type TlsBucket, withDelay, withTlsBucket } from './distant-bucket.js';
import { median, paired, timed, type Figure } from './figures.js';
import { PgBackRest } from './pgbackrest.js';

/** The newest that Debian 12's pgBackRest knows. */
const VERSION = '15';
const ROUND_TRIP_MS = 50;
/** pgBackRest gives each file to one process. */
const TABLES = 8;
const ROWS_PER_MB = 4096;
const engine = new PostgresqlEngine({ flavour: 'postgresql' });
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
  run: (context) => inScene((scene) => measureBackups(scene, sizeOf('HOLDFAST_BENCH_MB', 5120), context)),
};

export const archivePeers: Benchmark = {
  name: 'archive-peers',
  measures: 'Archiving and replay of a backlog of WAL (HOLDFAST_BENCH_WAL_MB, default 2048), against pgBackRest.',
  run: (context) => inScene((scene) => nearAndFar(scene, (bucket, where) => measureLog(scene, bucket, where, context))),
};

const sizeOf = (variable: string, usual: number): number => {
  const megabytes = Number(process.env[variable] ?? usual);
  if (!Number.isInteger(megabytes) || megabytes < 10) throw new Error(`${variable} is a whole number from 10.`);
  return megabytes;
};

const inScene = (work: (scene: Scene) => Promise<Figure[]>): Promise<Figure[]> =>
  withTlsBucket((bucket) =>
    using(
      folderRepository,
      async (folder) => folder.destroy(),
      ({ repositories, access }) =>
        using(
          localHarness,
          (local) => local.destroy(),
          async ({ provider, destroy }) => {
            const small = postgresqlHarness(VERSION, (name, port) => provider.create(request([port], name)), destroy);
            const harness: typeof small = { ...small, createNode: async (name) => ({ ...(await small.createNode(name)), memoryBytes: 2 ** 30 }) };
            const { primary } = await deploy(harness, 'peers', 0);
            for (let table = 0; table < TABLES; table += 1) {
              await execute(
                primary,
                `create table orders_${table} (id bigint, at timestamptz, customer int, token text, note text) with (autovacuum_enabled = off)`,
              );
            }
            const open: Scene['open'] = ({ port, login }) => {
              const location = { kind: 's3', url: `s3://${BUCKET}/holdfast`, endpoint: `https://127.0.0.1:${port}`, pathStyle: true } as const;
              return repositories.open({ ...access, clusterId: randomUUID(), location, login });
            };
            const restore: Scene['restore'] = async (repository, order) => {
              const node = await harness.createNode('restored');
              await installWithCertificate(engine, node);
              const job = { ...(await jobOn(node, repository, bucket)), ...order };
              return timed(() => engine.backups.restore(job)).finally(() => provider.destroy(node.machine.id));
            };
            return work({ primary, bucket, open, restore });
          },
        ),
    ),
  );

const jobOn = async (node: EngineNode, repository: BackupRepository, { trusting }: TlsBucket): Promise<BackupJob> => ({
  ...{ node, credentials, signal: never() },
  repository: await repository.attach(trusting(node.machine)),
});

const nearAndFar = async ({ bucket }: Scene, measure: (bucket: TlsBucket, where: string) => Promise<Figure[]>): Promise<Figure[]> => [
  ...(await measure(bucket, 'on this computer')),
  ...(await withDelay(bucket.port, ROUND_TRIP_MS, (port) => measure({ ...bucket, port }, `${ROUND_TRIP_MS} ms away`))),
];

const fill = async (node: EngineNode, megabytes: number): Promise<void> => {
  const rows = `select n, clock_timestamp(), random() * 100000, encode(sha512(float8send(random())), 'hex'),
                       'Order ' || n || ' was paid by card, packed, and handed to the carrier in time.'
                from generate_series(1, ${Math.ceil((megabytes * ROWS_PER_MB) / TABLES)}) n`;
  await Promise.all(Array.from({ length: TABLES }, (_, table) => execute(node, `insert into orders_${table} ${rows}`)));
};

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

const measureBackups = async (scene: Scene, megabytes: number, context: BenchContext): Promise<Figure[]> => {
  const small = Math.round(megabytes / 10);
  const grow = async (by: number): Promise<void> => {
    await fill(scene.primary, by);
    await execute(scene.primary, 'vacuum freeze', 'checkpoint');
    await untilArchived(scene.primary);
  };
  await grow(small);
  const figures = await compareBackups(scene, scene.bucket, `${small} MB, on this computer`, context);
  await grow(megabytes - small);
  return [...figures, ...(await nearAndFar(scene, (bucket, where) => compareBackups(scene, bucket, `${megabytes} MB, ${where}`, context)))];
};

const compareBackups = async (scene: Scene, bucket: TlsBucket, what: string, { runs = 1, say }: BenchContext): Promise<Figure[]> => {
  const { primary } = scene;
  const isDistant = bucket !== scene.bucket;
  const rounds = [];
  for (let run = 0; run < runs; run += 1) {
    const [repository, peer] = [scene.open(bucket), await PgBackRest.create(primary, randomUUID().slice(0, 8), bucket, isDistant)];
    const job = await jobOn(primary, repository, bucket);
    await settle(primary);
    const peak = watchMemory();
    const began = performance.now();
    const backup = await engine.backups.take({ ...job, prefix: 'base/' });
    const backupMs = performance.now() - began;
    const restoreMs = await scene.restore(repository, { chain: [backup] });
    const memoryMb = peak();
    await settle(primary);
    const peerBackupMs = await withPeerArchiving(primary, peer, () => timed(() => peer.backUp()));
    const peerRestoreMs = await timed(() => peer.restore());
    await peer.removeRestored();
    const share = (100 * (backup.objects[0]?.storedBytes ?? 0)) / (backup.objects[0]?.bytes ?? 0);
    rounds.push({ backupMs, peerBackupMs, restoreMs, peerRestoreMs, memoryMb, share });
    say(`${what}: ${describe(rounds.at(-1) ?? {})}`);
  }
  const all = columnsOf(rounds);
  const [bench, goal] = ['backup-peers', 'ratio ≤ 1.00'];
  const times = [
    paired({ bench, what: `full backup of ${what}; raw: pgBackRest`, unit: 'ms', goal }, all('backupMs'), all('peerBackupMs'), (ratio) => ratio <= 1),
    paired({ bench, what: `restore of ${what}; raw: pgBackRest`, unit: 'ms', goal }, all('restoreMs'), all('peerRestoreMs'), (ratio) => ratio <= 1),
  ];
  // The proxy runs in this process.
  if (isDistant) return times;
  return [
    ...times,
    { bench, what: `stored size of ${what}`, unit: '%', ours: median(all('share')), runs },
    { bench, what: `peak heap and buffers of the control plane's driver for ${what}`, unit: 'MB', ours: median(all('memoryMb')), runs },
  ];
};

/** Returns a function that ends the watch, and gives the most that this process has held. Its resident size would be that of loading the sources. */
const watchMemory = (): (() => number) => {
  globalThis.gc?.();
  let peak = 0;
  const timer = setInterval(() => {
    const { heapUsed, external } = process.memoryUsage();
    peak = Math.max(peak, heapUsed + external);
  }, 50).unref();
  return () => (clearInterval(timer), peak / 2 ** 20);
};

const measureLog = async (scene: Scene, bucket: TlsBucket, where: string, { runs = 1, say }: BenchContext): Promise<Figure[]> => {
  const rounds = [];
  for (let run = 0; run < runs; run += 1) {
    rounds.push(await compareLog(scene, bucket));
    say(`${where}: ${describe(rounds.at(-1) ?? {})}`);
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
  await execute(primary, `truncate ${Array.from({ length: TABLES }, (_, table) => `orders_${table}`).join(', ')}`, 'checkpoint');
  const [repository, peer] = [scene.open(bucket), await PgBackRest.create(primary, randomUUID().slice(0, 8), bucket, bucket !== scene.bucket)];
  const job = await jobOn(primary, repository, bucket);
  await log.start(primary, credentials, job.repository);
  const backup = await engine.backups.take({ ...job, prefix: 'base/' });
  await withPeerArchiving(primary, peer, () => peer.backUp());
  await log.flush(primary, credentials, never());
  // The slot keeps the WAL for Holdfast, and the lack of a command for pgBackRest.
  await primary.machine.removeService('postgresql-archive');
  await setArchiveCommand(primary, '');
  const first = await segmentNow();
  await fill(primary, sizeOf('HOLDFAST_BENCH_WAL_MB', 2048));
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
  await settle(primary);
  const replayed = (1000 * segments) / (await scene.restore(repository, { chain: [backup], at }));
  const peerReplayed = await rate(() => peer.restore(at));
  await peer.removeRestored();
  return { segments, archived, peerArchived, replayed, peerReplayed };
};

const columnsOf =
  <Key extends string>(rounds: readonly Record<Key, number>[]) =>
  (key: Key): number[] =>
    rounds.map((round) => round[key]);

const describe = (round: Record<string, number>): string =>
  Object.entries(round)
    .map(([name, value]) => `${name} ${value.toFixed(1)}`)
    .join(', ');

/** Returns the first value of the last statement. */
const execute = async (node: EngineNode, ...statements: string[]): Promise<unknown> => {
  const client = await connectTo(node, credentials.superuser);
  let value: unknown;
  try {
    for (const text of statements) value = (await client.query<unknown[]>({ text, rowMode: 'array' })).rows[0]?.[0];
    return value;
  } finally {
    await client.end();
  }
};
