#!/usr/bin/perl
# Passes its input on without so many first bytes. For the action `get`, it shows on descriptor 6 that it is at work.
# Usage: skip-bytes.pl BYTES ACTION
my ($left, $action, $told) = @ARGV;
$action ne "get" or open(PROGRESS, ">&=", 6) or die "$!\n";
while ($left > 0) {
  $left -= sysread(STDIN, my $piece, $left < 1 << 20 ? $left : 1 << 20) || exit 1;
  syswrite(PROGRESS, "skipped " . ($told = time) . "\n") if $action eq "get" && time != $told;
}
exec "cat";
