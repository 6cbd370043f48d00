// `./holdfast test`: the suites to run after every change. `./holdfast test --all`: everything. The last line is always
// `N passed, N failed`. Whole output of each suite: tmp/test/. See test/README.md.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { countCheck, countJest } from './lib/counts.mjs';
import { withinEngineBudgets } from './lib/engine-budget.mjs';
import { inOrder } from './lib/order.mjs';
import { makeOwnFolder, removeOwnFolder } from './lib/own-folder.mjs';
import { openRecord } from './lib/record.mjs';
import { collectResults } from './lib/results.mjs';
import { nodeProgram, root, runLimited } from './lib/run-limited.mjs';
import { runSource } from './lib/run-source.mjs';
import { predictRun, runSuites } from './lib/run-suites.mjs';
import { fileSuites, listCellSuites, PARTS, TOOLING_TESTS } from './lib/suites.mjs';
import { clock, lineOf, plural, summaryOf, sumOf } from './lib/summary.mjs';
import { changedPaths, hasCommit, turnOf } from './lib/working-tree.mjs';

const HELP = `./holdfast test [NAME …] [options]
  Without a name: check, unit tests, recorded workflows, and the life of a PostgreSQL cluster with a failover, a backup and a restore.
  NAME                 a part (${PARTS.join(', ')}) or a suite, such as contract/api
  --all                every engine, version, machine and mode, and all cells of test/chaos; what has passed with the same files is not run again
  --again              with --all: runs it all the same
  --within MINUTES     with --all: starts only what is expected to end in this time; what ./holdfast test runs is always started
  --since COMMIT       with --all: what changed after this commit is tested first; by default the branch, or the last 12 hours of main
  --repeat-failed      runs a suite that failed once more, by itself; when it passes then, it counts as passed and is listed as unstable
  --record             writes how long suites took to test/durations.json
  --list               prints the suites in their order, with --within those that fit, and runs nothing
./holdfast test soak [options]
  Random faults on servers over SSH, for as long as you like: see ./holdfast test soak --help`;

const MINUTE = 60_000;
const LANES = Number(process.env.HOLDFAST_TEST_LANES ?? 2);
/** A suite's timeout is this multiple of its expected duration, and at least LIMIT_MS_MIN: enough for a busy machine, while a hung suite still ends. */
const LIMIT_FACTOR = 5;
const LIMIT_MS_MIN = 15 * MINUTE;
/** HOLDFAST_CHAOS may select every cell, so allow a whole day. */
const LIMIT_MS = process.env.HOLDFAST_CHAOS === undefined ? 0 : 24 * 60 * MINUTE;
/** Suites that are still running this long after the --within deadline are stopped. */
const OVERTIME_MS = 4 * MINUTE;
const ALIVE_MS = 2 * MINUTE;
const INSTALL_TRIES = 3;

const node = nodeProgram();
const begun = performance.now();
const since = () => performance.now() - begun;
const logs = join(root, 'tmp', 'test');
const say = (line) => console.log(line);
const refuse = (why) => {
  console.error(why);
  process.exit(2);
};

const readArguments = () => {
  const flag = { type: 'boolean', default: false };
  const text = { type: 'string' };
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: { all: flag, again: flag, within: text, since: text, 'repeat-failed': flag, record: flag, list: flag, yes: flag, help: { ...flag, short: 'h' } },
    });
    if (values.within !== undefined && !(Number(values.within) > 0)) throw new Error('--within needs a number of minutes.');
    if (values.since !== undefined && !hasCommit(values.since)) throw new Error(`--since needs a commit, and this clone has no ${values.since}.`);
    return { ...values, names: positionals };
  } catch (problem) {
    return refuse(`${problem.message}\n${HELP}`);
  }
};

