#!/usr/bin/perl
# The decoder ends statements with a fixed delimiter. The client would split a user's statement that contains it, and run the pieces as the superuser.
# This runs the decoder, gives its delimiter a random suffix, and puts the user's text back in place of the mask.
# Usage: unmask.pl MASK SUFFIX DECODER_COMMAND...
my ($mask, $suffix) = (quotemeta(pack('H*', shift)), shift);
open(my $decoded, '-|', @ARGV) or die "$ARGV[0]: $!";
while (<$decoded>) { s{(/[*]![*]/;)}{$1$suffix}g; s{$mask}{/*!*/;}g; print }
close($decoded) or exit 1;
