#!/usr/bin/perl
# Logs in as a role that does not exist, and prints the refusal. It bypasses the control script, where any request ends a pause.
# Usage: probe.pl PORT SECONDS
use strict; use IO::Socket::UNIX ();
my ($port, $seconds) = @ARGV;
sub finish { print $_[0]; exit 0 }
$SIG{PIPE} = 'IGNORE';
$SIG{ALRM} = sub { finish("no answer within $seconds s") };
alarm($seconds);
my $socket = IO::Socket::UNIX->new(Peer => ".s.PGSQL.$port") or finish('it is not running');
my $startup = pack('n n (Z*)*', 3, 0, user => 'holdfast_nobody', database => 'postgres', '');
print $socket pack('N', 4 + length($startup)) . $startup;
my @messages = join('', <$socket>) =~ /\0M([^\0]*)/g;
finish($messages[-1] // 'it closed the connection');
