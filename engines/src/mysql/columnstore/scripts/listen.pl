#!/usr/bin/perl
# Passes MariaDB the clients' sockets (descriptors 3 and 4), its Unix socket and a port for
# ColumnStore's joins, as systemd would (https://mariadb.com/kb/en/systemd/#systemd-socket-activation). Until now, connections were refused.
# Usage: listen.pl HAS_CLIENTS MARIADB_COMMAND...
use Socket;
$^F = 9;
my (@sockets, @names);
if (shift) {
  @sockets = map { open(my $socket, "+<&=", $_) or die "descriptor $_: $!\n"; $socket } 3, 4;
  @names = qw(clients extra);
}
unlink "data/server.sock";
for ([AF_UNIX, pack_sockaddr_un("data/server.sock")], [AF_INET, pack_sockaddr_in(3306, INADDR_LOOPBACK)]) {
  my $socket;
  socket($socket, $_->[0], SOCK_STREAM, 0) && bind($socket, $_->[1]) or die "bind: $!\n";
  push @sockets, $socket;
  push @names, "local";
}
listen($_, SOMAXCONN) or die "listen: $!\n" for @sockets;
@ENV{qw(LISTEN_PID LISTEN_FDS LISTEN_FDNAMES)} = ($$, scalar @sockets, join(":", @names));
exec @ARGV or die "$ARGV[0]: $!\n";
