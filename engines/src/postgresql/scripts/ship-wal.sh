#!/bin/bash
# Written by Holdfast. Archives WAL: see docs/reference/engines/postgresql.md.
# REPOSITORY=PROGRAM PSQL=PROGRAM NODE=ID bash ship-wal.sh, in the machine's data directory and with the variables of libpq.
#
# Ships finished segments straight from pg_wal, where a slot keeps them. The server never waits for it, as it would for an archive_command, and
# max_slot_wal_keep_size protects the disk. A replica keeps what its primary has not shipped. For the names, see archived-log.ts.
#
# Files: `next` is the number of the first segment that is not shipped; `problem` says why the last round failed; `marked` holds the last mark's
# time, segment and snapshot; `flush` asks for a mark at once, and is renamed to `flushed` after the attempt. `leading` marks a primary, and becomes
# `demoted` until that has shipped its last segments. After a switch of sites, `ended` has the time of its last write.
. ../../kit/scripts/milliseconds.sh
cd archiving || exit
wal=../pgdata/pg_wal size=$((16 << 20))
# For one call of the repository's program, and one advance of the slot.
batch_segments=128
slot="from pg_replication_slots where slot_name = 'holdfast_archive'"
# Every replication login can drop a slot, and make another with its name.
usable="slot_type = 'physical' and not temporary"
former_slot="from pg_replication_slots where slot_name = '_holdfast_archive' and $usable"
slot_segment="select div(restart_lsn - '0/0', $size) $slot and $usable"
current_timeline='left(pg_walfile_name(pg_current_wal_lsn()), 8)'

# When clients hold all connections, one for replication is still free.
sql() { timeout 60 "$PSQL" -XAtqw -F ' ' -c "$1" 2>/dev/null || timeout 60 "$PSQL" -XAtqw -F ' ' -c "$1" -d replication=database; }
# Bash's arithmetic would run commands that a server puts into its answer.
numbers() {
  local answer
  answer=$(sql "$1") || return
  [[ $answer =~ ^[0-9A-Fa-ft\ ]*$ ]] || { echo 'The server sent an unexpected response.' >&2; return 1; }
  echo "$answer"
}
save() { echo "$2" > "$1.new"; mv "$1.new" "$1"; }
push() { timeout -v 300 "$REPOSITORY" push "log/$system/$1" "$2"; }
advance() {
  save next "$1"
  local lsn="'0/0'::pg_lsn + $(($1 * size))"
  sql "select pg_replication_slot_advance(slot_name, $lsn) $slot and restart_lsn < $lsn" > /dev/null
}

# A replica's failures are logged, but must not count as problems once it is promoted.
follow() {
  [[ ! -e leading ]] || { touch leading; mv leading demoted; }
  rm -f problem marked
  # A node that cannot reach the repository must not keep WAL for ever.
  [[ ! -e demoted ]] || find demoted -mtime +0 -delete -printf 'The rest of its WAL was not archived within a day. The archive may have a gap.\n'
  [[ ! -e demoted ]] || ship_rest
  [[ ! -e demoted ]] || return 0
  next=$(ask_upstream "$slot_segment")
  [[ -z $next ]] || advance "$next"
}

