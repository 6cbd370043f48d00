#!/bin/sh
# Starts a program with the libraries that were unpacked with it. This file lies in their folder's bin/; PROGRAM and PATH are within that folder.
# Starts no other process unless it must: some programs run for every log segment.
# Usage: start-unpacked.sh own-loader|system-loader PROGRAM '[OPTION=PATH]...' [ARGUMENT...]
self=$0
case $self in /*/bin/*) [ ! -L "$self" ] && [ ! -L "${self%/*}" ] ;; *) false ;; esac || self=$(readlink -f "$0")
root=${self%/*/*}
way=$1 unpacked=$root/$2
for option in $3; do set -- "$@" "${option%%=*}=$root/${option#*=}"; done
shift 3
if [ "$way" = own-loader ]; then
  for folder in "$root"/usr/lib/*-linux-*; do libraries=$folder; done
  for file in "$libraries"/ld-linux-*.so.*; do loader=$file; done
  exec "$loader" --library-path "$libraries" "$unpacked" "$@"
fi
for folder in "$root"/usr/lib/*-linux-* "$root"/lib/*-linux-*; do
  [ -d "$folder" ] && LD_LIBRARY_PATH="$folder${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
done
export LD_LIBRARY_PATH
exec "$unpacked" "$@"
