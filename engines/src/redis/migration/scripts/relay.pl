# The mode `relay` of node-program.pl. It serves one replica at a time: it answers the handshake, chooses an upstream, decides whether a
# full copy may be made, and passes the stream on. Its log has lines of the form `SECONDS LEVEL TEXT`.

my $said = '';
sub note { my $line = "$_[0] " . harmless($_[1]); print time, " $line\n" if $line ne $said; $said = $line }
sub info { my %info = demand(shift, 'INFO', 'default') =~ /^(\w+):(.*?)\r?$/mg; \%info }
sub keys_in { my $info = shift; my $keys = 0; $info->{$_} =~ /keys=(\d+)/ and $keys += $1 for grep { /^db\d+$/ } keys %$info; $keys }

sub continues {
  my ($info, $id, $offset) = @_;
  my $first = $info->{repl_backlog_first_byte_offset};
  my $is_known = $id eq $info->{master_replid} || $id eq $info->{master_replid2} && $offset <= $info->{second_repl_offset};
  $is_known && $info->{repl_backlog_active} && $offset >= $first && $offset <= $first + $info->{repl_backlog_histlen};
}

sub is_fenced { $_[0]{role} ne 'master' && $_[0]{master_link_status} ne 'up' }

# A full copy first discards all that the replica has.
sub allow_full_copy {
  my ($c, $info) = @_;
  my ($title) = one('downstream');
  my ($why_not) = one('no-full-copy');
  my $needs = "$title needs a full copy, since the other side was restarted or no longer has all the writes that it lacks.";
  refuse($needs, $why_not) if $why_not;
  my ($theirs, $own) = (keys_in($info), keys_in(info(dial(one('downstream')))));
  refuse($needs, "It would replace $own keys with $theirs, so none was made. Find out whether the other side has lost its data.") if 2 * $theirs < $own;
}

sub last_run { open my $file, '<', shift or return ''; scalar <$file> }

# A source that has restarted may be back with older data. Its position shows that, unless it has loaded an append-only file: the copy is then preserved.
sub guard_copy {
  my ($info, $id, $offset, $is_full) = @_;
  my ($path, $log) = one('source-run') or return;
  my $last = last_run($path);
  return if $last eq $info->{run_id};
  my $end = $id eq $info->{master_replid} ? $info->{master_repl_offset} + 1 : $id eq $info->{master_replid2} ? $info->{second_repl_offset} : 0;
  if ($last && $is_full && !($end && $offset <= $end) && keys_in(info(dial(one('downstream'))))) {
    my $remedy = 'Cut over with --source-is-gone to keep the copy, or cancel with --allow-data-loss and start again.';
    refuse('The source has restarted from an older snapshot, so the copy was not replaced.', $remedy) if $end || !$info->{aof_enabled};
    my @now = gmtime;
    my $kept = sprintf 'kept/%d-%02d-%02dT%02d-%02d-%02d-000Z', $now[5] + 1900, $now[4] + 1, @now[3, 2, 1, 0];
    system('sh', '-c', 'mkdir -p "$1" && cp -Rl "$0" "$1"', $log, $kept) == 0 or die "The copy could not be preserved in $kept, so it was not replaced.\n";
    note('warning', "The source has restarted, and may have lost writes. The former copy is preserved in $kept in the primary's data directory.");
  }
  my $file;
  open($file, '>', $path) && print($file $info->{run_id}) && close($file) or die "$path cannot be written: $!.\n";
}

# Returns the upstream for a position and its state, and whether it needs no full copy.
sub choose {
  my ($id, $offset) = @_;
  my (@whole, $problem);
  for my $server (all('upstream')) {
    my ($c, $info);
    eval { $info = info($c = dial(@$server)); 1 } or $problem = $@, next;
    my $is_primary = $server->[7];
    if (is_fenced($info)) {
      return ($c, $info, 1) if $is_primary && $id eq $info->{master_replid} && $offset == $info->{master_repl_offset} + 1;
      $problem = "$c->{title} is fenced, or has lost its primary.\n";
    } elsif (all('only-replicas') && $info->{role} eq 'master') {
      $problem = "$c->{title} has become the primary.\n";
    } elsif ($info->{loading}) {
      $problem = "$c->{title} is loading its data.\n";
    } elsif ($is_primary && all('upstream') > 1 && exists $info->{min_slaves_good_slaves}) {
      $problem //= "No replica of the cluster has the writes that the source lacks.\n";
    } elsif (continues($info, $id, $offset)) {
      return ($c, $info, 1);
    } else {
      @whole = ($c, $info) unless @whole;
    }
  }
  @whole or die $problem;
  allow_full_copy(@whole);
  @whole;
}

