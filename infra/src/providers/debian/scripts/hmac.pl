# Signs texts with HMAC-SHA-256, cut to 128 bits. Uses Digest::SHA where it is installed. A minimal Debian has only perl-base, which lacks it, and
# a running cluster must not depend on a package source to keep its leases. So SHA-256 (FIPS 180-4) and HMAC (RFC 2104) are also written out here.
use constant { WORD => 2**32, BLOCK_BYTES => 64 };

# Returns TEXT SIGNATURE.
sub signed { my ($secret, $text) = @_; return "$text " . unpack('H32', hmac($secret, $text)) }

# The time that the comparison takes does not tell how much of the signature is right.
sub is_signed {
  my ($secret, $packet) = @_;
  my $right = signed($secret, $packet =~ s/ \w*\z//r);
  return length($right) == length($packet) && (($right ^ $packet) =~ tr/\0//c) == 0;
}

my ($has_library, %padded);
sub hmac {
  my ($secret, $text) = @_;
  $has_library //= eval { require Digest::SHA; 1 } // 0;
  return Digest::SHA::hmac_sha256($text, $secret) if $has_library;
  die "A secret has at most 64 bytes.\n" if length($secret) > BLOCK_BYTES;
  # The first block of both hashes depends only on the secret, and a program sees few secrets.
  my ($inner, $outer) = @{ $padded{$secret} //= [map { sha_block(undef, $secret ^ ($_ x BLOCK_BYTES)) } "\x36", "\x5c"] };
  return sha_finish($outer, sha_finish($inner, $text));
}

# The digest of one block, which has given STATE, and of TEXT after it.
sub sha_finish {
  my ($state, $text) = @_;
  my $rest = "$text\x80" . "\0" x ((55 - length($text)) % BLOCK_BYTES) . pack('x4 N', 8 * (BLOCK_BYTES + length($text)));
  $state = sha_block($state, $_) for unpack('(a64)*', $rest);
  return pack('N8', @$state);
}

# The constants are the first 32 bits after the point in the square and cube roots of the first primes.
my (@initial, @rounds);
sub sha_constants {
  my @primes;
  for my $number (2 .. 311) { push(@primes, $number) unless grep { $number % $_ == 0 } @primes }
  my $bits = sub { int(($_[0] - int($_[0])) * WORD) };
  @initial = map { $bits->(sqrt($_)) } @primes[0 .. 7];
  @rounds = map { $bits->($_**(1 / 3)) } @primes;
}

# Returns the state after BLOCK. STATE is undefined for the first block.
sub sha_block {
  my ($state, $block) = @_;
  sha_constants() unless @rounds;
  $state //= \@initial;
  my @w = unpack('N16', $block);
  for my $at (16 .. 63) {
    my ($x, $y) = @w[$at - 15, $at - 2];
    my $sigma0 = (($x >> 7 | $x << 25) ^ ($x >> 18 | $x << 14) ^ $x >> 3) & 0xffffffff;
    my $sigma1 = (($y >> 17 | $y << 15) ^ ($y >> 19 | $y << 13) ^ $y >> 10) & 0xffffffff;
    $w[$at] = ($w[$at - 16] + $sigma0 + $w[$at - 7] + $sigma1) % WORD;
  }
  my ($A, $B, $C, $D, $E, $F, $G, $H) = @$state;
  for my $at (0 .. 63) {
    my $sum0 = (($A >> 2 | $A << 30) ^ ($A >> 13 | $A << 19) ^ ($A >> 22 | $A << 10)) & 0xffffffff;
    my $sum1 = (($E >> 6 | $E << 26) ^ ($E >> 11 | $E << 21) ^ ($E >> 25 | $E << 7)) & 0xffffffff;
    my $t1 = $H + $sum1 + ($E & $F ^ ~$E & $G) + $rounds[$at] + $w[$at];
    my $t2 = $sum0 + ($A & $B ^ $A & $C ^ $B & $C);
    ($A, $B, $C, $D, $E, $F, $G, $H) = (($t1 + $t2) % WORD, $A, $B, $C, ($D + $t1) % WORD, $E, $F, $G);
  }
  my @words = ($A, $B, $C, $D, $E, $F, $G, $H);
  return [map { ($state->[$_] + $words[$_]) % WORD } 0 .. 7];
}
