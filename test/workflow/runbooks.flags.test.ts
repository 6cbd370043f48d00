// The simulation's scenes choose their input. This runs each runbook once with each of its flags.
import { expect, it } from '@jest/globals';
import { begun } from './fakes/fake-world.js';
import { runWithoutTemporal } from './harness.js';
import { PEERS_SCENES } from './peers-scenes.js';
import { namesOf, scenesOf } from './scenes.js';

const scenes = [...(['replicated', 'groups', 'sharded'] as const).flatMap(scenesOf), ...PEERS_SCENES];

it.each(scenes)('$name does every planned step and no other', async ({ request }) => {
  const world = await runWithoutTemporal(request, [], () => undefined);
  expect([world.end?.type, begun(world)]).toEqual(['OperationSucceeded', namesOf(request.input.plan.steps)]);
});
