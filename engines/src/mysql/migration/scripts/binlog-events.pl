# The part of the applier that reads events, and turns them into statements for the follower. The program around it provides `tell_client`, `ask`,
# `begin` and `commit`, sets the variables of the first line, and calls `reset_events`, `read_event` and `on_logged`.
# Formats: https://mariadb.com/kb/en/2-binlog-event-header/, https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_replication_binlog_event.html
my ($writer, $server, $packet_max, $folds_case, $prepared, $scratch, %is_chosen, %is_excluded);
# The group is empty between transactions. A flag tells the next commit that rows have changed.
my ($group, $has_changes);
my ($has_checksums, $is_mariadb, $held, $is_marked, $is_xa, $xid, $parts, %is_mapped, $maps, $map_bytes, @rows, $bytes);
my ($EVENT_BYTES_MAX, $PART_BYTES, $MAP_BYTES_MAX) = (2 ** 30, 500_000, 2 ** 24);
my %is_rows = map { $_ => 1 } 23, 24, 25, 30, 31, 32, 39;
my %is_gtid = map { $_ => 1 } 33, 34, 42, 162;
# Stop, rotate, the values and files that precede a statement, the text of statements beside their rows, and notes on GTIDs, groups and encryption.
my %is_ignored = map { $_ => 1 } 3, 4, 5, 9, 11, 13, 14, 17, 28, 29, 35, 36, 37, 160, 161, 163, 164;

sub damaged { die "The binary log of the $writer is damaged.\n" }

