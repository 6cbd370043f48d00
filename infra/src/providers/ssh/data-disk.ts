import type { DataFiles } from '@holdfast/domain';
import { DATA_DIRECTORY, ROOT_DIRECTORY } from '../debian/transport.js';
import type { HostMarker } from './host-marker.js';

/** Two lines: the machine's folder on the user's disk, and the mount point of that disk. */
const RECORD = `${ROOT_DIRECTORY}/disk`;
/** systemd requires the name to be the mount point's. */
const UNIT = `${DATA_DIRECTORY.slice(1).replaceAll('/', '-')}.mount`;
const UNITS = '/etc/systemd/system';

/** With the time, so that a machine never finds the data of an earlier one of the same id. */
export const dataFolderOf = (directory: string, { machineId, createdAt }: HostMarker): string =>
  `${directory}/holdfast-${machineId}-${createdAt.replaceAll(/\D/g, '')}`;

/** Part of the host check, with the data directory as `$1`: prints where it is mounted, and a mount point above it that fstab has and that is empty. */
export const INSPECT_DISK = `if [ -n "\${1:-}" ]; then
  asroot=; [ "$(id -u)" = 0 ] || asroot='sudo -n'
  real=$($asroot realpath -m "$1" 2> /dev/null)
  findmnt --fstab --noheadings --list --output TARGET 2> /dev/null | while read -r target; do
    case $real/ in "$target"/*) $asroot mountpoint -q "$target" || echo "unmounted=$target" ;; esac
  done
  if $asroot test -d "$1" 2> /dev/null; then
    echo "mount=$($asroot df --output=target "$1" | tail -n 1)"
    echo "disk=$($asroot df -B1 --output=avail "$1" | tail -n 1)"
  else echo disk=; fi
fi`;

/**
 * Mounts a folder of the user's disk on the data directory, now and at every boot: `sh -c SCRIPT sh FOLDER MOUNT-POINT`, as root. Idempotent.
 * Services have the data directory as their working directory, so systemd starts them only after the mount, and stops them with it. The directory
 * below the mount has mode 0, so no command can write there either. The assertion keeps systemd from creating the folder on an empty mount point.
 */
export const MOUNT_DATA = `set -eu
umask 022
mountpoint -q "$2" || { echo "No disk is mounted on $2. Mount it." >&2; exit 1; }
printf '%s\\n' "$1" "$2" > ${RECORD}
[ -d "$1" ] || mkdir -m 700 "$1" || [ -d "$1" ]
mkdir -p ${DATA_DIRECTORY}
mountpoint -q ${DATA_DIRECTORY} || chmod 0 ${DATA_DIRECTORY}
cat > ${UNITS}/${UNIT} << END
[Unit]
Description=The data of Holdfast
DefaultDependencies=no
RequiresMountsFor=$(realpath "$1")
AssertPathIsDirectory=$1
Conflicts=umount.target
Before=umount.target

[Mount]
What=$1
Where=${DATA_DIRECTORY}
Type=none
Options=bind
END
# The disk's own unit wants it too, for a disk that is mounted late.
for wanting in multi-user.target $([ "$2" = / ] || systemd-escape --path --suffix=mount "$2"); do
  mkdir -p "${UNITS}/$wanting.wants"
  ln -sfn ${UNITS}/${UNIT} "${UNITS}/$wanting.wants/${UNIT}"
done
sync -f ${RECORD} ${UNITS} "$1"
systemctl daemon-reload
systemctl start ${UNIT}`;

/** Part of giving a host back. Fails while the disk is away, since the data would stay on it unnoticed. */
export const REMOVE_DATA_DISK = `if [ -s ${RECORD} ]; then
  { read -r folder; read -r disk; } < ${RECORD}
  mountpoint -q "$disk" || { echo "No disk is mounted on $disk, so $folder cannot be removed. Mount it; if it is lost, remove ${RECORD} on the host." >&2; exit 1; }
  case \${folder##*/} in holdfast-*) rm -rf --one-file-system "$folder" || exit 1 ;; esac
fi
if [ -f ${UNITS}/${UNIT} ]; then
  if mountpoint -q ${DATA_DIRECTORY}; then systemctl stop ${UNIT} || exit 1; fi
  for link in ${UNITS}/*.wants/${UNIT}; do
    rm -f "$link"
    case $link in *.mount.wants/*) rmdir "\${link%/*}" 2> /dev/null ;; esac
  done
  rm -f ${UNITS}/${UNIT}
  systemctl --quiet reset-failed ${UNIT} 2> /dev/null
fi`;

/** Prints the bytes of a server's data, as root. Files that come and go meanwhile make `du` complain, but it still prints the sum. */
export const measureData = ({ directory, except }: DataFiles): { script: string; args: string[] } => ({
  script: 'du -s -B1 "$@" 2> /dev/null',
  args: [...except.map((pattern) => `--exclude=${pattern}`), `${DATA_DIRECTORY}/${directory}`],
});
