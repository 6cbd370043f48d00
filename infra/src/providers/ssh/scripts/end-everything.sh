#!/bin/sh
# Ends everything that runs for a machine, as root. `sh end-everything.sh SECONDS [flush]`: services are asked to stop and have that long.
# Units stay, and do not start again by themselves. With `flush`, the disk is flushed afterwards, also on failure.
set -u
. ./own-units.sh
[ "${2:-}" != flush ] || trap 'sync -f /var/lib' EXIT
rm -f /var/lib/holdfast/wanted/*
units=$(own_units)
# shellcheck disable=SC2086 # A list of words.
if [ -n "$units" ]; then
  timeout "$1" systemctl --quiet stop $units || systemctl --quiet kill --signal=KILL $units
  systemctl --quiet stop $units
fi
systemctl --quiet kill --signal=KILL holdfast-commands.slice 2> /dev/null
# The address of address.pl, whose daemon has stopped.
# shellcheck disable=SC2046 # The file has three words.
if [ -s /run/holdfast-address/added ]; then ip address del $(cat /run/holdfast-address/added) 2> /dev/null; fi
rm -rf /run/holdfast-address
# What has left its unit still is the account's, and works in the machine's data. In a container, only the account may see that.
if uid=$(id -u holdfast 2> /dev/null); then
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    left=
    for process in /proc/[0-9]*; do
      [ "$(stat -c %u "$process" 2> /dev/null)" = "$uid" ] || continue
      grep -q '^State:.*[ZX]' "$process/status" 2> /dev/null && continue
      setpriv --reuid=holdfast --regid=holdfast --clear-groups readlink "$process/cwd" | grep -qE '^/var/lib/holdfast/data($|[/ ])' ||
        grep -qs /holdfast-commands.slice/ "$process/cgroup" || continue
      left=yes
      kill -KILL "${process#/proc/}" 2> /dev/null
    done
    [ -n "$left" ] || exit 0
    sleep 0.2
  done
  echo 'Processes of the account holdfast do not end.' >&2
  exit 1
fi
exit 0
