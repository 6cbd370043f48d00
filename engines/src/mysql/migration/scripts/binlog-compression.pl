# The part of the applier that unpacks MariaDB's compressed events (`log_bin_compress`) and MySQL's compressed transactions
# (`binlog_transaction_compression`). It uses `damaged`, `on_event` and `$scratch`, the path of a file, of the applier.

# Reads a length-encoded integer, and moves the offset past it.
sub packed_integer {
  my ($event, $offset) = @_;
  damaged() if $$offset >= length $$event;
  my $first = ord substr($$event, $$offset++, 1);
  return $first if $first < 251;
  my $size = (0, 2, 3, 8, 0)[$first - 251];
  damaged() if !$size || ($$offset += $size) > length $$event;
  return unpack('Q<', pack('a8', substr($$event, $$offset - $size, $size)));
}

# Returns the type and the bytes of the event as it would be without compression. Only the statement, or the rows, are compressed.
sub inflated {
  my ($type, $event) = @_;
  damaged() if length $event < 32;
  my $offset = $type >= 169 ? 27 + unpack('x27 v', $event) : 27;
  if ($type == 165) {
    my ($database, undef, $variables) = unpack('x27 C v v', $event);
    $offset = 33 + $variables + $database;
  } else {
    my $columns = packed_integer(\$event, \$offset);
    $offset += int(($columns + 7) / 8) * ($type == 167 || $type == 170 ? 2 : 1);
  }
  damaged() if $offset + 5 > length $event;
  my $size = ord(substr($event, $offset, 1)) - 0x80;
  damaged() if $size < 1 || $size > 4;
  my $length = unpack('N', "\0" x (4 - $size) . substr($event, $offset + 1, $size));
  damaged() if $length > $EVENT_BYTES_MAX;
  eval { require Compress::Raw::Zlib } or die "The $writer has compressed an event. Install the package perl on the machine of the primary.\n";
  my $packed = substr($event, $offset, length $event, '');
  substr($packed, 0, 1 + $size, '');
  my $zlib = Compress::Raw::Zlib::Inflate->new(-LimitOutput => 1, -Bufsize => 65_536);
  while (1) {
    my $status = $zlib->inflate($packed, my $piece);
    $event .= $piece;
    last if $status == Compress::Raw::Zlib::Z_STREAM_END();
    damaged() if !length $piece || length $event > $offset + $length;
  }
  damaged() if length $event != $offset + $length;
  $type = $type == 165 ? 2 : $type >= 169 ? $type - 139 : $type - 143;
  substr($event, 4, 1) = chr $type;
  substr($event, 9, 4) = pack('V', length $event);
  return ($type, $event);
}

# The payload follows fields of a type, a length and a value, which end with type 0. Its events have no checksums.
sub on_payload {
  my ($event) = @_;
  my ($offset, $method) = (19, 0);
  while (my $field = packed_integer(\$event, \$offset)) {
    my ($length, $value) = (packed_integer(\$event, \$offset), $offset);
    $method = packed_integer(\$event, \$value) if $field == 2;
    $offset += $length;
  }
  die "The $writer has compressed a transaction with an unknown method.\n" if $method != 0 && $method != 255;
  open(my $file, '>:raw', $scratch) or die "$scratch: $!\n";
  print $file substr($event, $offset) and close $file or die "$scratch: $!\n";
  my $events;
  ($method ? open($events, '<:raw', $scratch) : open($events, '-|:raw', 'zstd', '-dcqq', $scratch))
    or die "The $writer has compressed a transaction. Install the package zstd on the machine of the primary.\n";
  while (read($events, my $inner, 19)) {
    damaged() if length $inner < 19;
    my ($type, undef, $length) = unpack('x4 C V V', $inner);
    damaged() if $type == 15 || $type == 40 || $length < 19 || $length > $EVENT_BYTES_MAX;
    # In pieces, since Perl reserves what it is asked to read.
    while ((my $left = $length - length $inner) > 0) { read($events, $inner, $left > 2 ** 20 ? 2 ** 20 : $left, length $inner) or damaged() }
    on_event($type, $inner);
  }
  close $events or damaged();
  unlink $scratch;
}
