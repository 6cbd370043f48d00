import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LOGINS, operationStream, secretReference, servingPrimaryOf, CLUSTER_FOLD, clusterStream, type ExistingCluster } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import { acknowledges } from '../support/acknowledges.js';
import { type ForeignPostgresql, startForeignPostgresql } from '../support/foreign-postgresql.js';
import type { ForeignServer, Login } from '../support/foreign-server.js';
import { MigrationScene, startSource } from '../support/migration-scene.js';
import type { TestStack } from '../support/test-stack.js';
import { bareLoadMs } from './bare-load.js';
import { benchedEngines, using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, paired, timed, type Figure } from './figures.js';
import { pgcopydbMs } from './pgcopydb.js';
import { operate, withStack } from './real-cluster.js';

const GAP_MS_MAX: Readonly<Record<string, number>> = { postgresql: 1_000, mariadb: 500, valkey: 400 };
const SPEED_MIN = 0.3;
const SPEED_GOAL = `ratio ≤ ${(1 / SPEED_MIN).toFixed(2)}`;
const MEGABYTES = Number(process.env['HOLDFAST_BENCH_MB'] ?? 1024);
const TABLES = 1_000;
const VALIDATE_MS_MAX = 10_000;
/** Each commits up to 100 times a second. */
const CLIENTS = 2;
const PAUSED_STEPS = ['hold-writes', 'hand-over', 'switch'];
const bench = 'migration';

export const migration: Benchmark = {
  name: bench,
  measures: 'validating 1,000 tables, the copy against pgcopydb, the method fast against pg_basebackup (HOLDFAST_BENCH_MB, default 1024), and the write gap of 10 cut-overs and 10 roll-backs.',
  run: (context) =>
    withStack(async (stack) => {
      const figures: Figure[] = [];
      for (const { id } of benchedEngines().filter((engine) => engine.id in GAP_MS_MAX)) {
        const name = `to-${id}`;
        const measure = async (foreign: ForeignServer): Promise<void> => {
          await stack.deploy(name, { engine: id, version: undefined, mode: 'single', nodes: 1 });
          const scene = new MigrationScene(stack, name, foreign);
          for (const part of [validation, copy, handOvers]) figures.push(...(await part({ ...context, stack, engine: id, scene })));
          // Its replication would otherwise be observed while the next engine is measured.
          await scene.run('finish');
        };
        await using(() => startSource(id), (foreign) => foreign.destroy(), measure);
        if (id === 'postgresql') figures.push(await fastCopy(stack, context));
      }
      return figures;
    }),
};

type Part = (given: BenchContext & { readonly stack: TestStack; readonly engine: string; readonly scene: MigrationScene }) => Promise<Figure[]>;

const validation: Part = async ({ stack, engine, scene, say }) => {
  const dropTables = await scene.foreign.addTables?.(TABLES);
  if (dropTables === undefined) return [];
  await scene.configure();
  const samples: number[] = [];
  while (samples.length < 3) samples.push(await operate(stack, scene.name, 'POST', `${scene.route}/validate`, {}));
  await dropTables();
  say(`${engine}: validate ${samples.map(Math.round).join(', ')} ms`);
  const ours = median(samples);
  return [{ bench, what: `${engine}: validate ${TABLES} tables`, unit: 'ms', ours, runs: samples.length, goal: `≤ ${VALIDATE_MS_MAX}`, met: ours <= VALIDATE_MS_MAX, samples: { ours: samples } }];
};

/** Only PostgreSQL has a goal. The others get an eighth of the data, which keeps the run short. */
const copy: Part = async ({ stack, engine, scene, say }) => {
  const megabytes = Math.ceil(MEGABYTES / (engine === 'postgresql' ? 1 : 8));
  await scene.foreign.fill(megabytes * 2 ** 20);
  const peerMs = engine === 'postgresql' ? await copyByPeers(stack, scene.foreign as ForeignPostgresql, say) : undefined;
  await scene.configure();
  const ours = await operate(stack, scene.name, 'POST', `${scene.route}/start`, { ...(await scene.validate()), forward: true });
  const figure = { bench, what: `${engine}: start, ${megabytes} MB`, unit: 'ms' } as const;
  const copied =
    peerMs === undefined
      ? [{ ...figure, ours, runs: 1 }]
      : [
          paired({ ...figure, what: `${figure.what}; raw: pgcopydb`, goal: 'ratio ≤ 1' }, [ours], [peerMs.pgcopydb], (ratio) => ratio <= 1),
          { ...figure, what: `${engine}: loading the same rows from a file, without Holdfast`, ours: peerMs.load, runs: 1 },
        ];
  const compareMs = await operate(stack, scene.name, 'POST', `${scene.route}/compare`, {});
  say(`${engine}: start ${ours.toFixed(0)} ms, compare ${compareMs.toFixed(0)} ms`);
  return [...copied, { ...figure, what: `${engine}: compare, ${megabytes} MB`, ours: compareMs, runs: 1 }];
};

/** Into a new cluster like the migration's, so that both have the same settings and no log segments to reuse. Neither copy pays for flushing the source. */
const copyByPeers = async (stack: TestStack, foreign: ForeignPostgresql, say: BenchContext['say']): Promise<{ load: number; pgcopydb: number }> => {
  const into = async (name: string, copyMs: (target: Login, binDirectory: string) => Promise<number>): Promise<number> => {
    await stack.deploy(name, { engine: 'postgresql', version: undefined, mode: 'single', nodes: 1 });
    await foreign.sql('checkpoint');
    const { login, binDirectory } = await primaryOf(stack, name);
    const ms = await copyMs(login, binDirectory);
    await operate(stack, name, 'DELETE', `/clusters/${name}`, { confirm: name, noBackup: true });
    return ms;
  };
  return {
    load: await into('from-file', (target) => bareLoadMs(foreign, target)),
    pgcopydb: await into('to-pgcopydb', (target, binDirectory) => pgcopydbMs({ source: foreign.root, target, binDirectory }, say)),
  };
};

