#!/bin/sh
# Written by Holdfast. sh start-server.sh RAISE_LIMITS PG_CONTROLDATA MACHINE_DIRECTORY SERVER [ARGUMENT...]
# Starts the server with its limits raised to what its WAL needs, so that no recorded value keeps it from starting, also when its machine
# restarts it. A standby needs the values of the primary that wrote the WAL, and a primary needs room for its prepared transactions.
# A standby that meets higher values in the WAL stores them in pg_control before it pauses or exits, so its next start has them.
raise_limits=$1 controldata=$2 root=$3 data=$3/pgdata
shift 3
# pg_upgrade was cut off, and the node was unreachable when the upgrade was undone.
[ ! -d "$root/pg-upgrade" ] || [ ! -e "$data/global/pg_control.old" ] || mv -n "$data/global/pg_control.old" "$data/global/pg_control"
standby=0
[ ! -e "$data/standby.signal" ] || standby=1
# shellcheck disable=SC2012 # The names are hexadecimal numbers.
raised=$({ cat "$root/cluster.conf" "$data/postgresql.auto.conf" "$root/upstream-limits" 2> /dev/null; LC_ALL=C "$controldata" -D "$data"; } |
  awk -F "[ =:']+" -v standby=$standby -v prepared="$(ls "$data/pg_twophase" | wc -l)" "$raise_limits")
rm -f "$root/upstream-limits"
if [ -e "$root/extensions/overlay.sh" ]; then
  touch "$root/extensions/started"
  set -- bash "${root%/.}/extensions/overlay.sh" run "$@"
fi
# shellcheck disable=SC2086 # Several options.
exec "$@" $raised
