#!/bin/sh
# Runs its input on a new server, and prints the errors.
# Usage: trial.sh mysql|mariadb FOLDER LOADING_USER CLIENT LINES_FOR_THE_SUPERUSER SERVER_COMMAND...
software=$1 folder=$2 loader=$3 client=$4 own_lines=$5 server=$6
shift 5
rm -rf "$folder" && mkdir -m 700 "$folder" && cd "$folder" && cat > input || exit
# The server is ended before it takes the room of the node's own.
has_room() { [ "$(df -Pk . | awk 'NR == 2 { print $4 }')" -gt $((512 * 1024)) ] || { echo 'Its disk is nearly full.' >> log; false; }; }
fail() { tail -n 3 log >&2; exit 1; }
sql() { "$client" --no-defaults --socket=data/s --user=root --default-character-set=utf8mb4 --max-allowed-packet=1G --binary-mode --comments "$@"; }
initialise_mysql() { "$server" --no-defaults --initialize-insecure --secure-file-priv=NULL "$@"; }
initialise_mariadb() { "${server%/*}/mariadb-install-db" --no-defaults --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve --force "$@"; }
echo 1000 > /proc/self/oom_score_adj
has_room || fail
"initialise_$software" --datadir="$PWD/data" --tmpdir="$PWD" >> log 2>&1 || fail
"$@" >> log 2>&1 &
pid=$!
trap 'kill -KILL $pid 2> /dev/null; wait' EXIT
while kill -0 $pid; do has_room || kill -KILL $pid; sleep 0.5; done > /dev/null 2>&1 &
until sql --execute='DO 0' 2> errors; do
  grep -qE 'ERROR 20(02|13)' errors || { cat errors >&2; exit 1; }
  kill -0 $pid 2> /dev/null || fail
  sleep 0.2
done
head -n "$own_lines" input | sql > /dev/null && sql --user="$loader" --execute='DO 0' || exit
tail -n +$((own_lines + 1)) input | sql --user="$loader" --local-infile=0 --force > /dev/null 2> errors
sql --execute='DO 0' 2> /dev/null || fail
grep -a '^ERROR' errors | cut -c 1-400 | head -n 2000
