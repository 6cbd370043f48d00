#!/bin/sh
# What the `control-plane` commands do on a server, as root: sh on-server.sh FUNCTION ARGUMENT...
set -eu
umask 077
cd /

# Prints the token of whoever has the lock. Keeps the lock while lines arrive, so that a computer that vanishes loses it. Arguments: TOKEN SECONDS
hold() {
  lock=/run/holdfastcp-command.lock
  exec 8>> $lock
  flock -w 2 8 || { echo "holder=$(cat $lock)"; return; }
  echo "$1" > $lock
  # The worker sees from the file's size and time that a command is running.
  trap ': > $lock' EXIT
  trap exit HUP TERM PIPE
  echo "holder=$1"
  while timeout "$2" sh -c 'read -r _'; do touch $lock; done
}

# Waits for what an interrupted command has left running.
take_turn() {
  exec 9> /run/holdfastcp-step.lock
  flock 9
}

in_turn() {
  take_turn
  "$@" 9>&-
}

# The owner of a folder can put links into it, which root must not follow. Arguments: FOLDER COMMAND...
as_owner() {
  user=$(stat -c %u "$1") group=$(stat -c %g "$1")
  shift
  setpriv --reuid "$user" --regid "$group" --clear-groups "$@"
}

make_folder() { (umask 022 && mkdir -p "$1"); }

# Prints nothing for a file that does not exist.
show() { [ ! -e "$1" ] || as_owner "${1%/*}" cat "$1"; }

existing() { for path in "$@"; do [ ! -e "$path" ] || echo "$path"; done; }

# Reads lines of PATH BASE64. No file is replaced before all have arrived. A file keeps its owner and mode. Argument: their number.
put() {
  take_turn
  count=$1
  set --
  while read -r path content; do
    make_folder "${path%/*}"
    [ ! -e "$path" ] || as_owner "${path%/*}" cp -p "$path" "$path.new"
    printf %s "$content" | base64 -d | as_owner "${path%/*}" dd of="$path.new" conv=fsync status=none
    set -- "$@" "$path"
  done
  [ $# = "$count" ]
  for path in "$@"; do
    as_owner "${path%/*}" mv -T "$path.new" "$path"
    sync -d "${path%/*}"
  done
}

# Writes a compressed archive. Arguments: FOLDER NAME...
pack() { as_owner "$1" tar -c --use-compress-program 'gzip -1' -C "$@"; }

# Makes a folder from an archive. It gets its name when it is whole, and never replaces one that has files. Arguments: FOLDER MODE
unpack() {
  take_turn
  parent=${1%/*}
  draft=$parent/.unfinished
  make_folder "$parent"
  as_owner "$parent" rm -rf "$draft"
  as_owner "$parent" mkdir "$draft"
  as_owner "$parent" tar -x -z --no-same-owner -C "$draft"
  as_owner "$parent" chmod -R "$2" "$draft"
  sync -f "$parent"
  as_owner "$parent" mv -T "$draft" "$1"
  sync -d "$parent"
}

# Adds an archive's files to a folder.
merge() {
  take_turn
  make_folder "$1"
  as_owner "$1" tar -x -z --no-same-owner -C "$1"
  sync -f "$1"
}

# A login's shell may print a greeting first.
[ "$1" = hold ] || echo holdfast-output-follows
"$@"
