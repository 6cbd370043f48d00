// Whether collecting a flood of log lines delays the watcher. The flood goes on in the rounds without, in which the background process is paused.
import { setTimeout as delay } from 'node:timers/promises';
import { Client } from 'pg';
import { readCluster } from '../support/read-cluster.js';
import type { TestStack } from '../support/test-stack.js';
import { RUNS_DEFAULT, using, type BenchContext, type Benchmark } from './benchmark.js';
import { backgroundOf } from './collecting.js';
import { paired, type Figure } from './figures.js';
import { withStack } from './real-cluster.js';

const NAME = 'flooded';
/** Each node's log is read three times in it. */
const ROUND_SECONDS = 30;
const LINES_PER_SECOND = 5_000;
const DELAY_MS_MAX = 50;
const RATIO_MIN = 0.98;

/** One line of 10 MB, then lines of 200 characters at a steady rate. */
const FLOOD = `do $$ declare begun timestamptz := clock_timestamp(); begin
  raise log '%', repeat('x', 10000000);
  for tenth in 1..${ROUND_SECONDS * 10} loop
    for line in 1..${LINES_PER_SECOND / 10} loop raise log '% % %', tenth, line, repeat(E'<b>\\033[2J', 20); end loop;
    perform pg_sleep_until(begun + tenth * interval '0.1 s');
  end loop; end $$`;

interface Round {
  readonly delayMs: number;
  readonly probeMs: number;
  readonly probesPerSecond: number;
}

/** Returns the sum of a metric over its labels. Each reading begins a new histogram of the event loop's delay. */
const readMetrics = async (url: string): Promise<(name: string) => number> => {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n');
  return (name) => {
    const own = lines.filter((line) => line.split(/[{ ]/)[0] === name);
    if (own.length === 0) throw new Error(`The worker has no metric ${name}.`);
    return own.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  };
};

const measure = async (stack: TestStack, { runs = RUNS_DEFAULT, say }: BenchContext): Promise<Figure[]> => {
  await stack.deploy(NAME);
  const { nodes } = await readCluster(stack, NAME);
  const { user, password } = (await stack.api.get(`/clusters/${NAME}/credentials`)).body;
  const url = String((await stack.status()).find(({ name }) => name === 'worker')?.address);
  const flood = async ({ address: host, port }: (typeof nodes)[number]): Promise<void> => {
    const client = new Client({ host, port, user, password, database: 'app', ssl: { rejectUnauthorized: false } });
    await client.connect();
    await client.query(FLOOD).finally(() => client.end());
  };
  const round = async (): Promise<Round> => {
    const [before, begunMs] = [await readMetrics(url), performance.now()];
    await Promise.all(nodes.map(flood));
    const [seconds, after] = [(performance.now() - begunMs) / 1000, await readMetrics(url)];
    const grown = (part: string): number =>
      after(`holdfast_watcher_probe_duration_seconds_${part}`) - before(`holdfast_watcher_probe_duration_seconds_${part}`);
    return {
      delayMs: 1000 * after('nodejs_eventloop_lag_p99_seconds'),
      probeMs: (1000 * grown('sum')) / grown('count'),
      probesPerSecond: grown('count') / seconds,
    };
  };

  const background = await backgroundOf(stack);
  const signal = async (name: NodeJS.Signals): Promise<unknown> => process.kill(background, name);
  const [on, off]: [Round[], Round[]] = [[], []];
  for (let run = 0; run < runs; run += 1) {
    off.push(
      await using(
        () => signal('SIGSTOP'),
        () => signal('SIGCONT'),
        round,
      ),
    );
    on.push(await round());
    say(`run ${run + 1}: a delay of ${on[run].delayMs.toFixed(0)} ms with collecting, ${off[run].delayMs.toFixed(0)} ms without`);
    await delay(1000);
  }
  const { dropped } = (await stack.api.get(`/clusters/${NAME}/logs`)).body;
  if (!(dropped > 0)) throw new Error('No lines were dropped, so the flood has not reached the collector.');

  const figure = (name: keyof Round, what: string, unit: Figure['unit'], goal: string): Figure => {
    const [ours, raw] = [on, off].map((rounds) => rounds.map((each) => each[name]));
    return paired({ bench: 'log-flood', what: `${what}; raw: without collecting`, unit, goal }, ours, raw, (ratio) => ratio >= RATIO_MIN);
  };
  const times = [figure('delayMs', "the watcher's delay, p99", 'ms', `≤ ${DELAY_MS_MAX}`), figure('probeMs', 'a probe, mean', 'ms', `≤ ${DELAY_MS_MAX}`)];
  return [...times.map((each) => ({ ...each, met: each.ours <= DELAY_MS_MAX })), figure('probesPerSecond', 'probes', 'probes/s', `ratio ≥ ${RATIO_MIN}`)];
};

export const logFlood: Benchmark = {
  name: 'log-flood',
  measures: `the watcher while three nodes log ${LINES_PER_SECOND} lines a second each and a line of 10 MB, against the same flood without collecting.`,
  run: (context) => withStack((stack) => measure(stack, context)),
};
