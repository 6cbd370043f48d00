import { wordsOf, type Reading } from './reading.js';

export const SECOND_MS = 1_000;
export const MINUTE_MS = 60 * SECOND_MS;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;

/** A comma is a decimal sign only before one or two digits: `1,500` could also be fifteen hundred. */
const NUMBER = String.raw`(?:\d+(?:\.\d*|,\d{1,2}(?!\d))?|\.\d+)(?:e[+-]?\d+)?`;
const BARE_NUMBER = new RegExp(`^${NUMBER}$`);
const GROUPED = { pattern: /\d,\d{3}/, problem: 'The comma could separate thousands or decimals. Leave it out, or write a decimal point.' };

const numberOf = (text: string): number => Number(text.replace(',', '.'));

const rounded = (value: number): Reading<number> =>
  Number.isSafeInteger(Math.round(value)) ? { value: Math.round(value) } : { problem: 'The value is too large.' };

/** Reads a decimal number, such as `3`, `-1` or `0.5`. */
export const readNumber = (text: string): Reading<number> => {
  const words = wordsOf(text);
  if (GROUPED.pattern.test(words)) return { problem: GROUPED.problem };
  return BARE_NUMBER.test(words.replace(/^[+-]/, '')) && Number.isFinite(numberOf(words)) ? { value: numberOf(words) } : { problem: 'Expected a number.' };
};

const UNITS_MS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    'ms msec msecs millisecond milliseconds': 1,
    's sec secs second seconds': SECOND_MS,
    'm min mins minute minutes': MINUTE_MS,
    'h hr hrs hour hours': HOUR_MS,
    'd day days': DAY_MS,
    'w wk wks week weeks': 7 * DAY_MS,
    'y yr yrs year years': 365 * DAY_MS,
  }).flatMap(([names, ms]) => names.split(' ').map((name): [string, number] => [name, ms])),
);

const PERIODS_MS: ReadonlyMap<string, number> = new Map([
  ['hourly', HOUR_MS],
  ['daily', DAY_MS],
  ['weekly', 7 * DAY_MS],
]);

const DURATION_PART = new RegExp(`(${NUMBER}) ?([a-z]+),? ?(?:and )?`, 'gy');
/** An `m` in the place of months: `1y6m`, `1m15d`. */
const M_AS_MONTH = /\d ?y[a-z]*,? ?[\d.]+ ?m$|\d ?m,? ?[\d.]+ ?[dw]/;
const NOT_A_DURATION = 'Expected a duration such as 90s, 10m, 1h30m or 7d.';

/**
 * Reads a duration as milliseconds: `90s`, `1h30m`, `10 minutes`, `daily`, `01:30:00`, `PT1H30M`.
 * @param bareMs the unit of a number without one. If absent, only 0 needs no unit.
 */
export const readDuration = (text: string, bareMs?: number): Reading<number> => {
  const words = wordsOf(text);
  const period = PERIODS_MS.get(words);
  if (period !== undefined) return { value: period };
  if (GROUPED.pattern.test(words)) return { problem: GROUPED.problem };
  if (BARE_NUMBER.test(words)) {
    if (bareMs === undefined && numberOf(words) !== 0) return { problem: `${words} has no unit. Write ${words}s, ${words}m, ${words}h or ${words}d.` };
    return rounded(numberOf(words) * (bareMs ?? 0));
  }
  if (/^\d+:\d\d$/.test(words)) return { problem: `${words} could be hours and minutes, or minutes and seconds. Write units, as in 1h30m.` };
  if (/month|\d ?mos?$|^p[^t]*m/.test(words)) return { problem: 'Months differ in length. Write days, such as 30d.' };
  if (words !== '' && /^[\d.]+ ?M$/.test(text.trim())) return { problem: 'M could be minutes or months. Write m for minutes, or days such as 30d.' };
  if (M_AS_MONTH.test(words)) return { problem: 'Here m could be minutes or months. Write min, or days such as 30d.' };
  return sumOf(
    words
      .replace(/(?<=^| )(\d+):([0-5]\d):([0-5]\d)$/, '$1h$2m$3s')
      .replace(/^p([\d.ywd]*)t?/, '$1')
      .replace(/^an? /, '1 '),
  );
};

const sumOf = (words: string): Reading<number> => {
  const parts = [...words.matchAll(DURATION_PART)];
  const ms = parts.reduce((sum, [, amount = '', unit = '']) => sum + numberOf(amount) * (UNITS_MS.get(unit) ?? NaN), 0);
  const isWhole = parts.length > 0 && parts.map(([part]) => part).join('') === words;
  return isWhole && !Number.isNaN(ms) ? rounded(ms) : { problem: NOT_A_DURATION };
};

/** Writes a duration exactly, so that `readDuration` reads it back: `1h30m`. */
export const writeDuration = (ms: number): string => {
  let rest = ms;
  const parts = Object.entries({ d: DAY_MS, h: HOUR_MS, m: MINUTE_MS, s: SECOND_MS, ms: 1 }).map(([unit, size]) => {
    const count = Math.floor(rest / size);
    rest %= size;
    return count === 0 ? '' : `${count}${unit}`;
  });
  return parts.join('') || '0';
};

const SIZE = new RegExp(`^(${NUMBER}) ?(?:([kmgt])(?:i?b?|(?:ilo|ega|iga|era|ibi|ebi)bytes?)|(b|bytes?))?$`);

/**
 * Reads a size as bytes: `16MB`, `16 MiB`, `1.5G`. Every unit is a power of 1024, as in the settings of PostgreSQL and MySQL.
 * @param bareBytes the unit of a number without one
 */
export const readSize = (text: string, bareBytes = 1): Reading<number> => {
  const words = wordsOf(text);
  if (GROUPED.pattern.test(words)) return { problem: GROUPED.problem };
  const [, amount, prefix, inBytes] = SIZE.exec(words) ?? [];
  if (amount === undefined) return { problem: 'Expected a number of bytes, or a size such as 64MiB or 1.5GB.' };
  if (prefix !== undefined) return rounded(numberOf(amount) * 1024 ** ('kmgt'.indexOf(prefix) + 1));
  return rounded(numberOf(amount) * (inBytes === undefined ? bareBytes : 1));
};
