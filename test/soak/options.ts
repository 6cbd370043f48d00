import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { LAYOUTS } from './schedule.js';
import type { SoakOptions } from './soak.js';

const ENGINES = ['postgresql', 'mariadb', 'valkey'];

export const USAGE = `./holdfast test soak [options]
  Random faults on three servers over SSH, under clients whose history is checked. Needs root and Docker. See docs/contributing/testing.md.
  --engine NAME      ${ENGINES.join(', ')}; default: postgresql
  --layout NAME      shared (default): Holdfast runs on the same three servers; apart: on this computer
  --address-on ROLE  primary (default) or replica
  --minutes N        no round begins after this time; default: 20
  --seed N           gives the same faults again; default: random
  --rounds N[-M]     runs only these rounds of the seed
  --load N           keeps N threads busy meanwhile, such as 30`;

const wholeNumber = (option: string, text: string, least: number): number => {
  if (!/^\d{1,15}$/.test(text) || Number(text) < least) throw new Error(`--${option} needs a whole number from ${least}, not "${text}".`);
  return Number(text);
};

/** The first choice is the default. */
const oneOf = <T extends string>(option: string, text: string | undefined, choices: readonly T[]): T => {
  const found = choices.find((choice) => text === undefined || choice === text);
  if (found === undefined) throw new Error(`--${option} must be one of ${choices.join(', ')}, not "${text}".`);
  return found;
};

const roundsIn = (text: string): SoakOptions['rounds'] => {
  const [first = '', ...rest] = text.split('-');
  const from = wholeNumber('rounds', first, 1);
  return [from, rest.length === 0 ? from : wholeNumber('rounds', rest.join('-'), from)];
};

/** Returns undefined for `--help`. Throws for bad input. */
export const readOptions = (args: readonly string[]): SoakOptions | undefined => {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  const options = {
    engine: text,
    layout: text,
    'address-on': text,
    minutes: text,
    seed: text,
    rounds: text,
    load: text,
    yes: flag,
    help: { ...flag, short: 'h' },
  } as const;
  const { engine, layout, 'address-on': addressOn, minutes, seed, rounds, load = '0', help } = parseArgs({ args: [...args], options }).values;
  if (help === true) return undefined;
  const usualMinutes = rounds === undefined ? 20 : Infinity;
  return {
    engine: oneOf('engine', engine, ENGINES),
    layout: oneOf('layout', layout, LAYOUTS),
    addressOn: oneOf('address-on', addressOn, ['primary', 'replica']),
    seed: seed === undefined ? randomInt(1_000_000) : wholeNumber('seed', seed, 0),
    minutes: minutes === undefined ? usualMinutes : wholeNumber('minutes', minutes, 1),
    rounds: rounds === undefined ? [1, Infinity] : roundsIn(rounds),
    load: wholeNumber('load', load, 0),
  };
};
