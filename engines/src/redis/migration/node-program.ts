import { RELAY } from './relay-program.js';

/**
 * The program through which a node talks to the source of a migration; see engines/src/redis/README.md. It needs only
 * perl-base, and `openssl` for TLS. Its settings follow its text, one a line: a name, then words in hexadecimal. The setting `mode` is one of:
 *
 * - `ask`: sends each `command` to the `upstream`, and prints the replies as JSON.
 * - `copy`: copies the functions, and the keys of each `database` from the `upstream` to the `downstream`. It ends by printing the latter's `run-id`.
 * - `sift`: scans a `database` for a while, and prints the keys that may differ between the `upstream` and the `downstream`.
 * - `call-back`: has the `upstream` connect to the address `listen`, and prints whether it has.
 * - `relay`: serves the `downstream` as a replica, with the replication stream of the first `upstream` that has it.
 *
 * Protocols: https://valkey.io/topics/protocol/ and https://valkey.io/topics/replication/
 */
const CONNECTIONS = String.raw`# Written by Holdfast.
use strict;
use Socket qw(:DEFAULT getaddrinfo IPPROTO_TCP TCP_NODELAY);

$| = 1;
$SIG{PIPE} = 'IGNORE';
$SIG{TERM} = sub { exit };
my %given;
while (<DATA>) { chomp; my ($name, @words) = split / /, $_, -1; push @{$given{$name}}, [map { pack 'H*', $_ } @words] }
sub all { @{$given{$_[0]} // []} }
sub one { my ($words) = all(@_); @{$words // []} }
sub pause { select undef, undef, undef, shift }
sub refuse { die "refused: @_\n" }

# Servers repeat the arguments of a command that they do not know.
sub harmless {
  my $text = shift =~ s/,? with args beginning with:.*//sr;
  $text =~ s/\Q$_\E/***/g for grep { length } map { $_->[6] } all('upstream'), all('downstream');
  substr $text =~ s/[^ -~]+/ /gr =~ s/ $//r, 0, 600;
}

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

sub json {
  my $reply = shift;
  return 'null' unless defined $reply;
  return '[' . join(',', map { json($_) } @$reply) . ']' if ref $reply eq 'ARRAY';
  return '{"error":' . json($reply->{error}) . '}' if ref $reply;
  '"' . $reply =~ s/([\0-\x1f"\\])/sprintf '\\u%04x', ord $1/ger . '"';
}

sub mode_ask {
  my $c = dial(one('upstream'));
  print json([map { ask($c, @$_) } all('command')]);
}

# MIGRATE is the only command with which a primary connects to another server. It needs a key, and blocks the server until the connection is closed.
sub mode_call_back {
  my ($host, $port, $key, $public_host) = one('listen');
  require IO::Socket::IP;
  my $listener = IO::Socket::IP->new(LocalHost => $host, LocalPort => $port, Listen => 8, ReuseAddr => 1) or refuse("Port $port of $host is in use, but reverse replication needs it: $@.");
  my $c = dial(one('upstream'));
  my $answer = ask($c, 'SET', $key, '', 'PX', 10_000);
  return print "untried $answer->{error}" if ref $answer;
  put($c, 'MIGRATE', $public_host, $port, $key, 0, 1000, 'COPY');
  flush($c);
  my $ready = '';
  vec($ready, fileno $_, 1) = 1 for $listener, $c->{socket};
  select $ready, undef, undef, $c->{patience};
  my $has_called = vec $ready, fileno $listener, 1;
  close $listener;
  $answer = reply($c);
  demand($c, 'DEL', $key);
  my $error = ref $answer ? $answer->{error} : harmless($answer);
  print $has_called ? 'reached' : $error =~ /^IOERR/ ? 'blocked' : "untried $error";
}
`;

/**
 * A payload of DUMP ends with the version of its format and a checksum, and a server rejects versions above its own. Types keep their number and
 * their encoding in later versions, so a payload whose type the target knows only needs another version. The checksum (CRC-64/Jones) is linear:
 * it changes by the checksum of the bits that were changed.
 */
