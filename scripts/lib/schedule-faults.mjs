// Finds what would keep a test out of CI.
import { ENGINE_BUDGET_MS, peersEngineOf } from './engine-budget.mjs';
import { GUARDS } from './guards.mjs';
import { covers, inOrder, rowsOf, standsFor, TURN_MS } from './order.mjs';
import { predictRun } from './run-suites.mjs';
import { suitesWithAllServers } from './suites.mjs';

/** What `.ci/run` leaves to the suites on a new machine. */
export const CI = { lanes: 2, limitMs: 52 * 60_000 };
/** Each lap of the rotation begins at other places. */
const LAPS = 3;
const SOURCE = /^(?:domain|workflows|activities|infra|engines|client|services)\//;
/** The suite `unit` has no list of files: jest finds these. */
const UNIT_TEST =
  /^(?:(?:domain|workflows|activities|infra|engines|client|services)\/(?!.*\.int\.test)|test\/[^/]+$|test\/(?:chaos|support|bench|soak|tidy)\/(?!.*\.chaos\.)[^/]+$)/;

/**
 * Returns a sentence for each fault of the schedule.
 * @param {{ suites: object[], files: string[], guards?: Record<string, string[]> }} project suites with `expectedMs`; all files of the repository
 */
export const scheduleFaults = ({ suites, files, guards = GUARDS }) => {
  const inSuites = new Set([...suites, ...suitesWithAllServers()].flatMap((suite) => suite.files));
  const withoutSuite = files.filter((file) => file.endsWith('.test.ts') && !UNIT_TEST.test(file) && !inSuites.has(file));
  const withoutRow = files.filter((file) => SOURCE.test(file) && file.includes('/src/') && rowsOf(file, guards).length === 0);
  const emptyRows = Object.keys(guards).filter((prefix) => !files.some((file) => covers(prefix, file)));
  const names = [...new Set(Object.values(guards).flat())];
  const unknownNames = names.filter((name) => !suites.some((suite) => standsFor(name, suite)));
  const inNoRow = suites.filter((suite) => suite.tier !== 'first' && !suite.isCells && !names.some((name) => standsFor(name, suite)));
  const overBudget = suites.filter((suite) => peersEngineOf(suite) !== undefined && suite.expectedMs > ENGINE_BUDGET_MS);
  const unchosen = [...neverChosen(suites.filter((suite) => peersEngineOf(suite) === undefined)), ...overBudget];
  return [
    ...withoutSuite.map((file) => `${file} is in no suite, so it never runs. Name and place it as scripts/lib/suites.mjs expects.`),
    ...unchosen.map(({ name, expectedMs }) => `CI never chooses ${name}, which takes ${Math.ceil(expectedMs / 60_000)} minutes. Split it.`),
    ...inNoRow.map(({ name }) => `No change makes CI choose ${name}. Add it to a row of scripts/lib/guards.mjs.`),
    ...withoutRow.map((file) => `No suite guards ${file}. Add a row to scripts/lib/guards.mjs.`),
    ...emptyRows.map((prefix) => `scripts/lib/guards.mjs has a row for ${prefix}, which covers no file.`),
    ...unknownNames.map((name) => `scripts/lib/guards.mjs names ${name}, which is no suite.`),
  ];
};

/** Plays the rotation turn by turn. A group of cells leads the rotation in its turn, so it needs only to fit after the first tier. */
const neverChosen = (suites) => {
  const [cells, files] = [suites.filter(({ isCells }) => isCells), suites.filter(({ isCells }) => !isCells)];
  const first = inOrder(files).filter(({ tier }) => tier === 'first');
  const turns = (LAPS * files.reduce((sum, { expectedMs }) => sum + expectedMs, 0)) / TURN_MS;
  const chosen = new Set();
  for (let turn = 0; turn <= turns; turn += 1) {
    const leading = cells.slice(turn, turn + 1);
    for (const { name } of predictRun(inOrder([...files, ...leading], { turn }), CI)) chosen.add(name);
  }
  return [...files.filter(({ name }) => !chosen.has(name)), ...cells.filter((group) => predictRun([...first, group], CI).length === first.length)];
};
