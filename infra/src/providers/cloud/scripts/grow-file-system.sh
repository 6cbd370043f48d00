#!/bin/sh
# Extends a mounted ext4 file system and its partition over their disk. As root: sh grow-file-system.sh MOUNT-POINT BYTES-THAT-THE-DISK-MUST-SHOW
# It writes no file to that disk, which may be full. It prints only why it has left the file system alone.
set -eu
device=$(findmnt -nvo SOURCE -M "$1")
if [ ! -b "$device" ] || [ "$(findmnt -no FSTYPE -M "$1")" != ext4 ]; then echo "$1 is not ext4 on a block device."; exit 0; fi
entry=$(realpath "/sys/class/block/$(basename "$device")") disk=$device
[ ! -e "$entry/partition" ] || disk=/dev/$(basename "$(dirname "$entry")")
[ "$(blockdev --getsize64 "$disk")" -ge "$2" ] || { echo "$disk does not show its new size yet." >&2; exit 1; }
# Exit code 1: the partition already fills the disk.
[ "$disk" = "$device" ] || TMPDIR=/run growpart "$disk" "$(cat "$entry/partition")" >&2 || [ $? = 1 ]
resize2fs "$device" >&2
