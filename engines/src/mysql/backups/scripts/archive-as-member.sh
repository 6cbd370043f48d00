# shellcheck shell=sh disable=SC2154,SC2034 # A part of archive.sh, whose variables it shares.
# The round of a group's member. One member archives, and the others stand by: the turn is that of the newest note's writer, until the
# group's view changes or the notes stop. Two that archive at once only store some transactions twice.
# A note is `log/reached/group-TIMELINE-SERIAL-VIEW-MEMBER`. It holds `complete` and `stored`: the archive has all commits before that time, and these GTIDs.
look_seconds=100
# A member whose log would leave a gap lets the others try for so many rounds.
patience_rounds=3
last='' looked_at=0 looked_view='' passed=0

is_flushing() { [ "$requests" != 'binlog-archiver/flush-*' ]; }
stand_by() {
  archived=''
  rm -f binlog-archiver/pending
  ! is_flushing || { echo "$1" >&2; return 1; }
}

look() {
  names=$("$repository" list log/reached/) || return
  looked_at=$(date +%s) looked_view=$view
  newest=$(echo "$names" | grep "^log/reached/group-$timeline-" | tail -n 1)
  [ "$newest" = "$last" ] || last=$newest last_at=$looked_at archived='' passed=0
}

has_turn() {
  case $last in
    log/reached/group-"$timeline"-??????????-"$view"-"$member") return 0 ;;
    log/reached/group-"$timeline"-??????????-"$view"-*) is_flushing || [ $(($(date +%s) - last_at)) -gt $((note_seconds + 2 * round_seconds)) ] ;;
  esac
}

note_as_member() {
  name=log/reached/group-$timeline-$(echo "$last" | awk -F- '{ printf "%010d", $3 + 1 }')-$view-$member
  echo "$complete $stored" > binlog-archiver/note
  "$repository" push "$name" "$PWD/binlog-archiver/note" || { looked_view=''; return 1; }
  last=$name noted_at=$(date +%s) noted_view=$view
  last_at=$noted_at
}
note_if_due() { if [ "$noted_view" != "$view" ] || [ $(($(date +%s) - noted_at)) -ge "$note_seconds" ]; then note_as_member; fi; }

# advance_to FILE POSITION: the archive has all that precedes the file.
advance_to() {
  if [ "$group" = mariadb ]; then gtids=0-0-$2; else gtids=$(gtids_before "$1") || return; fi
  stored=$gtids archived=$2
}

# Any node may have written the note, and its text gets into statements.
read_note() {
  rm -f binlog-archiver/note
  "$repository" pull "$last" "$PWD/binlog-archiver/note" && read -r complete stored < binlog-archiver/note || return
  case $complete in '' | 0* | *[!0-9]*) return 1 ;; esac
  case $stored in *[!0-9A-Za-z_:,-]*) return 1 ;; esac
}

find_oldest() { read -r oldest < data/binlog.index && oldest=${oldest##*/} && from=$(position_before "$oldest"); }

take_over() {
  is_read=1
  if [ -z "$last" ] || ! read_note; then complete=$first_time stored='' is_read=''; fi
  find_oldest || return
  if [ -n "$last" ] && { [ -z "$is_read" ] || [ "$from" -gt "$(echo "$stored" | count)" ]; }; then
    is_flushing || passed=$((passed + 1))
    [ "$passed" -gt $patience_rounds ] || { stand_by 'Its log does not continue the archive.'; return; }
  fi
  advance_to "$oldest" "$from" || return
  note_as_member || { archived=''; return 1; }
  # A member that has just joined can continue only from a later note.
  noted_view='' passed=0
}

member_round() {
  covered=0 applied_at=''
  seen=$(ask "$view_query") || grep -q '^ERROR 2002' binlog-archiver/problem.new || return
  [ -n "$seen" ] || { stand_by 'It is not in a majority of its group.'; return; }
  [ -e data/binlog.index ] || { echo 'It has none yet. Run ./holdfast clusters reboot once for its cluster.' >&2; return 1; }
  view=$(echo "$seen" | cksum | cut -d ' ' -f 1)
  history=$((first_timeline + 0x$(echo "$seen" | cut -c 1-8)))
  [ "$timeline" = "$history" ] || timeline=$history archived='' last=''
  if [ -n "$archived" ]; then
    # The bound on the log, or a new copy of the data, may have removed what was not stored yet.
    find_oldest || return
    [ "$from" -le "$archived" ] || archived=''
  fi
  if [ "$looked_view" != "$view" ] || [ $(($(date +%s) - looked_at)) -ge $look_seconds ] || { [ -z "$archived" ] && has_turn; }; then look || return; fi
  if [ -z "$archived" ]; then
    has_turn || { stand_by; return; }
    take_over || return
    [ -n "$archived" ] || return 0
  fi
  store_as_member
}

# A file's own time says nothing, since its member may lag. So it is named by a time before which the member had applied all of the group's commits.
store_as_member() {
  push_closed || return
  now=$(milliseconds)
  gtids=$(ask "$logged") || return
  [ "$group" != mariadb ] || [ "$(echo "$gtids" | count)" -ge "$archived" ] ||
    { echo "Its GTID $gtids is behind the archive. See \"Members disagree on GTIDs\" in docs/reference/engines/mysql.md." >&2; return 1; }
  gtids=$(with_stored "$gtids") || return
  position=$(echo "$gtids" | count)
  if [ "$position" -gt "$archived" ]; then
    applied_at=$now
    # Galera uses up a number for a statement that fails.
    [ "$group" != mariadb ] || covered=$position
    close_log || return
  else
    push_empty "$(name_of "$now" "$archived" "$archived")" || return
  fi
  complete=$now
  echo "$open" > binlog-archiver/pending
  if is_flushing; then note_as_member; else note_if_due; fi
}
