import type { MakerSourcePolicy, PackageRecipe } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { JAVA_RECIPE } from './java-recipe.js';
import { patternOf, serversIn } from './owners-packages.js';

export const ASK_PACKAGES: string = readScript(import.meta.url, 'scripts/ask-packages.sh');

/** What a machine may install. */
export interface PackageSettings {
  /** The engines' recipes. */
  readonly recipes: readonly PackageRecipe[];
  /** Default: no maker's source is added, but the pinned rclone is downloaded. */
  readonly makerSources?: MakerSourcePolicy;
  /** For pinned builds. Default: `makerSources`. */
  readonly artifactSources?: MakerSourcePolicy | undefined;
}

export const artifactPolicy = (settings: PackageSettings): MakerSourcePolicy | undefined => settings.artifactSources ?? settings.makerSources;

/** The versions of a recipe's pinned builds that a machine can install, given the versions of Java that it can get. */
export const pinnedVersions = ({ pinned = [] }: PackageRecipe, javas: readonly string[], settings: PackageSettings): string[] =>
  artifactPolicy(settings)?.isAllowed === false ? [] : pinned.filter(({ java }) => java.some((one) => javas.includes(one))).map(({ version }) => version);

const tool = (software: string, [leading, ...companions]: readonly [string, ...string[]], more: Partial<PackageRecipe> = {}): PackageRecipe => ({
  software,
  packagings: [{ leading, companions }],
  versionParts: 1,
  programs: { in: '/usr/bin' },
  units: [],
  ...more,
});

const IN_SBIN = { versionParts: 2, programs: { in: '/usr/sbin' } } as const;

/** Programs that belong to no engine. Names as of Debian 12 and Ubuntu 24.04 (packages.debian.org, packages.ubuntu.com). */
const TOOL_RECIPES: readonly PackageRecipe[] = [
  tool('haproxy', ['haproxy'], { ...IN_SBIN, units: ['haproxy.service'], accounts: ['haproxy'], cached: { release: ['haproxy'] } }),
  tool('age', ['age', 'zstd', 'pv']),
  tool('borg', ['borgbackup']),
  tool('rclone', ['rclone', 'ca-certificates']),
  tool('certificates', ['ca-certificates']),
  tool('ssh', ['openssh-client']),
  tool('gpg', ['gpg', 'ca-certificates']),
  tool('curl', ['curl'], { isGeneral: true }),
  tool('maven', ['maven'], { isGeneral: true }),
  tool('unzip', ['unzip'], { isGeneral: true }),
  JAVA_RECIPE,
  // Its unit is not masked: the machine's owner may use it to load rules.
  tool('nftables', ['nftables'], IN_SBIN),
];

export const withTools = (recipes: readonly PackageRecipe[]): readonly PackageRecipe[] => [...recipes, ...TOOL_RECIPES];

export const recipeOf = (recipes: readonly PackageRecipe[], software: string): PackageRecipe | undefined =>
  withTools(recipes).find((recipe) => recipe.software === software);

/** How many leading parts of a package's version must stay. */
export const fixedPartsOf = ({ fixedParts, versions = [], versionParts }: PackageRecipe): number => fixedParts ?? (versions.length > 0 ? versionParts : 0);

/** The arguments with which ASK_PACKAGES prints apt's `policy` of all software at once, and which of the needed files exist. */
export const policyArguments = (recipes: readonly PackageRecipe[]): [names: string, files: string] => [
  patternOf(serversIn(withTools(recipes))),
  recipes.flatMap(({ needsFile }) => needsFile?.replace('#', '[0-9]*') ?? []).join(' '),
];

export const policyCommand = (recipes: readonly PackageRecipe[]): [string, ...string[]] => {
  return ['sh', '-c', ASK_PACKAGES, 'sh', 'policy', ...policyArguments(recipes)];
};

/** The pid files of each service. Several engines may use one name for a service. */
export const pidFilesIn = (recipes: readonly PackageRecipe[]): ReadonlyMap<string, readonly string[]> => {
  const merged = new Map<string, readonly string[]>();
  for (const [service, files] of recipes.flatMap(({ pidFiles = {} }) => Object.entries(pidFiles))) {
    merged.set(service, [...new Set([...(merged.get(service) ?? []), ...files])]);
  }
  return merged;
};