# The server does not encode a name with this prefix, which could therefore lead to another database's files.
sub is_wanted { $is_chosen{$_[0]} && !$is_excluded{"$_[0].$_[1]"} && $_[1] !~ /^#mysql50#/ }

require './binlog-statements.pl';
require './binlog-compression.pl';

sub reset_events {
  ($group, $held, $is_marked, $is_xa, $xid, $parts, $maps, $map_bytes, $bytes, @rows) = ($_[0] // '', '', 0, 0, '', 0, '', 0, 0);
  %is_mapped = ();
}

sub binlog_statement {
  my $text = pack('u', $_[0]) =~ s/^.|\n//gmr =~ tr{` -_}{AA-Za-z0-9+/}r;
  my $padding = (3 - length($_[0]) % 3) % 3;
  substr($text, -$padding) = '=' x $padding if $padding;
  my ($size, $side) = (length($text) + 1024, $writer eq 'source' ? 'cluster' : 'source');
  die "A change takes $size bytes, and max_allowed_packet of the $side is $packet_max. Raise that setting.\n" if $size > $packet_max;
  return "BINLOG '$text'";
}

sub send_held {
  return if $held eq '';
  begin();
  tell_client($held);
  $held = '';
}

# A transaction can end with ROLLBACK, and the follower commits many together. So it is held back, or gets a savepoint if it is large.
# An XA transaction waits for its outcome in a table, which is committed with the position.
sub add_to_group {
  my ($statement) = @_;
  if ($is_xa) {
    begin();
    return tell_client("INSERT INTO $prepared VALUES ('', " . ++$parts . ", '" . ($statement =~ s/'/''/gr) . "')");
  }
  $held .= $held eq '' ? $statement : ";\n$statement";
  return if length $held < $PART_BYTES;
  begin();
  tell_client('SAVEPOINT holdfast') if !$is_marked++;
  send_held();
}

# Makes one statement of the pending row events, which the flag in the last of them ends.
sub send_rows {
  return if !@rows;
  vec($rows[-1], 25 * 8, 1) = 1;
  # MySQL 9.7 logs cascaded rows (flag 16) before their parents, without checks of foreign keys (2). An older source heeds only the first event's flags.
  vec($rows[0], 25, 8) |= 2 if $writer eq 'target' && grep { (vec($_, 25, 8) & 18) == 18 } @rows;
  add_to_group(binlog_statement(join '', $maps, splice @rows));
  $bytes = 0;
  $has_changes = 1;
}

sub end_group { send_rows(); send_held(); reset_events() }

sub roll_back {
  tell_client($is_xa ? "DELETE FROM $prepared WHERE xid = ''" : 'ROLLBACK TO holdfast') if $is_marked || $parts;
  reset_events();
}

# Part 0 shows that the beginning of the transaction was seen, even if it has no rows of the migrated tables.
sub on_prepare {
  my ($event) = @_;
  damaged() if length $event < 20 || !$is_xa || $xid eq '';
  send_rows();
  begin();
  tell_client("DELETE FROM $prepared WHERE xid = '$xid'; INSERT INTO $prepared VALUES ('', 0, ''); UPDATE $prepared SET xid = '$xid' WHERE xid = ''");
  end_prepared('COMMIT') if unpack('x19 C', $event);
  reset_events();
}

# MySQL's snapshot is taken under a lock that waits for the prepared transactions of the migrated tables, so an unknown one has none of their rows.
sub end_prepared {
  my ($outcome) = @_;
  begin();
  my $part = -1;
  while ($outcome eq 'COMMIT') {
    my $line = ask("SELECT COALESCE((SELECT CONCAT(part, ' ', statement) FROM $prepared WHERE xid = '$xid' AND part > $part ORDER BY part LIMIT 1), 'end')");
    die "The $writer has committed an XA transaction that was prepared before replication began. Its rows are unknown.\n"
      if $line eq 'end' && $part < 0 && $is_mariadb;
    last if $line eq 'end';
    ($part, my $statement) = $line =~ m{^(\d+) (|BINLOG '[A-Za-z0-9+/=]+'|(?:SAVEPOINT|ROLLBACK TO) s\w*)\z}
      or die "A prepared XA transaction cannot be read from $prepared. It may be larger than max_allowed_packet.\n";
    next if $statement eq '';
    tell_client($statement);
    $has_changes = 1;
  }
  tell_client("DELETE FROM $prepared WHERE xid = '$xid'");
}

sub on_xa {
  my ($command, $id) = @_;
  $xid = $id =~ tr/0-9a-fA-F,//cdr;
  damaged() if length $xid < 2 || length $xid > 300;
  return ($group, $is_xa) = ('transaction', 1) if $command eq 'START';
  return if $command eq 'END';
  end_prepared($command);
  reset_events();
}

sub on_format {
  my ($event) = @_;
  die "The binary log has an unknown format.\n"
    if length $event < 110 || substr($event, 21, 4) !~ /^(5\.7|[89]\.|[1-9]\d\.)/ || unpack('x75 C', $event) != 19 || unpack('x94 C', $event) != 8;
  die "The $writer is now a different server, for example after a failover.\n" if unpack('x5 V', $event) != $server;
  $is_mariadb = substr($event, 21, 50) =~ /MariaDB/;
  # Checksums are removed, since events are changed. Without a time of creation, the event does not count as a restart of the server.
  $has_checksums = ord substr($event, -5, 1, "\0");
  substr($event, 17, 2, "\0\0");
  substr($event, 71, 4, "\0\0\0\0");
  tell_client(binlog_statement($event));
  # MySQL now expects the GTIDs of the log. This server gives the transactions its own.
  tell_client("SET gtid_next = 'AUTOMATIC'") if !$is_mariadb;
}

# The event of LOAD DATA has 13 more bytes before its variables.
sub on_statement {
  my ($event, $header) = @_;
  damaged() if length $event < $header;
  my ($flags, $length, undef, $skipped) = unpack('x17 v x8 C v v', $event);
  damaged() if length $event <= $header + $skipped + $length;
  my ($database, $text) = unpack("x$header x$skipped a$length x a*", $event);
  return $group = 'transaction' if $text eq 'BEGIN';
  return end_group() if $text eq 'COMMIT';
  return roll_back() if $text eq 'ROLLBACK';
  if (my @xa = $text =~ /^XA (START|END|COMMIT|ROLLBACK) (X'[^ ]*)/) { return on_xa(@xa) }
  if (my ($command, $point) = $text =~ /^(SAVEPOINT|ROLLBACK TO) (.{0,1000})/s) {
    return add_to_group("$command s" . substr(lc($point) =~ s/[`"]//gr =~ s/([^a-z0-9])/sprintf('_%x', ord $1)/ger, -60));
  }
  # MySQL logs CREATE TABLE … SELECT as a transaction that begins with the definition.
  my $is_alone = $group ne 'transaction';
  my $statement = translate($text, $database, $is_alone, $flags & 4);
  $group = '' if $is_alone;
  return if !defined $statement;
  # TRUNCATE commits by itself, and is repeated if the position after it is not stored.
  commit();
  tell_client("SET foreign_key_checks = 0; $statement; SET foreign_key_checks = 1");
  $has_changes = 1;
}

sub on_table_map {
  my ($event) = @_;
  damaged() if length $event < 30 || length $event < 30 + unpack('x27 C', $event) || ($map_bytes += length $event) > $MAP_BYTES_MAX;
  my ($id, $database, $table) = unpack('x19 a6 x2 C/a x C/a', $event);
  $maps .= $event if $is_mapped{$id} = is_wanted($database, $table);
}

sub on_rows {
  my ($event) = @_;
  damaged() if length $event < 27;
  my ($id, $flags) = unpack('x19 a6 v', $event);
  if ($is_mapped{$id}) { push @rows, $event; $bytes += length $event }
  send_rows() if $flags & 1 || $bytes > $PART_BYTES;
  ($maps, $map_bytes, %is_mapped) = ('', 0) if $flags & 1;
}

# MariaDB logs no BEGIN: its GTID event has flags for a statement that stands alone (1), and for an XA transaction (64).
sub on_gtid {
  my ($type, $event) = @_;
  damaged() if $group eq 'transaction' || ($type == 162 && length $event < 32);
  my $flags = $type == 162 ? unpack('x31 C', $event) : 1;
  reset_events($flags & 1 ? 'statement' : 'transaction');
  $is_xa = $flags & 64;
}

sub on_event {
  my ($type, $event) = @_;
  ($type, $event) = inflated($type, $event) if $type >= 165 && $type <= 171;
  if ($type == 19) { on_table_map($event) }
  elsif ($is_rows{$type}) { on_rows($event) }
  elsif ($is_gtid{$type}) { on_gtid($type, $event) }
  elsif ($type == 2 || $type == 18) { on_statement($event, $type == 2 ? 32 : 45) }
  elsif ($type == 16) { end_group() }
  elsif ($type == 38) { on_prepare($event) }
  elsif ($type == 40) { on_payload($event) }
  elsif ($type == 26) { die "The $writer has logged an incident: it has made changes that it could not write to its binary log.\n" }
  elsif (!$is_ignored{$type} && !(unpack('x17 v', $event) & 0x80)) { die "The binary log of the $writer has an event of the unknown type $type.\n" }
}

# Takes an event as it is in the file.
sub on_logged {
  my ($type, $event) = @_;
  return on_format($event) if $type == 15;
  if ($has_checksums) {
    damaged() if length $event < 23;
    substr($event, -4) = '';
    substr($event, 9, 4) = pack('V', length $event);
  }
  on_event($type, $event);
}

# Returns the next event if all of it is in the file.
sub read_event {
  my ($log) = @_;
  my $start = tell($log) || 4;
  seek($log, 4, 0) if $start == 4;
  if (read($log, my $event, 19) == 19) {
    my $length = unpack('x9 V', $event);
    damaged() if $length < 19 || $length > $EVENT_BYTES_MAX;
    return $event if ($length < 8192 || $start + $length <= -s $log) && read($log, $event, $length - 19, 19) == $length - 19;
  }
  seek($log, $start, 0);
  return undef;
}
