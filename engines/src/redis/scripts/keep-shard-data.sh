#!/bin/sh
# A shard's primary that finds itself replaced copies its successor at once, without asking Holdfast. So a primary always has hard links to its
# append-only files, which take no space, and these are preserved when it has become a replica and the files are replaced.
# Written by Holdfast. Usage: DATA_DIRECTORY/keep-shard-data.sh
cd "${0%/*}" || exit 1
log=data/appendonlydir held=held-data manifest=appendonly.aof.manifest

has_role() { grep -sqE "^[^ ]+ [^ ]+ myself,$1" data/nodes.conf; }
serves_slots() { has_role 'master.* connected [0-9]'; }
# The server replaces the manifest whenever it adds or drops a file.
# shellcheck disable=SC3013 # dash has -ef
is_current() { [ "$1/appendonlydir/$manifest" -ef $log/$manifest ]; }

hold() {
  rm -rf $held.new && mkdir -p $held.new/appendonlydir && ln $log/$manifest $held.new/appendonlydir && ln $log/appendonly.aof.[0-9]* $held.new/appendonlydir &&
    is_current $held.new && serves_slots && rm -rf $held && mv $held.new $held
  rm -rf $held.new
}

preserve() {
  kept=kept/$(date -u +%Y-%m-%dT%H-%M-%S-000Z)
  mkdir -p kept && touch $held && mv -T $held "$kept" && echo "preserves the data that it had as a primary: $kept"
}

while :; do
  if is_current $held; then :
  elif serves_slots; then hold
  elif [ -d $held ] && has_role slave; then preserve
  fi
  sleep 1
done
