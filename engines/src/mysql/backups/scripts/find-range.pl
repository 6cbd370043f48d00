#!/usr/bin/perl
# Finds the transactions to replay in a binary log, and prints: first byte, last byte, position reached, whether the time has ended the search,
# and how often it has replaced the decoder's delimiter in a statement (event 2) by the mask: see unmask.pl.
# The servers' tools cannot select by position, and compare only whole seconds. Event 162 begins a transaction in MariaDB, 33 and 42 in MySQL.
# https://mariadb.com/kb/en/gtid_event/, https://dev.mysql.com/doc/dev/mysql-server/latest/classmysql_1_1binlog_1_1event_1_1Gtid__event.html
# In the log of a group, a file that is read to its end reaches UNTIL:
# - MySQL's members log in different orders, so all is replayed, and the server skips the GTIDs that it has.
# - Galera's GTIDs have holes, and mariadb-backup may note one that its data lacks. Galera's own number is exact, but only a commit (event 16) has it.
#   The last number that the data has is kept in SEQNO_FILE. Exits with 12 if the two ways of counting disagree.
# Usage: find-range.pl FILE FIRST_POSITION REACHED UNTIL AT_MS MASK [mysql | mariadb NOTED_POSITION SEQNO_FILE]
my ($path, $position, $reached, $until, $at_ms, $mask, $group, $noted, $seqno_path) = @ARGV;
my ($state, $history, $seqno, $begin, $is_local);
if ($seqno_path) {
  open($state, '+<', $seqno_path) or die "$seqno_path: $!";
  ($history, $seqno) = <$state> =~ /^([^:]*):(-?\d+)/ or die "$seqno_path has no position";
}
open(my $log, '+<:raw', $path) or die "$path: $!";
my ($offset, $start, $is_late, $masked) = (4, 0, 0, 0);
while (seek($log, $offset, 0) && read($log, my $event, 75) >= 19) {
  my ($seconds, $type, undef, $length) = unpack('V C V V', $event);
  last if $length < 19 || $offset + $length > -s $log;
  $is_local = unpack('x27 V', $event) if $state && $type == 162;
  if (($type == 162 && !$is_local) || $type == 33 || $type == 42) {
    $position = $type == 162 ? unpack('x19 Q<', $event) : $position + 1;
    my $ms = $seconds * 1000 + 999;
    $ms = int(unpack('Q<', substr($event, ord(substr($event, 67, 1)) & 128 ? 68 : 61, 7) . chr(0)) / 1000) if $type == 33;
    last if $position > $until && $group ne 'mysql';
    $begin = ($position > $reached || $group eq 'mysql') && $offset;
    if ($begin) {
      if ($at_ms && $ms > $at_ms) { $is_late = 1; last }
      $start ||= $offset if $position > $noted;
      $reached = $position if $group ne 'mysql';
    }
  }
  if ($type == 16 && $state && !$is_local) {
    my $number = unpack('x19 Q<', $event);
    exit 12 if $number > $seqno ? !$begin : $start;
    ($start, $seqno) = ($start || $begin, $number) if $number > $seqno;
  }
  if ($type == 2 && ($start || $begin)) {
    seek($log, $offset, 0) && read($log, $event, $length) or die "$path: $!";
    if (my $count = $event =~ s{/[*]![*]/;}{pack('H*', $mask)}ge) {
      seek($log, $offset, 0) && print $log $event or die "$path: $!";
      $masked += $count;
    }
  }
  $offset += $length;
}
close($log) or die "$path: $!";
seek($state, 0, 0) && print $state "$history:$seqno\n" and close($state) or die "$seqno_path: $!" if $state;
$reached = $until if $group && !$is_late && $until > $reached;
print "$start $offset $reached $is_late $masked";
