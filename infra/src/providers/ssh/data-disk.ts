import type { DataFiles } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { DATA_DIRECTORY } from '../debian/transport.js';
import type { HostMarker } from './host-marker.js';

/** With the time, so that a machine never finds the data of an earlier one of the same id. */
export const dataFolderOf = (directory: string, { machineId, createdAt }: HostMarker): string =>
  `${directory}/holdfast-${machineId}-${createdAt.replaceAll(/\D/g, '')}`;

export const MOUNT_DATA: string = readScript(import.meta.url, 'scripts/mount-data.sh');

/** Prints the free bytes of the data's disk, and on a second line those that erasing the machine would add. As root. */
export const MEASURE_ROOM: { script: string; args: string[] } = {
  script: 'df -B1 --output=avail "$1" | tail -n 1; du -sx -B1 "$1" 2> /dev/null',
  args: [DATA_DIRECTORY],
};

/** Prints the bytes of a server's data, as root. Files that come and go meanwhile make `du` complain, but it still prints the sum. */
export const measureData = ({ directory, except }: DataFiles): { script: string; args: string[] } => ({
  script: 'du -s -B1 "$@" 2> /dev/null',
  args: [...except.map((pattern) => `--exclude=${pattern}`), `${DATA_DIRECTORY}/${directory}`],
});
