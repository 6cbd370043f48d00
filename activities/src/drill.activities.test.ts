import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import type { WriteProbeReading } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { MockActivityEnvironment } from '@temporalio/testing';
import { DrillActivitiesOnWatcher } from './drill.activities.js';

const CONTEXT = { clusterId: 'c', operationId: 'drill' } as StepContext;
const GAP = { from: '2027-01-01T00:00:00.000Z', to: '2027-01-01T00:00:00.400Z' };
const WRITING: WriteProbeReading = { operationId: 'drill', probeId: 'one', writes: 9, lastWriteAt: GAP.to, gaps: [GAP], longest: GAP };

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

/** @param readingAt what the watcher has stored at the activity's nth look */
const settle = async (
  readingAt: (look: number) => Partial<WriteProbeReading>,
  call: (drills: DrillActivitiesOnWatcher) => Promise<unknown>,
): Promise<unknown> => {
  let looks = 0;
  const watches = { kept: async () => [{ writeProbe: { ...WRITING, ...readingAt((looks += 1)) } }] };
  const drills = new DrillActivitiesOnWatcher({ held: async () => ({ name: 'shop' }) } as never, watches as never);
  const ended = new MockActivityEnvironment().run(() => call(drills)).catch((error: unknown) => error);
  await jest.advanceTimersByTimeAsync(60_000);
  return ended;
};
const progressing = (look: number): Partial<WriteProbeReading> => ({ lastWriteAt: String(look) });

it('measures once the probe is seen to write', async () => {
  expect(await settle(progressing, (drills) => drills.measureDrill(CONTEXT, 'one'))).toEqual({ durationMs: 400, gaps: [GAP] });
});

it.each<[string, (look: number) => Partial<WriteProbeReading>, string]>([
  ['is refused by the server', (look) => ({ ...progressing(look), problem: 'Connection refused.' }), 'Connection refused.'],
  ['has died with its worker', () => ({}), 'No worker is running the probe.'],
  ['is that of an earlier drill', (look) => ({ ...progressing(look), operationId: 'earlier' }), 'No worker is running the probe.'],
])('neither begins nor passes a drill whose probe %s', async (_, readingAt, cause) => {
  const problem = { code: 'probe-cannot-write', message: expect.stringContaining(cause) };
  expect(await settle(readingAt, (drills) => drills.awaitProbe(CONTEXT))).toMatchObject({ ...problem, final: true });
  expect(await settle(readingAt, (drills) => drills.measureDrill(CONTEXT, 'one'))).toEqual({ whyUnmeasured: expect.any(String), failsWith: problem });
});
