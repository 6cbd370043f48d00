#!/usr/bin/perl
# An event's header has 19 bytes, and type 162 is a GTID (https://mariadb.com/kb/en/gtid_event/). A file may be purged meanwhile.
# Usage: first-gtid.pl DATA_DIRECTORY
chdir($ARGV[0]) and open(my $index, '<', 'binlog.index') or die "binlog.index: $!\n";
chomp(my @names = <$index>);
for my $name (@names) {
  open(my $log, '<:raw', $name) or $!{ENOENT} ? next : die "$name: $!\n";
  for (my $at = 4; seek($log, $at, 0) && read($log, my $event, 31) == 31; ) {
    my ($type, $server, $length, $number, $domain) = unpack('x4 C V V x6 Q< V', $event);
    if ($type == 162) { print "$domain-$server-$number"; exit }
    last if $length < 19;
    $at += $length;
  }
}
