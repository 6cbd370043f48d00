import type { NameRange, PageRequest } from '@holdfast/domain';

/** Sorts before every character of a name, so no name lies between `name` and `name` followed by it. */
const LOWEST = '!';

/** The ranges that a page leaves out: sorted, and without two that touch. */
export const skippedBy = ({ after, skip }: PageRequest): NameRange[] => {
  const all = after === undefined ? [...skip] : [{ from: '', to: after + LOWEST }, ...skip];
  const merged: NameRange[] = [];
  for (const range of all.filter(({ from, to }) => from < to).sort((one, other) => (one.from < other.from ? -1 : 1))) {
    const before = merged.at(-1);
    if (before === undefined || before.to < range.from) merged.push(range);
    else if (before.to < range.to) merged[merged.length - 1] = { from: before.from, to: range.to };
  }
  return merged;
};

export const rangeOf = (name: string, ranges: readonly NameRange[]): NameRange | undefined => ranges.find(({ from, to }) => from <= name && name < to);

/** The request for PAGE_SCRIPT. */
export const pageInput = (request: PageRequest): string => [request.limit, ...skippedBy(request).flatMap(({ from, to }) => [from, to]), ''].join('\n');

/** Perl that selects a page from unsorted names, in memory for two pages. Arguments: the prefix, and a file with `pageInput`. */
export const PAGE_SCRIPT = String.raw`
my ($prefix, $file) = @ARGV;
open my $request, "<", $file or die "$file: $!\n";
chomp(my ($limit, @bounds) = <$request>);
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
`;
