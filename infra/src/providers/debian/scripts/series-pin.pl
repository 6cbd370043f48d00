#!/usr/bin/perl
# Prints a pin that forbids other series of an installed package, and of what was built with it.
# Preferring the series instead would override the owner's ranking of sources. apt's patterns have no negation, so the other versions are spelt out.
# perl series-pin.pl PACKAGE PARTS, with lines of STATUS PACKAGE SOURCE VERSION on standard input
my ($name, $parts) = @ARGV;
$_ = join('', <STDIN>);
my ($source, $version) = /^installed \Q$name\E (\S+) (\S+)$/m or exit;
my @names = /^installed (\S+) \Q$source $version\E$/mg;
my $more = $parts - 1;
my ($series) = $version =~ /^((?:\d+:)?\d+(?:\.\d+){0,$more})/;
my $others = "[0-9:]";
$others = "([^$_]|[$_]$others)" for reverse split //, $series;
print "Explanation: Holdfast keeps these at $series.\nPackage: @names\nPin: version /^$others/\nPin-Priority: -1\n";
