#!/bin/bash
# After both archives were unpacked, the second over the first: removes what was deleted between them, and checks the rest.
# Usage: match-contents.sh
. ./snapshot.sh
cd backup-workspace/data
names() { cut -d ' ' -f 1 | sort; }
comm -23 <(list . | names) <(names < contents) | xargs -r -d '\n' rm -rf --
grep -xE 'columnstore/([[:alnum:]][^/]*/)*' contents | xargs -d '\n' mkdir -p --
sizes() { cut -d ' ' -f 1,2 | sort; }
lacking=$(comm -13 <(list . | sizes) <(sizes < contents) | sed -n '1,10s/^/The backup lacks a file, or has it in another size: /p')
[ -z "$lacking" ] || { echo "$lacking" >&2; exit 1; }