/** Returns the requested suites. A name without --all stands for its suites without the further engines, versions and cells. */
const choose = (suites, { names, all }) => {
  const isNamed = (suite, name) => [suite.part, suite.name].includes(name) || [' ', '.'].some((mark) => suite.name.startsWith(`${name}${mark}`));
  const unknown = names.filter((name) => !suites.some((suite) => isNamed(suite, name)));
  if (unknown.length > 0) refuse(`There is no part or suite ${unknown.join(', ')}. Parts: ${PARTS.join(', ')}. Suites: ./holdfast test --all --list`);
  if (names.length === 0) return suites.filter(({ tier }) => all || tier === 'first');
  return suites.filter((suite) => names.some((name) => isNamed(suite, name) && (all || suite.name === name || ['first', 'usual'].includes(suite.tier))));
};

/** The upgrade test builds earlier commits, which a shallow clone lacks. */
const canRun = ({ name, env }) => {
  const commit = env.HOLDFAST_TEST_UPGRADE_FROM;
  if (commit === undefined || hasCommit(commit)) return true;
  say(`${name} is left out: this clone lacks commit ${commit}. To get it: git fetch --unshallow`);
  return false;
};

/** With a time limit, only the suites that are expected to start, each with its time. */
const listOf = (suites, within) => {
  const listed = within === undefined ? suites : predictRun(suites, { lanes: LANES, limitMs: Number(within) * MINUTE });
  const start = ({ startMs }) => (startMs === undefined ? '' : `${clock(startMs).padStart(6)}  `);
  return listed.map((suite) => `${start(suite)}${suite.reason.padEnd(8)} ${clock(suite.expectedMs).padStart(6)}  ${suite.name}`).join('\n');
};

/** Compiles what the installer needs, then installs the programs that tests use. Returns the environment variables that locate them. */
const installTools = async () => {
  const built = await runLimited([node, 'scripts/build.mjs', 'infra'], { timeoutMs: 5 * MINUTE, logFile: join(logs, 'build.log') });
  if (built.exitCode !== 0) throw new Error(`infra could not be compiled:\n${built.output}`);
  const load = (name) => import(pathToFileURL(join(root, 'infra/dist', name, 'index.js')).href);
  const { readConfiguration } = await load('configuration');
  const { ensureTools } = await load('toolchain');
  const { tools } = readConfiguration(process.env, root);
  for (let tries = 1; ; tries += 1) {
    try {
      await ensureTools(tools, (line) => say(`   ${line}`));
      return { HOLDFAST_TOOLS: tools };
    } catch (problem) {
      // Package registries fail now and then.
      if (tries === INSTALL_TRIES) throw problem;
      say(`   ${problem.message}\n   It is tried again in ${tries * 10} s.`);
      await delay(tries * 10_000);
    }
  }
};

const jestCommand = (suite, jsonFile) => [
  ...[node, '--experimental-vm-modules', '--disable-warning=ExperimentalWarning', join(root, 'node_modules/jest/bin/jest.js')],
  ...[`--selectProjects=${suite.part}`, '--ci', '--json', `--outputFile=${jsonFile}`],
  // A test that failed may leave a client that writes for ever.
  '--forceExit',
  ...(suite.lanes > 1 ? [`--maxWorkers=${suite.lanes}`] : ['--runInBand']),
  // `check` runs these already, with coverage.
  ...(suite.name === 'unit'
    ? ['--testPathIgnorePatterns', '/node_modules/', 'test/tidy(\\.test|/(engine-names|modes))', '<rootDir>/(domain|workflows)/src/', ...TOOLING_TESTS]
    : []),
  ...(suite.files.length > 0 ? ['--runTestsByPath', ...suite.files.map((file) => join(root, file))] : []),
];

/** Runs a suite in a folder of its own for temporary files. */
const runSuite = async (suite, env, stop) => {
  const fileName = suite.name.replaceAll(/[^\w.-]+/g, '-');
  const jsonFile = join(logs, `${fileName}.json`);
  rmSync(jsonFile, { force: true });
  const isCheck = suite.part === 'check';
  const limitMs = Math.max(LIMIT_MS_MIN, LIMIT_MS, suite.expectedMs * LIMIT_FACTOR);
  const folder = makeOwnFolder();
  const ended = await runLimited(isCheck ? [node, join(root, 'scripts/check.mjs'), '--report', jsonFile] : jestCommand(suite, jsonFile), {
    timeoutMs: limitMs,
    logFile: join(logs, `${fileName}.log`),
    env: { ...env, ...suite.env, TMPDIR: folder, FORCE_COLOR: '0' },
    stop,
  });
  const left = await removeOwnFolder(folder);
  const counts = isCheck ? countCheck(jsonFile, ended) : countJest(jsonFile, { ...ended, limitMs });
  const notes = left.length > 0 && counts.failed === 0 && !ended.stopped ? [`It left behind, and the runner ended: ${left.join(', ')}.`] : [];
  return { suite, durationMs: ended.durationMs, stopped: ended.stopped, ...counts, notes: [...counts.notes, ...notes] };
};

