import type { PackageRecipe, PinnedBuild } from '@holdfast/domain';
import { pinnedRecipe } from '../kit/spec/pinned-recipe.js';
import { PINS } from './spec/pins.js';

export const BUILDS: readonly PinnedBuild[] = [
  { version: '5', java: ['17'], pins: PINS, limits: { mapCount: 1_048_575, openFiles: 65_535, areRequired: false } },
];

export const CASSANDRA_RECIPES: readonly PackageRecipe[] = [pinnedRecipe('cassandra', BUILDS)];
