// Installs an engine from files of Maven Central that are pinned by hash. This computer and Debian machines run the same script.
import type { ArtifactPins, PinnedBuild } from '@holdfast/domain';
import { readScript } from '../scripts/index.js';

/** Includes the wait for another process's installation. */
export const ARTIFACTS_INSTALL_MS = 1_200_000;

/** Such as `4.4.0-1`. */
export const buildName = ({ release, revision }: ArtifactPins): string => `${release}-${revision}`;
export const isBuildName = (text: string): boolean => /^\d+(\.\d+)*-\d+$/.test(text);
export const isNewerBuild = (one: string, other: string): boolean => one.localeCompare(other, 'en', { numeric: true }) > 0;

/** Where a repository has `GROUP:NAME:VERSION:TYPE[:CLASSIFIER]`. */
export const repositoryPath = (coordinates: string): string => {
  const [group = '', name, version, type, classifier] = coordinates.split(':');
  return `${group.replaceAll('.', '/')}/${name}/${version}/${name}-${version}${classifier === undefined ? '' : `-${classifier}`}.${type}`;
};

export const coordinatesIn = ({ folders }: ArtifactPins): string[] => [...new Set(Object.values(folders).flatMap((files) => Object.keys(files)))];

const INSTALL = readScript(import.meta.url, 'install-artifacts.sh');

/** @param source a repository's URL, or the absolute path of a folder with the same layout */
export const installCommand = ({ pins, files = {} }: PinnedBuild, home: string, source: string, unzip = 'unzip'): [string, ...string[]] => {
  const lines = Object.entries(pins.folders).flatMap(([folder, sums]) =>
    Object.entries(sums).map(([coordinates, sum]) => [sum, folder, repositoryPath(coordinates), repositoryPath(coordinates).split('/').at(-1)].join(' ')),
  );
  return ['sh', '-c', INSTALL, 'sh', home, source, unzip, lines.join('\n'), ...Object.entries(files).flat()];
};

export const needsUnzip = ({ pins }: PinnedBuild): boolean => coordinatesIn(pins).some((coordinates) => coordinates.endsWith(':zip'));
