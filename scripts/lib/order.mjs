// The order of suites in `./holdfast test --all` and so in CI: the first tier, `ALWAYS`, the suites that guard the change, the rest in rotation.
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { GUARDS } from './guards.mjs';
import { root } from './run-limited.mjs';
import { TIERS } from './suites.mjs';

/** How far the rotation moves with each turn, in expected time of suites. It is less than one run of CI covers. */
export const TURN_MS = 30 * 60_000;

/** Every run has them, but `./holdfast test` does not: one is too long, and the other needs Go. */
const ALWAYS = ['machines/soak.ssh postgresql', 'contract/terraform-provider'];

/** Reports whether a name of the table stands for the suite. */
export const standsFor = (name, suite) => {
  const text = name.replaceAll('.', '\\.').replaceAll('*', '.*');
  return new RegExp(`^${text}(?: |$)`).test(suite.name);
};

/** Reports whether a key of the table covers the path: as its prefix or, with a leading `*`, anywhere in it. */
export const covers = (key, path) => (key.startsWith('*') ? path.includes(key.slice(1)) : path.startsWith(key));

/** Returns the keys of a path's rows: its longest prefix, and each subject in it. */
export const rowsOf = (path, guards = GUARDS) => {
  const keys = Object.keys(guards).filter((key) => covers(key, path));
  const prefixes = keys.filter((key) => !key.startsWith('*')).sort((one, other) => other.length - one.length);
  return prefixes.length === 0 ? [] : [prefixes[0], ...keys.filter((key) => key.startsWith('*'))];
};

/**
 * Orders suites that have `expectedMs`, and gives each its `reason`: `first`, `always`, `changed` or `rotation`.
 * @param {{ paths?: string[], turn?: number }} change `turn` grows by one with each commit
 */
export const inOrder = (suites, { paths = [], turn = 0 } = {}) => {
  // The whole tier always runs, so start with the suites that need the most lanes, then the longest.
  const first = suites.filter(({ tier }) => tier === 'first').sort((one, other) => other.lanes - one.lanes || other.expectedMs - one.expectedMs);
  const always = suites.filter(({ name }) => ALWAYS.includes(name));
  const rest = inRotation(
    suites.filter((suite) => suite.tier !== 'first' && !always.includes(suite)),
    turn,
  );
  const changed = guarding(
    rest.filter(({ isCells }) => !isCells),
    paths,
  );
  const reasons = { first, always, changed, rotation: rest.filter((suite) => !changed.includes(suite)) };
  return Object.entries(reasons).flatMap(([reason, own]) => own.map((suite) => ({ ...suite, reason })));
};

/** One group of chaos cells, the other suites from the turn's place in a fixed ring, then the other cells: all of them take days. */
const inRotation = (suites, turn) => {
  const ring = suites
    .map((suite) => ({ suite, key: createHash('sha1').update(suite.name).digest('hex') }))
    .sort((one, other) => (one.key < other.key ? -1 : 1));
  const [cells, files] = [true, false].map((wanted) => ring.map(({ suite }) => suite).filter(({ isCells = false }) => isCells === wanted));
  let skippedMs = (turn * TURN_MS) % files.reduce((sum, { expectedMs }) => sum + expectedMs, 0);
  const start = files.findIndex(({ expectedMs }) => (skippedMs -= expectedMs) < 0);
  const turned = startingAt(cells, turn % cells.length);
  return [...turned.slice(0, 1), ...startingAt(files, start), ...turned.slice(1)];
};

const startingAt = (ring, at) => [...ring.slice(at), ...ring.slice(0, at)];

/** A large change does not fit into one run. So each changed row gets its first suite before any gets its second, the shortest first. */
const guarding = (suites, paths) => {
  const rows = new Set(paths.filter((path) => !path.endsWith('.test.ts') && !path.includes('.generated.')).flatMap((path) => rowsOf(path)));
  const lists = [...rows].map((row) => suitesOfRow(GUARDS[row], suites));
  lists.push(...changedTests(suites, paths));
  const ranked = lists.flatMap((list) => list.map((suite, rank) => ({ suite, rank })));
  ranked.sort((one, other) => one.rank - other.rank || one.suite.expectedMs - other.suite.expectedMs);
  return [...new Set(ranked.map(({ suite }) => suite))];
};

/** The first variant of each name in the row's order, then the second of each, and so on. Further variants take turns with the rotation. */
const suitesOfRow = (names, suites) => {
  const variants = names.map((name) => byTier(suites.filter((suite) => standsFor(name, suite))));
  const ranked = variants.flatMap((list) => list.map((suite, rank) => ({ suite, rank })));
  return [...new Set(ranked.sort((one, other) => one.rank - other.rank).map(({ suite }) => suite))];
};

const byTier = (suites) => suites.toSorted((one, other) => TIERS.indexOf(one.tier) - TIERS.indexOf(other.tier));

/** For each changed file of the tests, the suites that load it. Files of test/support count for none: nearly every suite loads them. */
const changedTests = (suites, paths) => {
  const changed = paths.filter((path) => path.startsWith('test/') && !path.startsWith('test/support/'));
  if (changed.length === 0) return [];
  const loaded = new Map(suites.map((suite) => [suite, filesLoadedBy(suite.files)]));
  return changed.map((path) => byTier(suites.filter((suite) => loaded.get(suite).has(path))));
};

const filesLoadedBy = (files) => {
  const found = new Set(files);
  for (const file of found) {
    if (!existsSync(join(root, file))) continue;
    for (const [, name] of readFileSync(join(root, file), 'utf8').matchAll(/from '(\.\/[^']+)\.js'/g)) found.add(join(dirname(file), `${name}.ts`));
  }
  return found;
};
