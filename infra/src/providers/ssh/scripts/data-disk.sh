# shellcheck shell=sh
# Two lines: the machine's folder on the user's disk, and the mount point of that disk.
record=/var/lib/holdfast/disk
# systemd requires the name to be the mount point's.
mount_unit=var-lib-holdfast-data.mount

# Part of giving a host back. Fails while the disk is away, since the data would stay on it unnoticed.
remove_data_disk() {
  if [ -s $record ]; then
    { read -r folder; read -r disk; } < $record
    mountpoint -q "$disk" || { echo "No disk is mounted on $disk, so $folder cannot be removed. Mount it; if it is lost, remove $record on the host." >&2; exit 1; }
    case ${folder##*/} in holdfast-*) rm -rf --one-file-system "$folder" || exit 1 ;; esac
  fi
  if [ -f /etc/systemd/system/$mount_unit ]; then
    if mountpoint -q /var/lib/holdfast/data; then systemctl stop $mount_unit || exit 1; fi
    for link in /etc/systemd/system/*.wants/"$mount_unit"; do
      rm -f "$link"
      case $link in *.mount.wants/*) rmdir "${link%/*}" 2> /dev/null ;; esac
    done
    rm -f /etc/systemd/system/$mount_unit
    systemctl --quiet reset-failed $mount_unit 2> /dev/null
  fi
}
