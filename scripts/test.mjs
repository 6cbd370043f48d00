// `./holdfast test`: the suites to run after every change. `./holdfast test --all`: everything. The last line is always
// `N passed, N failed`. Whole output of each suite: tmp/test/. See test/README.md.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { GATE } from '../test/gate/parts.mjs';
import { openGateRecord } from './lib/gate-record.mjs';
import { gateReport, verdictOf } from './lib/gate-report.mjs';
import { allowanceMs, ciSuites, GATE_LANES, gateSuites, longestFirst, partInTurn } from './lib/gate.mjs';
import { GATE_RESULTS, openRecord, RECORDED, testedTree } from './lib/record.mjs';
import { collectResults, withInterruption } from './lib/results.mjs';
import { nodeProgram, root, runLimited } from './lib/run-limited.mjs';
import { runSource } from './lib/run-source.mjs';
import { runSuite } from './lib/run-suite.mjs';
import { predictMs, runSuites } from './lib/run-suites.mjs';
import { fileSuites, listCellSuites, PARTS, TIERS } from './lib/suites.mjs';
import { clock, countsOf, lineOf, plural, summaryOf, sumOf } from './lib/summary.mjs';
import { drawnFixes, undoFixes } from './lib/undo.mjs';
import { hasCommit, headOf, turnOf } from './lib/working-tree.mjs';

const HELP = `./holdfast test [NAME …] [options]
  Without a name: check, unit tests, recorded workflows, and the life of a PostgreSQL cluster with a failover, a backup and a restore.
  NAME                 a project (${PARTS.join(', ')}) or a suite, such as contract/api
  --all                every engine, version, machine and mode, and all cells of test/chaos; what has passed with the same files is not run again
  --again              with --all: runs it all the same
  --chapter NAME       runs only this chapter of the named journeys; can be repeated
  --repeat-failed      runs a suite that failed once more, by itself; when it passes then, it counts as passed and is listed as unstable
  --record             writes how long suites took to test/durations.json
  --list               prints the suites in their order, and runs nothing
./holdfast test gate [PART …] [--again] [--record] [--list] [--report]
  The fixed list that shows that a commit works. Suites that have passed or failed with the same files are not run again, except with --again.
  PART                 ${Object.keys(GATE).join(', ')}
  --record             also writes the results to ${GATE_RESULTS}; commit it, and another machine resumes from there
  --report             prints the report, and runs nothing
./holdfast test ci [PART …] [--until TIME] [--list]
  What ./holdfast test runs, the simulation, and the part of the gate whose turn it is, with --repeat-failed.
  --until TIME         in seconds since 1970: after the suites of ./holdfast test, begins none that this machine is too slow to end by then
./holdfast test undo [COMMIT …] [--list]
  Undoes past fixes in a copy of the last commit, and expects a suite of the gate to fail for each.
./holdfast test simulate [options]
  Seeded faults in a simulated world: see docs/contributing/simulation.md
./holdfast test soak [options]
  Random faults on servers over SSH, for as long as you like: see ./holdfast test soak --help`;

const MINUTE = 60_000;
const LANES = Number(process.env.HOLDFAST_TEST_LANES ?? (process.argv[2] === 'gate' ? GATE_LANES : 2));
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

const readArguments = (args, flags, more = {}) => {
  const flag = { type: 'boolean', default: false };
  const options = { ...Object.fromEntries([...flags, 'list', 'yes'].map((name) => [name, flag])), ...more };
  try {
    const { values, positionals } = parseArgs({ args, allowPositionals: true, options });
    return { ...values, names: positionals };
  } catch (problem) {
    return refuse(`${problem.message}\n${HELP}`);
  }
};

/** Returns the requested suites. A name without --all stands for its suites without the further engines, versions and cells. */
const choose = (suites, { names, all }) => {
  const isNamed = (suite, name) => [suite.part, suite.name].includes(name) || [' ', '.'].some((mark) => suite.name.startsWith(`${name}${mark}`));
  const unknown = names.filter((name) => !suites.some((suite) => isNamed(suite, name)));
  if (unknown.length > 0) refuse(`There is no project or suite ${unknown.join(', ')}. Projects: ${PARTS.join(', ')}. Suites: ./holdfast test --all --list`);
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

const listOf = (title, suites) =>
  [
    `${title}: about ${clock(predictMs(suites, LANES))} on ${plural(LANES, 'lane')}`,
    ...suites.map(({ name, expectedMs }) => `${clock(expectedMs).padStart(8)}  ${name}`),
  ].join('\n');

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

/** The result of a suite for which the runner itself threw. */
const failureOf = (suite, problem) => ({ suite, passed: 0, failed: 1, skipped: 0, durationMs: 0, stopped: false, notes: [problem.stack ?? String(problem)] });

const stopSignal = () => {
  const stopping = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stopping.abort());
  return stopping.signal;
};

