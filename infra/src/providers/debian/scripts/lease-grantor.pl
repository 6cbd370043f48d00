# The lease server: the part of lease.pl that runs on a machine that may grant.
# FOLDER/grants has KEY NODE ADDRESS yes|no: whom it answers yes, or would. Without the file it grants nothing.
# FOLDER/secret has KEY SECRET, and FOLDER/signed the KEY whose holder signs. Earlier versions rewrite the first file, and leave these two alone.
# During a rotation, FOLDER/next-secret has KEY SECRET too, and either secret counts.
# FOLDER/watch has NAME SECRET for watchers.
sub is_serving {
  my $socket = IO::Socket::IP->new(PeerHost => $_[0], PeerPort => PORT, Proto => 'udp') or return 0;
  return $socket->send('look x self') && IO::Select->new($socket)->can_read(0.1) && defined $socket->recv(my $answer, 100);
}

# Earlier versions ran it under the holder's name. Its successor already waits for the port, so no renewal is missed.
sub retire_shared_unit {
  my $path = UNITS . '/' . HOLDER . '.service';
  return unless text_of($path) =~ /^ExecStart=.* grantor$/m;
  systemctl('disable', '--now', HOLDER);
  note('reload', '');
  unlink($path);
  reload_units();
}

# True once it answers.
sub start_grantor {
  my $has_changed = write_daemon(GRANTOR, 'Leases of Holdfast: grantor', "grantor @_");
  pin_daemon(GRANTOR, "grantor @_");
  start_daemon(GRANTOR, $has_changed);
  retire_shared_unit();
  my $deadline = uptime() + START_SECONDS;
  until (is_serving($_[0])) { return 0 if uptime() > $deadline; pause(0.02) }
  return 1;
}

sub serve { start_grantor(@_) or die "The lease server does not answer at $_[0], UDP port " . PORT . ". See: journalctl -u holdfast-grantor\n" }

sub secret_in { my ($name, $key) = @_; return line_of(FOLDER . "/$name") =~ /^$key (\w+)$/ ? $1 : undef }

# Prints KEY_SECRET.
sub grant {
  my ($node, $address, @others) = @_;
  my $lock = locked();
  my ($key, $known) = split / /, line_of(FOLDER . '/grants');
  $key = random_hex(16) if !defined $known || $known ne $node;
  my $line = "$key $node $address yes";
  keep(FOLDER . '/grants', "$line\n") if line_of(FOLDER . '/grants') ne $line;
  my $secret = secret_in('next-secret', $key) // secret_in('secret', $key);
  unless (defined $secret) {
    unlink(FOLDER . '/next-secret');
    keep(FOLDER . '/secret', "$key " . ($secret = random_hex(32)) . "\n");
  }
  close($lock);
  # A server that does not answer is found by `require`, and the cluster then works without leases.
  start_grantor($address, @others);
  print "${key}_$secret\n";
}

sub new_watch_key { keep(FOLDER . '/watch', random_hex(8) . ' ' . random_hex(32) . "\n") }

# Prints NAME_SECRET, or nothing if the running server is of an earlier version and does not sign.
sub watch_key {
  my $lock = locked('secret-lock');
  my $socket = IO::Socket::IP->new(PeerHost => $_[0], PeerPort => PORT, Proto => 'udp') or die "$_[0]: $@\n";
  # A machine without a lease server is left as it is.
  is_serving($_[0]) or die "The lease server does not answer.\n" unless -e FOLDER . '/watch';
  new_watch_key() unless -e FOLDER . '/watch';
  my ($name, $secret) = split / /, line_of(FOLDER . '/watch');
  my $answer;
  $socket->send(signed($secret, "look $name self")) && IO::Select->new($socket)->can_read(1) && defined $socket->recv($answer, PACKET_BYTES_MAX)
    or die "The lease server does not answer.\n";
  print "${name}_$secret\n" if is_signed($secret, $answer);
}

# Prints KEY_SECRET, or nothing if it has no secret. Its lock is not the one of renewals, which must not wait for the disk.
sub prepare_secret {
  my $lock = locked('secret-lock');
  new_watch_key() if -e FOLDER . '/watch';
  my ($key) = split / /, line_of(FOLDER . '/secret') or return;
  keep(FOLDER . '/next-secret', "$key " . random_hex(32) . "\n") unless defined secret_in('next-secret', $key);
  print "${key}_", secret_in('next-secret', $key), "\n";
}

