import { describe, expect, it } from '@jest/globals';
import { differences, namedBy } from './differences.js';
import { surprises } from './expected-failures.js';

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

describe('an expected failure', () => {
  const expected = [{ id: 'pool-lost', journeys: [], chapters: [], findings: /^pool:/ }];

  it('hides only its own findings', () => {
    expect(surprises(['pool: gone', 'window: gone'], expected)).toEqual(['window: gone']);
  });

  it('fails once it passes', () => {
    expect(surprises([], expected)).toEqual([expect.stringContaining('pool-lost')]);
  });
});
