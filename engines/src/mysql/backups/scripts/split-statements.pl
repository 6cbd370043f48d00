#!/usr/bin/perl
# Prints a range of a binary log as a log of its own, in which large statements are several smaller ones of the same transaction.
# A piece ends with a row event that has the flag STMT_END_F, and the next begins with the table maps (event 19) again.
# The checksum changes by that of the flipped bit, so a damaged event still fails.
# https://mariadb.com/kb/en/rows_event_v1v2-rows_compressed_event_v1/
# Usage: split-statements.pl FILE FIRST_BYTE LAST_BYTE PIECE_BYTES
my ($path, $start, $stop, $piece_bytes) = @ARGV;
open(my $log, '<:raw', $path) or die "$path: $!";
binmode STDOUT;
my %has_rows = map { $_ => 1 } 23 .. 25, 30 .. 32, 39, 166 .. 171;
my @crc = map { my $sum = $_; $sum = $sum >> 1 ^ ($sum & 1) * 0xEDB88320 for 1 .. 8; $sum } 0 .. 255;
sub next_event {
  read($log, my $event, 19) == 19 or die "$path is cut off";
  read($log, $event, unpack('x9 V', $event) - 19, 19);
  $event;
}
read($log, my $magic, 4);
print $magic, next_event();
seek($log, $start, 0);
my ($maps, $bytes) = ('', 0);
while (tell($log) < $stop) {
  my $event = next_event();
  my $type = vec($event, 4, 8);
  $maps .= $event if $type == 19;
  if ($has_rows{$type} && vec($event, 25, 8) & 1) {
    ($maps, $bytes) = ('', 0);
  } elsif ($has_rows{$type} && ($bytes += length $event) > $piece_bytes) {
    vec($event, 25, 8) |= 1;
    my $change = $crc[1];
    $change = $change >> 8 ^ $crc[$change & 255] for 31 .. length $event;
    substr($event, -4) ^= pack('V', $change);
    $event .= $maps;
    $bytes = 0;
  }
  print $event;
}
close(STDOUT) or die "$!";
