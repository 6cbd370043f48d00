import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve as absolute } from 'node:path';
import type { PackageRecipe } from '@holdfast/domain';
import type Docker from 'dockerode';
import { readScript } from '../../scripts/index.js';
import { findProgram, runWithRetries, ToolInstallFailed, type Report } from '../../toolchain/command.js';
import { offeredPackages, type OfferedPackage } from '../debian/debian-software.js';
import { policyCommand, recipeOf, withTools } from '../debian/package-recipes.js';
import { withOrWithoutBackports } from './backports.js';
import { exclusively } from '../debian/exclusively.js';
import { askDocker, connectDocker, follow, unlessStatus } from './docker-api.js';
import {
  aptSettings, aptSources, DEBIAN_RELEASE, imageOf, MACHINE_IMAGE, ownMirror, PLAIN_IMAGE, readPackageSources, tagImage, UNFINISHED_IMAGE,
  type PackageSources,
} from './machine-image.js';
import { runErrand } from './own-containers.js';

export interface MachineImage {
  readonly tag: string;
  readonly sizeBytes: number;
  readonly createdAt: Date;
  /** Whether this version of Holdfast makes machines from it. */
  readonly isCurrent: boolean;
  /** Names of files with further package sources that it was built with. */
  readonly sources: readonly string[];
  /** Additional engine versions whose packages are cached in the image, such as `mysql@9.7`. */
  readonly downloads: readonly string[];
}

export interface BuildOptions {
  /** The engines' recipes. */
  readonly recipes: readonly PackageRecipe[];
  readonly tools: string;
  readonly socketPath?: string;
  readonly report: Report;
  /** Paths of files with additional package sources (deb822, `.sources`). If there are none, an existing image is kept as it is. */
  readonly sources?: readonly string[];
  /** Additional engine versions to cache in the image, such as `mysql@9.7`. */
  readonly downloads?: readonly string[];
  /** Builds without additional sources, even if the existing image has some. */
  readonly plain?: boolean;
}

/** Long enough for a concurrent build from a slow registry. */
const LOCK_WAIT_MS = 900_000;

/**
 * Builds the machine image unless a matching one exists: from the official Debian image if a registry is reachable, otherwise
 * with debootstrap (as root; cached under `tools`). Takes one to five minutes. Idempotent. An existing image is replaced only by
 * a complete one, and machines keep the image that they were created from.
 * Throws NotPackageSources and NotADownload before any change, and ToolInstallFailed with the end of apt's output.
 */
export const buildMachineImage = async (options: BuildOptions): Promise<string> => {
  for (const name of options.downloads ?? []) readDownload(options.recipes, name);
  const sources = await Promise.all((options.sources ?? []).map(readPackageSources));
  const docker = connectDocker(options.socketPath);
  await exclusively(`image ${MACHINE_IMAGE} at ${options.socketPath ?? process.env['DOCKER_HOST'] ?? 'its usual socket'}`, LOCK_WAIT_MS, () => buildUnlessThere(docker, options, sources));
  return MACHINE_IMAGE;
};

const buildUnlessThere = async (docker: Docker, options: BuildOptions, sources: readonly PackageSources[]): Promise<void> => {
  const { downloads = [], plain = false, report } = options;
  const before = await imageOf(docker, MACHINE_IMAGE);
  const present = furtherIn(before?.labels);
  const wanted = sources.length + downloads.length > 0 ? furtherOf(sources, downloads) : undefined;
  if (before && isAsWanted(present, wanted, plain)) return report(`${MACHINE_IMAGE} already exists${toldOf(present)}.`);
  if (wanted === undefined) await takePlainName(docker, options);
  else {
    await givePlainName(docker, options);
    await buildWithSources({ docker, sources, further: wanted, report, recipes: options.recipes });
  }
  // Remove the replaced image. Docker refuses if machines still use it.
  if (before && present !== undefined) await unlessStatus([404, 409], () => docker.getImage(before.id).remove());
  report(`${MACHINE_IMAGE} was built${toldOf(wanted)}.`);
};

const isAsWanted = (present: Further | undefined, wanted: Further | undefined, plain: boolean): boolean =>
  wanted === undefined ? !plain || present === undefined : present?.digest === wanted.digest;

const toldOf = (further: Further | undefined): string => (further === undefined ? '' : ` with ${[...further.sources.map(({ name }) => name), ...further.downloads].join(', ')}`);

