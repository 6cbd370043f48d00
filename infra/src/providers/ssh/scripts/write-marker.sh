#!/bin/sh
# Writes the host's marker, a line on standard input. As root: sh write-marker.sh [replace]
# The marker is created with a hard link, which fails if it exists, so only one of two concurrent writers succeeds.
set -eu
umask 022
verb=${1:-create} marker=/var/lib/holdfast/machine.json marker_is_there=17
[ "$verb" = replace ] || [ ! -e $marker ] || exit $marker_is_there
# A connection that breaks ends the input early. This comes before any change, since nothing cleans a host that has no marker.
IFS= read -r text || { echo "$marker was not written: its text has not arrived. Check the SSH connection to the host, and try again." >&2; exit 1; }
if [ "$verb" != replace ]; then
  mkdir -p /var/lib/holdfast/before
  # Packages and accounts before the installation, so that the host can be restored.
  dpkg-query --show --showformat='${Package}\n' | sort -u > /var/lib/holdfast/before/packages
  getent passwd | cut -d : -f 1 > /var/lib/holdfast/before/accounts
  getent group | cut -d : -f 1 > /var/lib/holdfast/before/groups
fi
draft=$(mktemp /var/lib/holdfast/.machine.XXXXXX)
trap 'rm -f "$draft"' EXIT
printf '%s\n' "$text" > "$draft"
chmod 644 "$draft"
sync -d "$draft"
if [ "$verb" = replace ]; then mv "$draft" $marker; else ln "$draft" $marker 2> /dev/null || exit $marker_is_there; fi
