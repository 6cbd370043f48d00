#!/usr/bin/perl
# Sends its standard input to a Unix socket and writes what is answered. The socket's folder is entered first: a socket's address
# holds at most 107 bytes (unix(7)), a path may be longer. The limit begins when this program does.
#
# perl exchange.pl FOLDER NAME MILLISECONDS ANSWER_BYTES_MAX
use strict;
use warnings;
# No module for sockets: loading one takes longer than the exchange, and a failover makes several. The numbers are Linux's.
my ($AF_UNIX, $SOCK_STREAM, $MSG_DONTWAIT) = (1, 1, 0x40);
my ($MISSING, $REFUSED, $TIMEOUT, $TOO_LONG) = (44, 45, 46, 47);

my ($folder, $name, $milliseconds, $answer_max) = @ARGV;
my $left = $milliseconds / 1000;
sub refuse { print STDERR "$!\n"; exit($!{ENOENT} || $!{ENOTDIR} ? $MISSING : $!{ECONNREFUSED} ? $REFUSED : 1) }

my $text = do { local $/; <STDIN> } // '';
$SIG{ALRM} = sub { exit $TIMEOUT };
$SIG{PIPE} = 'IGNORE';
# For a listener that does not accept; whole seconds are all that alarm knows.
alarm(int($left) + 2);
chdir($folder) or refuse();
socket(my $socket, $AF_UNIX, $SOCK_STREAM, 0) or refuse();
connect($socket, pack('S Z108', $AF_UNIX, $name)) or refuse();
my ($fd, $is_told, $answered) = (fileno($socket), 0, 0);
for (;;) {
  my ($readable, $writable) = ('', '');
  vec($readable, $fd, 1) = 1;
  vec($writable, $fd, 1) = 1 unless $is_told;
  (my $ready, $left) = select($readable, $writable, undef, $left);
  exit $TIMEOUT if $ready == 0 || $left <= 0;
  if (!$is_told && vec($writable, $fd, 1)) {
    my $written = $text eq '' ? 0 : send($socket, substr($text, 0, 65536), $MSG_DONTWAIT);
    refuse() unless defined $written || $!{EAGAIN};
    substr($text, 0, $written // 0, '');
    if ($text eq '') { shutdown($socket, 1); $is_told = 1 }
  }
  next unless vec($readable, $fd, 1);
  my $count = sysread($socket, my $piece, 65536);
  next if !defined $count && $!{EAGAIN};
  refuse() unless defined $count;
  exit 0 if $count == 0;
  $answered += $count;
  exit $TOO_LONG if $answered > $answer_max;
  syswrite(STDOUT, $piece);
}
