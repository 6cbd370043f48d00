#!/bin/sh
# Installs updates in a unit of its own, since a node job has no root, and neither a newer fencing token nor a cancellation may kill dpkg.
# As root: sh update-unit.sh start TEXT-OF-install-updates.sh NAME=VERSION... | ask
unit=holdfast-update.service folder=/var/lib/holdfast/update

start() {
  set -eu
  if systemctl show --value --property=ActiveState $unit | grep -qxE 'active|activating|deactivating'; then exit 0; fi
  # shellcheck disable=SC2174 # Only this folder is private.
  mkdir -p -m 700 $folder
  rm -f $folder/succeeded
  printf '%s\n' "$1" > $folder/install.sh
  shift
  systemd-run --quiet --collect --unit=$unit --description='Holdfast update' --property=RuntimeMaxSec=1h sh $folder/install.sh "$@"
}

# Prints `running`, `succeeded`, or the end of the log. While systemd itself is upgraded it does not answer, which counts as running.
ask() {
  state=$(systemctl show --value --property=ActiveState $unit)
  if [ "$state" != inactive ] && [ "$state" != failed ]; then echo running
  elif [ -e $folder/succeeded ]; then echo succeeded
  elif [ -e $folder/log ]; then tail -c 100000 $folder/log
  fi
}

"$@"
