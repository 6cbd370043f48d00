import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { BackupJob, BackupRepository, EngineNode, LogArchiving, ServerBackup } from '@holdfast/domain';
import { POSTGRESQL_CREDENTIALS as credentials } from '../contracts/engines/postgresql/engine-postgresql.harness.js';
import { deploy, join as attach, never, readRows, writeRows } from '../contracts/engines/engine.harness.js';
import { folderRepository } from '../support/repositories.js';
import { startS3 } from '../support/s3-server.js';
import { columnsOf, describeRound, engine, execute, jobOn, megabytesFrom, withNodes, type Nodes } from './backup-scene.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, paired, timed, type Figure } from './figures.js';

const VERSION = '18';
/** Rows of 960 bytes, eight to a page. */
const ROWS_PER_MB = 1024;
const timeoutMs = 3_600_000;
const log = engine.backups.log as LogArchiving;

interface Scene extends Nodes {
  readonly repository: BackupRepository;
  readonly megabytes: number;
}

export const backups: Benchmark = {
  name: 'backups',
  measures: "PostgreSQL's driver with S3 on this computer (HOLDFAST_BENCH_MB of rows, default 2048), against pg_basebackup to nowhere and a plain copy.",
  run: (context) => inScene((scene) => measure(scene, context)),
};

export const backupLatency: Benchmark = {
  name: 'backup-latency',
  measures: "p95 of pgbench's transactions on a primary while its replica is backed up, against the same before. Each has a core of its own; they share the disk, unless TMPDIR is in memory.",
  run: async (context) => {
    // Everything that this process starts inherits its core.
    const cores = execFileSync('taskset', ['-cp', String(process.pid)], { encoding: 'utf8' }).split(': ')[1]?.trim() ?? '';
    const pin = (list: string): unknown => execFileSync('taskset', ['-acp', list, String(process.pid)]);
    pin('1');
    return inScene((scene) => measureLatency(scene, context)).finally(() => pin(cores));
  },
};

const inScene = (work: (scene: Scene) => Promise<Figure[]>): Promise<Figure[]> => {
  const megabytes = megabytesFrom('HOLDFAST_BENCH_MB', 2048);
  return withBucket((repository) => withNodes(VERSION, {}, (nodes) => work({ ...nodes, repository, megabytes })));
};

const withBucket = <T>(work: (repository: BackupRepository) => Promise<T>): Promise<T> =>
  using(startS3, (s3) => s3.stop(), ({ location, login }) =>
    using(folderRepository, async (folder) => folder.destroy(), ({ repositories, access }) => work(repositories.open({ ...access, location, login }))),
  );

const filledPrimary = async (scene: Scene): Promise<EngineNode> => {
  const { primary } = await deploy(scene.harness, 'backups', 0);
  await execute(primary, `create table filler with (autovacuum_enabled = off) as select n as id, repeat(md5(n::text), 30) as body from generate_series(1, ${scene.megabytes * ROWS_PER_MB}) n`, 'vacuum freeze filler', 'checkpoint');
  return primary;
};

const measureLatency = async (scene: Scene, { runs = 5, say }: BenchContext): Promise<Figure[]> => {
  const [primary, replica] = [await filledPrimary(scene), await scene.harness.createNode('replica')];
  await pgbench(primary, '--initialize --scale 10');
  await attach(scene.harness, replica, primary);
  const job = await jobOn(replica, scene.repository);
  await primary.machine.run({ argv: ['sh', '-c', 'server=$(head -n 1 pgdata/postmaster.pid); for pid in $server $(pgrep -P $server); do taskset -cp 0 $pid; done'], timeoutMs });
  const p95 = async (): Promise<number> => {
    const micros = (await pgbench(primary, "--client 4 --rate 200 --time 6 --log > /dev/null && awk '{ print $3 }' pgbench_log.* | sort -n && rm pgbench_log.*")).trim().split('\n');
    return Number(micros[Math.floor(micros.length * 0.95)]) / 1000;
  };
  const [before, during]: [number[], number[]] = [[], []];
  for (let run = 0; run < runs; run += 1) {
    before.push(await p95());
    const [ms, [, backupMs]] = await Promise.all([p95(), take(job, `${run}/`)]);
    if (backupMs < 6_000) throw new Error('The backup ended before the measurement. Raise HOLDFAST_BENCH_MB.');
    during.push(ms);
    say(`run ${run + 1}: p95 ${before[run]} ms before, ${during[run]} ms during`);
  }
  return [paired({ bench: 'backup-latency', what: 'p95 during a backup; raw: before it', unit: 'ms', goal: 'ratio ≤ 1.20' }, during, before, (ratio) => ratio <= 1.2)];
};