/** Tags the plain image as MACHINE_IMAGE, building it if necessary. */
const takePlainName = async (docker: Docker, options: BuildOptions): Promise<void> => {
  const plain = await imageOf(docker, PLAIN_IMAGE);
  if (plain === undefined) return buildPlain(docker, options, MACHINE_IMAGE);
  await tagImage(docker, plain.id, MACHINE_IMAGE);
  await unlessStatus([404], () => docker.getImage(PLAIN_IMAGE).remove());
};

/** Makes the plain image available as PLAIN_IMAGE, because an image with additional sources will take the usual tag. */
const givePlainName = async (docker: Docker, options: BuildOptions): Promise<void> => {
  const usual = await imageOf(docker, MACHINE_IMAGE);
  if (usual !== undefined && furtherIn(usual.labels) === undefined) await tagImage(docker, usual.id, PLAIN_IMAGE);
  else if ((await imageOf(docker, PLAIN_IMAGE)) === undefined) await buildPlain(docker, options, PLAIN_IMAGE);
};

const buildPlain = async (docker: Docker, { tools, report, recipes }: BuildOptions, name: string): Promise<void> => {
  const base = await baseImage(docker, tools, report);
  report(`Building ${MACHINE_IMAGE} from ${base}.`);
  await withOrWithoutBackports({ base, recipes: withTools(recipes), sources: await aptSources(), report }, async (Dockerfile, sources) =>
    buildImage(docker, { Dockerfile, 'sources.list': sources, 'apt.conf': await aptSettings() }, { t: name }),
  );
};

/** The images of machines on this Docker, of this and of other versions of Holdfast. */
export const listMachineImages = async (socketPath?: string): Promise<readonly MachineImage[]> => {
  const docker = connectDocker(socketPath);
  const images = await askDocker(() => docker.listImages({ filters: JSON.stringify({ reference: ['holdfast-machine'] }) }));
  return images.flatMap(({ RepoTags: tags, Size, Created, Labels: labels }) => {
    const { sources = [], downloads = [] } = furtherIn(labels) ?? {};
    // The image may have further names.
    return (tags ?? []).filter((tag) => tag.startsWith('holdfast-machine:')).map((tag) => ({
      tag,
      sizeBytes: Size,
      createdAt: new Date(Created * 1000),
      isCurrent: tag === MACHINE_IMAGE,
      sources: sources.map(({ name }) => name),
      downloads,
    }));
  });
};

const OFFICIAL = `debian:${DEBIAN_RELEASE}`;
const IMPORTED = `holdfast-debian:${DEBIAN_RELEASE}`;
const PULL_MS = 180_000;
const DEBOOTSTRAP_MS = 600_000;

/** An image of Debian to build on: the official one, or one made here. */
export const debianImage = (socketPath: string, tools: string, report: Report): Promise<string> => baseImage(connectDocker(socketPath), tools, report);

/** One caller at a time, also for different Docker daemons: they share the folder that debootstrap fills, and each would empty it first. */
const baseImage = (docker: Docker, tools: string, report: Report): Promise<string> =>
  exclusively(`the image of Debian in ${absolute(tools)}`, LOCK_WAIT_MS, () => findOrMakeBaseImage(docker, tools, report));

const findOrMakeBaseImage = async (docker: Docker, tools: string, report: Report): Promise<string> => {
  for (const known of [OFFICIAL, IMPORTED]) if (await unlessStatus([404], () => docker.getImage(known).inspect())) return known;
  try {
    report(`Fetching ${OFFICIAL}.`);
    await askDocker(async () => follow(docker, await docker.pull(OFFICIAL, { abortSignal: AbortSignal.timeout(PULL_MS) })));
    return OFFICIAL;
  } catch (problem) {
    report(`${OFFICIAL} cannot be fetched (${(problem as Error).message.split('\n')[0]}): building a Debian base system with debootstrap instead.`);
  }
  await importTree(docker, await debianTree(tools, report));
  return IMPORTED;
};

