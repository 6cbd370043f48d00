import { setImmediate as settle } from 'node:timers/promises';
import { MachineUnreachable } from '@holdfast/domain';
import { expect, it } from '@jest/globals';
import { existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { PoolWatch, type PoolWatchParts } from './pool-watch.js';

it.each<[string, (string | Error | undefined)[], object, boolean]>([
  ['fails twice', ['down', new Error('No perl.')], {}, true],
  ['fails once', [undefined, 'down'], {}, false],
  ['has recovered', ['down', 'down', undefined], {}, false],
  ['is on a lost machine', ['down', new MachineUnreachable('Lost.')], {}, false],
  ['may be paused by an operation', ['down', 'down'], { busyWith: { kind: 'promote-node' } }, false],
])('judges a pool that %s', async (_, answers, changes, isReported) => {
  const cluster = { ...existing(...servingCluster()), provider: 'local', endpoint: { machineId: 'm' }, busyWith: undefined, pool: { port: 6432 }, ...changes };
  let round = 0;
  const whyNotServing = async () => {
    const answer = answers[round];
    if (answer instanceof Error) throw answer;
    return answer;
  };
  const parts = { providers: { local: { get: async () => ({}) } }, poolProbe: { whyNotServing } };
  const watch = new PoolWatch(parts as unknown as PoolWatchParts, () => round * 60_000);
  for (; round < answers.length; round += 1) await settle(watch.review(cluster, { role: 'primary' }));
  expect(watch.review(cluster, { role: 'primary' })).toEqual(isReported ? expect.stringContaining('enable-pool') : undefined);
});
