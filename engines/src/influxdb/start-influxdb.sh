#!/bin/sh
# Without metadata the server would start with no users. And it finds the end of a log segment before it cuts off a torn entry, so that later
# writes would follow a hole, and be lost at the next start. An empty segment makes it begin a new one instead.
# Usage: start-influxdb.sh PROGRAM MAJOR_VERSION
set -e
umask 077
if [ ! -s data/meta.db ]; then
  echo 'holdfast: data/meta.db, which lists the users and databases, is missing or empty. Restore a backup.'
  exit 1
fi
[ ! -d data/wal ] || find data/wal -mindepth 3 -maxdepth 3 -type d | while IFS= read -r shard; do
  for last in "$shard"/_*.wal; do :; done
  [ -s "$last" ] || continue
  last=${last##*/_}
  : >> "$shard/$(printf '_%05d.wal' "$(expr "${last%.wal}" + 1)")"
done
ln -f influxdb.toml influxdb.running.toml
[ "$2" != 1 ] || exec "$1" run -config "$PWD/influxdb.running.toml"
[ ! -e data/tasks-paused ] || export INFLUXD_NO_TASKS=true
export INFLUXD_CONFIG_PATH="$PWD/influxdb.running.toml"
exec "$1" run
