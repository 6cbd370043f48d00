#!/bin/sh
# Lists TCP listeners, as root: `sh listeners.sh PORT...` prints lines of PORT PID NAME. PID is 0 if unknown.
for port in "$@"; do
  hex=$(printf %04X "$port")
  inode=$(cat /proc/net/tcp /proc/net/tcp6 2> /dev/null | while read -r _ address _ state _ _ _ _ _ inode _; do
    if [ "${address##*:}" = "$hex" ] && [ "$state" = 0A ]; then echo "$inode"; break; fi
  done)
  [ -n "$inode" ] || continue
  pid=$(find /proc/[0-9]*/fd -lname "socket:\[$inode\]" 2> /dev/null | sed -n '1s|^/proc/\([0-9]*\)/.*|\1|p')
  echo "$port ${pid:-0} $(cat "/proc/${pid:-0}/comm" 2> /dev/null)"
done
