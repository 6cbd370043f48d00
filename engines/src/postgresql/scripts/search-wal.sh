#!/bin/sh
# sh search-wal.sh PG_WALDUMP FIND_MOMENTS LARGE_ROWS SEGMENT...: fetches the segments, and gives their records to that Perl program.
set -e
dump=$1 script=$2 large_rows=$3
shift 3
[ -x "$dump" ] || { echo 'this build of PostgreSQL has no pg_waldump.' >&2; exit 1; }
rm -rf searched && mkdir searched && cd searched
trap 'cd .. && rm -r searched' EXIT
for last; do sh ../fetch.sh "$last" "$last"; done
# pg_waldump also fails where the last file ends within a record, or a timeline ends.
{ LC_ALL=C TZ=UTC nice "$dump" "$1" "$last" 2> errors || grep -qE 'error in WAL record|could not find' errors || : > failed; } |
  nice perl -e "$script" "$large_rows"
[ ! -e failed ] || { cat errors >&2; exit 1; }
