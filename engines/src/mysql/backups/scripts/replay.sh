#!/bin/bash
# Replays segments from a position, and prints the name of each and then the position reached. Its input has a line for each: name, first position,
# last position, and the time at which to stop or 0. Of an error it prints only the number: the message may quote rows.
# Exits with 1 if a segment is not replayed, 11 if it is not fetched, and 12 if it does not continue the position.
# Usage: replay.sh POSITION REPOSITORY_PROGRAM DECODER MASK SUFFIX CLIENT_COMMAND...
position=$1 program=$2 decoder=$3 mask=$4 suffix=$5
shift 5
: "${find_range:?}" "${unmask:?}" "${split:?}" # The Perl programs of these names.
read -ra of_group <<< "${group:-}" # The last arguments of find-range.pl.
# Other domains hold what a member of Galera has written only for itself.
[[ ${of_group[0]} != mariadb ]] || domains=(--do-domain-ids=0 --skip-gtid-strict-mode)
# The decoder turns all rows of a statement into one BINLOG statement, and no server accepts one of over 1 GiB.
piece_bytes=$((8 * 1024 ** 2))
segments_ahead=3 # So many are fetched while one is replayed.
fetch() {
  for pause in 1 5; do "$program" pull "$@" 2> /dev/null && return; sleep $pause; done
  "$program" pull "$@" 2> "$2.errors"
}
statements() {
  if ((stop - start > piece_bytes)); then perl -e "$split" "$file" "$start" "$stop" $piece_bytes | "${decode[@]}" -
  else "${decode[@]}" --start-position="$start" --stop-position="$stop" "$file"; fi
}
mapfile -t steps
next=0
for at in "${!steps[@]}"; do
  for (( ; next < ${#steps[@]} && next <= at + segments_ahead; next++)); do
    fetch "${steps[next]%% *}" "$PWD/backup-workspace/segment-$next" &> /dev/null &
    pids[next]=$!
  done
  read -r name from until at_ms <<< "${steps[at]}"
  file=backup-workspace/segment-$at
  echo "$name"
  wait "${pids[at]}" || { cat "$file.errors" >&2; exit 11; }
  range=$(perl -e "$find_range" "$file" "$from" "$position" "$until" "$at_ms" "$mask" "${of_group[@]}") || exit
  read -r start stop reached is_late masked <<< "$range"
  ((from <= position && (is_late || reached >= until))) || exit 12
  if ((start > 0)); then
    decode=("$decoder" --no-defaults --verify-binlog-checksum "${domains[@]}")
    # A masked event no longer has its checksum.
    ((masked == 0)) || decode=(perl -e "$unmask" "$mask" "$suffix" "$decoder" --no-defaults "${domains[@]}")
    if ! (set -o pipefail; statements | "$@" > /dev/null 2> backup-workspace/errors); then
      grep -ao '^ERROR [0-9]* ([0-9A-Z]*)' backup-workspace/errors >&2
      exit 1
    fi
  fi
  rm -f "$file" "$file.errors"
  position=$reached
  ((is_late == 0)) || break
done
wait
rm -f backup-workspace/segment-*
echo "$position"