const COPY = String.raw`
sub relabel {
  my ($payload, $version) = @_;
  my $change = substr($$payload, -10, 2) ^ pack 'v', $version;
  my $sum = unpack 'v', $change;
  $sum = $sum >> 1 ^ ($sum & 1 ? 0x95ac9329ac4bc9b5 : 0) for 1 .. 16;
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
`;

/**
 * The first round of a comparison, so that only the keys that need another one reach the worker. The `script` returns a line for each key, which begins
 * with `later` if it has not read the key. With `only-absent`, the keys that the `downstream` lacks are printed; otherwise also those whose first two words
 * differ or match `unsure`. The output is JSON: the next cursor, the number of scanned keys, and the printed ones in hexadecimal.
 */
const SIFT = String.raw`
sub evaluate {
  my ($c, @keys) = @_;
  my ($script, $at_once) = one('script');
  my %lines;
  while (@keys) {
    my @chunks;
    push @chunks, [splice @keys, 0, $at_once] while @keys;
    put($c, 'EVAL_RO', $script, scalar @$_, @$_) for @chunks;
    for my $chunk (@chunks) {
      my $lines = accepted($c, 'EVAL_RO', reply($c));
      ref $lines && @$lines == @$chunk && $lines->[0] ne 'later' or refuse("$c->{title} does not run scripts like a Redis server.");
      @lines{@$chunk} = @$lines;
      push @keys, grep { $lines{$_} eq 'later' } @$chunk;
    }
  }
  s/^(\S+ \S+) .*/$1/s for values %lines;
  \%lines;
}

sub mode_sift {
  my ($from, $to) = (dial(one('upstream')), dial(one('downstream')));
  $_->{patience} = 60 for $from, $to;
  my ($database, $cursor, $count) = one('database');
  my ($unsure) = one('unsure');
  demand($_, 'SELECT', $database) for $database ? ($from, $to) : ();
  my ($began, $rows, @suspects) = (time, 0);
  do {
    my $found = demand($from, 'SCAN', $cursor, 'COUNT', $count);
    ($cursor, my $keys) = ref $found ? @$found : ();
    $cursor =~ /^\d{1,20}\z/ && ref $keys eq 'ARRAY' or refuse("$from->{title} does not answer SCAN like a Redis server.");
    my $own = all('only-absent') ? undef : evaluate($from, @$keys);
    my $other = evaluate($to, @$keys);
    push @suspects, grep { $own ? $own->{$_} ne $other->{$_} || $own->{$_} =~ / (?:$unsure)\z/ : $other->{$_} eq 'none' } @$keys;
    $rows += @$keys;
  } until $cursor eq '0' || @suspects >= $count || time != $began;
  print json([$cursor, $rows, [map { unpack 'H*', $_ } @suspects]]);
}
`;

/** Exit codes: the call may be repeated, or repeating it does not help. */
const EXIT_FAILED = 70;
export const EXIT_REFUSED = 71;

const MAIN = String.raw`
my ($mode) = one('mode');
exit if eval { main->can("mode_$mode" =~ tr/-/_/r)->(); 1 };
my $is_final = $@ =~ s/^refused: //;
$mode eq 'relay' ? note('error', $@) : print STDERR harmless($@);
exit($is_final ? ${EXIT_REFUSED} : ${EXIT_FAILED});
`;

export type Word = string | number | Buffer;
export type Setting = readonly [name: string, ...words: Word[]];

const hexOf = (word: Word): string => (typeof word === 'object' ? word : Buffer.from(String(word))).toString('hex');

/** Returns the program with its settings, which hold passwords. */
export const renderProgram = (settings: readonly Setting[]): string =>
  `${CONNECTIONS}${COPY}${SIFT}${RELAY}${MAIN}__END__\n${settings.map(([name, ...words]) => `${[name, ...words.map(hexOf)].join(' ')}\n`).join('')}`;
