// The files of overlay.sh on a node, and its arguments. They are bound to the script, since the machine runs it at each start of a server.
import { readScript, withArguments } from '@holdfast/infra/scripts';
import type { PostgresqlExtension } from '../spec/extensions.js';
import { afterScript, beforeScript } from './script-guard.js';

const FOLDER = 'extensions';

/** Paths relative to the machine's data directory. */
export const OVERLAY = {
  /** `bash SCRIPT run POSTGRES ARGUMENT…` starts a server that finds the extensions; `refresh POSTGRES` only updates the files. */
  script: `${FOLDER}/overlay.sh`,
  /** What the script was last run for. */
  order: `${FOLDER}/order`,
  config: `${FOLDER}/current/server.conf`,
  /** Lines of a name and a version. */
  versions: `${FOLDER}/current/versions`,
  /** Present if a server finds the extensions only when the script has started it. */
  needsScript: `${FOLDER}/current/needs-script`,
  /** Present once the script has started the node's own server. */
  started: `${FOLDER}/started`,
} as const;

const SCRIPT = readScript(import.meta.url, 'overlay.sh');
const PROGRAMS = [readScript(import.meta.url, 'wrap-scripts.awk'), readScript(import.meta.url, 'relocate.pl')];

/** The arguments of the script's function `fill`. */
const wordsFor = ({ extension: { name, creatable, grants }, binDirectory }: Located): string[] => [
  ...[binDirectory, name, String(creatable.length)],
  ...creatable.flatMap((each, at) => [each, beforeScript(each), afterScript(each, at === 0 ? grants : '')]),
];

/** An extension, and the folder of the programs that it lies beside. */
export interface Located {
  readonly extension: PostgresqlExtension;
  readonly binDirectory: string;
}

/**
 * @param ifInBuild offered only if the build has them. Not with the system's PostgreSQL: the other nodes' systems may lack the package.
 */
export const overlayScript = (major: number, added: readonly Located[], ifInBuild: readonly PostgresqlExtension[]): string => {
  const words = [...ifInBuild.map((extension) => ({ extension, binDirectory: '' })), ...added].flatMap(wordsFor);
  return withArguments(SCRIPT, [...PROGRAMS, ...[major, added.length, words.length].map(String), ...words]);
};
