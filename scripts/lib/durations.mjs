// How long a suite is expected to take.
import { existsSync, readFileSync } from 'node:fs';

/** In seconds, for machines that have measured nothing yet. */
export const COMMITTED = 'test/durations.json';
/** High, so that a suite of unknown length gets a generous time limit. */
const GUESS_MS = 10 * 60_000;
const OTHER_VARIANT_FACTOR = 1.5;

export const readJson = (file) => (existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {});

/** Adds `expectedMs` to a suite: its own duration, else by its slowest other variant, else a guess. */
export const withDuration = (suite, seconds) => {
  if (suite.name in seconds) return { ...suite, expectedMs: seconds[suite.name] * 1000 };
  if (suite.expectedMs !== undefined) return suite;
  const fileOf = (name) => name.split(' ')[0];
  const others = Object.entries(seconds).flatMap(([name, took]) => (fileOf(name) === fileOf(suite.name) ? [took * 1000] : []));
  return { ...suite, expectedMs: others.length > 0 ? Math.max(...others) * OTHER_VARIANT_FACTOR : GUESS_MS };
};
