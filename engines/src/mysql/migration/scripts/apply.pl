#!/usr/bin/perl
# Reads the writer's binary log, and hands the row events of the chosen tables to the other server in BINLOG statements. No text of a statement
# in the log is ever run. Each transaction also moves the stored position, and fails if somebody else has moved it, so nothing is applied twice.
# Usage: apply.pl in the machine's data directory; ../applier.ts describes its files
use strict;
use IPC::Open2;
use File::Glob 'bsd_glob';
use POSIX ();
require './binlog-events.pl';

sub slurp { open(my $file, '<:raw', $_[0]) or return ''; local $/; return scalar <$file> }
sub pause { select(undef, undef, undef, $_[0]) }
sub writer { slurp('role.json') =~ /"role":"primary"/ ? slurp('migration/writer') : '' }

my %setting = map { my ($key, @values) = split / /, $_, -1; ($key => [map { pack 'H*', $_ } @values]) } split /\n/, slurp('migration/settings');
%is_chosen = map { $_ => 1 } @{$setting{databases}};
%is_excluded = map { $_ => 1 } @{$setting{excluded}};
(my $state, $prepared) = @{$setting{state}};
$scratch = 'migration/log/payload';
my ($client, $reader, $guard, $to_client, $from_client, $torn, $room);
my ($stored, $file, $position, $seconds, $is_begun, $count);