/** Runs suites and prints their progress. `remember` gets those that pass at the first attempt, and `onResult` gets all. */
const execute = async (suites, { remember, repeatsFailed = false, onResult = () => undefined, mayBegin = () => true, stop = stopSignal() }) => {
  const env = suites.length === 0 || stop.aborted ? {} : await installTools();
  const running = new Map();
  const alive = setInterval(() => say(`${clock(since()).padStart(6)}  …      ${[...running].map(([name, from]) => `${name} ${clock(performance.now() - from)}`).join(', ')}`), ALIVE_MS);
  const run = async (suite) => {
    running.set(suite.name, performance.now());
    const result = await runSuite(suite, { logs, env, stop }).catch((problem) => failureOf(suite, problem));
    running.delete(suite.name);
    say(lineOf(result, since()));
    onResult(result);
    return result;
  };
  const { runAndKeep, results, unstable } = collectResults({ run, remember, repeatsFailed, lanes: LANES });
  const leftOut = [];
  const runOrLeave = async (suite) => (suite.isRepeat || mayBegin(suite) ? runAndKeep(suite) : void leftOut.push(suite));
  const left = await runSuites(suites, { lanes: LANES, run: runOrLeave, stop }).finally(() => clearInterval(alive));
  return { results: [...results.values()], unstable, leftOut, notStarted: left.filter(({ isRepeat }) => !isRepeat) };
};

const finish = ({ results, unstable = [], notStarted = [], leftOut = [] }) => {
  const all = withInterruption(results, notStarted);
  say(summaryOf({ results: all, unstable, leftOut, sinceMs: since() }));
  process.exitCode = sumOf(all).failed > 0 ? 1 : 0;
};

const runNamed = async (args) => {
  const options = readArguments(args, ['all', 'again', 'repeat-failed', 'record'], { chapter: { type: 'string', multiple: true } });
  const record = openRecord(logs);
  const cells = options.all && process.env.HOLDFAST_CHAOS === undefined ? listCellSuites() : [];
  const chosen = choose([...fileSuites(), ...cells], options).filter(canRun).map(record.expect);
  const suites = TIERS.flatMap((tier) => {
    const own = chosen.filter((suite) => suite.tier === tier);
    return tier === 'first' ? longestFirst(own) : own;
  });
  if (options.chapter !== undefined) {
    if (!suites.every(({ part }) => part === 'journey')) refuse('--chapter is only for journeys: ./holdfast test journey/postgresql --chapter NAME');
    process.env.HOLDFAST_TEST_CHAPTERS = options.chapter.join(',');
  }
  if (options.list) return say(listOf(plural(suites.length, 'suite'), suites));

  const done = suites.filter((suite) => options.all && !options.again && record.passedBefore(suite) !== undefined);
  const before = done.map((suite) => ({ suite, failed: 0, durationMs: 0, notes: [], ...record.passedBefore(suite) }));
  if (done.length > 0) say(`${plural(done.length, 'suite')} passed before with the same files, and will not be run again; --again runs all.`);
  // Some chapters say nothing about the whole journey.
  const remember = process.env.HOLDFAST_TEST_CHAPTERS === undefined ? record.remember : () => undefined;
  const run = await execute(suites.filter((suite) => !done.includes(suite)), { remember, repeatsFailed: options['repeat-failed'] });
  if (options.record) record.commitDurations();
  finish({ ...run, results: [...before, ...run.results] });
};

/** Refuses unknown parts, and settings that would change what the gate's suites run. */
const checkParts = (names) => {
  const unknown = names.filter((name) => !Object.hasOwn(GATE, name));
  if (unknown.length > 0) refuse(`The gate has no part ${unknown.join(', ')}. Parts: ${Object.keys(GATE).join(', ')}.`);
  const settings = Object.keys(process.env).filter((name) => /^HOLDFAST_(?:CHAOS$|TEST_(?!LANES$))/.test(name));
  if (settings.length > 0) refuse(`The gate is the same in every run. Unset ${settings.join(', ')}.`);
};

/**
 * Refuses at the start what would fail, or be left out, hours later.
 * @type {(suites: import('./lib/suites.mjs').Suite[]) => void}
 */
