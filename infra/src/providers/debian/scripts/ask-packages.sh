#!/bin/sh
# Tells what a machine has and can install. Reads only. sh ask-packages.sh FUNCTION [ARGUMENT...]
. ./packages.sh

# NAMES-PATTERN FILE-GLOBS: prints which of the files exist, and apt's policy of the packages.
policy() {
  for file in $2; do [ ! -e "$file" ] || echo "file=$file"; done
  names=$(apt-cache pkgnames) && echo "$names" | grep -xE "$1" | sort | unpinned env LC_ALL=C xargs -r apt-cache policy
}

# shellcheck source=/dev/null
platform() (. /etc/os-release && architecture=$(dpkg --print-architecture) && echo "platform=$ID/${VERSION_CODENAME:-}/$architecture")
# PACKAGE...: their policy with all pins, and the platform.
releases() { LC_ALL=C apt-cache policy "$@"; platform; }

version_of() { dpkg-query --show --showformat='owners=${db:Status-Status} ${Version}\n' "$1" 2> /dev/null; }
# PACKAGE...: these print the names, or the versions, of those that a claimed host's owner had installed.
owners_among() { for name; do grep -sxF "$name" $packages_before || continue; done; }
owners_versions() { for name in $(owners_among "$@"); do version_of "$name" || continue; done; }

# NAMES-PATTERN FILE-GLOBS PACKAGE...: all that a plan needs of a free host, where every package is the owner's.
offers() {
  policy "$1" "$2" || exit
  shift 2
  for name; do version_of "$name"; done
  # shellcheck disable=SC2119 # No options.
  for lists in $(lists_of); do set -- "$lists"*; [ -e "$1" ] || echo lists=missing; done
  platform
}

"$@"
