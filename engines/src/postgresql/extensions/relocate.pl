#!/usr/bin/perl
# perl -0777 -p relocate.pl FROM TO SERVER: prints the server with other paths to its folders.
our ($from, $to);
BEGIN { ($from, $to) = splice @ARGV, 0, 2 }
for my $part ("share", "lib") {
  my $room = length($to) - length($from);
  $room = 0 if $room < 0;
  s{\Q$from/$part\E\0{$room}\0}{pack "a" . length($&), "$to/$part"}ge or die "This build of PostgreSQL cannot use extensions from $to.\n";
}
