#!/bin/sh
# Usage: stall-disk.sh begin|end UNIT
# Holds each flush of the unit's main process, as a stalled disk does. A container's real disk is shared with this computer.
set -eu
if [ "$1" = end ]; then
  # A reboot has ended it already.
  if systemctl --quiet is-active test-stall; then systemctl stop test-stall; fi
  exit
fi
command -v strace || apt-get -q -y -o Acquire::Retries=3 install --no-install-recommends strace
pid=$(systemctl show --value --property MainPID "$2")
systemd-run --collect --unit test-stall --uid "$(systemctl show --value --property User "$2")" --property KillSignal=KILL \
  strace -f -qq -o /dev/null -p "$pid" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=3600s
until grep -q '^TracerPid:.[1-9]' "/proc/$pid/status"; do
  if ! systemctl --quiet is-active test-stall; then
    echo "strace cannot attach to $2. It needs kernel.yama.ptrace_scope=0." >&2
    exit 1
  fi
  sleep 0.1
done
