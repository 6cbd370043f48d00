#!/bin/sh
# Prints a line for each installed package, then apt's policy for those of which a newer version exists. As root: sh list-packages.sh
set -eu
. ./packages.sh
all=$(dpkg-query --show --showformat='package ${Package}:${Architecture} ${source:Package} ${Version} ${db:Status-Want} ${db:Status-Status}\n')
all=$(echo "$all" | sed -E -e '/ (not-installed|config-files)$/d' -e "s/:(all|$(dpkg --print-architecture)) / /")
# shellcheck disable=SC2046 # A list of names.
policy=$(unpinned nice apt-cache policy $(echo "$all" | cut -d ' ' -f 2))
echo "$all"
printf '%s\n' "$policy" | perl -0777 -ne 'print grep { !/Version table:\n \*/ } split /^(?=\S)/m'
