#!/bin/sh
# Written by Holdfast. Runs on every node, and works while the node is the primary, or it is its turn in a group.
# See ../archiver.ts for its files, and ../archive.ts for names.
# Usage: archive.sh ROUND_SECONDS COUNT_GTIDS_AWK FURTHEST_ARCHIVED_AWK CLIENT REPOSITORY_PROGRAM POSITION_EXPRESSION
#   In a group, statements take the expression's place, and these follow: VERSION SOFTWARE MEMBER FIRST_TIMELINE VIEW_QUERY
. ../../../kit/scripts/milliseconds.sh
round_seconds=$1 count_gtids=$2 furthest_archived=$3 client=$4 repository=$5 logged=$6 group=$8 member=$9 first_timeline=${10} view_query=${11}
# After a failover, the successor may store so much of the log a second time.
note_seconds=300
batch_files=32
# Of a group's files about whose time nothing is known.
first_time=1000
stored='' covered=0
ask() { timeout 60 "$client" --defaults-file=binlog-archiver/client.cnf --batch --raw --skip-column-names --execute="$1" --binary-mode; }
count() { tr -d '][ \n' | tr , '\n' | awk -F: "$count_gtids"; }
# Adds what the archive of a group has, and leaves out what a member of Galera has written only for itself.
with_stored() {
  case $group in
    mariadb) echo "$1,$stored" | tr -d '][ ' | tr , '\n' | grep '^0-' | paste -s -d , ;;
    mysql) union=$(ask "SELECT GTID_SUBTRACT('$1,$stored', '')") && echo "$union" | tr -d '\n' ;;
    *) echo "$1" ;;
  esac
}
gtids_before() {
  event=$(ask "SHOW BINLOG EVENTS IN '$1' LIMIT 1, 1") || return
  gtids=$(echo "$event" | cut -f 6)
  # MySQL does not list there what it got by a clone.
  case $event in *Previous_gtids*) gtids=$(ask "SELECT GTID_SUBTRACT(CONCAT('$gtids,', @@global.gtid_purged), '')") || return ;; esac
  # Galera's first file may list nothing although it begins late, as after a state transfer.
  [ "$group" != mariadb ] || echo "$gtids" | grep -q '[[,]0-' || gtids=$(before_first "$1") || return
  with_stored "$gtids"
}
before_first() {
  next=$(ask 'SELECT WSREP_LAST_SEEN_GTID()') && ask "SHOW BINLOG EVENTS IN '$1' LIMIT 100000" > binlog-archiver/events || return
  awk -F '\t' '$3 == "Gtid" && sub(/^[A-Z ]*0-[0-9]+-/, "", $6) { printf "0-0-%.0f\n", $6 - 1; found = 1; exit } END { exit !found }' binlog-archiver/events || echo "$next"
  rm binlog-archiver/events
}
position_before() { gtids=$(gtids_before "$1") && echo "$gtids" | count; }
name_of() { printf 'binlog-%013d-%013d-%d-%d' "$timeline" "$1" "$2" "$3"; }
push_empty() { "$repository" push "log/$1" "$PWD/binlog-archiver/empty"; }
furthest() { awk -F- -v timeline="$timeline" -v promotions="$promotions" "$furthest_archived"; }

# Files arrive in any order, and a node can list only whole folders. So notes in a small folder say up to where nothing is missing.
note() { push_empty "reached/timeline-$timeline-$1" && noted=$1 noted_at=$(date +%s); }
resume() {
  names=$("$repository" list log/reached/) || return
  for promotion in $promotions; do
    case $names in *"timeline-${promotion%%-*}-"*) ;; *) push_empty "promotion-$promotion" || return ;; esac
  done
  found=$(echo "$names" | furthest)
  # Earlier releases wrote no notes, and stored files in order.
  [ -n "$found" ] || found=$({ "$repository" list log/ unsorted || echo failed; } | furthest) || return
  note "${found:-0}" && archived=$noted
}

