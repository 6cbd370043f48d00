import { chmod, mkdir, mkdtemp, readdir, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { operationStream } from '@holdfast/domain';
import { findSoftware, offeredByConda } from '@holdfast/infra/toolchain';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { queryOnce } from '../support/pooled-clients.js';
import { TestStack } from '../support/test-stack.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, type Figure } from './figures.js';
import { rawPgUpgrade, type Builds, type RawUpgrade } from './raw-pg-upgrade.js';
import { operate } from './real-cluster.js';
import { fill, salesIn, startTimedWriter, type TimedWriter } from './upgrade-clients.js';

const bench = 'upgrade';
const NAME = 'years';
/** conda-forge has a newer minor version with the same ICU. */
const OLD = { major: '17', minor: '17.6' };
const NEW = '18';
const PAUSE_MS_MAX = 1_000;
const SWITCHOVERS_MAX = 1.5;
const OPERATION_MS_MAX = 3_600_000;

export const upgrade: Benchmark = {
  name: bench,
  measures: 'the write gaps of a resize, an update, 10 major upgrades and 10 roll-backs, beside pg_upgrade --link (HOLDFAST_BENCH_MB, default 1024).',
  run: (context) =>
    using(
      () => mkdtemp(join(tmpdir(), 'holdfast-tools-')),
      (tools) => rm(tools, { recursive: true, force: true }),
      async (tools) => {
        const raw = await rawPgUpgrade(await withOldMinor(tools));
        context.say(`pg_upgrade --link: gap ${raw.gapMs.toFixed(0)} ms, then ${raw.replicaMs.toFixed(0)} ms for a replica`);
        return using(
          () => TestStack.start({ HOLDFAST_TOOLS: tools }),
          (stack) => stack.stop(),
          (stack) => measure(stack, raw, context),
        );
      },
    ),
};

/** Links the usual tools into the folder, but installs a PostgreSQL that has an update pending. */
const withOldMinor = async (tools: string): Promise<Builds> => {
  const { binDirectory } = await findSoftware('postgresql', NEW, toolsDirectory());
  await chmod(tools, 0o755);
  await mkdir(join(tools, 'conda-forge'));
  const shared = [...(await readdir(toolsDirectory())).filter((name) => name !== 'conda-forge'), `conda-forge/postgresql-${NEW}`];
  for (const name of shared) await symlink(join(toolsDirectory(), name), join(tools, name));
  const old = offeredByConda({ software: 'postgresql', version: OLD.major, packages: [`postgresql=${OLD.minor}`, 'pgvector'], server: 'postgres' }, tools);
  if (old?.fetch === undefined) throw new Error('This benchmark needs micromamba, mamba or conda on the PATH.');
  await old.fetch(() => undefined);
  return { old: old.binDirectory, new: binDirectory };
};

/** Runs an operation, and returns the write gaps, longest first. */
type Change = (path: string, body: object) => Promise<number[]>;

const changesOf =
  (stack: TestStack, writer: TimedWriter, say: BenchContext['say']): Change =>
  async (path, body) => {
    const gaps = await writer.gapsDuring(() => operate(stack, NAME, 'POST', `/clusters/${NAME}/${path}`, body, OPERATION_MS_MAX));
    const [{ id }] = (await stack.api.get(`/operations?cluster=${NAME}`)).body['items'];
    const steps = (await stack.store.readStream(operationStream(id))).flatMap(({ type, data, at }) =>
      type === 'StepCompleted' ? [{ ...(data as { step: string; durationMs: number }), endedAt: Date.parse(at) }] : [],
    );
    const longest = gaps.slice(0, 3).map(({ ms, endedAt }) => `${ms.toFixed(0)} ms in ${steps.find((each) => each.endedAt >= endedAt)?.step ?? 'no step'}`);
    say(`${path}: gaps of ${longest.join(', ')} (${steps.map(({ step, durationMs }) => `${step} ${durationMs}`).join(', ')})`);
    return gaps.map(({ ms }) => ms);
  };

const measure = async (stack: TestStack, raw: RawUpgrade, { runs = 10, say }: BenchContext): Promise<Figure[]> => {
  await stack.deploy(NAME, { version: OLD.major, nodes: 2 });
  await operate(stack, NAME, 'POST', `/clusters/${NAME}/enable-pool`, {});
  const { body } = await stack.api.get(`/clusters/${NAME}/credentials`);
  const url = clientUrl(body);
  say(`The database has ${await fill(url)} MB.`);
  const lsn = String((await queryOnce(url, 'select pg_current_wal_lsn() as lsn'))[0]?.['lsn']);
  const replayed = `select where pg_is_in_recovery() and pg_last_wal_replay_lsn() >= '${lsn}'`;
  await eventually('the replica has caught up', 300_000, async () => (await queryOnce(clientUrl(body, 'readOnly'), replayed))[0]);
  const [direct, pooled] = [startTimedWriter(url, 1), startTimedWriter(clientUrl(body, 'pooled'), 100_000_000)];
  const change = changesOf(stack, direct, say);
  const figures = await using(
    async () => [direct, pooled],
    (writers) => Promise.all(writers.map((writer) => writer.stop())),
    async () => [...(await rollingChanges(stack, url, change)), ...(await majorUpgrades(change, raw, runs))],
  );
  const sales = await salesIn(url);
  const faulty = new Set([direct, pooled].flatMap((writer) => Object.values(writer.faultsIn(sales)).flat())).size;
  const none = (what: string, ours: number): Figure => ({ bench, what, unit: 'rows', ours, runs: 1, goal: '0', met: ours === 0 });
  for (const failure of new Set(pooled.failures)) say(`pooled: ${failure}`);
  return [
    ...figures,
    none(`lost or doubled, of ${direct.acknowledged.length + pooled.acknowledged.length} acknowledged`, faulty),
    none('errors of the pooled client', pooled.failures.length),
  ];
};

const rollingChanges = async (stack: TestStack, url: string, change: Change): Promise<Figure[]> => {
  const switchovers: number[] = [];
  while (switchovers.length < 3) {
    const name = `${NAME}-${2 - (switchovers.length % 2)}`;
    switchovers.push(Number((await change(`nodes/${name}/promote`, { confirm: name }))[0]));
  }
  const gaps = { resize: await change('resize', { plan: 'SMALL-1C-2G' }), update: await change('update', {}) };
  if ((await queryOnce(url, 'show server_version'))[0]?.['server_version'] === OLD.minor) throw new Error('The update has installed nothing.');
  const raw = median(switchovers);
  const common = { bench, unit: 'ms', runs: 1 } as const;
  return Object.entries(gaps).flatMap(([verb, [ours = NaN, second = NaN]]) => [
    {
      ...common,
      what: `${verb}: write gap; raw: a switchover`,
      ours,
      raw,
      ratio: ours / raw,
      goal: `ratio ≤ ${SWITCHOVERS_MAX}`,
      met: ours / raw <= SWITCHOVERS_MAX,
    },
    { ...common, what: `${verb}: second longest gap`, ours: second },
  ]);
};

const majorUpgrades = async (change: Change, { gapMs, replicaMs }: RawUpgrade, runs: number): Promise<Figure[]> => {
  const gaps = { upgrade: [] as number[], 'roll-back': [] as number[] };
  for (let run = 0; run < runs; run += 1) {
    gaps.upgrade.push(Number((await change('upgrade', { version: NEW, confirm: NAME }))[0]));
    gaps['roll-back'].push(Number((await change('upgrade/roll-back', { confirm: NAME }))[0]));
  }
  const common = { bench, unit: 'ms', runs } as const;
  const pause = (what: string, ours: number): Figure => ({ ...common, what, ours, goal: `≤ ${PAUSE_MS_MAX}`, met: ours <= PAUSE_MS_MAX });
  const ours = median(gaps.upgrade);
  const beside = (what: string, raw: number): Figure => ({ ...common, what: `upgrade: write gap; raw: ${what}`, ours, raw, ratio: ours / raw });
  return [
    ...Object.entries(gaps).flatMap(([verb, samples]) => [
      { ...pause(`${verb}: write gap`, median(samples)), samples: { ours: samples } },
      pause(`${verb}: longest write gap`, Math.max(...samples)),
    ]),
    beside('pg_upgrade --link', gapMs),
    beside('pg_upgrade --link until its replica is rebuilt', gapMs + replicaMs),
  ];
};
