#!/bin/sh
# Facts of a host as KEY=VALUE lines, as the account that logs in. Reads only. sh inspect.sh [DATA-DIRECTORY]
# systemd is process 1 where /run/systemd/system exists: sd_booted(3).
sed -n 's/^ID=/system=/p; s/^VERSION_ID=/version=/p' /etc/os-release 2> /dev/null
if [ -d /run/systemd/system ]; then echo systemd=yes; else echo systemd=no; fi
if [ "$(id -u)" = 0 ] || sudo -n true 2> /dev/null; then echo root=yes; else echo root=no; fi
asroot=; [ "$(id -u)" = 0 ] || asroot='sudo -n'
place=/var/lib; [ ! -d /var/lib/holdfast ] || place=/var/lib/holdfast
echo "disk=$(df -B1 --output=avail "$place" | tail -n 1)"
# Where the data directory is mounted, and a mount point above it that fstab has and that is empty.
if [ -n "${1:-}" ]; then
  real=$($asroot realpath -m "$1" 2> /dev/null)
  findmnt --fstab --noheadings --list --output TARGET 2> /dev/null | while read -r target; do
    case $real/ in "$target"/*) $asroot mountpoint -q "$target" || echo "unmounted=$target" ;; esac
  done
  if $asroot test -d "$1" 2> /dev/null; then
    echo "mount=$($asroot df --output=target "$1" | tail -n 1)"
    echo "disk=$($asroot df -B1 --output=avail "$1" | tail -n 1)"
  else echo disk=; fi
fi
echo "networks=$(ip -o address show scope global 2> /dev/null | awk '{ printf "%s ", $4 }')"
of_service=$(sed -n 's/^Environment="HOLDFAST_HOME=\(.*\)"$/\1/p' /etc/systemd/system/holdfast.service 2> /dev/null)
for home in /var/lib/holdfast/* "$of_service"; do
  [ -d "$home" ] || continue
  $asroot find "$home/keys" "$home/event-store" -maxdepth 0 -user holdfast -printf 'shared=yes\n' 2> /dev/null
done
echo "cpus=$(nproc)"
memory=$(sed -n 's/^MemTotal: *\([0-9]*\) kB/\1/p' /proc/meminfo)
# A container sees the memory of its host, but has a limit.
group() { sed -n "s|/init.scope$||; s/^[0-9]*:$1://p" /proc/1/cgroup 2> /dev/null; }
# shellcheck disable=SC2013 # Each file has one word.
for limit in $(cat "/sys/fs/cgroup$(group '')/memory.max" "/sys/fs/cgroup/memory$(group memory)/memory.limit_in_bytes" 2> /dev/null); do
  if [ "$limit" != max ] && [ $((limit / 1024)) -lt "$memory" ]; then memory=$((limit / 1024)); fi
done
# A node does not get what is set aside for a member of the control plane.
reserved=$(cat /opt/holdfastcp/reserved-memory 2> /dev/null)
echo "memory=$((memory - ${reserved:-0} / 1024))"
echo "boot=$(cat /proc/sys/kernel/random/boot_id) $(sed 's/.*) //' /proc/1/stat | cut -d " " -f 20)"
if [ -e /var/lib/holdfast/machine.json ]; then echo "marker=$(cat /var/lib/holdfast/machine.json)"; fi