# Stores the closed files that the repository lacks, oldest first.
push_closed() {
  open='' missing=''
  for file in $(tac data/binlog.index); do
    file=${file##*/}
    from=$(position_before "$file") || return
    if [ -z "$open" ]; then
      [ "$from" -ge "$covered" ] || from=$covered
      open=$file open_from=$from
    elif [ "$from" -lt "$to" ]; then missing="$file $from $to $later $missing"; fi
    [ "$from" -gt "$archived" ] || break
    to=$from later=$file
  done
  [ -n "$open" ] || return
  # shellcheck disable=SC2086 # A list of words.
  set -- $missing
  while [ $# -gt 0 ]; do
    batch='' files=0
    while [ $# -gt 0 ] && [ $((files += 1)) -le $batch_files ]; do
      if [ -z "$group" ]; then closed=$(milliseconds -r "data/$1") || return; elif [ $# = 4 ]; then closed=${applied_at:-$complete}; else closed=$complete; fi
      batch="$batch $(name_of "$closed" "$2" "$3") data/$1" reached=$3 later=$4
      shift 4
    done
    # shellcheck disable=SC2086 # A list of words.
    "$repository" push-all log/ $batch > /dev/null || {
      # Another member has stored its own file under that name. An earlier time is true as well.
      [ $? != 3 ] || [ -z "$group" ] || complete=$((complete - 1))
      return 1
    }
    if [ -z "$group" ]; then archived=$reached; else advance_to "$later" "$reached" && { [ $# = 0 ] || note_if_due; } || return; fi
  done
}

close_log() {
  ask 'FLUSH LOCAL BINARY LOGS' && push_closed || return
  [ "$archived" -ge "$position" ] || { echo "The server has $position transactions, and its log ends with $archived." >&2; return 1; }
}

# Closing a file waits for running commits, and holds the log's lock meanwhile.
semi_sync() { ask "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_%_$1'" | cut -f 2; }
commits_move() {
  [ "$(semi_sync wait_sessions)" != 0 ] || return 0
  confirmed=$(semi_sync yes_tx)
  sleep 1
  [ "$(semi_sync yes_tx)" != "$confirmed" ] || [ "$(semi_sync wait_sessions)" = 0 ] || { echo 'Commits are waiting for a replica.' >&2; return 1; }
}

round() {
  [ -n "$archived" ] || resume || return
  push_closed || return
  now=$(milliseconds)
  gtids=$(ask "SELECT $logged") || return
  position=$(echo "$gtids" | count)
  if [ "$position" -le "$open_from" ] || [ "$position" -le "$archived" ]; then
    push_empty "$(name_of "$now" "$position" "$position")" || return
  else
    commits_move && close_log || return
  fi
  echo "$open" > binlog-archiver/pending
  [ "$noted" != "$archived" ] || return 0
  # A flush and a former primary's last round leave a note at once.
  case $role$requests in *'"role":"primary"'*'binlog-archiver/flush-*') [ $(($(date +%s) - noted_at)) -ge $note_seconds ] || return 0 ;; esac
  note "$archived"
}

. ./archive-as-member.sh

try_round() {
  if "${1:-round}" 2> binlog-archiver/problem.new; then rm -f binlog-archiver/problem; return; fi
  cat binlog-archiver/problem.new >&2
  mv binlog-archiver/problem.new binlog-archiver/problem
  return 1
}

read_role() { role=; { read -r role < role.json; } 2> /dev/null; }
: > binlog-archiver/empty
timeline='' archived=''
[ ! -e data/holdfast-timeline ] || read -r timeline promotions < data/holdfast-timeline
[ -z "$timeline$group" ] || milliseconds > binlog-archiver/began
while :; do
  requests=$(echo binlog-archiver/flush-*)
  read_role
  seen_role=$role
  case ${group:+member}$role in
    member*) try_round member_round ;;
    *'"role":"primary"'* | *'"role":"fenced"'*)
      promoted=$(echo "$role" | sed -n 's/.*"promotedAt":\([0-9]*\).*/\1/p')
      promotions=$(echo "$role" | sed -n 's/.*"promotions":\[\([^]]*\).*/\1/p' | tr '",' '  ')
      if [ "$timeline" != "${promoted:-0}" ]; then
        timeline=${promoted:-0} archived=
        milliseconds > binlog-archiver/began
        [ -e data-unfinished ] || echo "$timeline $promotions" > data/holdfast-timeline
      fi
      try_round ;;
    *)
      # A former primary stores the end of its log: a successor that was copied lately does not have it.
      if [ ! -s data/holdfast-timeline ] || try_round; then timeline=; rm -f binlog-archiver/pending binlog-archiver/began data/holdfast-timeline; fi ;;
  esac
  # shellcheck disable=SC2086 # A list of words.
  [ "$requests" = 'binlog-archiver/flush-*' ] || rm -f $requests
  waited=0
  while set -- binlog-archiver/flush-*; [ $waited -lt "$round_seconds" ] && [ ! -e "$1" ]; do
    sleep 1
    waited=$((waited + 1))
    read_role
    # No round begins for a fenced primary: clients are waiting for the switchover.
    case $role in "$seen_role" | *'"role":"fenced"'*) ;; *) break ;; esac
  done
done
