#!/usr/bin/perl
# Runs a command with the connection as its output.
# Usage: connect.pl HOST PORT COMMAND..., with $token in the environment
use IO::Socket::IP; use Socket qw(SO_RCVTIMEO SO_SNDTIMEO);
# Short, because a sender may hold locks on the upstream.
my $IDLE_SECONDS = 120;
my ($host, $port, $token) = (shift, shift, delete $ENV{token});
my ($deadline, $why) = (time + $IDLE_SECONDS);
while (time < $deadline) {
  if (my $socket = IO::Socket::IP->new(PeerHost => $host, PeerPort => $port, Timeout => 10)) {
    local $SIG{PIPE} = sub { };
    $socket->sockopt($_, pack 'l!l!', $IDLE_SECONDS, 0) for SO_RCVTIMEO, SO_SNDTIMEO;
    my $answer = '';
    syswrite($socket, $token) && sysread($socket, $answer, 2);
    if ($answer eq 'y') { open(STDOUT, '>&', $socket) && exec @ARGV; die "$!\n" }
    $why = 'another program listens there';
  } else { $why = $@ }
  select undef, undef, undef, 0.02;
}
die "Cannot connect to $host:$port: $why. Let the nodes reach each other on this port.\n";