sub pass {
  my ($c, $count) = @_;
  while ($count > 0) {
    fill($c) unless length $c->{buffer};
    my $piece = substr $c->{buffer}, 0, $count, '';
    $count -= length $piece;
    $c->{replica}{output} .= $piece;
  }
}

# Empty lines keep the connection alive while the upstream prepares a snapshot.
sub next_line {
  my ($c, $replica) = @_;
  while (1) { my $line = line($c); return $line if length $line; $replica->{output} .= "\n"; flush($replica) }
}

sub pass_snapshot {
  my ($c, $replica) = @_;
  my $head = next_line($c, $replica);
  my ($mark, $size) = $head =~ /^\$(?:EOF:([0-9a-f]{40})|([1-9]\d{0,14}))\z/ or die "$c->{title} sent no snapshot: $head\n";
  $replica->{output} .= "$head\r\n";
  return pass($c, $size) if $size;
  my $end;
  until (($end = index $c->{buffer}, $mark) >= 0) { pass($c, length($c->{buffer}) - 39); fill($c) }
  pass($c, $end + 40);
  flush($replica);
  # The replica finds the mark only at the end of a read. Its acknowledgement shows that it has, and takes what follows as commands.
  1 until pass_back($c);
}

# Reads an argument that has at most so many bytes. Returns undef for a longer one.
sub word {
  my ($c, $most) = @_;
  my ($size) = line($c) =~ /^\$(0|[1-9]\d{0,9})\z/ or foreign($c);
  $size <= $most ? substr bytes($c, $size + 2), 0, -2 : undef;
}

# Redis 8 replicates HINCRBYFLOAT as HSETEX key KEEPTTL FIELDS 1 field value. Where no field can expire, that is HSET key field value.
# Empty lines make up for the 34 bytes that are saved, since offsets must be the same on both sides. Returns what precedes the field.
sub as_hset {
  my $c = shift;
  my $key = word($c, 1 << 20) // return;
  uc word($c, 7) eq $_ or return for qw(KEEPTTL FIELDS 1);
  "\r\n" x 17 . "*4\r\n\$4\r\nHSET\r\n\$" . length($key) . "\r\n$key\r\n";
}

sub unknown { refuse("$_[0]{title} has sent the command \U$_[1]\E, which the other side does not know as a write. Replication stopped before it.") }

# A replica runs whatever its primary sends, without checking permissions. Only commands that change data are passed on.
sub pass_commands {
  my ($c, $replica) = @_;
  my %allowed = map { $_ => 1 } one('allowed');
  while (1) {
    my $checked = line($c) . "\r\n";
    my ($left) = $checked =~ /^\*([1-9]\d{0,8})\r\n\z/ or foreign($c);
    my @name;
    until ($allowed{join '|', @name}) {
      if (@name == 1 && $name[0] eq 'hsetex' && !$allowed{hpexpireat}) {
        $checked = $left == 6 && as_hset($c) or unknown($c, @name);
        $left = 2;
        last;
      }
      my $word = @name < 2 && $left-- > 0 ? word($c, 99) : undef;
      length $word or @name ? unknown($c, @name) : foreign($c);
      push @name, lc $word;
      $checked .= '$' . length($word) . "\r\n$word\r\n";
    }
    $replica->{output} .= $checked;
    while ($left-- > 0) {
      my ($size) = line($c) =~ /^\$(0|[1-9]\d{0,9})\z/ or foreign($c);
      $replica->{output} .= "\$$size\r\n";
      pass($c, $size + 2);
    }
  }
}

# Answers the replica's handshake. Returns the arguments of its PSYNC, and the version that it has announced.
sub greet {
  my $replica = shift;
  my ($password) = one('password');
  my ($is_known, $version);
  for (1 .. 12) {
    my ($command, @words) = @{reply($replica, \(my $room = 8192))};
    $is_known = $words[-1] eq $password || return if $command eq 'AUTH';
    return $is_known ? (@words[0, 1], $version) : () if $command eq 'PSYNC';
    $version = $words[1] if $words[0] eq 'version';
    $replica->{output} .= "+OK\r\n";
  }
  return;
}

