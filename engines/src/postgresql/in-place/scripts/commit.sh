#!/bin/sh
# sh commit.sh: puts the converted data directory in the place of the old one. Can be repeated after an interruption.
set -e
cd pg-upgrade
if [ -e data ]; then
  [ -e former ] || mv -T ../pgdata former
  mv -T data ../pgdata
fi
sync -d . ..
