#!/bin/sh
# Prints a line `NAME - DESCRIPTION` for the server's package and each that is named after its version, from apt's lists. sh list-packages.sh MAJOR
command -v apt-cache > /dev/null || exit 0
LC_ALL=C exec nice apt-cache search --names-only "^postgresql-($1(-.*)?|pl[a-z0-9]+-$1)\$"
