#!/bin/sh
# Mounts a folder of the user's disk on the data directory, now and at every boot: `sh mount-data.sh FOLDER MOUNT-POINT`, as root. Idempotent.
# Services have the data directory as their working directory, so systemd starts them only after the mount, and stops them with it. The directory
# below the mount has mode 0, so no command can write there either. The assertion keeps systemd from creating the folder on an empty mount point.
set -eu
. ./data-disk.sh
umask 022
mountpoint -q "$2" || { echo "No disk is mounted on $2. Mount it." >&2; exit 1; }
printf '%s\n' "$1" "$2" > $record
[ -d "$1" ] || mkdir -m 700 "$1" || [ -d "$1" ]
mkdir -p /var/lib/holdfast/data
mountpoint -q /var/lib/holdfast/data || chmod 0 /var/lib/holdfast/data
cat > /etc/systemd/system/$mount_unit << END
[Unit]
Description=The data of Holdfast
DefaultDependencies=no
RequiresMountsFor=$(realpath "$1")
AssertPathIsDirectory=$1
Conflicts=umount.target
Before=umount.target

[Mount]
What=$1
Where=/var/lib/holdfast/data
Type=none
Options=bind
END
# The disk's own unit wants it too, for a disk that is mounted late.
for wanting in multi-user.target $([ "$2" = / ] || systemd-escape --path --suffix=mount "$2"); do
  mkdir -p "/etc/systemd/system/$wanting.wants"
  ln -sfn /etc/systemd/system/$mount_unit "/etc/systemd/system/$wanting.wants/$mount_unit"
done
sync -f $record /etc/systemd/system "$1"
systemctl daemon-reload
systemctl start $mount_unit
