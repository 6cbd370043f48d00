#!/bin/sh
# Creates a link or wrapper for each program. Skips packages that the release does not have.
# As root: sh collect-programs.sh FOLDER links|starters PACKAGE...
set -eu
folder=$1 by=$2
shift 2
mkdir -p "$folder"
dpkg-query --listfiles "$@" 2> /dev/null | grep -E '^/usr/s?bin/.' | while read -r file; do
  place=$folder/${file##*/}
  if [ "$by" = links ]; then ln -sfn "$file" "$place"; continue; fi
  printf '#!/bin/sh\nexec %s "$@"\n' "$file" > "$place.new"
  chmod 755 "$place.new"
  mv "$place.new" "$place"
done
