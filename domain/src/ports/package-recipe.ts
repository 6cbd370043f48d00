/** One way in which a software is packaged. */
export interface Packaging {
  /** The package that determines the available versions; `#` stands for a major version in its name. */
  readonly leading: string;
  /** What else is installed with it; `#` is the same major. */
  readonly companions: readonly string[];
  /** Packages with the same files, which are removed if they are installed; `#` is the same major. */
  readonly replaces?: readonly string[];
}

/** A maker's apt repository. In `url` and `suite`, `{system}` stands for `debian` or `ubuntu`, and `{release}` for a code name such as `bookworm`. */
export interface AptSource {
  /** Part of its file names on a host: lower-case letters, digits, dots and hyphens. */
  readonly id: string;
  readonly url: string;
  readonly suite: string;
  readonly component: string;
  readonly keyUrl: string;
  /** Of the primary key, in 40 upper-case hexadecimal digits. No other key in the file at `keyUrl` is trusted. */
  readonly fingerprint: string;
}

/** Versions that a maker packages for some systems, and the sources that they need. */
export interface MakerOffer {
  readonly versions: readonly string[];
  /** Code names of Debian and Ubuntu. */
  readonly releases: readonly string[];
  readonly architectures: readonly ('amd64' | 'arm64')[];
  readonly sources: readonly AptSource[];
}

/**
 * For each service, the files in which its server notes its pid and which keep it from starting. Before each start, the machine removes
 * those in whose folder no process works. Paths are relative to the machine's data directory, name a folder in it, and have no blanks.
 */
export type PidFiles = Readonly<Record<string, readonly string[]>>;

/** Files of a Maven repository. */
export interface ArtifactPins {
  readonly release: string;
  /** Counts the changes of the files within one release. */
  readonly revision: number;
  /** For each folder of the installation, the SHA-256 of each `GROUP:NAME:VERSION:TYPE[:CLASSIFIER]`. A zip is unpacked; for `.`, without its top folder. */
  readonly folders: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

/** One version of an engine that runs on Java. A machine keeps the build that it got first, until an update moves it to this one. */
export interface PinnedBuild {
  readonly version: string;
  /** The major versions that it runs on, the preferred one first. */
  readonly java: readonly string[];
  readonly pins: ArtifactPins;
  /** Texts by their paths in the installation. */
  readonly files?: Readonly<Record<string, string>>;
  /** Other software that a Debian machine gets with it. */
  readonly tools?: readonly string[];
  /** Holdfast raises `mapCount` (vm.max_map_count) where it may. If `areRequired`, the server would not start with less. */
  readonly limits: { readonly mapCount: number; readonly openFiles: number; readonly areRequired: boolean };
}

/** How a software is installed on a Debian or Ubuntu machine. */
export interface PackageRecipe {
  readonly software: string;
  /** One that is installed stays. Otherwise the first that has the requested version is used. */
  readonly packagings: readonly Packaging[];
  /** The packages that can be installed as an `AddOn` to it, and no others. `#` stands for its version, and `*` for any further part of a name. */
  readonly addOns?: readonly string[];
  /** Owners install it for their own purposes too. A released host loses it only if Holdfast installed it and nothing depends on it. */
  readonly isGeneral?: true;
  /** In place of packages. */
  readonly pinned?: readonly PinnedBuild[];
  /** How many components of a package's version a request specifies. */
  readonly versionParts: 1 | 2;
  /** How many components an update keeps. Default: `versionParts` for an engine, and none for other software. */
  readonly fixedParts?: number;
  /**
   * The folder of the programs, with `#` for the version. If there are several folders: the packages whose programs are collected in one, as
   * links, or as wrapper scripts for a server that locates its files by its own path.
   */
  readonly programs: { readonly in: string } | { readonly of: readonly string[]; readonly by?: 'starters' };
  /** A file that no package has, with `#` for the version. Only machines whose owner has installed it have the software. */
  readonly needsFile?: string;
  /** What the packages need of an x86 processor, by the names in /proc/cpuinfo. */
  readonly x86Flags?: readonly string[];
  /** The packages' own units, which are never to run: Holdfast writes its own. */
  readonly units: readonly string[];
  /** AppArmor's profile for the server's program, which lets it use no other folders than its packagers'. */
  readonly profile?: string;
  readonly pidFiles?: PidFiles;
  /** Only the kernel's settings end the session of a vanished client, so the machine lowers them. */
  readonly usesKernelKeepalives?: true;
  /** System accounts and groups that the packages create and do not remove. */
  readonly accounts?: readonly string[];
  /** Packages that the image of Docker machines downloads in advance, from its release and from that release's backports. */
  readonly cached?: { readonly release?: readonly string[]; readonly backports?: readonly string[] };
  /** The versions in Debian and its backports, by code name, for plans whose machines do not exist yet. */
  readonly inDebian?: Readonly<Record<string, readonly string[]>>;
  /** Used only for a version that a host's own sources lack; for the version `newest`, if they lack the first one that is listed. */
  readonly fromMaker?: readonly MakerOffer[];
  /** The supported versions. While a host's sources do not answer, a plan refuses none of them. */
  readonly versions?: readonly string[];
}

/** Whether makers' sources may be added to hosts. */
export interface MakerSourcePolicy {
  readonly isAllowed: boolean;
  /** Serves `https://HOST/PATH` of every maker as `MIRROR/HOST/PATH`. */
  readonly mirror?: string;
  /** For a mirror that signs again: the fingerprint of its key, which it serves as `MIRROR/key.asc`. */
  readonly mirrorKey?: string;
}

/** Software that extends programs which the machine has. */
export interface AddOn {
  /** The folder of those programs. The add-on must come from the same source as they did. */
  readonly to: string;
  /** The software of those programs. */
  readonly of: string;
  /** Its apt packages; `#` stands for the version. The first packaging that the sources have is used. */
  readonly apt: readonly Packaging[];
  /** Those programs are running, so their packages must not be upgraded for it. */
  readonly isBesideRunning?: true;
  /** Its package on conda-forge, and the versions for which that exists. */
  readonly conda?: { readonly name: string; readonly versions: readonly string[] };
  /** Installs nothing into the machine's system. The returned folder may then lack the add-on. */
  readonly onlyDownload?: true;
}
