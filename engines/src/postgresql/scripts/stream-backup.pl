#!/usr/bin/perl
# perl stream-backup.pl DATA_DIRECTORY PSQL PG_BASEBACKUP [OPTION...]
# Prints one tar archive with the data and all the WAL that it needs, and saves its manifest in the working directory.
#
# A temporary slot keeps the WAL. pg_basebackup can add WAL to a stream only at the end, when a long backup has exceeded what a slot may keep.
# So this inserts finished segments between the archive's files, and advances the slot. Data of less than half that limit is left to
# pg_basebackup, which otherwise waits a second for archive_command: such a backup loses its slot only if WAL grows faster than the stream moves.
#
# pg_basebackup writes small pieces, and each would wake every process of the pipeline. They collect in a large pipe (1031 is F_SETPIPE_SZ).
use strict;
use Config;
use IPC::Open2;
my ($data, $psql, @backup) = @ARGV;
my ($size, $slot, $absent, $interrupted) = (16 << 20, "holdfast_backup_$$", 2, 4);
my ($answers, $questions, $kept, $finished, $next, $is_due, $producer);
my $position = 'case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end';
END { kill 'KILL', $producer if $producer }
$SIG{PIPE} = sub {};

sub ask { syswrite $questions, "$_[0];\n"; my $line = <$answers> // return; chomp $line; $line }
# When clients hold all connections, one for replication is still free.
sub open_session {
  for my $database ('postgres', 'dbname=postgres replication=database') {
    ($answers, $questions) = ();
    open2($answers, $questions, $psql, qw(-XAtqw -v ON_ERROR_STOP=1 -d), $database);
    return if ask('select 1');
  }
  die "The server takes no connection. Read its log for the reason.\n";
}
# The server invalidates a slot by ending its session, before it removes any of the WAL.
sub require_slot {
  my ($answer) = ask(shift);
  return $answer if defined $answer;
  open_session();
  my $limit = ask("select max(size) from current_setting('max_slot_wal_keep_size') as size
    where size <> '-1' and greatest(pg_last_wal_receive_lsn(), $position) - '0/0' - $kept > pg_size_bytes(size)");
  die "The session that kept the backup's WAL has ended. Read the server's log for the reason.\n" unless $limit;
  print STDERR "$limit\n";
  exit 9; # SLOT_EXCEEDED in backups.ts
}
sub check { $is_due = 0; $finished = require_slot("select div($position - '0/0', $size)") }

sub emit {
  for (my $at = 0; $at < length $_[0]; ) {
    check() if $is_due;
    $at += syswrite(STDOUT, $_[0], 1 << 20, $at) // ($! == $interrupted ? 0 : die "$!\n");
  }
}
sub add_file {
  my ($name) = @_;
  # The server removes unused files of a timeline that has ended.
  open(my $file, '<:raw', "$data/pg_wal/$name") or $! == $absent ? return 0 : die "$name: $!\n";
  my $length = -s $file;
  my $header = pack 'a100 a8 a8 a8 a12 a12 A8 a101 a6 a249', "pg_wal/$name", '0000600', (map { sprintf '%07o', $_ % 2 ** 21 } $<, 0 + $(),
    (map { sprintf '%011o', $_ } $length, time), '', '0', 'ustar', '00';
  substr($header, 148, 7) = sprintf "%06o\0", unpack '%32C*', $header;
  emit($header);
  for (my $left = $length; $left > 0; ) {
    $left -= sysread($file, my $piece, $left < 1 << 20 ? $left : 1 << 20) || die "$name cannot be read: $!\n";
    emit($piece);
  }
  emit("\0" x (-$length % 512));
  1;
}
sub list_wal { opendir(my $folder, "$data/pg_wal") or die "$data/pg_wal: $!\n"; sort(readdir($folder)) }
# A replica may change its timeline meanwhile, so a segment can have several files.
sub add_segments_before {
  my ($end) = @_;
  return if $next >= $end;
  my %files;
  push @{$files{hex(substr $_, 8, 8) * (2 ** 32 / $size) + hex(substr $_, 16)}}, $_ for grep { /^[0-9A-F]{24}$/ } list_wal();
  while ($next < $end) {
    grep { add_file($_) } @{$files{$next}} or check(), die "The WAL segment $next is missing.\n";
    my $lsn = ++$next * $size;
    next if $lsn <= $kept || $next > $finished;
    require_slot("select pg_replication_slot_advance('$slot', '0/0'::pg_lsn + $lsn)");
    $kept = $lsn;
  }
}
sub bytes_of { $_[0] =~ m{^(\w+)/(\w+)$} or die "The backup does not say which WAL it needs.\n"; hex($1) << 32 | hex($2) }

open_session();
$kept = ask("select lsn - '0/0' from pg_create_physical_replication_slot('$slot', true, true)")
  // die "The backup got no replication slot. Check that max_replication_slots leaves one free.\n";
# A new slot begins at the last checkpoint. A primary's backup makes a new one.
$kept = require_slot("select case when pg_is_in_recovery() then $kept
  else (pg_replication_slot_advance('$slot', pg_current_wal_flush_lsn())).end_lsn - '0/0' end");
my $limit = require_slot("select pg_size_bytes(current_setting('max_slot_wal_keep_size'))");
open(my $usage, '-|', 'sh', '-c', 'du -sk "$0/base" 2> /dev/null', $data) or die "du: $!\n";
my $adds_wal = 2 * 1024 * <$usage> > ($limit < 0 ? 1 << 30 : $limit);
check();
$producer = open(my $archive, '-|', @backup, '--wal-method=' . ($adds_wal ? 'none' : 'fetch')) or die "$backup[0]: $!\n";
my $is_wide = fcntl $archive, 1031, 1 << 20;
$SIG{ALRM} = sub { $is_due = 1; alarm 1 };
alarm 1;

# The number of splice(2), which moves bytes between pipes without copying them.
my $splice = $Config{archname} =~ /^x86_64-linux(?!-gnux32)/ ? 275 : $Config{archname} =~ /^aarch64-linux/ ? 76 : 0;
sub move {
  my ($most, $copy) = @_;
  if ($splice && !$copy) {
    my $count = syscall $splice, fileno $archive, 0, fileno STDOUT, 0, 0 + $most, 0;
    return $count if $count >= 0;
    return undef if $! == $interrupted;
    # Where it is not allowed, copying works. Any other error happens again.
    $splice = 0;
  }
  my $count = sysread($archive, my $piece, $most) // return undef;
  emit($piece);
  $copy->($piece) if $copy;
  $count;
}
sub pass {
  my ($left, $copy) = @_;
  while ($left > 0) {
    check() if $is_due;
    my $count = move($left < 1 << 20 ? $left : 1 << 20, $copy) // ($! == $interrupted ? next : die "$!\n");
    return 0 unless $count;
    $left -= $count;
    select undef, undef, undef, 0.001 if $is_wide && $left > 1 << 18 && $count < 1 << 18;
  }
  1;
}
open my $manifest, '>', 'backup_manifest' or die "$!\n";
my ($label, $ending) = ('', '');
my %copies = (backup_label => sub { $label .= shift }, backup_manifest => sub { print $manifest $_[0]; $ending = substr($ending . $_[0], -65536) });
for (my $header = ''; pass(512, sub { $header .= shift }); $header = '') {
  my ($name, $digits) = unpack 'Z100 x24 a12', $header;
  # Sizes from 8 GiB on are binary.
  my $length = ord($digits) == 128 ? unpack('x4 Q>', $digits) : oct $digits;
  pass($length, $copies{$name}) && pass(-$length % 512) or die "The archive ends within $name.\n";
  next unless $adds_wal && $name ne '';
  $next //= int(bytes_of($label =~ /^START WAL LOCATION: (\S+)/m) / $size);
  if ($name ne 'backup_manifest') { add_segments_before($finished); next }
  # The manifest is the last file. Its first range is that of the newest timeline.
  add_segments_before(int((bytes_of($ending =~ /^\{ "Timeline": .*"End-LSN": "(.*?)"/m) - 1) / $size) + 1);
  add_file($_) for grep { /^[0-9A-F]{8}\.history$/ } list_wal();
}
close $manifest or die "$!\n";
alarm 0;
undef $producer;
close $archive or exit 1;
check();