/** The source has the cluster's version. Each run is followed by a pg_basebackup of the same source. */
const fastCopy = async (stack: TestStack, { say }: BenchContext): Promise<Figure> => {
  const name = 'to-postgresql-fast';
  await stack.deploy(name, { engine: 'postgresql', version: undefined, mode: 'single', nodes: 1 });
  const { version } = await clusterOf(stack, name);
  const measure = async (foreign: ForeignPostgresql): Promise<Figure> => {
    const [scene, ours, raw] = [new MigrationScene(stack, name, foreign), [] as number[], [] as number[]];
    await foreign.fill(MEGABYTES * 2 ** 20);
    await foreign.sql('checkpoint');
    while (ours.length < 3) {
      await scene.configure({ method: 'fast' });
      ours.push(await operate(stack, name, 'POST', `${scene.route}/start`, await scene.validate()));
      await scene.run('cancel');
      raw.push(await timedBaseBackup(foreign.binDirectory, foreign.root));
      say(`postgresql: fast start ${ours.at(-1)?.toFixed(0)} ms, pg_basebackup ${raw.at(-1)?.toFixed(0)} ms`);
    }
    return paired({ bench, what: `postgresql: fast start, ${MEGABYTES} MB; raw: pg_basebackup`, unit: 'ms', goal: SPEED_GOAL }, ours, raw, (ratio) => ratio <= 1 / SPEED_MIN);
  };
  return using(() => startForeignPostgresql({ version }), (foreign) => foreign.destroy(), measure);
};

/** The gap is the longest time between two acknowledged writes of any client of the read-write address. */
const handOvers: Part = async ({ stack, engine, scene, runs = 10, say }) => {
  const gaps = { 'cut-over': [] as number[], 'roll-back': [] as number[] };
  const shoppers = await Promise.all(Array.from({ length: CLIENTS }, (_, at) => scene.shop(1 + at * 100_000_000)));
  const gapAfter = async (writes: number): Promise<number> => Math.max(...(await Promise.all(shoppers.map((shopper) => acknowledges(shopper, writes).then(() => shopper.takeGapMs())))));
  try {
    for (let round = 0; round <= 2 * runs; round += 1) {
      const verb = round % 2 === 0 ? 'cut-over' : 'roll-back';
      await gapAfter(20);
      const operationId = await scene.request(verb);
      await stack.succeeded(operationId);
      const gapMs = await gapAfter(5);
      say(`${engine}: ${verb} ${gapMs.toFixed(0)} ms (${await pausedSteps(stack, operationId)})${round === 0 ? ', warm-up, not counted' : ''}`);
      if (round > 0) gaps[verb].push(gapMs);
    }
  } finally {
    await Promise.all(shoppers.map((shopper) => shopper.stop()));
  }
  const orders = await scene.orders();
  const faulty = new Set(shoppers.flatMap((shopper) => Object.values(shopper.faultsIn(orders)).flat())).size;
  const acknowledged = shoppers.reduce((sum, shopper) => sum + shopper.acknowledged.length, 0);
  const goalMs = GAP_MS_MAX[engine] ?? 0;
  return [
    ...Object.entries(gaps).map(([verb, ours]): Figure => ({ bench, what: `${engine}: write gap of a ${verb}`, unit: 'ms', ours: median(ours), runs, goal: `≤ ${goalMs}`, met: median(ours) <= goalMs, samples: { ours } })),
    { bench, what: `${engine}: lost or doubled, of ${acknowledged} acknowledged`, unit: 'rows', ours: faulty, runs: 2 * runs + 1, goal: '0', met: faulty === 0 },
  ];
};

const pausedSteps = async (stack: TestStack, operationId: string): Promise<string> =>
  (await stack.store.readStream(operationStream(operationId)))
    .flatMap(({ type, data }) => (type === 'StepCompleted' ? [data as { step: string; durationMs: number }] : []))
    .flatMap(({ step, durationMs }) => (PAUSED_STEPS.includes(step) ? `${step} ${durationMs}` : []))
    .join(', ');

const clusterOf = async (stack: TestStack, name: string): Promise<ExistingCluster> => (await stack.store.readState(clusterStream(clusterIdFor(name, 1)), CLUSTER_FOLD))?.state as ExistingCluster;

const primaryOf = async (stack: TestStack, name: string): Promise<{ login: Login; binDirectory: string }> => {
  const cluster = await clusterOf(stack, name);
  const { address, port } = servingPrimaryOf(cluster);
  const login = { host: String(address), port: Number(port), user: LOGINS.superuser.user, password: await stack.secrets.get(secretReference(cluster.id, 'superuser')) };
  return { login, binDirectory: (await findSoftware('postgresql', cluster.version, stack.configuration.tools)).binDirectory };
};

const timedBaseBackup = (binDirectory: string, { host, port, user, password }: Login): Promise<number> => {
  const env = { PGUSER: user, PGPASSWORD: password, PGHOST: host, PGPORT: String(port), PGSSLMODE: 'disable' };
  return using(
    () => mkdtemp(join(tmpdir(), 'holdfast-raw-')),
    (folder) => rm(folder, { recursive: true, force: true }),
    (folder) => timed(() => promisify(execFile)(join(binDirectory, 'pg_basebackup'), ['--pgdata', folder, '--wal-method', 'stream', '--checkpoint', 'fast'], { env })),
  );
};
