#!/usr/bin/perl
# Runs the command with a socket for each port as descriptors 3 and 4.
# A socket stays in the network in which it was made, so clients reach MariaDB and nothing else.
# Usage: bind-ports.pl ADDRESS PORT PORT COMMAND...
use Socket qw(:DEFAULT getaddrinfo); use POSIX ();
$^F = 9;
my ($address, @ports) = splice(@ARGV, 0, 3);
POSIX::close($_) for 3, 4;
my @sockets = map {
  my ($error, $found) = getaddrinfo($address, $_, { socktype => SOCK_STREAM });
  my $socket;
  !$error && socket($socket, $found->{family}, SOCK_STREAM, 0) && setsockopt($socket, SOL_SOCKET, SO_REUSEADDR, 1) && bind($socket, $found->{addr})
    or die "holdfast: port $_ of $address cannot be used: ", $error || $!, "\n";
  $socket;
} @ports;
exec @ARGV or die "holdfast: $ARGV[0] cannot be run: $!\n";
