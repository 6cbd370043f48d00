#!/usr/bin/perl
# PgBouncer cannot listen on an address that its machine does not have yet. In that case this script opens its sockets with IP_FREEBIND (15) and
# passes them as systemd would (sd_listen_fds(3)), which the packages of Debian and of PostgreSQL support.
# Usage: free-bind.pl ADDRESS PORT PROGRAM [ARGUMENT...]
use strict; use IO::Socket::IP (); use IO::Socket::UNIX ();
my ($address, $port) = splice(@ARGV, 0, 2);
$^F = 4;
socket(my $probe, Socket::AF_INET, Socket::SOCK_DGRAM, 0) or die "$!\n";
my $ip = Socket::inet_pton(Socket::AF_INET, $address);
my $is_missing = defined $ip && !bind($probe, Socket::pack_sockaddr_in(0, $ip));
close($probe);
my @sockets;
if ($is_missing) {
  my %options = (LocalHost => $address, LocalPort => $port, Listen => 1024, ReuseAddr => 1, Sockopts => [[0, 15]], GetAddrInfoFlags => 0);
  push(@sockets, IO::Socket::IP->new(%options) || die "$address:$port: $@\n");
  umask(077);
  unlink(".s.PGSQL.$port");
  push(@sockets, IO::Socket::UNIX->new(Local => ".s.PGSQL.$port", Listen => 1024) || die ".s.PGSQL.$port: $!\n");
  join(' ', map { fileno($_) } @sockets) eq '3 4' or die "The sockets are not the first open files.\n";
  @ENV{'LISTEN_PID', 'LISTEN_FDS'} = ($$, 2);
}
exec { $ARGV[0] } @ARGV or die "$ARGV[0]: $!\n";
