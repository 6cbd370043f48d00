#!/usr/bin/perl
# Compares the transactions in binary logs or relay logs with a time, in milliseconds. Event 162 begins a transaction in MariaDB, 33 and 42 in MySQL.
# MariaDB logs whole seconds, so a commit there has the last millisecond of its second.
# Usage, with DATA_DIRECTORY STOP_MS first:
#   passed             prints "late" if the server may have applied a transaction from that time or later.
#   find FILE OFFSET   prints the first such transaction in the relay log from there on: file, offset, and MySQL's GTID.
#   load FOLDER COUNT  turns the segments in FOLDER into the relay log of a server with COUNT transactions, up to a gap or that time, and prints the
#                      number that it then has, the offset at which to begin, and "late" in the last case.
#                      Its input has a line for each: file, first position, last position.
my ($data, $stop_ms, $command, @arguments) = @ARGV;
chdir($data) or die "$data: $!\n";
# The clocks of two sites differ by less.
my $skew_ms = 600_000;

sub files_in { open(my $index, '<', $_[0]) or die "$_[0]: $!\n"; map { chomp; s{.*/}{}r } <$index> }

# Calls a function with the offset, time and first bytes of each transaction until it returns true. Returns the offset at which it has ended.
sub walk {
  my ($log, $offset, $ends) = @_;
  while (seek($log, $offset, 0) && read($log, my $event, 75) >= 19) {
    my ($seconds, $type, undef, $length) = unpack('V C V V', $event);
    last if $length < 19 || $offset + $length > -s $log || ($type == 4 && $command eq 'load');
    if ($type == 162 || $type == 33 || $type == 42) {
      my $ms = $seconds * 1000 + 999;
      $ms = int(unpack('Q<', substr($event, ord(substr($event, 67, 1)) & 128 ? 68 : 61, 7) . chr(0)) / 1000) if $type == 33;
      last if $ends->($offset, $ms, $type, $event);
    }
    $offset += $length;
  }
  $offset;
}

# Times are almost in order, so the last two files with transactions decide. Without any, the data is as new as the oldest file.
sub passed {
  my ($files, $is_late, $begun_ms) = (0, 0, 0);
  for my $name (reverse files_in('binlog.index')) {
    open(my $log, '<:raw', $name) or $!{ENOENT} ? last : die "$name: $!\n";
    read($log, my $head, 8);
    $begun_ms = unpack('x4 V', $head) * 1000;
    my $has_any = 0;
    walk($log, 4, sub { $has_any = 1; $is_late = $_[1] >= $stop_ms });
    last if $is_late || ($files += $has_any) == 2;
  }
  print 'late' if $is_late || ($files == 0 && $begun_ms >= $stop_ms);
}

sub find {
  my ($first, $start) = @_;
  my @names = files_in('relay.index');
  shift @names while @names && $names[0] ne $first;
  @names or die "The relay log lacks $first.\n";
  for my $name (@names) {
    open(my $log, '<:raw', $name) or die "$name: $!\n";
    next if (stat $log)[9] * 1000 < $stop_ms - $skew_ms;
    walk($log, $name eq $first ? $start : 4, sub {
      my ($offset, $ms, $type, $event) = @_;
      return 0 if $ms < $stop_ms;
      die "The first transaction after that time has a tagged GTID. Choose another time.\n" if $type == 42;
      print "$name $offset";
      printf(' %s-%s-%s-%s-%s:%s', unpack('x20 H8 H4 H4 H4 H12 Q<', $event)) if $type == 33;
      exit;
    });
  }
}

sub copy {
  my ($log, $relay, $start, $stop) = @_;
  seek($log, $start, 0);
  for (my $left = $stop - $start; $left > 0; ) {
    $left -= read($log, my $bytes, $left < 2**20 ? $left : 2**20) || die "A segment cannot be read: $!\n";
    print $relay $bytes or die "The relay log cannot be written: $!\n";
  }
}

# A source begins each file with an event 4, which names it. MySQL's parallel applier needs names that rise.
sub rotation {
  my ($server_id, $name) = @_;
  my $event = pack('V C V V V v Q< a*', 0, 4, $server_id, 31 + length $name, 0, 0x20, 4, $name);
  my $crc = 0xffffffff;
  $crc = ($crc >> 1) ^ (($crc ^ $_) & 1 ? 0xedb88320 : 0) for map { $_ + 0 } split(//, unpack('b*', $event));
  $event . pack('V', $crc ^ 0xffffffff);
}

sub load {
  my ($folder, $reached) = @_;
  unlink glob('relay.*');
  open(my $index, '>', 'relay.index') or die "relay.index: $!\n";
  my ($count, $is_late, $first) = (0, 0, 4);
  while (my ($file, $position, $until) = split(' ', <STDIN> // '')) {
    last if $position > $reached;
    open(my $log, '<:raw', "$folder/$file") or die "$file: $!\n";
    read($log, my $head, 17);
    my $start = 0;
    my $stop = walk($log, 4, sub {
      my ($offset, $ms, $type, $event) = @_;
      $position = $type == 162 ? unpack('x19 Q<', $event) : $position + 1;
      return 0 if $position <= $reached;
      return 1 if $position > $until || $position > $reached + 1 || ($is_late = $stop_ms && $ms >= $stop_ms);
      ($start, $reached) = ($start || $offset, $position);
      0;
    });
    if ($start) {
      my $name = sprintf('relay.%06d', ++$count);
      open(my $relay, '>:raw', $name) or die "$name: $!\n";
      # The first event describes the format of the others.
      copy($log, $relay, 0, 4 + unpack('x13 V', $head));
      $first = tell($relay) if $count == 1;
      print $relay rotation(unpack('x9 V', $head), $name =~ s/relay/binlog/r);
      copy($log, $relay, $start, $stop);
      close($relay) or die "$name: $!\n";
      print $index "./$name\n";
    }
    unlink "$folder/$file";
    last if $reached < $until;
  }
  close($index) or die "relay.index: $!\n";
  print "$reached $first", $is_late ? ' late' : '';
}

my %commands = (passed => \&passed, find => \&find, load => \&load);
$commands{$command}->(@arguments);
