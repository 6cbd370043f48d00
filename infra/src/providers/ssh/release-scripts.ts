import type { PackageRecipe } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { patternOf } from '../debian/owners-packages.js';
import { withTools } from '../debian/package-recipes.js';

export const END_EVERYTHING: string = readScript(import.meta.url, 'scripts/end-everything.sh');
export const LEAVE_FILES: string = readScript(import.meta.url, 'scripts/leave-files.sh');
export const HAND_OVER: string = readScript(import.meta.url, 'scripts/hand-over.sh');
const GIVE_BACK = readScript(import.meta.url, 'scripts/give-back.sh');
const INSTALLED_BY_HOLDFAST = readScript(import.meta.url, 'scripts/installed-by-holdfast.pl');

/** The script that removes a machine from its host, with the packages, units and accounts that it may take along. */
export const givingBack = (recipes: readonly PackageRecipe[]): { script: string; args: string[] } => {
  const all = withTools(recipes);
  const packages = packagesIn(all.filter(({ isGeneral }) => !isGeneral));
  const names = [...new Set(all.flatMap(({ accounts = [] }) => accounts))];
  const ofAccounts = names.map((name) => `${name}=${packagesIn(all.filter(({ accounts }) => accounts?.includes(name)))}`);
  return { script: GIVE_BACK, args: [INSTALLED_BY_HOLDFAST, packages, all.flatMap(({ units }) => units).join(' '), ...ofAccounts] };
};

const packagesIn = (recipes: readonly PackageRecipe[]): string =>
  patternOf(recipes.flatMap(({ packagings, addOns = [] }) => [...packagings.flatMap(({ leading, companions }) => [leading, ...companions]), ...addOns]));
