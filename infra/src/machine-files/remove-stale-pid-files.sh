#!/bin/sh
# Usage: remove-stale-pid-files.sh FILE..., as the machine's account, in its data directory
# A server refuses to start if any process of its user has the pid in its pid file, or if that file is empty.
# Both happen after a power cut, so the pid is not trusted.
#
# A server enters the file's folder before it writes the file, and its children stay there. So a file is kept as long as any process
# works in that folder. A process that has changed its user hides its working directory, and is known by its arguments.
is_used() {
  for process in /proc/[0-9]*; do
    # shellcheck disable=SC3013 # dash has -ef
    if [ "$process/cwd" -ef "${1%/*}" ]; then return 0; fi
  done
  { read -r pid || [ -n "$pid" ]; } < "$1" || return 1
  case $pid in '' | *[!0-9]*) return 1 ;; esac
  [ ! -e "/proc/$pid/cwd" ] && grep -qsF -- "$PWD/" "/proc/$pid/cmdline"
}
for file; do
  if [ -f "$file" ] && ! is_used "$file"; then
    rm -f -- "$file" || exit
    echo "holdfast: removed $file, which a server left when it was killed"
  fi
done
