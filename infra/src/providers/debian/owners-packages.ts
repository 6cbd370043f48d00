// A host's owner may run a server of their own from the package that Holdfast would install in another version.
import type { PackageRecipe } from '@holdfast/domain';

/** Packages of which only one version can be installed: their names contain no major version. */
export const singletonsOf = ({ packagings }: PackageRecipe): readonly string[] =>
  packagings.map(({ leading }) => leading).filter((name) => !name.includes('#'));

/** The version that the owner has installed, in the form used in requests. */
export const ownersVersionIn = ({ versionParts }: PackageRecipe, output: string): string | undefined =>
  /^owners=installed (?:\d+:)?(\d+(?:\.\d+)?)/m.exec(output)?.[1]?.split('.').slice(0, versionParts).join('.');

/** The packages that are database servers or belong to one. `#` stands for a major version. */
export const serversIn = (recipes: readonly PackageRecipe[]): string[] => [
  ...new Set(recipes.flatMap(({ packagings }) => packagings.map(({ leading }) => leading))),
];

/** An extended regular expression for names of packages. `*` stands for words that are joined by hyphens. */
export const patternOf = (names: readonly string[]): string =>
  names.join('|').replaceAll('.', '\\.').replaceAll('#', '[0-9]+').replaceAll('*', '[a-z0-9]+(-[a-z0-9]+)*');

export const isNamed = (name: string, patterns: readonly string[]): boolean => new RegExp(`^(?:${patternOf(patterns)})$`).test(name);
