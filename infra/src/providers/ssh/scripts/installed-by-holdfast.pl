#!/usr/bin/perl
# Prints the packages that Holdfast has installed. perl installed-by-holdfast.pl, with apt's history on standard input, oldest first
my ($is_ours, %ours);
while (<STDIN>) {
  $is_ours = 0 if /^Start-Date:/;
  # Every release has installed with these options, which apt's history records.
  $is_ours = index($_, "apt-get -q -y -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3 ") >= 0 if /^Commandline:/;
  my ($verb) = /^(Install|Purge):/ or next;
  $ours{$_} = $is_ours && $verb eq "Install" for /([^ :]+):\w+ \(/g;
}
print "$_\n" for grep { $ours{$_} } keys %ours;
