#!/bin/bash
# bash find-in-build.sh MAJOR BIN FILE: prints the path of a library or a control file if the build has it.
set -eu
. ./locate.sh
locate "$2" "$1"
for file in "$lib/$3" "$share/extension/$3"; do [ ! -e "$file" ] || echo "$file"; done