/** On the primary's core. */
const pgbench = async ({ machine, port }: EngineNode, rest: string): Promise<string> => {
  const program = join((await machine.ensureSoftware('postgresql', VERSION)).binDirectory, 'pgbench');
  const env = { PGHOST: machine.address, PGPORT: String(port), PGUSER: credentials.superuser.user, PGPASSWORD: credentials.superuser.password, PGDATABASE: 'postgres' };
  return (await machine.run({ argv: ['sh', '-c', `taskset -c 0 "$0" ${rest}`, program], env, timeoutMs })).stdout;
};

const measure = async (scene: Scene, { runs = 3, say }: BenchContext): Promise<Figure[]> => {
  const primary = await filledPrimary(scene);
  const job = await jobOn(primary, scene.repository);
  await log.start(primary, credentials, job.repository);
  const rounds: Awaited<ReturnType<typeof round>>[] = [];
  for (let at = 0; at < runs; at += 1) {
    rounds.push(await round(scene, job, at));
    say(describeRound(rounds[at]));
  }
  type Key = keyof (typeof rounds)[number];
  const all = columnsOf(rounds);
  const ratio = (what: string, ours: Key, raw: Key, max: number): Figure => paired({ bench: 'backups', what, unit: 'ms', goal: `ratio ≤ ${max.toFixed(2)}` }, all(ours), all(raw), (value) => value <= max);
  const single = (what: string, key: Key, unit: Figure['unit']): Figure => ({ bench: 'backups', what, unit, ours: median(all(key)), runs });
  return [
    ratio(`full backup of ${scene.megabytes} MB; raw: pg_basebackup to nowhere`, 'fullMs', 'nowhereMs', 1 / 0.6),
    ratio('restore; raw: cp and sync', 'restoreMs', 'copyMs', 1 / 0.8),
    ratio('incremental after an update of 1 % of the rows, adjacent; raw: full', 'incrementalMs', 'fullMs', 0.2),
    single('restore to a time, until the first query', 'firstQueryMs', 'ms'),
    single('stored size of the full backup', 'storedMb', 'MB'),
    single("growth of the control plane's memory over a full backup", 'grownMb', 'MB'),
  ];
};

const round = async (scene: Scene, job: BackupJob, number: number) => {
  const { node } = job;
  const nowhereMs = await backUpToNowhere(node);
  const memory = process.memoryUsage.rss();
  const [full, fullMs] = await take(job, `${number}/full/`);
  const grownMb = (process.memoryUsage.rss() - memory) / 2 ** 20;
  await execute(node, `update filler set body = reverse(body) where id <= ${(scene.megabytes * ROWS_PER_MB) / 100}`, 'checkpoint');
  await writeRows(scene.harness, node, [100 + number]);
  const at = new Date().toISOString();
  await log.flush(node, credentials, never());
  const [incremental, incrementalMs] = await take(job, `${number}/incremental/`, full);
  if (!incremental.isIncremental) throw new Error('The second backup is not incremental.');
  const copyMs = await timed(() => node.machine.run({ argv: ['sh', '-c', 'cp -r --reflink=never pgdata/base copy && find copy -exec sync {} +'], timeoutMs }));
  await node.machine.removePath('copy');
  const restoreMs = await timeOnNewNode(scene, (target) => engine.backups.restore({ ...target, chain: [full] }));
  const firstQueryMs = await timeOnNewNode(scene, async (target) => {
    await engine.backups.restore({ ...target, chain: [full], at });
    await engine.startAsPrimary(target.node, credentials);
    if (!(await readRows(scene.harness, target.node)).includes(100 + number)) throw new Error('The restored server lacks the last row.');
  });
  return { nowhereMs, fullMs, incrementalMs, copyMs, restoreMs, firstQueryMs, grownMb, storedMb: (full.objects[0]?.storedBytes ?? 0) / 2 ** 20 };
};

const take = async (job: BackupJob, prefix: string, parent?: ServerBackup): Promise<[ServerBackup, number]> => {
  const start = performance.now();
  return [await engine.backups.take({ ...job, prefix, ...(parent ? { parent } : {}) }), performance.now() - start];
};

const timeOnNewNode = ({ onNewNode, repository }: Scene, work: (job: BackupJob) => Promise<void>): Promise<number> =>
  onNewNode(async (node) => {
    const job = await jobOn(node, repository);
    return timed(() => work(job));
  });

/** Over TLS, like the driver. */
const backUpToNowhere = async ({ machine, port }: EngineNode): Promise<number> => {
  const program = join((await machine.ensureSoftware('postgresql', VERSION)).binDirectory, 'pg_basebackup');
  const env = { PGHOST: machine.address, PGPORT: String(port), PGUSER: credentials.replication.user, PGPASSWORD: credentials.replication.password };
  return timed(() => machine.run({ argv: ['sh', '-c', '"$0" --pgdata=- --format=tar --wal-method=fetch --checkpoint=fast > /dev/null', program], env, timeoutMs }));
};
