#!/bin/sh
# Starts the server. An unclean stop is handled on the node, so that this also works while Holdfast is
# down (engines/src/redis/README.md).
#
# After a power failure a primary may be behind its replicas, which would discard their newer data on resynchronizing. A primary with replicas therefore
# starts closed, serving neither clients nor replicas, until `reopenPrimary` opens it. If only the process died, the machine still has all that was written,
# and the primary opens itself after a minute without Holdfast. A primary without replicas starts normally. In a sharded cluster, a primary waits after a
# power failure until the other servers have replaced it.
#
# The server removes its pid file at the very end of a clean stop, so a leftover file indicates an unclean stop.
# `boot` holds the machine's boot id at the last start. LAYOUT in layout.ts describes the other files.
#
# Written by Holdfast. Usage: start-server.sh PROGRAM CONFIGURATION
program=$1 config=$2
cd "${0%/*}" || exit 1

# A member of a sharded cluster is suspected after 5 s without a response (cluster-node-timeout); then the others agree, and a replica is elected,
# which takes one to three seconds more. Twice that, for a busy machine.
given_up_seconds=15
# How long a closed primary waits for Holdfast, which checks its clusters every few seconds.
holdfast_decides_seconds=60

is_primary() { grep -Eq '^# holdfast .*"role":"(primary|fenced)"' role.conf; }

has_replicas() {
  replication=$(sed -n 's/^masteruser "\([^":]*\).*$/\1/p' "$config")
  [ -n "$replication" ] && grep -q "^user $replication:" users.acl
}

# In a sharded cluster: this node serves a shard, and has a replica that is not held for failed.
has_successor() {
  own=$(sed -n 's/^\([0-9a-f]*\) [^ ]* myself,master .*$/\1/p' data/nodes.conf 2> /dev/null)
  [ -n "$own" ] && grep -q "^[0-9a-f]* [^ ]* slave $own " data/nodes.conf
}

close() {
  touch -r last-write closed-after-unclean-stop
  sync -d closed-after-unclean-stop .
}

# The server has this script's process number. A clean stop without the mark, and its machine starts it open.
open_by_itself() {
  sleep $holdfast_decides_seconds
  mv opens-by-itself opens-by-itself.now 2> /dev/null || exit 0
  rm -f closed-after-unclean-stop opens-by-itself.now
  echo 'holdfast: nobody reopened this primary; it opens with its own data, since the machine was not restarted'
  kill -s TERM $$
}

# The server changes the time of its log when it truncates a partial command.
# shellcheck disable=SC2012 # the server names these files
last=$(ls -t data/appendonlydir/*.aof data/appendonly.aof 2> /dev/null | head -n 1)
touch -r "${last:-running.pid}" last-write 2> /dev/null || rm -f last-write

read -r boot < /proc/sys/kernel/random/boot_id
{ read -r last_boot < boot; } 2> /dev/null
is_primary || rm -f closed-after-unclean-stop
{ [ "$boot" = "$last_boot" ] && [ -e closed-after-unclean-stop ]; } || rm -f opens-by-itself
if [ -e running.pid ]; then
  if is_primary && has_replicas && [ ! -e released ]; then
    if [ ! -e closed-after-unclean-stop ]; then
      close
      [ "$boot" != "$last_boot" ] || : > opens-by-itself
    fi
  elif [ "$boot" != "$last_boot" ] && has_successor; then
    echo "holdfast: the machine of this primary lost its power; it waits $given_up_seconds s, until a replica has taken its shard over"
    sleep $given_up_seconds
  fi
fi
# A standby must not copy this server before Holdfast has compared their data (standby-login.ts). Somebody may have saved its user by hand.
if grep -qs '^user [^ ]*@holdfast-standby-' users.acl; then
  (umask 077 && grep -v '^user [^ ]*@holdfast-standby-' users.acl > users.new) && sync -d users.new && mv users.new users.acl || exit 1
fi
echo "$boot" > boot
: > running.pid
sync -d boot running.pid .
set -- "$program" "$config" --pidfile "$PWD/running.pid"
if [ -e parameters.conf ]; then set -- "$@" --include "$PWD/parameters.conf"; fi
if [ -e closed-after-unclean-stop ]; then
  echo 'holdfast: this primary was not stopped cleanly, so its replicas may have newer data; it serves nobody until it is reopened'
  set -- "$@" --replicaof 127.0.0.1 1 --replica-serve-stale-data no
  [ ! -e opens-by-itself ] || open_by_itself &
fi
exec "$@"
