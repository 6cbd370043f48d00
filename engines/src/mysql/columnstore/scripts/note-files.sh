#!/bin/bash
# Notes the files before they are streamed, and prints the bytes of both engines. File times are coarse: after the pause, every write gives another one.
# Usage: note-files.sh
. ./snapshot.sh
list data > $copied
sleep 0.1
echo "$(sum_sizes < $copied) $(find data/mariadb -ignore_readdir_race -type f -printf '- %s\n' | sum_sizes)"