# Makes the KEY_SECRET on standard input the only one, if it is the next one.
sub retire_secret {
  my $given = (<STDIN> // '') =~ tr/_\n/ /dr;
  my $lock = locked('secret-lock');
  return if $given eq '' || line_of(FOLDER . '/next-secret') ne $given;
  rename(FOLDER . '/next-secret', FOLDER . '/secret') or die FOLDER . "/secret: $!\n";
  to_disk(FOLDER);
}

# Milliseconds since the last lease was granted. What was before the machine started is not known: it may have been then.
sub granted_ago {
  my $at = line_of(RUN . '/granted');
  note('granted', $at = uptime()) if $at eq '';
  return int(1000 * (uptime() - $at));
}
sub asked { my $lock = locked(); print granted_ago(), "\n" }

# Answers in how many milliseconds the last lease is over. Changes nothing where one was granted within the last MILLISECONDS.
sub end_grants {
  my ($quiet) = @_;
  my $lock = locked();
  my ($key, $node, $address, $is_on) = split / /, line_of(FOLDER . '/grants');
  exit IS_HELD if ($is_on // 'no') eq 'yes' && granted_ago() < $quiet;
  keep(FOLDER . '/grants', "$key $node $address no\n") if defined $address;
  my $left = int(1000 * WAIT_SECONDS) - granted_ago();
  print $left > 0 ? $left : 0, "\n";
}

# The first two words of a file of FOLDER, read again once it has been replaced: whoever does not know the key costs neither a lock nor a read.
# A file that is open keeps its number.
my (%files, %words);
sub words_of {
  my $path = FOLDER . "/$_[0]";
  if (!$files{$path} || (stat($files{$path}))[1] != ((stat($path))[1] // 0)) {
    open(my $file, '<', $path) or return $!{ENOENT} ? ('', '') : die "$path: $!\n";
    ($files{$path}, $words{$path}) = ($file, [split(' ', <$file> // ''), '', '']);
  }
  return @{ $words{$path} }[0, 1];
}

# Call it under the lock, and send the answer before releasing that.
sub is_granted { my ($key, undef, undef, $is_on) = split / /, line_of(FOLDER . '/grants'); return $_[0] eq $key && $is_on eq 'yes' }

# Neither a slow disk nor a full one may hold up renewals. If the file is lost, the first `renew` after a restart writes it again.
my $signing_key;
sub refuse_unsigned {
  return if $signing_key eq $_[0];
  $signing_key = $_[0];
  my $file;
  open($file, '>', FOLDER . '/signed') && print($file "$signing_key\n") && close($file)
    or warn FOLDER . "/signed cannot be written: $!. After a restart, unsigned requests count until the next signed one. Check the disk.\n";
}

# Only a request that uses up the challenge takes the lock. No other packet can replace a challenge that is still good.
my ($challenge, $challenged_at, $last_request, $last_answer) = ('', undef, '', '');
sub new_challenge { ($challenge, $challenged_at) = (random_hex(8), uptime()) }
sub answer_signed {
  my ($reply, $request, $verb, $asked, $nonce, $heard) = @_;
  # A copy that overtakes the holder's request must not cost the holder its answer. It is the same lease, whose timer has long been running.
  return $reply->($last_answer) if $request eq $last_request;
  # In this order, a secret that is renamed meanwhile is still found.
  my ($found) = grep { $_->[0] eq $asked && is_signed($_->[1], $request) } map { [words_of($_)] } 'next-secret', 'secret' or return;
  my ($key, $secret) = @$found;
  # `try` comes from `require`, while an unsigned holder may still be running.
  refuse_unsigned($key) if $verb eq 'renew';
  new_challenge() if !defined $challenged_at || uptime() - $challenged_at > HEARD_SECONDS;
  return $reply->(signed($secret, "again $nonce $challenge")) if $heard ne $challenge;
  new_challenge();
  my $lock = locked();
  my $answer = is_granted($key) ? 'yes' : 'no';
  note('granted', uptime()) if $answer eq 'yes';
  ($last_request, $last_answer) = ($request, signed($secret, "$answer $nonce $challenge"));
  $reply->($last_answer);
}

sub answer_look {
  my ($reply, $request, $asked, $nonce) = @_;
  my ($answer, $name, $secret) = (granted_ago() . " $nonce", words_of('watch'));
  $reply->($asked eq $name && is_signed($secret, $request) ? signed($secret, $answer) : $answer);
}

my %told;
sub answer_unsigned {
  my ($reply, $asked, $nonce, $heard) = @_;
  return $reply->("no $nonce") if $asked eq $signing_key || $asked ne (words_of('grants'))[0];
  my $lock = locked();
  my $answer = is_granted($asked) ? 'yes' : 'no';
  if ($answer eq 'yes') {
    delete @told{grep { uptime() - $told{$_} > HEARD_SECONDS } keys %told};
    $answer = 'again' unless defined $heard && exists $told{$heard};
    $told{$nonce} = uptime();
  }
  note('granted', uptime()) if $answer eq 'yes';
  $reply->("$answer $nonce");
}

# A socket for each address, so that an answer comes from the address that was asked. The address need not be there yet.
sub listen_at {
  my %options = (LocalHost => $_[0], LocalPort => PORT, Proto => 'udp', Sockopts => [[0, IP_FREEBIND]], GetAddrInfoFlags => 0);
  for (1 .. 100) {
    my $socket = IO::Socket::IP->new(%options);
    if ($socket) { $socket->blocking(0); return $socket }
    pause(0.02);
  }
  die "$_[0]: $@\n";
}

sub grantor {
  my $sockets = IO::Select->new(map { listen_at($_) } @_);
  { my $lock = locked(); granted_ago() }
  $signing_key = line_of(FOLDER . '/signed');
  STDERR->blocking(0);
  my @ready;
  while (1) {
    @ready = $sockets->can_read() unless @ready;
    my $socket = shift(@ready) // next;
    my $from = $socket->recv(my $request, PACKET_BYTES_MAX) // next;
    count_packet();
    my $reply = sub { $socket->send($_[0], 0, $from) };
    if (my @words = $request =~ /^(renew|try) (\w+) (\w{1,16}) (\w{1,16}) \w{32}\z/) { answer_signed($reply, $request, @words); next }
    my ($verb, $asked, $nonce, $heard) = $request =~ /^(lease|look) (\w+) (\w+)(?: (\w+))?$/ or next;
    $verb eq 'look' ? answer_look($reply, $request, $asked, $nonce) : answer_unsigned($reply, $asked, $nonce, $heard);
  }
}
