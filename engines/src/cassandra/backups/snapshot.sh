#!/bin/sh
# Moves a snapshot's hard links into the workspace, so that removing that frees them. The server deletes the rest when the snapshot expires.
# Indexes are left out, since a restore builds them. Input: the tables' folders.
# Usage: snapshot.sh TARGET NODETOOL TABLES_FOLDER KEYSPACE...
set -e
files=$1 nodetool=$2 tables=$3
shift 3
tag=holdfast-$(date +%s%N)
rm -rf "$files"
mkdir -p "$files"
[ $# = 0 ] || sh "$nodetool" snapshot --ttl 6h -t "$tag" -- "$@" < /dev/null
while read -r folder; do
  from=$tables/$folder/snapshots/$tag to=$files/${folder%-*}
  mkdir -p "$to"
  find "$from" -maxdepth 1 -type f -name '*-*' ! -name '*-SAI+*' ! -name '*-TOC.txt' -exec mv -t "$to" {} +
  find "$from" -type f -name '*-*' -delete
done
