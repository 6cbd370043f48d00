#!/bin/sh
# sh serve-inspected-backup.sh FOLDER NOTE LIFETIME SIGNAL SERVER [ARGUMENT...]
# Runs the server until its time is over or the disk is nearly full, and then removes the copies, also while Holdfast is away.
. ./nearly-full.sh
is_open() { read -r end boot < "$lifetime" && [ "$(date +%s)" -lt "$end" ] && [ "$boot" = "$(cat /proc/sys/kernel/random/boot_id)" ] && ! nearly_full .; }
stop() { kill -s "$signal" "$server"; wait "$server"; }
folder=$1 note=$2 lifetime=$3 signal=$4
shift 4
if is_open; then
  "$@" &
  server=$!
  trap 'stop; kill $! 2> /dev/null; exit' TERM
  while is_open; do
    kill -0 "$server" || exit 1
    sleep 2 &
    wait $!
  done
  stop
fi
echo "The inspection has ended: its time is over, the disk is nearly full, or the machine was restarted."
rm -rf "$note" "$folder"
exec sleep infinity
