#!/usr/bin/perl
# The program through which a node talks to the source of a migration; see engines/src/redis/README.md. It needs only
# perl-base, and `openssl` for TLS. Its settings follow its text, one a line: a name, then words in hexadecimal. The setting `mode` is one of:
#
# - `ask`: sends each `command` to the `upstream`, and prints the replies as JSON.
# - `copy`: copies the functions, and the keys of each `database` from the `upstream` to the `downstream`. It ends by printing the latter's `run-id`.
# - `sift`: scans a `database` for a while, and prints the keys that may differ between the `upstream` and the `downstream`.
# - `call-back`: has the `upstream` connect to the address `listen`, and prints whether it has, and from where.
# - `relay`: serves the `downstream` as a replica, with the replication stream of the first `upstream` that has it.
#
# Protocols: https://valkey.io/topics/protocol/ and https://valkey.io/topics/replication/
# Written by Holdfast. Usage: perl FILE, where the file is this program followed by its settings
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

require './connections.pl';
require './copy.pl';
require './sift.pl';
require './relay.pl';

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
  my $caller = vec($ready, fileno $listener, 1) && $listener->accept;
  my $address = $caller && $caller->peerhost;
  close $_ for $listener, $caller || ();
  $answer = reply($c);
  demand($c, 'DEL', $key);
  my $error = ref $answer ? $answer->{error} : harmless($answer);
  print $caller ? "reached $address" : $error =~ /^IOERR/ ? 'blocked' : "untried $error";
}

my ($mode) = one('mode');
exit if eval { main->can("mode_$mode" =~ tr/-/_/r)->(); 1 };
my $is_final = $@ =~ s/^refused: //;
$mode eq 'relay' ? note('error', $@) : print STDERR harmless($@);
# After 70 the call may be repeated. After 71, repeating it does not help.
exit($is_final ? 71 : 70);
__END__
