#!/bin/sh
# Prints the number of tables, then some of those that are damaged.
# Usage: check-tables.sh STOPPED_AT_MESSAGE CLIENT_COMMAND... < QUERY_THAT_LISTS_THE_CHECKS
stopped_at=$1
shift
"$@" --raw --skip-column-names > backup-workspace/checks || exit 1
"$@" --unbuffered --skip-column-names < backup-workspace/checks > backup-workspace/results || {
  awk -F '\t' -v stopped_at="$stopped_at" 'NF == 1 { table = $1 } END { print stopped_at " " table "." }' backup-workspace/results >&2
  exit 1
}
awk -F '\t' 'NF == 1 { count++ } END { print count + 0 }' backup-workspace/results
awk -F '\t' 'tolower($3) == "error" { print $1 }' backup-workspace/results | uniq | head -n 10
