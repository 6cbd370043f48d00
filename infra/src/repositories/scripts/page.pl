#!/usr/bin/perl
# Selects a page from unsorted names, in memory for two pages. The file holds `pageInput` of name-ranges.ts.
# Usage: page.pl PREFIX FILE < NAMES
my ($prefix, $file) = @ARGV;
open my $request, "<", $file or die "$file: $!\n";
chomp(my ($pattern, $limit, @bounds) = <$request>);
my (%names, $last);
sub first { my @sorted = sort keys %names; splice @sorted, $limit if @sorted > $limit; @sorted }
NAME: while (my $name = <STDIN>) {
  chomp $name;
  next if index($name, $prefix) != 0 || length $name > 200 || (defined $last && $name ge $last);
  for (my $at = 0; $at < @bounds && $name ge $bounds[$at]; $at += 2) { next NAME if $name lt $bounds[$at + 1] }
  $names{$name} = 1;
  next if keys %names < 2 * $limit;
  my @kept = first();
  %names = map { $_ => 1 } @kept;
  $last = $kept[-1];
}
print "$_\n" for first();
