# Connections to servers, with or without TLS, and the protocol spoken on them.
sub connection { bless { title => shift, buffer => '', output => '', patience => 8, @_ } }
sub DESTROY { my $c = shift; local $?; if ($c->{child}) { kill 'KILL', $c->{child}; waitpid $c->{child}, 0 } }
sub scratch { open my $file, '+>', undef or die "Cannot create a temporary file: $!.\n"; syswrite $file, shift; $file }

sub openssl {
  my ($title, @arguments) = @_;
  socketpair my $near, my $far, AF_UNIX, SOCK_STREAM, 0 or die "Cannot create a socket: $!.\n";
  my $errors = scratch('');
  my $child = fork // die "Cannot start a process: $!.\n";
  return connection($title, socket => $near, child => $child, errors => $errors) if $child;
  open STDIN, '<&', $far; open STDOUT, '>&', $far; open STDERR, '>&', $errors;
  exec 'openssl', @arguments, '-quiet', '-verify_quiet' or exec 'sh', '-c', 'echo This node lacks the program openssl: install it. >&2';
}

sub endpoint { my ($host, $port) = @_; $host =~ /:/ ? "[$host]:$port" : "$host:$port" }

# IO::Socket takes longer to load than a whole call takes, and clients wait for some calls.
sub plain {
  my ($title, $error, @addresses) = @_;
  local $SIG{ALRM} = sub {};
  for my $address (@addresses) {
    alarm 5;
    my $socket;
    my $is_connected = socket($socket, $address->{family}, SOCK_STREAM, 0) && connect $socket, $address->{addr};
    $error = alarm(0) ? "$!" : 'the connection has timed out';
    next unless $is_connected;
    setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
    return $socket;
  }
  die "$title is unreachable: $error.\n";
}

sub dial {
  my ($title, $host, $port, $way, $authority, $user, $password) = @_;
  my $c;
  if ($way eq 'socket' || $way eq 'disable') {
    $c = connection($title, socket => plain($title, $way eq 'socket' ? ('', { family => AF_UNIX, addr => pack_sockaddr_un $host }) : getaddrinfo $host, $port, { socktype => SOCK_STREAM }));
  } else {
    # The child reads the CA certificates from a file that has no name.
    my $trusted = do { local $^F = 255; scratch($authority) };
    my $is_address = $host =~ /:|^[\d.]+$/;
    my @checks = ('-verify_return_error', $is_address ? '-verify_ip' : '-verify_hostname', $host);
    push @checks, '-no-CApath', '-no-CAstore', '-CAfile', '/dev/fd/' . fileno $trusted if length $authority;
    $c = openssl($title, 's_client', '-connect', endpoint($host, $port), $is_address ? () : ('-servername', $host), $way eq 'require' ? () : @checks);
  }
  my $answer = length $password || length $user ? ask($c, 'AUTH', length $user ? $user : (), $password) : '';
  return $c unless ref $answer eq 'HASH';
  my $error = "$title refuses the login: $answer->{error}";
  $answer->{error} =~ /max number of clients/ ? die "$error\n" : refuse("$error Check the user and the password.");
}

sub receive {
  my $c = shift;
  return if sysread $c->{socket}, $c->{buffer}, 1 << 18, length $c->{buffer};
  my $why = '';
  if ($c->{errors}) { sysseek $c->{errors}, 0, 0; sysread $c->{errors}, $why, 300 }
  die "$c->{title} has closed the connection. $why\n";
}

sub flush {
  my $c = shift;
  local $SIG{ALRM} = sub { die "$c->{title} has read nothing for 10 minutes.\n" };
  while (length $c->{output}) {
    alarm 600;
    my $sent = syswrite $c->{socket}, $c->{output};
    alarm 0;
    $sent or receive($c), die "$c->{title} has closed the connection.\n";
    substr $c->{output}, 0, $sent, '';
  }
}

# Waits for more bytes. While replication runs, the replica gets what has been checked, and its acknowledgements are passed back.
sub fill {
  my $c = shift;
  my $replica = $c->{replica};
  flush($_) for $c, $replica // ();
  while (1) {
    my $ready = '';
    vec($ready, fileno $_->{socket}, 1) = 1 for $c, $replica // ();
    select($ready, undef, undef, $c->{patience}) > 0 or die "$c->{title} has sent nothing for $c->{patience} s.\n";
    pass_back($c) if $replica && vec $ready, fileno $replica->{socket}, 1;
    return receive($c) if vec $ready, fileno $c->{socket}, 1;
  }
}

# Whatever else the replica sends only keeps the connection alive. Returns whether there was an acknowledgement.
sub pass_back {
  my $c = shift;
  receive($c->{replica});
  my ($offset) = $c->{replica}{buffer} =~ /.*\nACK\r\n\$\d+\r\n(\d{1,19})\r\n/s;
  $c->{replica}{buffer} = '';
  defined $offset ? put($c, 'REPLCONF', 'ACK', $offset) : ($c->{output} = "\n");
  flush($c);
  defined $offset;
}

sub foreign { die "$_[0]{title} does not speak the Redis protocol. Check the port and the TLS mode.\n" }

sub line {
  my $c = shift;
  my $end;
  until (($end = index $c->{buffer}, "\n") >= 0) { foreign($c) if length $c->{buffer} > 65536; fill($c) }
  my $line = substr $c->{buffer}, 0, $end + 1, '';
  chop $line;
  chop $line if length $line;
  $line;
}

sub bytes {
  my ($c, $count) = @_;
  fill($c) while length $c->{buffer} < $count;
  substr $c->{buffer}, 0, $count, '';
}

# Returns a string, undef, an array, or a hash with the error. The second value counts down the bytes that may still come.
sub reply {
  my ($c, $room, $depth) = @_;
  $room //= \(my $bytes = 1 << 25);
  my ($kind, $rest) = unpack 'a a*', line($c);
  return { error => harmless($rest) } if $kind eq '-';
  my $is_simple = $kind eq '+' || $kind eq ':';
  $is_simple || ($kind eq '*' || $kind eq '$') && $rest =~ /^-?\d{1,10}\z/ or foreign($c);
  ($$room -= 32 + ($is_simple ? length $rest : $rest < 0 ? 0 : $rest)) >= 0 or refuse("$c->{title} has sent a reply that is too large.");
  return $rest if $is_simple;
  return undef if $rest < 0;
  return substr bytes($c, $rest + 2), 0, -2 if $kind eq '$';
  $depth < 16 or refuse("$c->{title} has sent a reply that is nested too deeply.");
  # A list grows as its elements arrive, whatever length it has declared.
  my @list;
  push @list, reply($c, $room, $depth + 1) while @list < $rest;
  \@list;
}

sub put { my $c = shift; $c->{output} .= join '', '*' . @_ . "\r\n", map { '$' . length() . "\r\n$_\r\n" } @_ }
sub ask { put(@_); reply($_[0]) }
sub accepted { my ($c, $what, $reply) = @_; ref $reply eq 'HASH' ? die "$c->{title} refuses $what: $reply->{error}\n" : $reply }
sub demand { accepted($_[0], $_[1], ask(@_)) }
