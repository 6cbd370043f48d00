#!/bin/sh
# Raises vm.max_map_count, also for later boots, and prints both limits as a service would get them.
# In a container it changes nothing, because the kernel is that of another computer.
# As root: sh raise-limits.sh MAP-COUNT OPEN-FILES
set -eu
umask 022
maps=/proc/sys/vm/max_map_count
if [ "$(cat $maps)" -lt "$1" ] && [ -w $maps ] && ! systemd-detect-virt --quiet --container; then
  mkdir -p /etc/sysctl.d
  printf '# Written by Holdfast.\nvm.max_map_count = %s\n' "$1" > /etc/sysctl.d/60-holdfast.conf
  sync -d /etc/sysctl.d/60-holdfast.conf
  echo "$1" > $maps
fi
# shellcheck disable=SC3045 # dash has both options.
if ulimit -n "$2" 2> /dev/null; then files=$2; else files=$(ulimit -H -n); fi
echo "$(cat $maps) $files"