/** The smallest Debian as a folder, from this computer's own mirror. Throws ToolInstallFailed with what to do. */
const debianTree = async (tools: string, report: Report): Promise<string> => {
  const tree = join(tools, 'debian', DEBIAN_RELEASE);
  if (existsSync(tree)) return tree;
  const mirror = await ownMirror();
  if (process.getuid?.() !== 0 || findProgram('debootstrap') === undefined || mirror === undefined) {
    throw new ToolInstallFailed(
      'Docker cannot reach a registry, and building a Debian base system needs root, debootstrap (apt-get install debootstrap) ' +
        `and a ${DEBIAN_RELEASE} mirror in this host's apt sources. Or load ${OFFICIAL} from a file: docker load -i FILE`,
    );
  }
  const unfinished = `${tree}.unfinished`;
  await mkdir(join(tools, 'debian'), { recursive: true });
  report(`Building a Debian ${DEBIAN_RELEASE} base system (one or two minutes).`);
  // Each try begins with an empty folder.
  const script = 'rm -rf -- "$1" && exec debootstrap --variant=minbase "$2" "$1" "$3"';
  await runWithRetries(['sh', '-c', script, 'sh', unfinished, DEBIAN_RELEASE, mirror], { timeoutMs: DEBOOTSTRAP_MS }, report);
  await rename(unfinished, tree);
  return tree;
};

