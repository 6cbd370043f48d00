#!/usr/bin/perl
# Runs load-dump.pl once for each line of its input, which has the input and the arguments of that run.
# Usage: load-dumps.pl LOAD_DUMP_PL LOG_FILE
use strict;
open(STDOUT, '>>', $ARGV[1]) or die "ERROR: $ARGV[1]: $!\n";
while (<STDIN>) {
  chomp;
  my ($input, @words) = map { pack 'H*', $_ } split / /, $_, -1;
  open(my $load, '|-', 'perl', '-e', $ARGV[0], '--', @words) or die "$!\n";
  print $load $input;
  close $load or exit 1;
  syswrite STDOUT, "loaded\n";
}
