import type { PackageRecipe, PinnedBuild } from '@holdfast/domain';

/** The recipe of an engine that has no package. */
export const pinnedRecipe = (software: string, pinned: readonly PinnedBuild[]): PackageRecipe => ({
  software,
  pinned,
  packagings: [],
  versionParts: 1,
  programs: { of: [] },
  units: [],
});
