import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import { RenewalWatch } from './renewal-watch.js';

const cluster = { nodes: [], endpoint: { machineId: 'endpoint', address: '127.0.0.1', leasedNodeId: 'n1' } } as never;

/** A grantor that answers with these ages, and then with the last one. */
const watchOf = (ages: (number | undefined)[], readings: Record<string, object> = {}) =>
  new RenewalWatch({ look: async () => (ages.length > 1 ? ages.shift() : ages[0]) }, (id) => readings[id] as never);

it.each([
  ['a fresh lease', [100, 9_000], false],
  ['a grantor that does not answer', [undefined], false],
  ['an old lease', [1_500, 0], true],
  ['an overdue renewal that arrives', [1_400, 20], false],
  ['an overdue renewal that does not arrive', [1_400, 1_510], true],
])('judges whether the primary is quiet by %s', async (_, ages, isQuiet) => {
  expect(await watchOf(ages).isQuiet(cluster, 'n1')).toBe(isQuiet);
});

it('takes neither another node for quiet, nor the primary of a lost grantor', async () => {
  expect(await watchOf([9_000]).isQuiet(cluster, 'n2')).toBe(false);
  expect(await watchOf([9_000], { endpoint: { isSilent: true } }).isQuiet(cluster, 'n1')).toBe(false);
});

it('reports the first overdue renewal', async () => {
  const [ages, ending] = [[600, 640, 700, 0], new AbortController()];
  await watchOf(ages).run(
    () => cluster,
    () => ending.abort(),
    ending.signal,
  );
  expect(ages).toEqual([0]);
});

it('reports none for a primary that is known to be unreachable', async () => {
  const [ending, reported] = [new AbortController(), [] as boolean[]];
  const running = watchOf([9_000], { n1: { condition: 'unreachable' } }).run(
    () => cluster,
    () => reported.push(true),
    ending.signal,
  );
  await delay(50);
  ending.abort();
  await running;
  expect(reported).toEqual([]);
});

it('pauses between probes although every answer is almost overdue', async () => {
  const ages = [...Array<number>(10).fill(649), 700];
  const [ending, begunAt] = [new AbortController(), performance.now()];
  await watchOf(ages).run(
    () => cluster,
    () => ending.abort(),
    ending.signal,
  );
  expect(performance.now() - begunAt).toBeGreaterThan(180);
});

it.each([
  [[9_000, 9_000], true, false],
  [[9_000, 100], false, false],
  [[9_000, undefined], false, false],
  [[100, 20_000], false, true],
])('judges two grantors whose last grants are %j ms old: quiet %s, warning %s', async (ages, isQuiet, warns) => {
  const nodes = [{ id: 'n2' }, { id: 'n3', name: 'shop-3' }];
  const both = { nodes, endpoint: { machineId: 'n1', leasedNodeId: 'n1', grantorId: 'n2', secondGrantorId: 'n3' } } as never;
  const watch = watchOf([...ages]);
  expect(await watch.isQuiet(both, 'n1')).toBe(isQuiet);
  expect(nodes.map((node) => watch.problemOf(both, node as never) !== undefined)).toEqual([false, warns]);
});