const importTree = async (docker: Docker, tree: string): Promise<void> => {
  const tar = spawn('tar', ['-C', tree, '-c', '.'], { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = new Promise<number | null>((resolve, reject) => tar.once('error', reject).once('close', resolve));
  const [repo, tag] = IMPORTED.split(':') as [string, string];
  const progress = await askDocker(() => docker.importImage(tar.stdout, { repo, tag }));
  await follow(docker, progress);
  if ((await ended) !== 0) throw new ToolInstallFailed(`tar of ${tree} failed.`);
};

/** An image's additional sources and downloads. Stored as a label of the image, without URLs. */
export interface Further {
  readonly sources: readonly { readonly name: string; readonly suites: readonly string[] }[];
  /** Such as `mysql@9.7`. */
  readonly downloads: readonly string[];
  /** Digest of all inputs; a change requires a new image. */
  readonly digest: string;
}

export const FURTHER_LABEL = 'io.holdfast.further';

/**
 * Other Debian or Ubuntu releases are used only for versions that exist nowhere else, preferably the release after the machine's own.
 * Third-party sources keep apt's default of 500, and backports their 100 (apt_preferences(5)).
 */
const PREFERENCES = [
  ['release n=*-backports', 100],
  [`release o=Debian,n=${DEBIAN_RELEASE}*`, 500],
  ['release o=Debian,n=trixie*', 90],
  ['release o=Debian', 80],
  ['release o=Ubuntu', 80],
].map(([pin, priority]) => `Package: *\nPin: ${pin}\nPin-Priority: ${priority}\n`).join('\n');

/** Translations would double the size of the additional package lists. */
const SETTINGS = 'Acquire::Languages "none";\n';

/** Copies the files under `root` and updates apt's lists. An unreachable source fails the build. */
const WITH_SOURCES = (base: string): string => `FROM ${base}
COPY root/ /
RUN apt-get -q -o Acquire::Retries=3 -o APT::Update::Error-Mode=any update
`;

/** Path and content of the files that the image with these sources is built from; the first image's name is `base`. */
export const furtherContext = (base: string, sources: readonly PackageSources[]): Readonly<Record<string, string | Buffer>> => ({
  Dockerfile: WITH_SOURCES(base),
  'root/etc/apt/preferences.d/holdfast': PREFERENCES,
  'root/etc/apt/apt.conf.d/92further': SETTINGS,
  ...Object.fromEntries(sources.map(({ name, text }) => [`root/etc/apt/sources.list.d/${name}`, text])),
  ...Object.fromEntries(sources.flatMap(({ keys }) => Object.entries(keys).map(([path, content]) => [`root${path}`, content]))),
});

/** Downloads the packages that a machine will request, without installing them: see `dockerfile`. */
const downloadDockerfile = (base: string, wanted: readonly OfferedPackage[]): string =>
  [`FROM ${base}`, 'ENV DEBIAN_FRONTEND=noninteractive', ...wanted.map(downloadStep)].join('\n') + '\n';

const DOWNLOAD = readScript(import.meta.url, 'download.sh');
const downloadStep = ({ packageName, companions, from }: OfferedPackage): string => {
  const names = [from === undefined ? packageName : `${packageName}=${from.packageVersion}`, ...companions];
  return `RUN ${JSON.stringify(['sh', '-c', DOWNLOAD, 'sh', from?.suite ?? '-', ...names])}`;
};

export const furtherOf = (sources: readonly PackageSources[], downloads: readonly string[]): Further => {
  const hash = createHash('sha256').update(JSON.stringify([furtherContext('base', sources), downloads, downloadDockerfile('base', [])]));
  return { sources: sources.map(({ name, suites }) => ({ name, suites })), downloads, digest: hash.digest('hex').slice(0, 12) };
};

/** Reads an image's label; undefined for a plain image. */
export const furtherIn = (labels: Readonly<Record<string, string>> | null | undefined): Further | undefined => {
  const text = labels?.[FURTHER_LABEL];
  return text === undefined ? undefined : (JSON.parse(text) as Further);
};

/** Installation label of the temporary containers that inspect an image. */
const NO_INSTALLATION = 'images';

/** Adds the sources, then the cached packages, to the plain image. The result gets its final tag only on success. */
const buildWithSources = async (options: {
  readonly docker: Docker;
  readonly sources: readonly PackageSources[];
  readonly further: Further;
  readonly recipes: readonly PackageRecipe[];
  readonly report: Report;
}): Promise<void> => {
  const { docker, sources, further, recipes, report } = options;
  report(`Building ${MACHINE_IMAGE} with ${[...sources.map(({ name }) => name), ...further.downloads].join(', ')}.`);
  try {
    await buildImage(docker, furtherContext(PLAIN_IMAGE, sources), { t: UNFINISHED_IMAGE });
    const [usual, offered] = [await policyIn(docker, PLAIN_IMAGE, recipes), await policyIn(docker, UNFINISHED_IMAGE, recipes)];
    report(`Additional engine versions from its sources: ${newIn(recipes, usual, offered).join(', ') || 'none'}.`);
    const wanted = further.downloads.map((name) => requireOffered(recipes, name, offered));
    await buildImage(docker, { Dockerfile: downloadDockerfile(UNFINISHED_IMAGE, wanted) }, { t: MACHINE_IMAGE, labels: { [FURTHER_LABEL]: JSON.stringify(further) } });
  } finally {
    await unlessStatus([404, 409], () => docker.getImage(UNFINISHED_IMAGE).remove());
  }
};

const policyIn = (docker: Docker, image: string, recipes: readonly PackageRecipe[]): Promise<string> =>
  runErrand(docker, NO_INSTALLATION, { image, argv: policyCommand(recipes) });

const newIn = (recipes: readonly PackageRecipe[], usual: string, offered: string): readonly string[] =>
  withTools(recipes).flatMap((entry) => {
    const known = new Set(offeredPackages(entry, usual).map(({ version }) => version));
    return offeredPackages(entry, offered).filter(({ version }) => !known.has(version)).map(({ version }) => `${entry.software}@${version}`);
  });

const requireOffered = (recipes: readonly PackageRecipe[], name: string, policy: string): OfferedPackage => {
  const { entry, version } = readDownload(recipes, name);
  const offered = offeredPackages(entry, policy);
  const found = offered.find((one) => one.version === version);
  if (!found) throw new ToolInstallFailed(`These sources do not have ${name}. Available versions of ${entry.software}: ${offered.map((one) => one.version).join(', ') || 'none'}.`);
  return found;
};

/** Thrown, before anything is built, for a download that does not name a known software and a version. */
export class NotADownload extends Error {
  override readonly name = 'NotADownload';
}

/** From `mysql@9.7`. Throws NotADownload; whether the sources have that version is seen in the image. */
const readDownload = (recipes: readonly PackageRecipe[], name: string): { readonly entry: PackageRecipe; readonly version: string } => {
  const [, software = '', version = ''] = /^([a-z]+)@(\d+(?:\.\d+)?)$/.exec(name) ?? [];
  const entry = recipeOf(recipes, software);
  const known = withTools(recipes).map((one) => one.software).join(', ');
  if (entry === undefined) throw new NotADownload(`${name} is not a version that can be downloaded: use the form mysql@9.7. Known: ${known}.`);
  return { entry, version };
};

/** Builds from these files, keyed by path, and tags the image `t` on success. Throws ToolInstallFailed with the end of the output. */
const buildImage = async (docker: Docker, files: Readonly<Record<string, string | Buffer>>, named: { readonly t: string; readonly labels?: { [name: string]: string } }): Promise<void> => {
  const context = await mkdtemp(join(tmpdir(), 'holdfast-image-'));
  try {
    for (const [path, content] of Object.entries(files)) {
      await mkdir(dirname(join(context, path)), { recursive: true });
      await writeFile(join(context, path), content);
    }
    // Use the host's network, so that the build can reach the same mirrors.
    const progress = await askDocker(() => docker.buildImage({ context, src: Object.keys(files) }, { networkmode: 'host', forcerm: true, ...named }));
    await follow(docker, progress);
  } finally {
    await rm(context, { recursive: true, force: true });
  }
};
