#!/bin/bash
# Compares a table on a read-only copy with that on the primary, in constant memory.
# Usage: compare-rows.sh FOLDER find|stage|narrow
# In the folder, past.sh and present.sh run the statements on their input. The files *.batch are templates for batch-rows.pl.
set -eo pipefail
cd "$1"
export LC_ALL=C
tab=$(printf '\t')

# The servers' messages may quote rows, so only their codes are passed on, and why a connection failed.
exec 3>&2 2> errors
report() {
  grep -aoE '^psql: error: connection.*|^ERROR (1045|200[23]|2026) .*|ERROR:? +[0-9A-Z]{4,5}|^(sort|join|batch-rows): .*|No space left on device' errors | sort -u >&3
}
trap 'status=$?; [ $status = 0 ] || report || true; exit $status' EXIT

# Writes each row's key and hash, in the order of the keys' bytes.
scan() {
  sh "$1.sh" < "$1.sql" | nice sort -S 32M -T . --parallel=1 > "$1.keys"
}

# Looks up the rows on the input in the copy, and writes what is found to the primary.
transfer() {
  perl batch-rows.pl read.batch | sh past.sh | perl batch-rows.pl write.batch | sh present.sh
}

case $2 in
  find)
    scan past &
    status=0
    scan present || status=$?
    wait $!
    [ $status = 0 ] || exit $status
    # Prints the numbers of differing rows, of added ones, and of all that the copy has. Hashes are compared as text: some read as numbers.
    join -t "$tab" -a 1 -a 2 -e - -o 0,1.2,2.2 past.keys present.keys | awk -F "$tab" '
      BEGIN { printf "" > "differences" }
      $2 == "-" { added++; next }
      { past++ }
      $2 "" != $3 "" { printf "%.0f\t%s\n", ++differing, $0 > "differences" }
      END { printf "%.0f %.0f %.0f", differing, added, past }'
    rm past.keys present.keys
    ;;
  stage) transfer < differences ;;
  narrow)
    sh present.sh < present.sql > differences
    transfer < differences
    ;;
esac
