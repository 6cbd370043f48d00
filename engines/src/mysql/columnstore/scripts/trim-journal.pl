#!/usr/bin/perl
# Cuts a torn entry off the journal, since later entries would follow it.
# Usage: trim-journal.pl, in the folder of the extent map
open(my $journal, "+<:raw", "BRM_saves_journal") or die "holdfast: the journal of the extent map cannot be opened: $!\n";
my ($end, $size) = (0, -s $journal);
while (seek($journal, $end, 0) && read($journal, my $head, 4) == 4) {
  my $length = unpack("V", $head);
  last if $length == 0 || $end + 4 + $length > $size;
  $end += 4 + $length;
}
$end == $size or truncate($journal, $end) or die "holdfast: the journal of the extent map cannot be shortened: $!\n";
