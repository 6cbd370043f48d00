import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { ensureTools } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../support/event-store-server.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { accept } from './accept.js';
import { addNode } from './add-node.js';
import { append } from './append.js';
import { archiveCheck } from './archive-check.js';
import { audit } from './audit.js';
import { backupKafka } from './backup-kafka.js';
import { backupMemory } from './backup-memory.js';
import { archivePeers, backupPeers } from './backup-peers.js';
import { backupLatency, backups } from './backups.js';
import { removeAll, type Benchmark } from './benchmark.js';
import { clustersList } from './clusters-list.js';
import { collecting } from './collecting.js';
import { compare } from './compare.js';
import { dashboard } from './dashboard.js';
import { deploy } from './deploy.js';
import { detection } from './detection.js';
import { endpoint } from './endpoint.js';
import { renderTable, type Figure } from './figures.js';
import { docker } from './docker.js';
import { fleet } from './fleet.js';
import { leases } from './leases.js';
import { loadStorage } from './load-storage.js';
import { logFlood } from './log-flood.js';
import { longHistory } from './long-history.js';
import { describeMachine, machineFacts, type MachineFacts } from './machine-facts.js';
import { PUBLISHED_RUNS } from './published.js';
import { migration } from './migration.js';
import { installedPackage } from './package.js';
import { peers } from './peers.js';
import { promote } from './promote.js';
import { failover } from './failover.js';
import { cloudMachines } from './cloud-machines.js';
import { failoverOverSsh } from './failover-ssh.js';
import { replay } from './replay.js';
import { resharding } from './resharding.js';
import { resync } from './resync.js';
import { rows } from './rows.js';
import { sites } from './sites.js';
import { stepOverhead } from './step-overhead.js';
import { pauses } from './pauses.js';
import { threeServers } from './three-servers.js';
import { upgrade } from './upgrade.js';
import { watch } from './watch.js';
import { whatIf } from './what-if.js';

const BENCHMARKS: readonly Benchmark[] = [
  ...[append, replay, longHistory, stepOverhead, accept, clustersList, audit, dashboard, deploy, addNode, resync, backups, backupLatency, migration, promote],
  ...[backupMemory, backupKafka, endpoint],
  ...[failover, failoverOverSsh, detection, watch, pauses, resharding, docker, leases, installedPackage, backupPeers, archivePeers, archiveCheck, fleet],
  cloudMachines,
  compare,
  upgrade,
  peers,
  threeServers,
  sites,
  collecting,
  logFlood,
  loadStorage,
  rows,
  whatIf,
];

interface Outcome {
  readonly bench: string;
  readonly durationMs: number;
  readonly figures: readonly Figure[];
  /** Why it could not run. */
  readonly problem?: string;
}

/** As a shell tells a program that Ctrl-C ended. */
const INTERRUPTED = 130;

const USAGE = [
  'Usage: ./holdfast bench [name …] [--published] [--runs N] [--json FILE]',
  '--published runs the benchmarks whose figures are in the manual, each with its own number of runs.',
  'Benchmarks:',
  ...BENCHMARKS.map((bench) => `  ${bench.name.padEnd(14)} ${bench.measures}`),
].join('\n');

const say = (line: string): void => console.error(line);

/** Ends 1 when a benchmark could not run, 2 for a name that is none; never for a goal that was missed: timings are not tests. */
const main = async (): Promise<number> => {
  let parsed;
  try {
    const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
    parsed = parseArgs({ allowPositionals: true, options: { json: text, runs: text, published: flag, yes: flag, help: { ...flag, short: 'h' } } });
  } catch (problem) {
    say(`${(problem as Error).message}\n${USAGE}`);
    return 2;
  }
  const { values, positionals } = parsed;
  if (values.help === true) {
    console.log(USAGE);
    return 0;
  }
  const runs = values.runs === undefined ? undefined : Number(values.runs);
  const unknown = positionals.filter((name) => !BENCHMARKS.some((bench) => bench.name === name));
  if (unknown.length > 0 || (runs !== undefined && !(Number.isInteger(runs) && runs >= 1))) {
    say(unknown.length > 0 ? `There is no benchmark ${unknown.join(', ')}.` : '--runs is a whole number from 1.');
    say(USAGE);
    return 2;
  }
  await ensureTools(toolsDirectory(), say);
  const begun = new Date();
  const machine = machineFacts();
  console.log(`${describeMachine(machine)}\n`);
  const outcomes: Outcome[] = [];
  // `failover` includes `failover-ssh`.
  const isNamed = ({ name }: Benchmark): boolean => positionals.some((given) => name === given || name === `${given}-ssh`);
  const all = values.published === true ? Object.keys(PUBLISHED_RUNS).flatMap((name) => BENCHMARKS.filter((bench) => bench.name === name)) : BENCHMARKS;
  const file = values.json ?? join(REPOSITORY_ROOT, 'tmp', 'bench', `${begun.toISOString().replaceAll(':', '-')}.json`);
  for (const bench of positionals.length === 0 ? all : BENCHMARKS.filter(isNamed)) {
    outcomes.push(await run(bench, runs ?? (values.published === true ? PUBLISHED_RUNS[bench.name] : undefined)));
    // An interrupted run keeps its figures.
    save(outcomes, file, begun, machine);
  }
  report(outcomes, file);
  return outcomes.some((outcome) => outcome.problem !== undefined) ? 1 : 0;
};

const run = async (bench: Benchmark, runs: number | undefined): Promise<Outcome> => {
  say(`── ${bench.name}: ${bench.measures}`);
  const start = performance.now();
  const lasted = (): number => Math.round(performance.now() - start);
  try {
    const figures = await bench.run({ runs, say: (line) => say(`   ${line}`) });
    return { bench: bench.name, durationMs: lasted(), figures };
  } catch (problem) {
    const text = problem instanceof Error ? (problem.stack ?? problem.message) : String(problem);
    say(`   could not run: ${text}`);
    return { bench: bench.name, durationMs: lasted(), figures: [], problem: text };
  }
};

const save = (outcomes: readonly Outcome[], file: string, begun: Date, machine: MachineFacts): void => {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${JSON.stringify({ at: begun.toISOString(), machine, outcomes }, undefined, 2)}\n`);
};

const report = (outcomes: readonly Outcome[], file: string): void => {
  console.log(renderTable(outcomes.flatMap((outcome) => outcome.figures)));
  for (const { bench, problem } of outcomes) if (problem !== undefined) console.log(`${bench} could not run: ${problem.split('\n')[0]}`);
  console.log(`\nAll runs: ${file}`);
};

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    say('Interrupted: servers and files are removed …');
    removeAll().then(
      () => process.exit(INTERRUPTED),
      (problem: unknown) => {
        say(String(problem));
        process.exit(INTERRUPTED);
      },
    );
  });
}

process.exitCode = await main();
