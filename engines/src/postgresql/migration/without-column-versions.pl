#!/usr/bin/perl
# LC_ALL=C perl -i -p without-column-versions.pl DUMP
# Recent minor versions keep `pg_attver` among a column's options. An older pg_dump prints it, and its server refuses it. The edit keeps every length in
# the archive, and touches no quote.
next unless /^ALTER .* ALTER COLUMN .* SET \(/;
s/SET \(pg_attver=\d+\)/sprintf "%-*s", length $&, "RESET (pg_attver)"/e or s/, pg_attver=\d+|pg_attver=\d+, /" " x length $&/e;
