// Chooses the packages to update, from what dpkg and apt say of a machine.
import type { PackageRecipe, PackageUpdate, PendingUpdates } from '@holdfast/domain';
import { isNamed } from './owners-packages.js';
import { fixedPartsOf, withTools } from './package-recipes.js';

export interface UpdateChoice extends Pick<PendingUpdates, 'packages' | 'unfinished' | 'leftOut'> {
  /** Whether this version of the package would change an engine's major version. */
  readonly leavesSeries: (name: string, version: string) => boolean;
}

interface Installed {
  readonly name: string;
  /** Packages that are built from one source are updated together. */
  readonly source: string;
  readonly version: string;
  readonly isHeld: boolean;
  readonly isWhole: boolean;
}

interface Offer {
  readonly version: string;
  /** Whether the machine's pins let apt install it. */
  readonly isAllowed: boolean;
  readonly isSecurityFix: boolean;
}

/** The priority of an installed version, and of backports (apt_preferences(5)). */
const INSTALLED_PRIORITY = 100;

/** The machine may answer anything, and these words reach terminals and notifications. */
const PACKAGE_LINE = /^package ([a-z0-9][\w.+:-]{0,200}) ([\w.+-]{1,200}) ([\w.+:~-]{1,200}) (\S+) (\S+)$/gm;

const installedIn = (survey: string): Installed[] =>
  [...survey.matchAll(PACKAGE_LINE)].map(([, name = '', source = '', version = '', want, status]) => {
    return { name, source, version, isHeld: want === 'hold', isWhole: status === 'installed' };
  });

/** The versions above the installed one in a stanza of `apt-cache policy`, newest first. */
const offersIn = (stanza: string): Offer[] => {
  const [above = ''] = stanza.split(/^ \*{3} /m);
  const listed = [...above.matchAll(/^ {5}([\w.+:~-]+) (-?\d+).*\n((?: {6}.*\n)*)/gm)];
  const candidateAt = listed.findIndex(([, version]) => stanza.includes(`Candidate: ${version}\n`));
  return listed.map(([, version = '', priority, sources = ''], at) => ({
    version,
    isAllowed: candidateAt >= 0 && at >= candidateAt && Number(priority) >= INSTALLED_PRIORITY,
    isSecurityFix: / [a-z-]+-security\//.test(sources),
  }));
};

/** With the epoch, which tells Debian's Redis 7.0 from the maker's 7.4. A new host gets the first, and could not load the other's data or backups. */
const seriesOf = (version: string, parts: number): string => version.split(/[^\d:]+/, parts).join('.');

/** The sources of the packages that Holdfast runs, each with the number of leading parts of its version that must stay. */
const ownSources = (installed: readonly Installed[], recipes: readonly PackageRecipe[]): Map<string, number> => {
  const sources = new Map<string, number>();
  // Tools such as gpg belong to the system.
  const servers = withTools(recipes).filter((recipe) => recipes.includes(recipe) || recipe.units.length > 0);
  for (const recipe of servers) {
    for (const { leading, companions } of recipe.packagings) {
      const leaders = installed.filter(({ name }) => isNamed(name, [leading]));
      for (const { source } of leaders) sources.set(source, fixedPartsOf(recipe));
      const others = leaders.length === 0 ? [] : installed.filter(({ name }) => isNamed(name, [...companions, ...(recipe.addOns ?? [])]));
      for (const { source } of others) if (!sources.has(source)) sources.set(source, 0);
    }
  }
  return sources;
};

/** @param survey the output of LIST_PACKAGES */
export const chooseUpdates = (survey: string, recipes: readonly PackageRecipe[]): UpdateChoice => {
  const installed = installedIn(survey);
  const own = ownSources(installed, recipes);
  const offers = new Map([...survey.matchAll(/^(\S+):\n(?: .*\n)+/gm)].map(([stanza, name]) => [name, offersIn(stanza)]));
  const held = new Set(installed.filter(({ isHeld }) => isHeld).map(({ source }) => source));
  const staysInSeries = ({ source, version }: Installed, other: string): boolean => {
    const parts = own.get(source) ?? 0;
    return seriesOf(version, parts) === seriesOf(other, parts);
  };
  const packages: PackageUpdate[] = [];
  const leftOut = new Map<string, string>();
  for (const one of installed.toSorted((a, b) => Number(own.has(b.source)) - Number(own.has(a.source)))) {
    const { name, source, version } = one;
    const newer = offers.get(name) ?? [];
    const inSeries = newer.filter((offer) => staysInSeries(one, offer.version));
    const [best] = inSeries.filter(({ isAllowed }) => isAllowed);
    const isSecurityFix = inSeries.some((offer) => offer.isAllowed && offer.isSecurityFix);
    if (best !== undefined && (isSecurityFix || own.has(source))) {
      if (held.has(source)) leftOut.set(source, `${source} is held with apt-mark.`);
      else packages.push({ name, from: version, to: best.version, isSecurityFix });
    } else if (inSeries.some((offer) => offer.isSecurityFix || Number(own.get(source)) > 0)) {
      leftOut.set(source, `The pins of apt exclude a newer ${source}.`);
    } else if (own.has(source) && newer.some(({ isAllowed }) => isAllowed)) {
      leftOut.set(source, `${source} stays at ${version}, since a newer one needs an upgrade of the data.`);
    }
  }
  return {
    packages,
    unfinished: installed.filter(({ isWhole }) => !isWhole).map(({ name }) => name),
    leftOut: [...leftOut.values()],
    leavesSeries: (name, version) => installed.some((one) => one.name === name && !staysInSeries(one, version)),
  };
};
