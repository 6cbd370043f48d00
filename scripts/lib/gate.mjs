// Turns the list in test/gate into suites, and verifies it.
import { GATE } from '../../test/gate/parts.mjs';
import { predictMs } from './run-suites.mjs';

/** @typedef {import('./suites.mjs').Suite} Suite */

const MINUTE = 60_000;
const PART_MINUTES_MAX = 50;
const GATE_MINUTES_MAX = 240;
/** Most of the gate's suites wait for servers about half the time, so it takes three to keep two cores busy. */
export const GATE_LANES = 3;
/** Suites that only compute slow down more than the average. The reserve is for the programs that a suite installs on a new machine. */
const ALLOWANCE_FACTOR = 1.5;
const ALLOWANCE_RESERVE_MS = 8 * MINUTE;
/** The suite `unit` has no list of files: jest finds these. */
const UNIT_TESTS = [
  /^(?:domain|workflows|activities|infra|engines|client|services)\/(?:.*\/)?src\/(?!.*\.int\.test)/,
  /^test\/[^/]+$/,
  /^test\/(?:chaos|support|bench|soak|tidy)\/(?!.*\.chaos\.)[^/]+$/,
  /^test\/journeys\/(?!.*\.journey\.)/,
];

/** @type {(name: string, suite: Suite) => boolean} */
const standsFor = (name, suite) => suite.name === name || (name === 'simulation' && suite.part === name);

/** @type {(suites: Suite[]) => Suite[]} */
export const longestFirst = (suites) => suites.toSorted((one, other) => other.expectedMs - one.expectedMs);

/**
 * Returns the gate's suites in the order in which they start, each with its `gatePart`.
 * @type {(suites: Suite[], gate?: Record<string, string[]>) => (Suite & { gatePart: string })[]}
 */
export const gateSuites = (suites, gate = GATE) =>
  Object.entries(gate).flatMap(([gatePart, names]) =>
    longestFirst(suites.filter((suite) => names.some((name) => standsFor(name, suite)))).map((suite) => ({ ...suite, gatePart })),
  );

/** @type {(turn: number) => string} */
export const partInTurn = (turn) => Object.keys(GATE)[turn % Object.keys(GATE).length];

/**
 * Returns the suites of `./holdfast test`, of the simulation and of some parts of the gate, each once.
 * @type {(suites: Suite[], parts: string[]) => Suite[]}
 */
export const ciSuites = (suites, parts) => {
  const first = longestFirst(suites.filter(({ tier }) => tier === 'first'));
  const others = gateSuites(suites).filter(({ tier, part, gatePart }) => tier !== 'first' && (part === 'simulation' || parts.includes(gatePart)));
  return [...first, ...longestFirst(others)];
};

/**
 * Returns how long a suite may take on the machine that gave these results. It errs on the long side: a suite that is begun must end in CI's time.
 * @type {(suite: Suite, results: { suite: Suite, durationMs: number }[]) => number}
 */
export const allowanceMs = (suite, results) => {
  const sum = (of) => results.reduce((total, result) => total + of(result), 0);
  const slowness = sum(({ durationMs }) => durationMs) / sum(({ suite: { expectedMs } }) => expectedMs);
  return suite.expectedMs * slowness * ALLOWANCE_FACTOR + ALLOWANCE_RESERVE_MS;
};

/**
 * Returns what is wrong with the list. `suites` have `expectedMs`, and `files` are all files of the repository.
 * @param {{ suites: Suite[], files: string[], gate: Record<string, string[]>, leftOut: string[] }} project
 * @returns {{ code: string, subject: string }[]}
 */
export const gateFaults = ({ suites, files, gate, leftOut }) => {
  const names = Object.values(gate).flat();
  const chosen = gateSuites(suites, gate);
  const withoutVariant = ({ name }) => name.split(' ')[0];
  const listedFiles = new Set([...chosen, ...suites.filter((suite) => leftOut.includes(withoutVariant(suite)))].flatMap((suite) => suite.files));
  const over = (name, own, minutesMax) => {
    const minutes = Math.ceil(predictMs(own, GATE_LANES) / MINUTE);
    return minutes > minutesMax ? [`${name}: ${minutes} of ${minutesMax} minutes`] : [];
  };
  const suitesOf = (part) => chosen.filter(({ gatePart }) => gatePart === part);
  const subjects = {
    'unknown-suite': [
      ...names.filter((name) => !suites.some((suite) => standsFor(name, suite))),
      ...leftOut.filter((name) => !suites.some((suite) => withoutVariant(suite) === name)),
    ],
    'listed-twice': [...names.filter((name, at) => names.indexOf(name) !== at), ...leftOut.filter((name) => chosen.map(withoutVariant).includes(name))],
    'not-listed': [
      ...files.filter((file) => file.endsWith('.test.ts') && !UNIT_TESTS.some((pattern) => pattern.test(file)) && !listedFiles.has(file)),
      // All journeys share one file.
      ...suites.filter((suite) => suite.part === 'journey' && ![...names, ...leftOut].includes(withoutVariant(suite))).map(({ name }) => name),
    ],
    'over-budget': [...Object.keys(gate).flatMap((part) => over(part, suitesOf(part), PART_MINUTES_MAX)), ...over('the gate', chosen, GATE_MINUTES_MAX)],
  };
  return Object.entries(subjects).flatMap(([code, own]) => own.map((subject) => ({ code, subject })));
};
