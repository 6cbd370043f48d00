import { describe, expect, it } from '@jest/globals';
import { differences, namedBy } from './differences.js';
import { surprises } from './expected-failures.js';
import { notReplaced } from './secrets/replacement.js';

describe('two inventories', () => {
  it('differ in what was added, removed or changed', () => {
    expect(differences({ a: '1', b: '1', c: '1' }, { a: '1', b: '2', d: '1' })).toEqual(['b: 1 -> 2', 'c: 1 -> (absent)', 'd: (absent) -> 1']);
  });

  it('may differ only in what the plan names', () => {
    const plan = { steps: [{ title: 'Close the pool.' }], warnings: [], dataAtRisk: 'Nothing.' };
    const named = namedBy(plan, [
      [/^pool$/, /pool/],
      [/^window$/, /window/],
    ]);
    expect(differences({ pool: 'on', window: 'on' }, {}, named)).toEqual(['window: on -> (absent)']);
  });
});

it('names a secret that is unknown, that has kept its value, or that is excused although a command replaces it', () => {
  const [before, after] = [new Date(0).toISOString(), new Date(2).toISOString()];
  const listed = [
    ...[{ name: 'cluster/c/known', since: after }, { name: 'backup/c/key' }],
    ...[{ name: 'cluster/c/future', since: after }, { name: 'cluster/d/known' }, { name: 'database-password', replaceWith: 'a command' }],
  ].map((secret) => ({ owner: '', keptIn: '', opens: '', since: before, ...secret }));
  const names = notReplaced(listed, [{ names: /^cluster\/known$/ }], 1).map((line) => line.split(' ')[0]);
  expect(names).toEqual(['cluster/c/future', 'cluster/d/known', 'database-password']);
});

describe('an expected failure', () => {
  const expected = [{ id: 'pool-lost', journeys: [], chapters: [], findings: /^pool:/ }];

  it('hides only its own findings', () => {
    expect(surprises(['pool: gone', 'window: gone'], expected)).toEqual(['window: gone']);
  });

  it('fails once it passes', () => {
    expect(surprises([], expected)).toEqual([expect.stringContaining('pool-lost')]);
  });
});
