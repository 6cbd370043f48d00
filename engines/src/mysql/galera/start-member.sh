#!/bin/sh
# Written by Holdfast. Starts a member. After an unclean shutdown it first recovers the position
# (https://mariadb.com/kb/en/mysqld-options/#-wsrep-recover), which allows an incremental transfer. If the saved view shows that the server
# was killed while in the group, it waits until the others have evicted it, unless it bootstraps the group.
# Usage: start-member.sh SERVER CONFIGURATION GALERA_STATE_FILE
server=$1 config=$2 state=$3
position='' waits=''
# Longer than a group needs to evict a dead member (`evs.suspect_timeout`, 5 s), agree on the new membership and forget the member's
# address (measured: 9 s; https://galeracluster.com/library/documentation/galera-parameters.html). A member that returns under its old name
# sooner disrupts that agreement, and the group briefly loses quorum (engines/src/mysql/README.md).
given_up_seconds=10
if [ -e "${state%/*}/gvwstate.dat" ] && grep -q '^wsrep_cluster_address=gcomm://.' "$config"; then
  echo "holdfast: this member was killed; it waits $given_up_seconds s, until the others have given it up" >&2
  sleep $given_up_seconds &
  waits=$!
fi
if grep -q '^seqno: *-1$' "$state" 2> /dev/null && ! grep -q '^uuid: *00000000-0000-0000-0000-000000000000$' "$state"; then
  position=$("$server" --defaults-file="$config" --wsrep-recover 2>&1 | sed -n 's/^.*Recovered position:* *\([0-9a-f-]*:[0-9]*\).*$/\1/p' | tail -n 1)
fi
[ -z "$waits" ] || wait "$waits"
exec "$server" --defaults-file="$config" ${position:+"--wsrep_start_position=$position"}
