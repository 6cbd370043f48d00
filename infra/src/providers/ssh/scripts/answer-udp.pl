#!/usr/bin/perl
# Answers as a lease server does, until its input ends: `perl answer-udp.pl ADDRESS PORT`. Concurrent checks share the port.
use IO::Socket::IP; use IO::Select; $| = 1;
my $socket = IO::Socket::IP->new(LocalHost => $ARGV[0], LocalPort => $ARGV[1], Proto => 'udp', ReuseAddr => 1) or die "$@\n";
print "ready\n";
while (my ($ready) = IO::Select->new($socket, \*STDIN)->can_read(30)) {
  last if $ready != $socket;
  my $from = $socket->recv(my $text, 100);
  $socket->send("0 $1", 0, $from) if $text =~ /^look x (\w+)$/;
}
