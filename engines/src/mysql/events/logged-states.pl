#!/usr/bin/perl
# Prints the database and the beginning of each statement (event 2) about events at the end of the log, in hexadecimal, oldest first.
# Within a file, a header is recognized by its length and by the position of the next one, which MariaDB may leave at 0 inside a transaction.
# Usage: logged-states.pl DATA_DIRECTORY
chdir($ARGV[0]) && open(my $index, '<', 'binlog.index') or die "binlog.index: $!";
# A promotion waits for the search. The job keeper has copied older states.
my ($left, $files, @found) = (32 * 1024 ** 2, 10);
for my $path (reverse map { chomp; $_ } <$index>) {
  last if $left <= 0 || $files-- == 0;
  open(my $log, '<:raw', $path) or $!{ENOENT} ? last : die "$path: $!";
  my $start = (-s $log) > $left ? (-s $log) - $left : 0;
  seek($log, $start, 0);
  $left -= read($log, my $bytes, $left);
  my ($at, @own) = (length $bytes);
  while ($bytes =~ /[\x0f\x21\xa2](?=.{4}(.)\0\0\0(.{4}))/gs) {
    if ($-[0] >= 4 && unpack('V', $2) == $start + $-[0] - 4 + ord $1) { $at = $-[0] - 4; last }
  }
  while ($at + 32 <= length $bytes) {
    my ($type, $length, $skipped) = unpack('x4 C x4 V x17 v', substr($bytes, $at, 32));
    last if $length < 19;
    if ($type == 2) {
      my $text = substr($bytes, $at + 32 + $skipped, $length - 36 - $skipped);
      push @own, unpack('H4000', $text) if $text =~ /\bEVENT\b/i;
    }
    $at += $length;
  }
  unshift @found, @own;
}
print "$_\n" for @found;
