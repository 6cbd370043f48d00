import type { InPlaceUpgrader } from '@holdfast/domain';
import type { InPlaceActivities } from '@holdfast/workflows/contracts';
import type { Scene } from './activities.harness.js';
import type { Call } from './activities.stages.js';

const nothing = async (): Promise<void> => undefined;
/** major-upgrade-in-place.test.ts repeats the calls of the real drivers. */
const inPlace: InPlaceUpgrader = { prepare: nothing, commit: nothing, check: async () => ({ work: 'a dump', durationMs: 5 }) };

const upgradable = async (scene: Scene): Promise<void> => {
  await scene.serving();
  Object.assign(scene.driver(), { inPlace });
};

const FACTS: Readonly<Record<keyof InPlaceActivities, readonly string[]>> = {
  prepareInPlace: [],
  checkInPlace: ['UpgradePauseMeasured'],
  convertInPlace: [],
  abandonInPlace: [],
  commitInPlace: ['NodeVersionChanged'],
  finishInPlace: [],
  startUpgradedPrimary: ['NodeVersionChanged'],
};

export const IN_PLACE_ACTIVITIES = (Object.keys(FACTS) as (keyof InPlaceActivities)[]).map(
  (name) => [name, upgradable, ((a, c, id) => a[name](c, id(1), { from: '18', to: '19' })) satisfies Call, FACTS[name]] as const,
);
