// The defaults in docs/reference/configuration.md are those of the code.
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readConfiguration, type Configuration } from '@holdfast/infra/configuration';
import { expect, it } from '@jest/globals';
import { repository } from './repository-files.js';

/** Neither folder needs to exist: reading the configuration creates nothing. */
const CHECKOUT = join(tmpdir(), 'holdfast-documented-checkout');
const HOME = join(tmpdir(), 'holdfast-documented-home');
const read = (env: NodeJS.ProcessEnv): Configuration => readConfiguration({ HOLDFAST_HOME: HOME, ...env }, CHECKOUT);

/** Their defaults contain code, but describe a search or depend on the system. */
const NOT_LITERAL = ['HOLDFAST_HOME', 'HOLDFAST_CONDA', 'HOLDFAST_KEYDB', 'HOLDFAST_CONFIG_DIR', 'HOLDFAST_MONITORING_ADDRESS'];

interface Default {
  readonly name: string;
  readonly text: string;
  /** Other variables that must be set for this default to apply. */
  readonly given: NodeJS.ProcessEnv;
}

/** Each variable whose default contains code. A row with several variables lists their defaults in the same order. */
const defaults = readFileSync(join(repository, 'docs/reference/configuration.md'), 'utf8')
  .split('\n')
  .filter((line) => line.startsWith('| `'))
  .flatMap((line): Default[] => {
    const [, variables = '', cell = ''] = line.split('|').map((text) => text.trim());
    const names = variables.replaceAll('`', '').split(', ');
    const texts = names.length > 1 ? cell.split(', ') : [cell];
    return names.map((name, at) => ({ name, text: texts[at] ?? cell, given: {} }));
  })
  .filter(({ name, text }) => text.includes('`') && !NOT_LITERAL.includes(name))
  .flatMap((found): Default[] => {
    const [, usual = '', otherwise = '', condition] = /^(.+); (.+) if `(\w+)` is set$/.exec(found.text) ?? [];
    if (condition === undefined) return [found];
    return [
      { ...found, text: usual },
      { ...found, text: otherwise, given: { [condition]: '127.0.0.1:7233' } },
    ];
  });

const valueOf = ({ name, text }: Default): string => {
  const [, literal, place] = /^`([^`]+)`(?: in the (home|default home))?$/.exec(text) ?? [];
  if (literal === undefined) throw new Error(`The default of ${name} is not a literal: ${text}. Write it as one, or add the variable to NOT_LITERAL.`);
  if (place === undefined) return literal.replace('$HOLDFAST_HOME', HOME);
  return join(place === 'home' ? HOME : readConfiguration({}, CHECKOUT).home, literal);
};

/** A valid value that differs from this one. */
const otherThan = (value: string): string => {
  if (/^\d+$/.test(value)) return String(Number(value) - 1);
  if (value.includes(',')) return 'none';
  return { yes: 'no', no: 'yes', operations: 'alerts' }[value] ?? `${value}2`;
};

it('the table of variables is found', () => {
  expect(defaults.map(({ name }) => name)).toEqual(expect.arrayContaining(['HOLDFAST_API_PORT', 'HOLDFAST_MACHINES', 'TEMPORAL_NAMESPACE']));
});

it.each(defaults.map((found) => [found.name, found.text, found] as const))('%s is %s unless it is set', (name, _, found) => {
  const value = valueOf(found);
  const unset = read(found.given);
  expect(read({ ...found.given, [name]: value })).toEqual(unset);
  // A variable that the configuration ignores would pass with any default.
  expect(read({ ...found.given, [name]: otherThan(value) })).not.toEqual(unset);
});
