// The files of overlay.sh on a node, and its arguments. They are bound to the script, since the machine runs it at each start of a server.
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { ALL_GRANTS } from '../spec/extension-grants.js';
import type { PostgresqlExtension } from '../spec/extension-table.js';
import { afterScript, beforeScript, granting } from './script-guard.js';

const FOLDER = 'extensions';

/** Paths relative to the machine's data directory. */
export const OVERLAY = {
  /** `bash SCRIPT run POSTGRES ARGUMENT…` starts a server that finds the extensions; `refresh POSTGRES` only updates the files. */
  script: `${FOLDER}/overlay.sh`,
  /** What the script was last run for. */
  order: `${FOLDER}/order`,
  config: `${FOLDER}/current/server.conf`,
  /** Lines of a name and a version: of what CREATE EXTENSION accepts, and of the cluster's extensions. */
  creatable: `${FOLDER}/current/creatable`,
  versions: `${FOLDER}/current/versions`,
  /** Present if a server finds the extensions only when the script has started it. */
  needsScript: `${FOLDER}/current/needs-script`,
  /** Present once the script has started the node's own server. */
  started: `${FOLDER}/started`,
} as const;

const SCRIPT = readScript(import.meta.url, 'overlay.sh');
const PROGRAMS = [readScript(import.meta.url, 'wrap-scripts.awk'), readScript(import.meta.url, 'relocate.pl')];

/** With consent, a script runs as its authors have tested it: the guard would protect nothing, and not every script works in an empty schema. */
const wrappersOf = (name: string, { risk, creatable, grants = '' }: PostgresqlExtension): [before: string, after: string] => {
  const own = name === creatable[0] ? grants : '';
  return risk === undefined ? [beforeScript(name), afterScript(name) + granting(name, own)] : ['', granting(name, ALL_GRANTS + own)];
};

/** The arguments of the script's function `fill`. What an unlisted extension requires may be offered by an earlier one. */
const wordsFor = ({ extension, binDirectory }: Located, at: number, all: readonly Located[]): string[] => {
  const taken = all.slice(0, at).flatMap((earlier) => (earlier.binDirectory === '' ? [] : earlier.extension.creatable));
  const creatable = extension.creatable.filter((name) => !taken.includes(name));
  return [binDirectory, extension.name, String(creatable.length), ...creatable.flatMap((name) => [name, ...wrappersOf(name, extension)])];
};

/** An extension, and the folder of the programs that it lies beside. */
export interface Located {
  readonly extension: PostgresqlExtension;
  readonly binDirectory: string;
  /** Extensions that it requires, and that neither its package nor the build has. */
  readonly missing?: readonly string[];
}

/**
 * @param ifInBuild offered only if the build has them. Not with the system's PostgreSQL: the other nodes' systems may lack the package.
 */
export const overlayScript = (major: number, added: readonly Located[], ifInBuild: readonly PostgresqlExtension[]): string => {
  const words = [...ifInBuild.map((extension) => ({ extension, binDirectory: '' })), ...added].flatMap(wordsFor);
  return withArguments(SCRIPT, [...PROGRAMS, ...[major, added.length, words.length].map(String), ...words]);
};
