#!/usr/bin/perl
# pg_waldump ... | perl find-moments.pl LARGE_ROWS
# A commit lists the files that it removes; a transaction that also creates some may only have rewritten a table.
# Objects are printed as DATABASE/FILE or DATABASE, in numbers.
my ($large_rows) = @ARGV;
my %open;
while (<STDIN>) {
  my ($manager, $xid, $type, $rest) = /^rmgr: (Heap|Storage|Database|Transaction) .*? tx: +(\d+),.*? desc: (\w+)(.*)/ or next;
  if ($type =~ /^(?:DELETE|UPDATE|HOT_UPDATE)$/) { $open{$xid}{rows}++; $open{$xid}{$1} = 1 if $rest =~ m{ rel \d+/(\d+/\d+)} }
  $open{$xid}{truncates} = 1 if "$manager $type" eq 'Heap TRUNCATE';
  $open{$xid}{creates} = 1 if "$manager $type" eq 'Storage CREATE';
  $open{$xid}{database} = $1 if "$manager $type" eq 'Database DROP' && $rest =~ m{/(\d+)};
  next if $type !~ /^(?:COMMIT|ABORT)/;
  $xid = $1 if $rest =~ /^ (\d+):/;
  my %did;
  for my $part (grep { $_ } delete @open{$xid, map { split } $rest =~ /subxacts:([ \d]+)/}) { $did{$_} += $part->{$_} for keys %$part }
  next if $type =~ /^ABORT/;
  my @files = map { m{(\d+/\d+)(?!\S)}g } $rest =~ /rels:([^;]+)/;
  my @found = $did{database} ? ('DROP DATABASE', $did{database})
    : @files ? ($did{truncates} ? 'TRUNCATE' : $did{creates} ? 'DROP or rewrite' : 'DROP', @files)
    : $did{rows} >= $large_rows ? ("a change of $did{rows} rows", grep { m{/} } keys %did) : next;
  print join("\t", join('T', $rest =~ /(\d{4}-\d\d-\d\d) (\S+)/) . 'Z', splice(@found, 0, 40)), "\n";
}