/** The result of a suite for which the runner itself threw. */
const failureOf = (suite, problem) => ({ suite, passed: 0, failed: 1, skipped: 0, durationMs: 0, stopped: false, notes: [problem.stack ?? String(problem)] });

const main = async () => {
  const options = readArguments();
  if (options.help) return say(HELP);
  mkdirSync(logs, { recursive: true });
  const record = openRecord(logs);
  const results = [];
  const prepare = async (name, work, otherwise) => {
    try {
      return await work();
    } catch (problem) {
      const result = failureOf({ name, part: name }, problem);
      say(lineOf(result, since()));
      results.push(result);
      return otherwise;
    }
  };
  const cells = options.all && process.env.HOLDFAST_CHAOS === undefined ? await prepare('cells', listCellSuites, []) : [];
  const chosen = choose([...fileSuites(), ...cells], options).filter(canRun);
  const ordered = inOrder(chosen.map(record.expect), { paths: changedPaths(root, options.since), turn: turnOf() });
  const suites = options.within === undefined || options.names.length > 0 ? ordered : withinEngineBudgets(ordered, turnOf());
  if (options.list) return say(listOf(suites, options.within));

  const isDone = (suite) => options.all && !options.again && record.passedBefore(suite) !== undefined;
  const done = suites.filter(isDone);
  results.push(...done.map((suite) => ({ suite, failed: 0, durationMs: 0, notes: [], ...record.passedBefore(suite) })));
  if (done.length > 0) say(`${plural(done.length, 'suite')} passed before with the same files, and will not be run again; --again runs all.`);

  const stopping = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stopping.abort());
  const deadline = begun + Number(options.within ?? Infinity) * MINUTE;
  if (options.within !== undefined) setTimeout(() => stopping.abort(), deadline + OVERTIME_MS - performance.now()).unref();

  const env = await prepare('tools', installTools, {});
  const running = new Map();
  const alive = setInterval(() => say(`${clock(since()).padStart(6)}  …      ${[...running].map(([name, from]) => `${name} ${clock(performance.now() - from)}`).join(', ')}`), ALIVE_MS);
  const run = async (suite) => {
    running.set(suite.name, performance.now());
    const result = await runSuite(suite, env, stopping.signal).catch((problem) => failureOf(suite, problem));
    running.delete(suite.name);
    // An interrupted suite of the first tier counts as failed.
    if (result.stopped && suite.tier === 'first') result.failed ||= 1;
    say(lineOf(result, since()));
    return result;
  };
  const waiting = suites.filter((suite) => !isDone(suite));
  const collected = collectResults({ run, remember: record.remember, repeatsFailed: options['repeat-failed'], lanes: LANES });
  const notStarted = await runSuites(waiting, { lanes: LANES, deadline, run: collected.runAndKeep, stop: stopping.signal });
  results.push(...collected.results.values());
  clearInterval(alive);

  if (options.record) record.commitDurations();
  say(summaryOf({ results, notStarted, unstable: collected.unstable, sinceMs: since() }));
  const isIncomplete = notStarted.some(({ tier }) => tier === 'first');
  process.exitCode = sumOf(results).failed > 0 || isIncomplete ? 1 : 0;
};

if (process.argv[2] === 'soak') runSource('test/soak/main.ts', process.argv.slice(3));
else if (process.argv[2] === 'simulate') runSource('test/simulation/main.ts', process.argv.slice(3));
else await main();
