# The mode `copy` of node-program.pl.

# A payload of DUMP ends with the version of its format and a checksum, and a server rejects versions above its own. Types keep their number and
# their encoding in later versions, so a payload whose type the target knows only needs another version. The checksum (CRC-64/Jones) is linear:
# it changes by the checksum of the bits that were changed.
sub relabel {
  my ($payload, $version) = @_;
  my $change = substr($$payload, -10, 2) ^ pack 'v', $version;
  my $sum = unpack 'v', $change;
  $sum = $sum >> 1 ^ ($sum & 1 ? 0x95ac9329 << 32 | 0xac4bc9b5 : 0) for 1 .. 16;
  substr($$payload, -10) ^= $change . pack 'Q<', $sum;
}

sub mode_copy {
  my ($from, $to) = (dial(one('upstream')), dial(one('downstream')));
  $_->{patience} = 300 for $from, $to;
  my ($version, $last_type) = one('relabel');
  # Some managed services have no functions. The precheck says so.
  my $libraries = ask($from, qw(FUNCTION LIST WITHCODE));
  for my $library (ref $libraries eq 'ARRAY' ? @$libraries : ()) {
    my $answer = ask($to, qw(FUNCTION LOAD REPLACE), {@$library}->{library_code});
    refuse("The cluster refuses a function library: $answer->{error}") if ref $answer;
  }
  for my $database (one('databases')) {
    demand($_, 'SELECT', $database) for $database ? ($from, $to) : ();
    my ($cursor, $rows) = (0, 0);
    do {
      ($cursor, my $keys) = @{demand($from, 'SCAN', $cursor, 'COUNT', 200)};
      put($from, 'PEXPIRETIME', $_), put($from, 'DUMP', $_) for @$keys;
      my @sent;
      for my $key (@$keys) {
        my $expiry = accepted($from, 'PEXPIRETIME', reply($from));
        my $payload = accepted($from, 'DUMP', reply($from, \(my $room = 1 << 29)));
        next if !defined $payload || $expiry == -2;
        if ($version) {
          ord $payload <= $last_type or refuse("The key $key of database $database has the encoding " . ord($payload) . ', which the cluster does not know. Migrate to a cluster of the same engine and version.');
          relabel(\$payload, $version);
        }
        put($to, 'RESTORE', $key, $expiry < 0 ? 0 : $expiry, $payload, 'REPLACE', 'ABSTTL');
        flush($to) if length $to->{output} > 1 << 20;
        push @sent, $key;
      }
      for my $key (@sent) {
        my $answer = reply($to);
        next unless ref $answer;
        my $error = "The cluster refuses the key $key of database $database: $answer->{error}";
        $answer->{error} =~ /^(?:OOM|ERR)/ ? refuse($error) : die "$error\n";
      }
      $rows += @sent;
      print "$database $rows ", $cursor eq '0' ? "done\n" : "running\n";
    } until $cursor eq '0';
  }
  print 'server ', one('run-id'), "\n";
}
