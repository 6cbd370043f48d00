#!/bin/sh
# sh exchange-data.sh DIRECTORY FILE: makes it the data directory, once that file in it is on disk. The cluster's parameters stay.
set -e
for file in postgresql.auto.conf holdfast-initial.conf; do
  if [ -e pgdata/$file ]; then cp pgdata/$file "$1"; sync -d "$1"/$file; fi
done
sync -d "$1/$2" "$1"
mv -t pgdata.replaced pgdata
mv -T "$1" pgdata
sync -d .
