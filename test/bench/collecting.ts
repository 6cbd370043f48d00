// What Holdfast's collecting costs a database. All of it runs in the worker's background process, which is paused for the rounds without.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { LOGINS, secretReference, servingPrimaryOf } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import { Client } from 'pg';
import { readProc } from '../../infra/src/processes/index.js';
import { readCluster } from '../support/read-cluster.js';
import type { TestStack } from '../support/test-stack.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { paired, type Figure } from './figures.js';
import { withStack } from './real-cluster.js';

const NAME = 'collected';
const RATIO_MIN = 0.98;
const TABLES = 10_000;
const TABLES_PER_TRANSACTION = 500;
/** A minute holds one collection of statements. The worker kills a background process that is silent for two. */
const ROUND_SECONDS = Math.min(100, Math.max(4, Number(process.env['HOLDFAST_BENCH_SECONDS'] ?? 60)));
/** The CPU time is taken while pgbench's own sessions neither begin nor end. */
const MARGIN_SECONDS = 1;
const TICKS_PER_SECOND = 100;

const childrenOf = (pid: number): number[] => (readProc(pid, `task/${pid}/children`).match(/\d+/g) ?? []).map(Number);

/** Fields 14 to 17 of proc(5): a process's own times, and those of its children that have ended. */
const ticksOf = (pid: number, whose: 'own' | 'children'): number => {
  const stat = readProc(pid, 'stat');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (whose === 'own' ? fields.slice(11, 13) : fields.slice(13, 15)).reduce((sum, field) => sum + Number(field), 0);
};

/** Of Holdfast's open sessions, and of all that have ended. With autovacuum off, only Holdfast's and the proxy's checks end during a round. */
const ownCpuSeconds = (postmaster: number): number => {
  const open = childrenOf(postmaster).filter((pid) => new RegExp(`^postgres: (?:\\S+: )?${LOGINS.superuser.user}`).test(readProc(pid, 'cmdline')));
  return open.reduce((ticks, pid) => ticks + ticksOf(pid, 'own'), ticksOf(postmaster, 'children')) / TICKS_PER_SECOND;
};

export const backgroundOf = async (stack: TestStack): Promise<number> => {
  const worker = (await stack.status()).find(({ name }) => name === 'worker')?.pid;
  const background = childrenOf(Number(worker)).find((pid) => readProc(pid, 'cmdline').includes('background-main.js'));
  if (background === undefined) throw new Error('The worker has no background process.');
  return background;
};

interface Round {
  readonly tps: number;
  /** Of one core. */
  readonly cpuPercent: number;
}

const measure = async (stack: TestStack, { runs = 10, say }: BenchContext): Promise<Figure[]> => {
  await stack.deploy(NAME, { mode: 'single', nodes: 1 });
  const cluster = await readCluster(stack, NAME);
  const { address: host, port } = servingPrimaryOf(cluster);
  const { user, password } = (await stack.api.get(`/clusters/${NAME}/credentials`)).body;
  const env = { PGHOST: host, PGPORT: String(port), PGUSER: String(user), PGPASSWORD: String(password), PGDATABASE: 'app' };
  const { binDirectory } = await findSoftware('postgresql', cluster.version, stack.configuration.tools);
  const pgbench = async (...options: string[]): Promise<string> => (await promisify(execFile)(join(binDirectory, 'pgbench'), options, { env })).stdout;
  const login = { user: LOGINS.superuser.user, password: await stack.secrets.get(secretReference(cluster.id, 'superuser')) };
  const admin = new Client({ host, port, ...login, database: 'app', ssl: { rejectUnauthorized: false } });
  await admin.connect();
  try {
    const [{ data_directory: data }] = (await admin.query('show data_directory')).rows;
    const postmaster = parseInt(readFileSync(join(data, 'postmaster.pid'), 'utf8'));
    const background = await backgroundOf(stack);
    for (const sql of ['alter system set autovacuum = off', 'select pg_reload_conf()']) await admin.query(sql);
    await pgbench('--initialize', '--scale=10');

    const round = async (): Promise<Round> => {
      const cpuPercent = async (): Promise<number> => {
        await delay(MARGIN_SECONDS * 1000);
        const [before, seconds] = [ownCpuSeconds(postmaster), ROUND_SECONDS - 2 * MARGIN_SECONDS];
        await delay(seconds * 1000);
        return (100 * (ownCpuSeconds(postmaster) - before)) / seconds;
      };
      const [report, cpu] = await Promise.all([pgbench('--no-vacuum', '--client=8', `--time=${ROUND_SECONDS}`), cpuPercent()]);
      return { tps: Number(/tps = ([\d.]+)/.exec(report)![1]), cpuPercent: cpu };
    };
    const signal = async (name: NodeJS.Signals): Promise<unknown> => process.kill(background, name);
    /** The process is paused between the rounds too, so what becomes due meanwhile falls into the next round with collecting. */
    const compare = async (scene: string): Promise<Figure[]> => {
      const [on, off]: [Round[], Round[]] = [[], []];
      for (let run = 0; run < runs; run += 1) {
        for (const rounds of run % 2 === 0 ? [off, on] : [on, off]) {
          await signal('SIGSTOP');
          for (const sql of ['truncate pgbench_history', 'vacuum pgbench_accounts, pgbench_branches, pgbench_tellers', 'checkpoint']) await admin.query(sql);
          if (rounds === on) await signal('SIGCONT');
          rounds.push(await round());
          // The worker must hear from it between two pauses.
          await signal('SIGCONT');
          if (rounds === off && run % 2 === 1) await delay(2000);
        }
        say(`${scene}: ${on[run].tps.toFixed(0)} transactions/s with collecting, ${off[run].tps.toFixed(0)} without`);
      }
      const of = (rounds: Round[], name: keyof Round): number[] => rounds.map((each) => each[name]);
      const mean = (values: number[]): number => values.reduce((sum, value) => sum + value, 0) / values.length;
      const [bench, cpu] = ['collecting', { ours: of(on, 'cpuPercent'), raw: of(off, 'cpuPercent') }];
      const throughput = { bench, what: `pgbench while collecting, ${scene}; raw: only the watcher`, unit: 'tps', goal: `ratio ≥ ${RATIO_MIN}` } as const;
      return [
        paired(throughput, of(on, 'tps'), of(off, 'tps'), (ratio) => ratio >= RATIO_MIN),
        // The mean, since the median would leave out the rounds in which sizes and findings are read.
        { bench, what: `mean CPU of Holdfast's sessions, of one core, ${scene}`, unit: '%', ours: mean(cpu.ours), raw: mean(cpu.raw), runs, samples: cpu },
      ];
    };

    return await using(
      async () => background,
      () => signal('SIGCONT'),
      async () => {
        const few = await compare('4 tables');
        for (let first = 0; first < TABLES; first += TABLES_PER_TRANSACTION) {
          const names = Array.from({ length: TABLES_PER_TRANSACTION }, (_, at) => `many_${first + at}`);
          await admin.query(names.map((name) => `create table ${name} (id serial primary key, body text)`).join(';'));
        }
        await admin.query('analyze pg_class, pg_index, pg_attribute, pg_depend');
        return [...few, ...(await compare('10,000 tables'))];
      },
    );
  } finally {
    await admin.end();
  }
};

export const collecting: Benchmark = {
  name: 'collecting',
  measures:
    'pgbench while Holdfast collects metrics, load, findings and logs, against the same without, also with 10,000 tables. ' +
    'HOLDFAST_BENCH_SECONDS shortens the rounds of 60 s.',
  run: (context) => withStack((stack) => measure(stack, context)),
};
