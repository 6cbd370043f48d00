import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isInstalledPackage, isNewer, readHomeFile, releaseOf } from '@holdfast/infra/configuration';
import { CliFailure, EXIT } from '../problem.js';
import type { StackPlaces } from './stack-places.js';

type Places = Pick<StackPlaces, 'home' | 'repository'>;

const fileOf = (home: string): string => join(home, 'run', 'release');

/** Notes which package runs in this home. A checkout has no release to compare. */
export const recordRelease = ({ home, repository }: Places): void => {
  const { version, committedAt = '' } = releaseOf(repository);
  if (isInstalledPackage(repository)) writeFileSync(fileOf(home), `${version} ${committedAt}\n`);
};

/** Throws CliFailure if a newer package has run in this home. */
export const refuseDowngrade = ({ home, repository }: Places): void => {
  if (!isInstalledPackage(repository)) return;
  const { version = '', committedAt = '' } = releaseOf(repository);
  const recorded = readHomeFile(home, fileOf(home)) ?? '';
  const [itsVersion = '', itsTime = ''] = recorded.split(' ');
  if (!isNewer({ version: itsVersion, committedAt: itsTime }, { version, committedAt })) return;
  const detail = `Holdfast ${recorded} has run in ${home}. This package, ${version} ${committedAt}, is older, and may misread its events and operations.`;
  const next = `Install the newer package. To downgrade anyway, back up the control plane, and remove ${fileOf(home)}.`;
  throw new CliFailure(EXIT.refused, { title: 'The command is refused', code: 'older-package', detail }, next);
};
