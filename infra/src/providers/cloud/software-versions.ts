import { newestFirst } from '../debian/debian-software.js';
import { JAVA_RECIPE } from '../debian/java-recipe.js';
import { makerOffers } from '../debian/maker-sources.js';
import { pinnedVersions, recipeOf, type PackageSettings } from '../debian/package-recipes.js';

const CODE_NAMES: Readonly<Record<number, string>> = { 12: 'bookworm', 13: 'trixie' };

/** How the names of the packages of servers, their extensions and the proxy begin. A companion of one word is a general tool, such as rsync. */
export const serverPackages = ({ recipes }: PackageSettings): string[] => {
  const names = [...recipes, JAVA_RECIPE].flatMap(({ packagings }) =>
    packagings.flatMap(({ leading, companions }) => [leading, ...companions.filter((name) => name.includes('-'))]),
  );
  return [...new Set(['haproxy', ...names.map((name) => name.replace(/-.*/, ''))])];
};

/** What a new machine can install, by the recipes: before a deployment there is no machine to ask. */
export const cloudSoftwareVersions = (software: string, settings: PackageSettings, debianRelease: number): string[] => {
  const { recipes, makerSources } = settings;
  const [recipe, release] = [recipeOf(recipes, software), CODE_NAMES[debianRelease]];
  if (recipe === undefined || release === undefined) return [];
  if (recipe.pinned !== undefined) return pinnedVersions(recipe, cloudSoftwareVersions(JAVA_RECIPE.software, settings, debianRelease), settings);
  const ofMaker = makerOffers(recipe, { system: 'debian', release, architecture: 'amd64' }, makerSources).flatMap(({ versions }) => versions);
  return newestFirst([...ofMaker, ...(recipe.inDebian?.[release] ?? [])]);
};
