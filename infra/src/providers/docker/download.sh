#!/bin/sh
# Downloads packages into an image, without installing them. sh download.sh SUITE|- PACKAGE...
set -eu
. ../debian/scripts/bridge.sh
suite=$1
shift
apt_get() { apt-get -q -y -o Acquire::Retries=3 --no-install-recommends --download-only install "$@"; }
bridge_to "$suite"
[ "$suite" = - ] || set -- -t "$suite" "$@"
apt_get "$@"
