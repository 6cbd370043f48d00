import { expect, it } from '@jest/globals';
import { WATCHER } from '../alert/alerts.decide.js';
import { FAILOVER, type ExistingCluster } from '../cluster/cluster.state.js';
import type { RecordedFact } from '../kernel/fact.js';
import { NOW, SOUND } from '../what-if/what-if.test-support.js';
import { isAtFailoverLimit, whyNoSuccessor } from './succession.js';

const [primary, ...replicas] = SOUND.nodes;

it.each([
  [{ answering: 0, fit: 0, silent: [] }, false, /^no-replica-answers No node is a replica/],
  [{ answering: 0, fit: 0, silent: replicas }, true, /^no-replica-answers None of/],
  [{ answering: 1, fit: 0, silent: [] }, false, /^data-at-risk Every reachable replica/],
  [{ answering: 1, fit: 1, silent: replicas.slice(1) }, false, /^data-at-risk The last commits/],
  [{ answering: 1, fit: 1, silent: replicas.slice(1) }, true, /^undefined/],
  [{ answering: 2, fit: 2, silent: [] }, false, /^undefined/],
])('decides on a successor among such replicas (%#)', (found, allowsDataLoss, expected) => {
  const why = whyNoSuccessor(SOUND, primary!, found, allowsDataLoss);
  expect(`${why?.code} ${why?.detail}`).toMatch(expected);
});

it.each<[string, [actor: string, minutesAgo: number][], string | undefined, boolean]>([
  [
    'two of the watcher',
    [
      [WATCHER, 50],
      [WATCHER, 5],
    ],
    undefined,
    true,
  ],
  ['one', [[WATCHER, 5]], undefined, false],
  [
    'one that is older',
    [
      [WATCHER, 70],
      [WATCHER, 5],
    ],
    undefined,
    false,
  ],
  [
    'one of a user',
    [
      ['token:admin', 50],
      [WATCHER, 5],
    ],
    undefined,
    false,
  ],
  [
    'one from before they were switched on',
    [
      [WATCHER, 50],
      [WATCHER, 5],
    ],
    '0',
    false,
  ],
])('counts failovers against a limit of two: %s', async (_, failovers, autoFailoverSince, expected) => {
  const operations = Object.fromEntries(failovers.map((__, id) => [id, { id: String(id), kind: FAILOVER, outcome: 'succeeded' }]));
  const factOf = ([actor, minutesAgo]: [string, number]) => ({ meta: { actor }, at: new Date(NOW.getTime() - minutesAgo * 60_000).toISOString() });
  const store = { now: async () => NOW, readOperationBounds: async (id: string) => [factOf(failovers[Number(id)]!) as RecordedFact] };
  expect(await isAtFailoverLimit(store, { ...SOUND, operations, autoFailoverSince, failoversPerHour: 2 } as unknown as ExistingCluster)).toBe(expected);
});
