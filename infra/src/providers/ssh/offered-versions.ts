import { MachineUnreachable, type PackageRecipe } from '@holdfast/domain';
import { newestFirst, offeredPackages } from '../debian/debian-software.js';
import { JAVA_RECIPE } from '../debian/java-recipe.js';
import { makerOffers, platformIn } from '../debian/maker-sources.js';
import { ownersVersionIn, singletonsOf } from '../debian/owners-packages.js';
import { ASK_PACKAGES, pinnedVersions, policyArguments, recipeOf, type PackageSettings } from '../debian/package-recipes.js';
import { askHost, problemOf, tellHost } from './hosts.js';
import type { SshTransport } from './ssh-transport.js';

const ASK_MS = 60_000;
/** Short, because a person waits. The installation reads the lists again, with more patience. */
const UPDATE = 'timeout 20 apt-get -q -o Acquire::Retries=1 update';
const LISTS_MISSING = 'lists=missing';

/**
 * Returns the versions available on all these hosts, newest first, because any host may be chosen. Unreachable hosts are ignored.
 * No maker is contacted: the recipes say what they have. Throws MachineUnreachable if no host answers.
 */
export const offeredVersions = async (transports: readonly SshTransport[], software: string, settings: PackageSettings): Promise<string[]> => {
  const recipe = recipeOf(settings.recipes, software);
  if (recipe === undefined) return [];
  const problems: string[] = [];
  const ofEach = await Promise.all(
    transports.map((transport) =>
      versionsOn(transport, recipe, settings).catch((error: unknown) => {
        const problem = problemOf(error);
        if (problem === undefined) throw error;
        problems.push(problem.detail);
        return undefined;
      }),
    ),
  );
  if (problems.length > 0 && problems.length === transports.length) {
    throw new MachineUnreachable(`No free host is reachable. ${problems[0]}`);
  }
  const [first = [], ...others] = ofEach.filter((versions) => versions !== undefined);
  return first.filter((version) => others.every((versions) => versions.includes(version)));
};

const updating = new WeakMap<SshTransport, Promise<unknown>>();

/** Concurrent callers share one update: the catalogue asks for all engines at once, and apt refuses a second update. */
const updateLists = (transport: SshTransport): Promise<unknown> => {
  const running = updating.get(transport) ?? askHost(transport, { script: UPDATE, timeoutMs: ASK_MS }).finally(() => updating.delete(transport));
  updating.set(transport, running);
  return running;
};

const versionsOn = async (transport: SshTransport, recipe: PackageRecipe, settings: PackageSettings): Promise<string[]> => {
  if (recipe.pinned !== undefined) return pinnedVersions(recipe, await versionsOn(transport, JAVA_RECIPE, settings), settings);
  const { recipes, makerSources } = settings;
  const args = ['offers', ...policyArguments(recipes), ...singletonsOf(recipe)];
  const ask = (): Promise<string> => tellHost(transport, 'Listing available packages', { script: ASK_PACKAGES, args, as: 'login', timeoutMs: ASK_MS });
  let answer = await ask();
  const owners = ownersVersionIn(recipe, answer);
  // Another version would replace the server of the host's owner.
  if (owners !== undefined) return [owners];
  if (answer.includes(LISTS_MISSING)) {
    // The next answer shows whether the update succeeded.
    await updateLists(transport);
    answer = await ask();
  }
  return newestFirst([
    ...offeredPackages(recipe, answer).map(({ version }) => version),
    ...makerOffers(recipe, platformIn(answer), makerSources).flatMap(({ versions }) => versions),
    // A source that does not answer may have any version.
    ...(answer.includes(LISTS_MISSING) ? (recipe.versions ?? []) : []),
  ]);
};
