import { describe, expect, it } from '@jest/globals';
import { readOptions } from './options.js';

describe('the options of a soak test', () => {
  it('limit it by time unless rounds are named', () => {
    expect(readOptions([])).toEqual({
      engine: 'postgresql',
      layout: 'shared',
      addressOn: 'primary',
      seed: expect.any(Number),
      minutes: 20,
      rounds: [1, Infinity],
      load: 0,
    });
    expect(readOptions(['--seed', '0', '--rounds', '3-5'])).toMatchObject({ seed: 0, minutes: Infinity, rounds: [3, 5] });
    expect(readOptions(['--rounds', '4', '--load', '30'])).toMatchObject({ rounds: [4, 4], load: 30 });
  });

  it.each([
    '--engine=oracle',
    '--layout=x',
    '--address-on=x',
    '--minutes=0',
    '--seed=x',
    '--rounds=5-3',
    '--rounds=0',
    '--rounds=1-2-3',
    '--load=-1',
    '--sed=1',
  ])('refuse %s', (argument) => {
    expect(() => readOptions([argument])).toThrow(argument.split('=')[0]);
  });
});
