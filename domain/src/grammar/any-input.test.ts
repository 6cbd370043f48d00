// No grammar throws or hangs, whatever it is given. HOLDFAST_TEST_SEED gives other examples.
import { ENGINES } from '@holdfast/engines/specs';
import * as fc from 'fast-check';
import * as grammar from './index.js';

const LOCAL: grammar.TimeContext = { nowMs: 1_798_270_818_000, direction: 'past', offsetAt: () => 60 };

const READERS: Readonly<Record<string, (text: string) => grammar.Reading<unknown>>> = {
  time: (text) => grammar.readTime(text, LOCAL),
  'time of day': grammar.readTimeOfDay,
  duration: grammar.readDuration,
  size: grammar.readSize,
  number: grammar.readNumber,
  host: grammar.readHostAndPort,
  'connection URL': grammar.readConnectionUrl,
  'S3 location': grammar.readS3Location,
  'text file': (text) => grammar.mapReading(grammar.readTextFile(new TextEncoder().encode(text)), grammar.secretOf),
  list: (text) => ({ value: grammar.splitLists([text]) }),
  name: (text) => ({
    value: [grammar.cleanEngine(ENGINES, text), grammar.cleanPlan(text), grammar.cleanVersion(ENGINES, 'mysql', text), grammar.mayHoldPassword(text)],
  }),
  'JSON depth': (text) => ({ value: grammar.isNestedTooDeeply(text) }),
};

/** Pieces of valid values, since random characters rarely get past a grammar's first rule. */
const PIECES = [
  ...'0 1 12 31 99 2026 9999 0000 2026-12-26 07:40 24:00 e9 T Z am Dec Sat ago in now h m d MiB P constructor __proto__'.split(' '),
  ...'postgres:// redis:// https:// s3:// s3. .amazonaws.com host sslmode= %40 %ff'.split(' '),
  ...' \n\r\0\ufeff\ud800-+:.,/@?&=%[]{"\\',
  '-----BEGIN ',
];
const texts = fc.oneof({ weight: 5, arbitrary: fc.string({ unit: fc.constantFrom(...PIECES) }) }, fc.string({ unit: 'binary' }));

describe.each(Object.entries(READERS))('the grammar of a %s', (_, read) => {
  it('gives a value or a sentence', async () => {
    await fc.assert(
      fc.property(texts, (text) => {
        const { value, problem } = read(text);
        return problem === undefined ? value !== undefined && !Number.isNaN(value) : /\.$/.test(problem) && !/undefined|NaN/.test(problem);
      }),
      { numRuns: 2_000 },
    );
  });

  // Quadratic work on a megabyte would take hours.
  it('ends on long input', () => {
    for (const piece of ['1', ' ', '\n', '1h', ':', 'a.', '"', '://']) {
      for (const length of [95, 1_980, 1_000_000]) expect(read(`${piece.repeat(length / piece.length)}!`)).toBeDefined();
      expect(read(`postgres://${piece.repeat(1_980 / piece.length)}\n!`)).toBeDefined();
    }
  });
});

it('a time that was read is clean: reading it again changes nothing', async () => {
  await fc.assert(
    fc.property(texts, (text) => {
      const { value } = grammar.readTime(text, LOCAL);
      return value === undefined || grammar.readTime(value, LOCAL).value === value;
    }),
    { numRuns: 2_000 },
  );
});
