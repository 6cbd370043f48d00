#!/usr/bin/perl
# A service beside PgBouncer that takes one request per connection and carries it out on PgBouncer's console. It exists because PAUSE has no time limit
# and outlives the connection that requested it: this program resumes after a timeout. Written in Perl, which every Debian machine has.
#
# Answers are `ok` with the result, `down` while PgBouncer does not listen, or `failed` with the reason.
# Written by Holdfast. Usage: pool-control.pl ADDRESS PORT
use strict;
use warnings;
use IO::Select ();
use IO::Socket::IP ();
use IO::Socket::UNIX ();

my $DRAIN_SECONDS = 5;
# A worker needs a pause for one change of routing, which takes milliseconds.
my $PAUSE_SECONDS_MAX = 10;
my ($address, $port) = @ARGV;
$SIG{PIPE} = 'IGNORE';
$SIG{ALRM} = sub { die "no answer in time\n" };

# The rows up to ReadyForQuery, by the names of their columns (PostgreSQL manual, "Message Formats").
sub answer {
  my ($socket, $seconds) = @_;
  my (@columns, @rows, $error);
  alarm($seconds);
  for (;;) {
    read($socket, my $head, 5) or die(($error // 'connection closed') . "\n");
    my ($type, $length) = unpack('a N', $head);
    read($socket, my $body, $length - 4);
    last if $type eq 'Z';
    ($error) = $body =~ /\0M([^\0]*)/ if $type eq 'E';
    @columns = unpack('n/(Z* x18)', $body) if $type eq 'T';
    next unless $type eq 'D';
    my ($at, %row) = (2);
    for my $column (@columns) {
      my $size = unpack('l>', substr($body, $at, 4));
      $size = 0 if $size < 0;
      $row{$column} = substr($body, $at + 4, $size);
      $at += 4 + $size;
    }
    push(@rows, \%row);
  }
  alarm(0);
  die "$error\n" if defined $error;
  return @rows;
}

sub login {
  my ($user, $database) = @_;
  my $socket = IO::Socket::UNIX->new(Peer => ".s.PGSQL.$port") or die "down\n";
  my $startup = pack('n n (Z*)*', 3, 0, user => $user, database => $database, '');
  print $socket pack('N', 4 + length($startup)) . $startup;
  answer($socket, 10);
  return $socket;
}

sub console { login('pgbouncer', 'pgbouncer') }

sub send_query {
  my ($socket, $text) = @_;
  print $socket pack('a N Z*', 'Q', 5 + length($text), $text);
}

sub query {
  send_query(@_);
  return answer($_[0], 5);
}

sub settings { map { $_->{key} => $_->{value} } query($_[0], 'SHOW CONFIG') }

# PAUSE and RELOAD cut a login to the server short. PgBouncer counts that as a failure, and refuses clients until another login succeeds.
sub between_logins {
  my $console = console();
  for (1 .. 1000) {
    last unless grep { $_->{sv_login} } query($console, 'SHOW POOLS');
    select(undef, undef, undef, 0.003);
  }
  return $console;
}

my $is_paused = 1;
my %requests = (
  pause => sub {
    my %settings = settings(console());
    my $console = between_logins();
    $is_paused = 1;
    send_query($console, 'PAUSE');
    # A session keeps its connection, so PAUSE alone would wait for clients to leave. This closes each session when it is between transactions.
    if ($settings{pool_mode} eq 'session') { query(console(), $_) for 'SET server_fast_close = 1', 'RECONNECT' }
    return 'idle' if eval { answer($console, $DRAIN_SECONDS); 1 };
    die $@ unless $@ =~ /no answer in time/;
    # Connections that are still in use must not be lent to another client.
    query(console(), 'RECONNECT');
    return 'timed-out';
  },
  resume => sub {
    # With server_fast_close, a new certificate would end all sessions.
    eval { query(console(), $_) for 'SET server_fast_close = 0', 'RESUME'; 1 } or $@ =~ /not paused|^down$/ or die $@;
    $is_paused = 0;
    return '';
  },
  reload => sub { query(between_logins(), 'RELOAD'); '' },
  # PgBouncer also forgets the defaults of roles and databases, which it gives to each new client.
  reconnect => sub { query(between_logins(), 'RECONNECT'); '' },
  setup => sub {
    my $console = eval { console() } or return $@ eq "down\n" ? '' : die $@;
    my %settings = settings($console);
    return '' if $settings{listen_addr} ne $address;
    return join('|', (query($console, 'SHOW VERSION'))[0]{version}, $settings{pool_mode}, $settings{track_extra_parameters} // '');
  },
  clients => sub { join(' ', grep { $_ ne 'unix' } map { $_->{addr} } query(console(), 'SHOW CLIENTS')) },
  # This refusal is given only after the primary has answered the lookup.
  verify => sub { eval { login('holdfast_nobody', 'postgres') }; $@ =~ /no such user/ ? '' : die $@ },
  # PgBouncer 1.18 only warns when its port is taken. 15 is IP_FREEBIND: a moving address may come later.
  bind => sub { IO::Socket::IP->new(LocalHost => $address, LocalPort => $port, Listen => 1, ReuseAddr => 1, Sockopts => [[0, 15]]) ? '' : die "$address:$port: $!\n" },
);

sub serve {
  my $result = eval { $requests{$_[0]}->() };
  alarm(0);
  return defined $result ? "ok $result" : $@ eq "down\n" ? 'down' : "failed $@";
}

umask(077);
unlink('pool-control.sock');
my $listener = IO::Socket::UNIX->new(Local => 'pool-control.sock', Listen => 16) or die "pool-control.sock: $!\n";
# The previous process may have died during a pause.
serve('resume');
for (;;) {
  my $caller = IO::Select->new($listener)->can_read($is_paused ? $PAUSE_SECONDS_MAX : undef) && $listener->accept();
  # Whatever comes next ends a pause.
  serve('resume') if $is_paused;
  next unless $caller && IO::Select->new($caller)->can_read(5) && sysread($caller, my $request, 64);
  print $caller serve($request);
  close($caller);
}
