#!/usr/bin/perl
# Reads a decoded binary log. A transaction has the time by which the sandbox replays it. Of a statement only the first words and one name are printed.
# Usage: find-moments.pl LARGE_ROWS
my ($large_rows, $at, $rows, $begins, %tables) = shift;
sub finish {
  print join("\t", $at, "a change of $rows rows", splice(@{[sort keys %tables]}, 0, 10)), "\n" if $rows >= $large_rows;
  ($rows, %tables) = (0);
}
while (<STDIN>) {
  if (/^### (?:UPDATE|DELETE FROM) (.{1,140})/) { $rows++; $tables{$1 =~ tr/`\t//dr} = 1 }
  elsif (my @time = /^#(\d\d)(\d\d)(\d\d) +(\d+):(\d\d):(\d\d) server id .*\tGTID\s/) {
    finish();
    my $ms = 0;
    if (/original_committed_timestamp=(\d+)(\d{3})\d{3}/) { $ms = $2; @time = reverse((gmtime $1)[0 .. 5]); $time[0] -= 100; $time[1]++ }
    $at = sprintf('20%02d-%02d-%02dT%02d:%02d:%02d.%03dZ', @time, $ms);
  }
  next if /^\s*(?:#|--|$)/;
  if ($begins && m{^\s*(?:/[*].*?[*]/\s*)*(DROP\s+(?:TABLE|DATABASE|SCHEMA)|TRUNCATE|ALTER\s+TABLE)\b\s*(?:TABLE\s+)?(?:IF\s+EXISTS\s+)?((?:`[^`\t]{1,64}`|[\w.]){0,140})}i) {
    my ($verb, $name) = (uc $1, $2);
    print join("\t", $at, $verb =~ s/\s+/ /r =~ s/DROP TABLE/DROP/r, $name =~ tr/`//dr || ()), "\n";
  }
  $begins = m{/[*]![*]/;$};
}
finish();
