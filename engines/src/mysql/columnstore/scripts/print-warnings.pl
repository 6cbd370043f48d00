#!/usr/bin/perl
# ColumnStore prints its errors, and sends all else only to syslog. Its lower levels quote every statement.
# Usage: print-warnings.pl in the server's namespaces
use Socket;
$| = 1;
my $log;
socket($log, AF_UNIX, SOCK_DGRAM, 0) && bind($log, pack_sockaddr_un("/dev/log")) or die "/dev/log: $!\n";
while (defined recv($log, my $message, 8192, 0)) { print "$2\n" if $message =~ /^<(\d+)>.{16}(.*?)\s*$/s && $1 % 8 == 4 }
