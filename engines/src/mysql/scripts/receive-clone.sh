#!/bin/sh
# Starts the temporary server, runs CLONE, and kills the server. An upstream serves one clone at a time, so others wait.
# Usage: receive-clone.sh SERVER CLIENT OPTIONS_FILE STATEMENTS_FILE DATA_DIRECTORY WAITING_NOTE
server=$1 client=$2 options=$3 statements=$4 data=$5 waiting=$6
rm -rf "$data"
"$server" --defaults-file="$options" &
pid=$!
until "$client" --defaults-file="$options" --execute='DO 0' 2>/dev/null; do
  kill -0 $pid 2>/dev/null || { echo 'The receiving server ended.' >&2; exit 1; }
  sleep 0.1
done
while :; do
  answer=$("$client" --defaults-file="$options" < "$statements" 2>&1)
  result=$?
  case $result$answer in
    0*) break ;;
    *'concurrent clone operations'*) : > "$waiting"; sleep 0.5 ;;
    *) echo "$answer" >&2; break ;;
  esac
done
kill -KILL $pid
exit "$result"
