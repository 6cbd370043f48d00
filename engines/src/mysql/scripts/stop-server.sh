#!/bin/sh
# The read lock is granted when no commit waits, and holds back new ones until the server has ended. A server that does not grant it is killed.
# Usage: stop-server.sh CLIENT USER PASSWORD, bound in the file; systemd sets $MAINPID
grep -qx rpl_semi_sync_source_enabled=1 server.cnf || exit 0
{
  echo 'FLUSH TABLES WITH READ LOCK; SELECT 1;'
  while kill -0 "$MAINPID" 2> /dev/null; do sleep 0.2; done
} | MYSQL_PWD=$3 "$1" --no-defaults --socket=data/server.sock --user="$2" --unbuffered -N | {
  if [ "$(timeout 10 head -n 1)" = 1 ]; then kill -TERM "$MAINPID"; else kill -KILL "$MAINPID"; fi
}
