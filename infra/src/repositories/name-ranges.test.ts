import { expect, it } from '@jest/globals';
import * as fc from 'fast-check';
import { patternOf, rangeOf, skippedBy } from './name-ranges.js';

const name = fc.string({ unit: fc.constantFrom('0', '1', '9', 'A', 'a', 'z', '.', '-', '_', '/'), maxLength: 4 }).map((rest) => `l${rest}`);

it('the pattern of skipped ranges matches no name outside them', async () => {
  const property = fc.property(fc.array(fc.record({ from: name, to: name })), fc.option(name, { nil: undefined }), fc.array(name), (skip, after, names) => {
    const ranges = skippedBy({ skip: skip.slice(0, 3), after });
    const pattern = new RegExp(patternOf(ranges));
    expect([...names, ...ranges.map(({ to }) => to)].filter((each) => pattern.test(each) && rangeOf(each, ranges) === undefined)).toEqual([]);
  });
  await fc.assert(property, { numRuns: 1000 });
});

it('the pattern leaves only the edges of a run', () => {
  const names = Array.from({ length: 20_000 }, (_, at) => `log/binlog-0000000000000-${1_798_761_600_000 + at * 997}-${at}-${at + 1}`);
  const pattern = new RegExp(patternOf([{ from: String(names[10]), to: String(names[19_990]) }]));
  expect(names.filter((each) => !pattern.test(each))).toEqual([...names.slice(0, 11), ...names.slice(19_990)]);
});

it("the pattern has nothing for a shell, whatever a repository's names are", () => {
  expect(patternOf(skippedBy({ skip: [{ from: 'm"`a`', to: 'm\\z' }], after: "log/'$(a)\n1" }))).toMatch(/^\^\([\w./|[\]-]+\)$/);
});
