#!/bin/sh
# Starts the program of its own name in ../programs, through the unpacked loader. ROOT leads from this file's folder to the unpacked packages.
# Usage: start-in-place.sh ROOT [ARGUMENT...]
self=$(readlink -f "$0")
here=$(dirname "$self")
for folder in "$here/$1"usr/lib/*-linux-*; do libraries=$folder; done
for file in "$libraries"/ld-linux-*.so.*; do loader=$file; done
shift
exec "$loader" --argv0 "$self" --library-path "$libraries" "$here/../programs/$(basename "$self")" "$@"
