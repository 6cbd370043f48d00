import { expect, it } from '@jest/globals';
import { begun, endData, journalOf } from './fakes/fake-world.js';
import { Harness, runWithoutTemporal } from './harness.js';
import { requestFor } from './scenes.js';

const harness = new Harness();
const [PAST, FUTURE] = ['2026-01-01T00:00:00.000Z', '2126-01-01T00:00:00.000Z'];

const scheduled = (kind: string, windowEndsAt: string): ReturnType<typeof requestFor> => {
  const request = requestFor(kind);
  return { ...request, input: { ...request.input, windowEndsAt } };
};

it.each([
  ['stop-cluster', []],
  ['clone-cluster', ['reserve-nodes']],
])(
  '%s begins no step after its window, in Temporal or without it',
  async (kind, undone) => {
    const request = scheduled(kind, PAST);
    for (const world of [await harness.run(request), await runWithoutTemporal(request, [], () => undefined)]) {
      expect([world.end?.type, begun(world), endData(world)]).toMatchObject(['OperationFailed', [], { problem: { code: 'window-closed' }, undone }]);
    }
  },
  120_000,
);

it('an operation that began in its window is resumed after it', async () => {
  const first = await harness.run(scheduled('stop-cluster', FUTURE));
  const resume = { direction: 'forward', journal: journalOf(first.log), cause: 'A test.' } as const;
  const resumed = await harness.run(scheduled('stop-cluster', PAST), { written: first.log, resume });
  expect([first.end?.type, resumed.end?.type]).toEqual(['OperationSucceeded', 'OperationSucceeded']);
}, 120_000);
