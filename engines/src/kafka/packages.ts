import type { PackageRecipe, PinnedBuild } from '@holdfast/domain';
import { pinnedRecipe } from '../kit/spec/pinned-recipe.js';
import { PINS } from './spec/pins.js';

export const BUILDS: readonly PinnedBuild[] = [
  { version: '4', java: ['17', '21'], pins: PINS, limits: { mapCount: 262_144, openFiles: 65_535, areRequired: false } },
];

export const KAFKA_RECIPES: readonly PackageRecipe[] = [pinnedRecipe('kafka', BUILDS)];