ask_upstream() {
  [[ $(< ../upstream.conf) =~ host=\'\'([^\']+)\'\'\ port=\'\'([0-9]+) ]] || return
  PGHOST=${BASH_REMATCH[1]} PGPORT=${BASH_REMATCH[2]} numbers "$1"
}

# A former primary ships up to its successor's timeline: a successor has no segments from before it was copied.
ship_rest() {
  timeline=$(ask_upstream "select $current_timeline")
  state=$(numbers "select system_identifier, div(pg_last_wal_replay_lsn() - '0/0', $size) from pg_control_system()")
  read -r system replayed <<< "$state"
  read_history
  # Until then, a file may be a recycled one with other contents.
  ((replayed >= starts[own] / size)) || return 0
  find_next
  ship_histories $((own - 1))
  ship_before $((starts[own] / size))
  [[ ! -e ended ]] || ((starts[own] % size == 0)) || ship_unfinished $((starts[own] / size))
  rm -f demoted ended
}

# The successor's first segment has the end of this node's log, but goes to another site's repository.
ship_unfinished() {
  own=$((own - 1))
  locate "$1"
  time=$(milliseconds -r ended)
  [[ ! -e $wal/$file ]] || push "$name-$time.wal" "$wal/$file"
}

# A new slot may begin after segments that are still there. A former primary may have shipped more than this node has received.
find_next() {
  next=$kept
  if [[ -s next ]]; then
    (($(< next) >= kept)) || next=$(< next)
  elif [[ -s ../upstream.conf ]]; then
    # It was promoted before it had learnt what is shipped.
    while locate $((next - 1)); [[ -e $wal/$file ]]; do next=$((next - 1)); done
  fi
}

# Fills timelines and starts, oldest first. The last one, at the index own, is this primary's.
read_history() {
  timelines=() starts=(0)
  if ((16#$timeline > 1)); then
    while read -r parent lsn _; do
      [[ $parent =~ ^[0-9]+$ && $lsn =~ ^[0-9A-F]+/[0-9A-F]+$ ]] || continue
      timelines+=("$parent") starts+=($((16#${lsn%/*} << 32 | 16#${lsn#*/})))
    done < "$wal/$timeline.history"
  fi
  own=${#timelines[@]}
  timelines+=($((16#$timeline)))
}

# Only the node that has written a file knows its time.
time_of() { if ((at == own)); then milliseconds -r "$wal/$file"; else echo 0; fi; }

# Up to the given index. Of earlier timelines, only those that begin in the log that is still to be shipped.
ship_histories() {
  [[ -e announced && $(< announced) == "$timeline ${starts[own]} $1" ]] && return
  for ((at = 1; at <= $1; at++)); do
    ((at == own || starts[at] / size >= next)) || continue
    printf -v file %08X.history "${timelines[at]}"
    ((at == own)) || [[ -e $wal/$file ]] || continue
    printf -v name %08X-%016X-%08X-%016X "${timelines[at]}" "${starts[at]}" "${timelines[at - 1]}" "${starts[at - 1]}"
    time=$(time_of)
    push "$name-$NODE-$time.history" "$wal/$file"
  done
  save announced "$timeline ${starts[own]} $1"
}

# Sets at, file and name for a segment's number.
locate() {
  at=$own
  while ((starts[at] / size > $1)); do at=$((at - 1)); done
  printf -v file %08X%08X%08X "${timelines[at]}" $(($1 * size >> 32)) $(($1 % (2 ** 32 / size)))
  printf -v name %s-%016X-%s "$file" "${starts[at]}" "$NODE"
}

# Segments may arrive in any order. The slot moves only past those that have no unstored one before them.
ship_before() {
  local batch number stored status item
  while ((next < $1)); do
    batch=() status=0
    for ((number = next; number < $1 && number < next + batch_segments; number++)); do
      locate "$number"
      [[ -e $wal/$file ]] || break
      time=$(time_of)
      batch+=("$name-$time.wal" "$wal/$file")
    done
    if ((number == next)); then
      echo "This server lacks $file. The archive has a gap unless another node ships it."
      next=$((next + 1))
      continue
    fi
    stored=$(timeout -v $((300 + 30 * (number - next))) "$REPOSITORY" push-all "log/$system/" "${batch[@]}") || status=$?
    for ((item = 0; item < ${#batch[@]}; item += 2)); do [[ $stored == *"${batch[item]}"* ]] || break; done
    next=$((next + item / 2))
    ((item == 0)) || advance "$next"
    ((status == 0 && next == number)) || return 1
    rm -f problem
  done
}

# An unchanged snapshot means that no transaction has ended: an idle server needs no new segment.
mark() {
  time=0 last=0 seen=
  [[ ! -e marked ]] || read -r time last seen < marked
  [[ -e flushing ]] || ((now - time >= 45000 || now < time)) || return 0
  if [[ $seen != "$timeline $snapshot" ]]; then
    last=$(numbers "select div(pg_switch_wal() - '0/1'::pg_lsn, $size) where pg_walfile_name(pg_current_wal_lsn()) like '$timeline%'")
    [[ -n $last ]]
    ship_before $((last + 1))
  fi
  locate "$last"
  echo "$now" > mark
  push "$name-$now.mark" mark
  rm -f problem
  save marked "$now $last $timeline $snapshot"
}

round() {
  state=$(numbers "select pg_is_in_recovery(), exists(select $former_slot), ($slot_segment and wal_status <> 'lost')")
  read -r is_replica has_former kept <<< "$state"
  if [[ $has_former == t ]]; then
    sql "select pg_drop_replication_slot(slot_name) $slot;
         select pg_copy_physical_replication_slot(slot_name, 'holdfast_archive') $former_slot and wal_status <> 'lost';
         select pg_drop_replication_slot(slot_name) $former_slot" > /dev/null
    kept=$(numbers "$slot_segment")
  fi
  if [[ -z $kept ]]; then
    echo 'The slot holdfast_archive was missing or unusable, and is made anew. WAL that is still there will be archived.'
    sql "select pg_drop_replication_slot(slot_name) $slot; select pg_create_physical_replication_slot('holdfast_archive', true)" > /dev/null
    kept=$(numbers "$slot_segment")
  fi
  if [[ $is_replica == t ]]; then follow; return; fi
  : > leading
  rm -f ended
  state=$(numbers "select system_identifier, $current_timeline, div(pg_current_wal_flush_lsn() - '0/0', $size),
                      floor(extract(epoch from now()) * 1000), md5(pg_current_snapshot()::text) from pg_control_system()")
  read -r system timeline current now snapshot <<< "$state"
  read_history
  find_next
  ship_histories "$own"
  ship_before "$current"
  mark
}

rm -f announced segment
while :; do
  [[ ! -e flush ]] || mv flush flushing
  (set -e; round) 2> errors
  if (($? == 0)); then rm -f problem; else cat errors; [[ ! -e leading ]] || mv errors problem; fi
  [[ ! -e flushing ]] || mv flushing flushed
  for _ in {1..10}; do [[ -e flush ]] || sleep 1; done
done
