#!/usr/bin/perl
# Runs a command with the connection as its input. Probes connect too, so it waits for the token.
# Usage: accept.pl HOST PORT COMMAND..., with $token in the environment
use IO::Socket::IP; use IO::Select; use Socket qw(SO_RCVTIMEO);
my $IDLE_SECONDS = 600;
my ($host, $port, $token) = (shift, shift, delete $ENV{token});
my $listener = IO::Socket::IP->new(LocalHost => $host, LocalPort => $port, Listen => 64, ReuseAddr => 1) or die "Cannot listen on $host:$port: $@\n";
$listener->blocking(0);
my ($all, $deadline, %peers) = (IO::Select->new($listener), time + $IDLE_SECONDS);
while (time < $deadline) {
  for my $socket ($all->can_read(0.5)) {
    if ($socket == $listener) {
      my $peer = $listener->accept or next;
      $peers{$peer} = { socket => $peer, text => '', until => time + 5 };
      $all->add($peer);
      next;
    }
    my $peer = $peers{$socket};
    sysread($socket, $peer->{text}, length($token) - length($peer->{text}), length $peer->{text}) or $peer->{until} = 0;
    next unless $peer->{text} eq $token;
    $socket->blocking(1);
    $socket->sockopt(SO_RCVTIMEO, pack 'l!l!', $IDLE_SECONDS, 0) && syswrite($socket, 'y') && open(STDIN, '<&', $socket) && exec @ARGV;
    die "$!\n";
  }
  for (grep { $_->{until} < time } values %peers) { $all->remove($_->{socket}); delete $peers{$_->{socket}}; close $_->{socket} }
}
die "The upstream has not connected to $host:$port. Let the nodes reach each other on this port.\n";