const checkPrerequisites = (suites) => {
  const needsSpecs = suites.find(({ name }) => /^clouds\/|^journey\/cloud$/.test(name));
  const lacking = ['hetzner-cloud.json', 'digitalocean.json'].find((name) => !existsSync(join(process.env.HOLDFAST_CLOUD_SPECS ?? '/', name)));
  if (needsSpecs !== undefined && lacking !== undefined) refuse(`${needsSpecs.name} needs ${lacking} in HOLDFAST_CLOUD_SPECS. See test/README.md.`);
  const needsRoot = suites.find(({ uses }) => uses.includes('docker'));
  if (needsRoot !== undefined && process.getuid() !== 0) refuse(`${needsRoot.name} starts containers, so it must run as root.`);
  if (!suites.every(canRun)) refuse('The gate cannot leave out a suite.');
};

const runGate = async (args) => {
  const options = readArguments(args, ['again', 'record', 'report']);
  checkParts(options.names);
  const parts = options.names.length > 0 ? options.names : Object.keys(GATE);
  const record = openRecord(logs);
  const suites = gateSuites(fileSuites({}).map(record.expect));
  const wanted = suites.filter(({ gatePart }) => parts.includes(gatePart));
  if (options.list) {
    for (const part of parts) say(listOf(part, wanted.filter(({ gatePart }) => gatePart === part)));
    return say(`In one run: about ${Math.round(predictMs(wanted, LANES) / MINUTE)} minutes`);
  }

  const head = headOf(root, RECORDED);
  const { tree, resultOf, keep, forget, share } = openGateRecord(join(logs, 'gate.json'), testedTree, join(root, GATE_RESULTS));
  if (!options.report) {
    checkPrerequisites(wanted);
    if (options.again) wanted.forEach(forget);
    await execute(wanted.filter((suite) => resultOf(suite) === undefined), { remember: record.remember, onResult: keep });
  }
  if (options.record) {
    record.commitDurations();
    share();
  }
  const report = gateReport({ ...head, tree, suites, resultOf });
  writeFileSync(join(logs, 'gate-report.txt'), `${report}\n`);
  say(`\nTook ${clock(since())}. This report is also in tmp/test/gate-report.txt.\n\n${report}`);
  process.exitCode = verdictOf(wanted, resultOf) === 'passed' ? 0 : 1;
};

const runCi = async (args) => {
  const { names, list, until } = readArguments(args, [], { until: { type: 'string' } });
  if (until !== undefined && !/^\d+$/.test(until)) refuse('--until takes a time in seconds since 1970, as `date +%s` prints it.');
  checkParts(names);
  const parts = names.length > 0 ? names : [partInTurn(turnOf())];
  const record = openRecord(logs);
  const suites = ciSuites(fileSuites({}).map(record.expect), parts);
  say(listOf(`./holdfast test, the simulation, and the gate's part ${parts.join(', ')}`, suites));
  if (list) return;
  checkPrerequisites(suites);
  const options = { remember: record.remember, repeatsFailed: true, stop: stopSignal() };
  const { true: always, false: others } = Object.groupBy(suites, ({ tier }) => tier === 'first');
  const first = await execute(always, options);
  const mayBegin = (suite) => until === undefined || Date.now() + allowanceMs(suite, first.results) <= Number(until) * 1000;
  const rest = await execute(others, { ...options, mayBegin });
  finish(Object.fromEntries(Object.keys(first).map((list) => [list, [...first[list], ...rest[list]]])));
};

const runUndo = async (args) => {
  const { names, list } = readArguments(args, []);
  const drawn = drawnFixes();
  const find = (name) => drawn.find(({ commit }) => name.startsWith(commit)) ?? refuse(`${name} is not a drawn fix. See ./holdfast test undo --list`);
  const fixes = names.length > 0 ? names.map(find) : drawn;
  if (list) return say(fixes.map(({ commit, subject }) => `${commit} ${subject}`).join('\n'));
  const caught = await undoFixes(fixes, { logs, env: await installTools(), stop: stopSignal() });
  say(countsOf({ passed: caught, failed: fixes.length - caught }));
  process.exitCode = caught === fixes.length ? 0 : 1;
};

const PROGRAMS = new Map([['soak', 'test/soak/main.ts'], ['simulate', 'test/simulation/main.ts']]);
const COMMANDS = new Map([['gate', runGate], ['ci', runCi], ['undo', runUndo]]);
const words = process.argv.slice(2);
if (PROGRAMS.has(words[0])) runSource(PROGRAMS.get(words[0]), words.slice(1));
else if (words.includes('--help') || words.includes('-h')) say(HELP);
else if (!Number.isInteger(LANES) || LANES < 1) refuse('HOLDFAST_TEST_LANES must be a whole number above 0.');
else {
  mkdirSync(logs, { recursive: true });
  await (COMMANDS.get(words[0])?.(words.slice(1)) ?? runNamed(words)).catch((problem) => {
    const result = failureOf({ name: 'runner', part: 'runner' }, problem);
    say(lineOf(result, since()));
    finish({ results: [result] });
  });
}
