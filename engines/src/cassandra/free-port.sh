# shellcheck shell=sh
# Prints a port that is free on loopback.
perl -MIO::Socket::INET -e 'print IO::Socket::INET->new(Listen => 1, LocalAddr => "127.0.0.1")->sockport'