sub serve {
  my ($replica, $id, $offset, $version) = @_;
  my ($c, $info, $continues) = choose($id, $offset);
  if (is_fenced($info)) {
    # A fenced server serves no replica, but this one lacks nothing. It connects again when the server has been opened.
    $replica->{is_answered} = $replica->{output} .= "+CONTINUE $id\r\n";
    flush($replica);
    for (1 .. 250) { pause(0.02); last unless is_fenced(info($c)) }
    return pause(0.1);
  }
  guard_copy($info, $id, $offset, !$continues);
  ask($c, 'REPLCONF', @$_) for ['ip-address', one('announce')], [qw(capa eof capa psync2)], $version ? ['version', $version] : ();
  put($c, 'PSYNC', $id, $offset);
  $c->{patience} = 90;
  my $answer = next_line($c, $replica);
  my $is_full = $answer =~ /^\+FULLRESYNC [0-9a-f]{40} \d{1,19}\z/;
  $is_full || $continues && $answer =~ /^\+CONTINUE [0-9a-f]{40}\z/ or die "$c->{title} refuses PSYNC: $answer\n";
  allow_full_copy($c, $info) if $is_full && $continues;
  note('info', $is_full ? "$c->{title} sends a full copy." : "$c->{title} continues replication at offset $offset.");
  $replica->{is_answered} = $replica->{output} .= "$answer\r\n";
  $c->{replica} = $replica;
  pass_snapshot($c, $replica) if $is_full;
  pass_commands($c, $replica);
}

sub lines_in { open my $file, '<', shift or return; map { split } <$file> }
sub bits_of { my $address = shift =~ s/^::ffff:(?=\d+\.)//ir; unpack 'B*', Socket::inet_pton($address =~ /:/ ? AF_INET6 : AF_INET, $address) // '' }

# Besides this machine, only `callers` may connect: the source's host, and the addresses and ranges in some files. The first file is the
# cluster's allowlist; if it is empty, so may anybody.
sub is_admitted {
  my $client = shift;
  my @networks = ($client->sockhost, '127.0.0.1', '::1');
  if (my ($host, $allowlist, @files) = one('callers')) {
    my @allowed = lines_in($allowlist) or return 1;
    my (undef, @found) = getaddrinfo $host, '', { socktype => SOCK_STREAM };
    push @networks, @allowed, (map { lines_in($_) } @files), map { (Socket::getnameinfo($_->{addr}, Socket::NI_NUMERICHOST))[1] } @found;
  }
  my $peer = bits_of($client->peerhost // return);
  grep {
    my ($address, $length) = split m{/};
    my $bits = bits_of($address);
    length $bits == length $peer && substr($bits, 0, $length // 128) eq substr($peer, 0, $length // 128);
  } @networks;
}

sub next_client {
  my $listener = shift;
  while (1) {
    my $client = $listener->accept or pause(0.02), next;
    setsockopt $client, IPPROTO_TCP, TCP_NODELAY, 1;
    return $client if is_admitted($client);
  }
}

# openssl cannot take over an accepted connection, so a child passes the bytes to its socket and back. Returns that child's id.
sub pump {
  my ($client, $path, @others) = @_;
  my $child = fork // die "Cannot start a process: $!.\n";
  return $child if $child;
  $SIG{TERM} = 'DEFAULT';
  close $_ for @others;
  socket my $server, AF_UNIX, SOCK_STREAM, 0;
  for (1 .. 500) { last if connect $server, pack_sockaddr_un $path; pause(0.01) }
  while (1) {
    my $ready = '';
    vec($ready, fileno $_, 1) = 1 for $client, $server;
    select $ready, undef, undef, undef;
    for my $way (grep { vec $ready, fileno $_->[0], 1 } [$client, $server], [$server, $client]) {
      # An exit would also end the parent's children.
      sysread $way->[0], my $bytes, 1 << 18 or kill 'KILL', $$;
      substr $bytes, 0, syswrite($way->[1], $bytes) || kill('KILL', $$), '' while length $bytes;
    }
  }
}

sub mode_relay {
  my ($host, $port, $identity, $tls_socket) = one('listen');
  my ($title) = one('downstream');
  require IO::Socket::IP;
  my $listener = IO::Socket::IP->new(LocalHost => $host, LocalPort => $port, Listen => 8, ReuseAddr => 1) || die "Port $port of $host is not free: $@.\n";
  my $pump;
  while (1) {
    unlink $tls_socket if $identity;
    my $replica = $identity
      ? openssl($title, 's_server', '-unix', $tls_socket, '-naccept', 1, '-cert', $identity)
      : connection($title, socket => next_client($listener));
    if ($identity) {
      my $client = next_client($listener);
      kill('KILL', $pump), waitpid $pump, 0 if $pump;
      $pump = pump($client, $tls_socket, $listener, $replica->{socket});
    }
    # Others than the replica may connect, so what fails before the login is not logged.
    my @position = eval { local $SIG{ALRM} = sub { die }; local $replica->{patience} = 20; alarm 20; greet($replica) };
    alarm 0;
    @position or pause(0.02), next;
    next if eval { serve($replica, @position); 1 };
    note($@ =~ s/^refused: // ? 'error' : 'warning', $@);
    # After any other error, the replica would forget its position.
    $replica->{output} .= "-NOMASTERLINK See the messages of the migration.\r\n" unless $replica->{is_answered};
    syswrite $replica->{socket}, $replica->{output};
    pause(0.02) if $identity;
  }
}
