#!/usr/bin/perl
# Turns lines of values with tabs between them into statements with many rows each.
# Usage: batch-rows.pl TEMPLATE. That file has the statement's beginning, the word before each row, and its end, with NUL between them.
use strict;
use warnings;

my ($ROWS_MAX, $BYTES_MAX) = (500, 512 * 1024);

open my $template, '<', $ARGV[0] or die "batch-rows: $ARGV[0]: $!\n";
my ($head, $word, $tail) = split /\0/, do { local $/; <$template> }, -1;
my ($bytes, @rows) = (0);

sub flush {
  print $head, join(',', @rows), $tail, ";\n" or die "batch-rows: $!\n" if @rows;
  ($bytes, @rows) = (0);
}

while (my $line = <STDIN>) {
  chomp $line or die "batch-rows: a server's answer ended within a row.\n";
  # Only these characters, so that no value can end its quotes. MySQL answers NULL for a value above max_allowed_packet.
  die "batch-rows: a row is too large for the server's max_allowed_packet.\n" if $line =~ /[^0-9a-fA-Fx,\t-]/;
  flush() if @rows >= $ROWS_MAX || $bytes + length $line > $BYTES_MAX;
  $bytes += length $line;
  $line =~ s/\t/','/g;
  push @rows, "$word('$line')";
}
flush();
close STDOUT or die "batch-rows: $!\n";
