#!/usr/bin/perl
# Finds the transactions to replay in a binary log, and prints: first byte, last byte, position reached, whether the time has ended the search,
# and how often it has replaced the decoder's delimiter in a statement (event 2) by the mask: see unmask.pl.
# The servers' tools cannot select by position, and compare only whole seconds. Event 162 begins a transaction in MariaDB, 33 and 42 in MySQL.
# https://mariadb.com/kb/en/gtid_event/, https://dev.mysql.com/doc/dev/mysql-server/latest/classmysql_1_1binlog_1_1event_1_1Gtid__event.html
# Usage: find-range.pl FILE FIRST_POSITION REACHED UNTIL AT_MS MASK
my ($path, $position, $reached, $until, $at_ms, $mask) = @ARGV;
open(my $log, '+<:raw', $path) or die "$path: $!";
my ($offset, $start, $is_late, $masked) = (4, 0, 0, 0);
while (seek($log, $offset, 0) && read($log, my $event, 75) >= 19) {
  my ($seconds, $type, undef, $length) = unpack('V C V V', $event);
  last if $length < 19 || $offset + $length > -s $log;
  if ($type == 162 || $type == 33 || $type == 42) {
    $position = $type == 162 ? unpack('x19 Q<', $event) : $position + 1;
    my $ms = $seconds * 1000 + 999;
    $ms = int(unpack('Q<', substr($event, ord(substr($event, 67, 1)) & 128 ? 68 : 61, 7) . chr(0)) / 1000) if $type == 33;
    last if $position > $until;
    if ($position > $reached) {
      if ($at_ms && $ms > $at_ms) { $is_late = 1; last }
      $start ||= $offset;
      $reached = $position;
    }
  }
  if ($type == 2 && $start) {
    seek($log, $offset, 0) && read($log, $event, $length) or die "$path: $!";
    if (my $count = $event =~ s{/[*]![*]/;}{pack('H*', $mask)}ge) {
      seek($log, $offset, 0) && print $log $event or die "$path: $!";
      $masked += $count;
    }
  }
  $offset += $length;
}
close($log) or die "$path: $!";
print "$start $offset $reached $is_late $masked";
