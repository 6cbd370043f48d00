#!/bin/sh
# A clone goes on in the server when its client has died. A server that does not answer runs none.
# Usage: end-clone.sh CLIENT OPTIONS_FILE [PART_OF_ITS_PATH]
ask() { "$client" --defaults-file="$options" --batch --skip-column-names --execute="$1"; }
client=$1 options=$2
while id=$(ask "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO LIKE 'CLONE LOCAL%$3%' LIMIT 1") && [ -n "$id" ]; do
  ask "KILL $id"
  sleep 0.1
done
