import { createHash } from 'node:crypto';
import { existsSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { isInstalledPackage, userDataDirectory } from './installed-package.js';

/** Default locations of state and programs. */
export interface DefaultPlaces {
  readonly home: string;
  readonly tools: string;
  /** A message that explains why they are outside the checkout; absent if they are inside. */
  readonly moved?: string;
}

/** The system information that `resolveHome` uses; replaced in tests. */
export interface PlaceProbe {
  readonly isRoot: boolean;
  /** Permission bits of a folder. */
  mode(folder: string): number;
}

/** For installations whose checkout unprivileged users cannot enter. */
export const SYSTEM_STATE_DIRECTORY = '/var/lib/holdfast';

const OTHERS_MAY_ENTER = 0o001;

const SYSTEM: PlaceProbe = {
  isRoot: process.getuid?.() === 0,
  // A missing folder will be created with access for all users.
  mode: (folder) => (existsSync(folder) ? statSync(folder).mode : OTHERS_MAY_ENTER),
};

/** The home of the installed package under root. The homes of checkouts are beside it. */
export const SYSTEM_HOME = join(SYSTEM_STATE_DIRECTORY, 'default');

/** Does not depend on where the package is installed. The user to whom a service has given the system's home keeps using it. */
const homeOfPackage = ({ isRoot }: PlaceProbe, env: NodeJS.ProcessEnv): string =>
  isRoot || (existsSync(SYSTEM_HOME) && statSync(SYSTEM_HOME).uid === process.getuid?.()) ? SYSTEM_HOME : userDataDirectory(env);

/**
 * Chooses the default home: the user's or the system's for the installed package, else `.holdfast` in the checkout.
 * Under root, servers run as an unprivileged user, who must be able to enter every
 * parent folder; if that user cannot, the home is a folder for this checkout under /var/lib/holdfast.
 */
export const resolveHome = (repository: string, probe: PlaceProbe = SYSTEM, env: NodeJS.ProcessEnv = process.env): DefaultPlaces => {
  if (isInstalledPackage(repository)) {
    const home = homeOfPackage(probe, env);
    return { home, tools: join(home, 'tools') };
  }
  const inside = join(repository, '.holdfast');
  const closed = probe.isRoot ? firstClosedFolder(repository, probe) : undefined;
  if (closed === undefined) return { home: inside, tools: join(inside, 'tools') };
  const home = join(SYSTEM_STATE_DIRECTORY, digestOf(resolve(repository)));
  return {
    home,
    tools: join(home, 'tools'),
    moved: `State is stored in ${home}: the servers' unprivileged user cannot enter ${closed}. Set HOLDFAST_HOME and HOLDFAST_TOOLS to change this.`,
  };
};

/** Eight hex digits of a path, by which several installations on one computer are told apart. */
export const digestOf = (path: string): string => createHash('sha256').update(path).digest('hex').slice(0, 8);

/** The topmost folder on the way to this one, itself included, that only its owner or group may enter. */
export const firstClosedFolder = (folder: string, probe: PlaceProbe = SYSTEM): string | undefined => {
  const parent = dirname(folder);
  const above = parent === folder ? undefined : firstClosedFolder(parent, probe);
  return above ?? ((probe.mode(folder) & OTHERS_MAY_ENTER) === 0 ? folder : undefined);
};
