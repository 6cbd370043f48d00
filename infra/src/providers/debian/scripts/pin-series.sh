#!/bin/sh
# Writes pins that keep `apt upgrade` from taking a server to a version that its data does not fit. Holdfast's own calls of apt ignore them.
# As root: sh pin-series.sh TEXT-OF-series-pin.pl PARTS PACKAGE...
set -eu
umask 022
program=$1 parts=$2
shift 2
all=$(dpkg-query --show --showformat='${db:Status-Status} ${Package} ${source:Package} ${Version}\n')
for name; do
  text=$(echo "$all" | perl -e "$program" "$name" "$parts")
  file=/etc/apt/preferences.d/holdfast-series-$name.pref
  [ -n "$text" ] || continue
  [ ! -f "$file" ] || [ "$(cat "$file")" != "$text" ] || continue
  mkdir -p "$(dirname "$file")"
  echo "$text" | cat > "$file.$$.disabled" || { rm -f "$file.$$.disabled"; exit 1; }
  mv "$file.$$.disabled" "$file"
done
