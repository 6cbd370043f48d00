#!/usr/bin/perl
# Passes a dump to a client, and makes the client's account the definer of everything. It prints the log position, and the rows and bytes of each table.
# Standard input has a line for each column whose type or default must be replaced (see ExactColumn), and then perhaps a statement. Where the dump cannot
# tell its position without a global lock, that statement holds the tables until the dump has its snapshot.
# Usage: load-dump.pl LITERAL_PATTERN DUMP CLIENT LOCKER, each of the three commands after the number of its words
use strict;
use IPC::Open2;
$| = 1;
$SIG{PIPE} = 'IGNORE';
my $literal_pattern = shift;
my ($dump, $client, $locker) = map { [splice @ARGV, 0, shift @ARGV] } 1 .. 3;
my %exact;
while (<STDIN> =~ /(.+)/) { my ($db, $table, $column, @parts) = map { pack 'H*', $_ } split / /, $1, -1; $exact{$db}{$table}{$column} = \@parts }
my $lock = do { local $/; <STDIN> };
my ($target_password, $to_locker, $from_locker, $last) = delete $ENV{TARGET_PWD};
if ($lock) {
  open2($from_locker, $to_locker, @$locker);
  print $to_locker "$lock; SHOW BINARY LOGS; SELECT 'end';\n";
  while (($_ = <$from_locker> // exit 1) ne "end\n") { $last = $_ }
  print 'position ', join(':', (split /\s/, $last)[0, 1]), "\n";
}
open(my $from, '-|', @$dump) or die "$!\n";
$ENV{MYSQL_PWD} = $target_password;
open(my $to, '|-', 'sh', '-c', 'exec "$@" > /dev/null', 'sh', @$client) or die "$!\n";
my ($database, $table, $rows, $bytes, $shown, $has_position, $columns);
my $name = qr/`(?:[^`]|``)*`/;
my $account = qr/$name|"(?:[^"]|"")*"/;
my $literal = qr/$literal_pattern/;
sub show { print 'table ', unpack('H*', "$database.$table"), " $rows $bytes\n" if defined $table; $shown = time }
sub plain { substr($_[0], 1, -1) =~ s/``/`/gr }
while (<$from>) {
  # The first line comes after the snapshot was taken.
  if ($to_locker) { print $to_locker "UNLOCK TABLES; SELECT 'end';\n"; <$from_locker> // exit 1; close $to_locker; undef $to_locker }
  if (/^(?:INSERT |\()/) {
    $rows += /\)[,;]$/ + (() = /\),\(/g);
    $bytes += length;
    show() if $shown != time;
  } elsif (/^USE ($name);/) { my $next = plain($1); show(); ($database, $table) = ($next) }
  elsif (/^-- Dumping data for table ($name)/) { my $next = plain($1); show(); ($table, $rows, $bytes) = ($next, 0, 0); show() }
  elsif (!$lock && /^-- CHANGE MASTER TO MASTER_LOG_FILE='(\S+)', MASTER_LOG_POS=(\d+)/) { print "position $1:$2\n" if !$has_position++ }
  elsif (/^CREATE TABLE ($name)/) { $columns = $exact{$database}{plain($1)} }
  elsif (/^\)/) { undef $columns }
  elsif ($columns && /^  ($name) / && $columns->{plain($1)}) {
    my ($type, $default) = @{$columns->{plain($1)}};
    s/^(  $name )\w+\((?:$literal,?)+\)/$1$type/ if $type;
    s/^(  $name (?:$literal|[^'])*? DEFAULT )$literal/$1$default/ if $default;
  }
  # The source may hold dates such as 31 February.
  elsif (m{^/\*!40101 SET \@OLD_SQL_MODE=}) { s/NO_AUTO_VALUE_ON_ZERO/$&,ALLOW_INVALID_DATES/ }
  # MySQL 8 has removed this mode, which concerns only GRANT.
  elsif (m{^/\*!\d+ SET sql_mode +=}) { s/NO_AUTO_CREATE_USER,|,?NO_AUTO_CREATE_USER// }
  else { s{^((?:CREATE |/\*!\d+ (?:CREATE\*/ /\*!\d+ )?)DEFINER=)$account(?:\@$account)?}{$1CURRENT_USER} }
  print $to $_ or last;
}
show();
my $is_loaded = close $to;
my $is_dumped = close $from;
# BINLOG_GTID_POS() then returns NULL, which the program does not expect.
warn "mariadb-dump: The program crashed. This happens when the source's newest binary log has a change that is larger than max_allowed_packet. Run FLUSH BINARY LOGS there.\n"
  if ($? & 127) == 11 && grep { $_ eq '--master-data=2' } @$dump;
exit($is_dumped && $is_loaded ? 0 : 1);
