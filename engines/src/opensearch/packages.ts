import type { PackageRecipe, PinnedBuild } from '@holdfast/domain';
import { pinnedRecipe } from '../kit/spec/pinned-recipe.js';
import { moduleFiles } from './spec/modules.js';
import { PINS } from './spec/pins.js';

export const BUILDS: readonly PinnedBuild[] = [
  {
    version: '2',
    java: ['17', '21'],
    pins: PINS,
    files: moduleFiles(PINS.release),
    tools: ['curl'],
    limits: { mapCount: 262_144, openFiles: 65_535, areRequired: true },
  },
];

export const OPENSEARCH_RECIPES: readonly PackageRecipe[] = [pinnedRecipe('opensearch', BUILDS)];
