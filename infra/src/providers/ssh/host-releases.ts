// Which hosts can get a release of the engine that loads a cluster's data, or a backup.
import { canLoadData, compareExactVersions, type DataOrigin, type FreeHost } from '@holdfast/domain';
import { makerOffers, platformIn } from '../debian/maker-sources.js';
import { ASK_PACKAGES, recipeOf, type PackageSettings } from '../debian/package-recipes.js';
import { askHost, unlessUnreachable } from './hosts.js';
import type { SshTransport } from './ssh-transport.js';

const ASK_MS = 10_000;
/** Lines of `apt-cache policy`, without a version's epoch and revision. A negative priority forbids a version. */
const INSTALLED = /^ {2}Installed: (?:\d+:)?(\d+(?:\.\d+)*)/gm;
const LISTED = /^ {5}(?:\d+:)?(\d+(?:\.\d+)*)\S* \d/gm;

type Fit = Pick<FreeHost, 'releases' | 'warning' | 'whyUnfit'>;

/**
 * Judges each free host. What is unknown refuses none: no maker is contacted, and the node is checked again before it gets data.
 *
 * @param sources the hosts of the origin's machines
 */
export const fitOfReleases = async (
  origin: DataOrigin,
  sources: readonly SshTransport[],
  free: readonly SshTransport[],
  settings: PackageSettings,
): Promise<Fit[]> => {
  const { software, version, from } = origin;
  const recipe = recipeOf(settings.recipes, software);
  if (recipe === undefined || recipe.pinned !== undefined) return [];
  const args = ['releases', ...recipe.packagings.map(({ leading }) => leading.replace('#', version))];
  const ask = async (host: SshTransport): Promise<string> =>
    (await askHost(host, { script: ASK_PACKAGES, args, as: 'login', timeoutMs: ASK_MS }).catch(unlessUnreachable))?.stdout ?? '';
  const releasesIn = (answer: string, line: RegExp): string[] =>
    [...answer.matchAll(line)].map(([, release = '']) => release).filter((release) => release.startsWith(`${version}.`));
  const writers = 'versions' in from ? from.versions : releasesIn((await Promise.all(sources.map(ask))).join('\n'), INSTALLED);
  const writer = writers.toSorted(compareExactVersions).at(-1);
  if (writer === undefined && !('isEmpty' in from)) return [];

  const judge = (answer: string): Fit => {
    // On a free host a package is its owner's, and is not replaced.
    const owners = releasesIn(answer, INSTALLED);
    const releases = owners.length > 0 ? owners : [...new Set(releasesIn(answer, LISTED))];
    if (releases.length === 0) return {};
    const hasMaker = makerOffers(recipe, platformIn(answer), settings.makerSources).some(({ versions }) => versions.includes(version));
    if (owners.length === 0 && hasMaker) return {};
    if (writer === undefined) return { releases };
    const has = `It can get only ${software} ${releases.slice(0, 3).join(' or ')}`;
    const readers = releases.filter((release) => canLoadData(origin, release, writer));
    const remedy = `Give it ${origin.oldestReaderOf(writer)} or newer, or use another host.`;
    if (readers.length === 0) return { whyUnfit: `${has}, which cannot load the data of ${writer}. ${remedy}` };
    if ('versions' in from || readers.some((release) => canLoadData(origin, writer, release))) return {};
    return { warning: `${has}, whose data the nodes with ${writer} cannot copy after a failover. Update or replace them next.` };
  };
  return (await Promise.all(free.map(ask))).map(judge);
};
