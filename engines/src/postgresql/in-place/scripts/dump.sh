#!/bin/bash
# dump.sh WITHOUT_COLUMN_VERSIONS PROBLEM [ARGUMENT...], beside the real program (.plain) and the query for stamped columns (.sql).
# Stands in for pg_dump, and looks again, since clients can add a column after the check. pg_upgrade names the host, port and user first, and the file
# and database last.
set -e
without_column_versions=$1 problem=$2
shift 2
"$0.plain" "$@"
[ $# -gt 1 ] || exit 0
stamped=$("${0%/*}/psql" -XAtqw -v ON_ERROR_STOP=1 -R ', ' "${@:1:6}" -c 'set search_path = pg_catalog' -f "$0.sql" "${!#}")
[ -z "$stamped" ] || { echo "error: $problem $stamped"; exit 1; }
file=${*: -2:1}
LC_ALL=C perl -i -pe "$without_column_versions" "${file#--file=}"
