import { describe, expect, it } from '@jest/globals';
import { SEARCH_ATTRIBUTES } from '@holdfast/workflows/contracts';
import { eventually } from '../support/api-client.js';
import { faltering, hanging, nthOf } from './fakes/behaviours.js';
import { Harness, type Started } from './harness.js';
import { requestFor, withDeadline } from './scenes.js';
import { callsOf } from './fakes/fake-world.js';

const TIMEOUT_MS = 120_000;
const request = requestFor('add-node');
const { plan } = request.input;
const harness = new Harness();

describe('Temporal’s web UI', () => {
  /** They are stored with the workflow task, a moment after the fact. */
  const indexed = (started: Started, wanted: Record<string, readonly unknown[]>): Promise<true> =>
    eventually(`search attributes ${JSON.stringify(wanted)}`, 60_000, async () => {
      expect((await started.handle.describe()).searchAttributes).toMatchObject(wanted);
      return true as const;
    });
  const detailsOf = async (started: Started): Promise<string> =>
    (await started.handle.query<{ currentDetails: string }>('__temporal_workflow_metadata')).currentDetails;

  it('shows the last error of a step that is tried again', async () => {
    const started = await harness.start(request, { behaviour: faltering((call) => call.step === 'install-engine') });
    await started.until('a failed try', (world) => world.of('StepFailed').length > 0);
    expect(await detailsOf(started)).toMatch(/Port 5432 is taken by another\..* It is retried until its deadline/);
    await started.answer('cancel', 'install-engine');
    await started.result();
  }, TIMEOUT_MS);

  it('shows the running step, its deadline and how to stop it', async () => {
    const started = await harness.start(request, { plan: withDeadline(plan, 'catch-up', 600_000), behaviour: hanging(nthOf('catch-up', 1)) });
    await started.until('catch-up', (world) => callsOf(world, 'catch-up').length === 1);
    // A chain shows its first step until it is closed.
    await eventually('the step in the details', 60_000, async () => {
      expect(await detailsOf(started)).toMatch(
        /^\*\*Step 5 of 7, `catch-up`\.\*\* Replicate .*deadline is 20.*Z, 10 min .*your answer.*operations cancel/s,
      );
      return true;
    });
    await started.answer('cancel', 'catch-up');
    await started.result();
  }, TIMEOUT_MS);

  it(
    'shows what a stuck step waits for',
    async () => {
      const started = await harness.start(request, { plan: withDeadline(plan, 'catch-up', 1_500), behaviour: hanging(nthOf('catch-up', 1)) });
      await started.stuck();
      expect(await detailsOf(started)).toMatch(
        /^\*\*Step 5 of 7, `catch-up` is stuck and waits for your answer\.\*\*\n.* \(`deadline-exceeded`\)\n.*operations retry.*operations abort/s,
      );
      await indexed(started, { [SEARCH_ATTRIBUTES.step]: ['catch-up'], [SEARCH_ATTRIBUTES.stuck]: [true] });
      await started.answer('retry', 'catch-up');
      await started.result();
      await indexed(started, { [SEARCH_ATTRIBUTES.step]: ['publish'], [SEARCH_ATTRIBUTES.stuck]: [false] });
      const history = await started.handle.fetchHistory();
      const summaries = (history.events ?? [])
        .filter((event) => event.activityTaskScheduledEventAttributes)
        .map((event) => Buffer.from(event.userMetadata?.summary?.data ?? []).toString());
      expect(summaries[0]).toBe(JSON.stringify(plan.steps[0]?.title));
    },
    TIMEOUT_MS,
  );
});
