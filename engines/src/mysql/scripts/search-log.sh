#!/bin/bash
# Fetches and decodes archived segments, and prints the moments in them.
# Usage: search-log.sh REPOSITORY_PROGRAM DECODER FIND_MOMENTS_PL LARGE_ROWS SCRATCH_FILE SEGMENT...
set -eo pipefail
repository=$1 decoder=$2 script=$3 large_rows=$4 file=$5
shift 5
for name; do
  "$repository" pull "$name" "$file"
  TZ=UTC nice "$decoder" --no-defaults --verbose --base64-output=decode-rows "$file" 2> /dev/null | nice perl -e "$script" "$large_rows" ||
    { echo "$name cannot be decoded." >&2; exit 1; }
  rm "$file"
done