sub complaint { join(' ', grep { /error/i } split /\n/, slurp("migration/$_[0].errors")) || 'The program has ended without a message.' }
sub client_failed { waitpid($client, 0); $client = 0; die 'Changes cannot be applied. ' . complaint('client') . "\n" }
sub tell_client { alarm($writer eq 'source' ? 3600 : 300); print $to_client "$_[0];\n" or client_failed(); alarm 0 }
sub ask { tell_client($_[0]); alarm($writer eq 'source' ? 3600 : 300); my $line = <$from_client> // client_failed(); alarm 0; chomp $line; $line }
sub begin { tell_client('BEGIN') if !$is_begun++ }

sub commit {
  my $reached = "$server:$file:$position";
  return if $reached eq $stored;
  begin();
  ask("SET timestamp = DEFAULT, sql_mode = 'STRICT_ALL_TABLES'; UPDATE $state SET position = IF(position = '$stored', '$reached', NULL), "
    . "seconds = $seconds, changes = changes + $has_changes; COMMIT; SELECT 1");
  ($stored, $is_begun, $count, $has_changes) = ($reached, 0, 0, 0);
  unlink 'migration/problem';
}

sub start_programs {
  my $side = $writer eq 'source' ? 'target' : 'source';
  $ENV{MYSQL_PWD} = $setting{"$side-password"}[0];
  ($to_client, $from_client) = ();
  $client = open2($from_client, $to_client, 'sh', '-c', 'exec "$@" --skip-column-names 2> migration/client.errors', 'sh', @{$setting{"$side-client"}});
  $stored = ask("SET wait_timeout = 2000000, autocommit = 1, sql_mode = ''; SELECT position FROM $state FOR UPDATE");
  ($server, $file, $position) = $stored =~ /^(\d+):(\w[\w.-]*\.\d+):(\d+)$/ or return 0;
  $packet_max = ask('SELECT @@max_allowed_packet');
  return 1 if $writer eq 'target';
  # Applied changes take room too, in the tables and in this server's log.
  $room = int(1024 / 4 * (qx(df -Pk .) =~ /(\d+) +\d+%/)[0]);
  $ENV{MYSQL_PWD} = $setting{'source-password'}[0];
  local $SIG{XFSZ} = 'DEFAULT';
  $reader = fork() // die "fork: $!\n";
  my $limits = 'ulimit -c 0; ulimit -f ' . (1 + int($room / 512));
  $reader or exec('sh', '-c', $limits . '; exec "$@" 2> migration/reader.errors', 'sh', @{$setting{reader}}, "--start-position=$position", $file) or exit 1;
  $guard = fork() // die "fork: $!\n";
  return $guard || guard_room();
}

# Ends the reader when its files together are too large, as the system does for a single file. This needs a process of its own, since the applier may wait for a lock.
sub guard_room {
  $SIG{TERM} = 'DEFAULT';
  for (my $parent = getppid(); getppid() == $parent; pause(0.05)) {
    my $size = 0;
    $size += -s $_ for bsd_glob('migration/log/*');
    last if $size > $room;
  }
  kill('XFSZ', $reader);
  exit 0;
}

sub following { $_[0] =~ s/(\d+)$/sprintf('%0*d', length $1, $1 + 1)/er }

# Applies the log until something fails or the writer changes.
sub follow {
  ($seconds, $is_begun, $count, $has_changes) = (0, 0, 0, 0);
  $folds_case = $writer eq 'source' && $setting{'lower-case-names'}[0];
  reset_events();
  start_programs() or return pause(0.1);
  my $folder = $writer eq 'source' ? 'migration/log' : 'data';
  my ($log, $is_complete, $is_full, $size, $boundary);
  my ($active, $first) = (time, $stored);
  while (1) {
    if (!$log && -e "$folder/$file") { open($log, '<:raw', "$folder/$file") or die "$file: $!\n" }
    die "The target has removed its binary log $file.\n" if !$log && $writer eq 'target';
    $boundary = $position if !$group;
    if (defined(my $event = $log && $torn ne "$file:$position" ? read_event($log) : undef)) {
      my ($time, $type, undef, $length, $end, $flags) = unpack('V C V V V v', $event);
      next if $type == 27 || $type == 41 || ($flags & 32 && $type != 15);
      on_logged($type, $event);
      # A file begins with its format, also one that was fetched from the middle. Newer servers leave out the end of some events.
      $position = $end > $position ? $end : $type == 15 ? $position : $position + $length;
      seek($log, $position, 0) if $type == 15 && $writer eq 'target';
      ($seconds, $active) = ($time, time) if $type != 15;
      next if $group || ($count += $length) < 1_000_000 && ($is_begun || !$has_changes);
    } elsif ($log && -e "$folder/" . following($file)) {
      next if !$is_complete++;
      # A server that crashes may leave half a transaction, which it has rolled back. The next attempt stops reading before it.
      if ($group) { $torn = "$file:$boundary"; return }
      commit();
      unlink "$folder/$file" if $writer eq 'source';
      ($file, $position, $log, $is_complete) = (following($file), 4);
      next;
    } elsif ($is_full) {
      # All that was fetched is applied. The next attempt removes it, and fetches more.
      commit() if !$group;
      return if $stored ne $first;
      die "A transaction in the log of the source is larger than $room bytes, a quarter of the free disk space on the primary. Free disk space there.\n";
    } else {
      if ($reader && waitpid($reader, 1)) {
        ($reader, $is_full) = (0, ($? & 127) == POSIX::SIGXFSZ());
        $is_full ? next : die 'The binary log cannot be read. ' . complaint('reader') . "\n";
      }
      client_failed() if waitpid($client, 1);
      ($size, $active) = (-s $log, time) if $log && $size != -s $log;
      unlink 'migration/problem' if $log && time - $active == 2;
      # The reader does not notice a connection that has gone silent.
      return if $reader && time - $active > 20;
      pause(0.004) if $group || $stored eq "$server:$file:$position";
    }
    return if writer() ne $writer;
    commit() if !$group;
  }
}

sub end_programs {
  alarm 0;
  for my $child (grep { $_ } $guard, $client, $reader) { kill('KILL', $child); waitpid($child, 0) }
  ($guard, $client, $reader) = ();
  unlink bsd_glob('migration/log/*');
}

$SIG{PIPE} = 'IGNORE';
$SIG{ALRM} = sub { die "The server to which changes are applied does not answer.\n" };
$SIG{TERM} = sub { end_programs(); exit 0 };
mkdir 'migration/log';
end_programs();
while (1) {
  $writer = writer() or pause(0.02), next;
  my $problem = eval { follow(); 1 } ? '' : $@;
  end_programs();
  # Error 1048 means that the stored position was changed on purpose.
  next if !$problem || $problem =~ /ERROR 1048.*'position'/ || writer() ne $writer;
  open(my $note, '>', 'migration/problem.new') or die "$!\n";
  print $note "$writer ", substr($problem, 0, 1000);
  close $note and rename('migration/problem.new', 'migration/problem');
  for (1 .. 100) { pause(0.02) if writer() eq $writer }
}
