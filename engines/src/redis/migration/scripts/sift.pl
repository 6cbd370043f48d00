# The first round of a comparison, so that only the keys that need another one reach the worker. The `script` returns a line for each key, which begins
# with `later` if it has not read the key. With `only-absent`, the keys that the `downstream` lacks are printed; otherwise also those whose first two words
# differ or match `unsure`. The output is JSON: the next cursor, the number of scanned keys, and the printed ones in hexadecimal.

sub evaluate {
  my ($c, @keys) = @_;
  my ($script, $at_once) = one('script');
  my %lines;
  while (@keys) {
    my @chunks;
    push @chunks, [splice @keys, 0, $at_once] while @keys;
    put($c, 'EVAL_RO', $script, scalar @$_, @$_) for @chunks;
    for my $chunk (@chunks) {
      my $lines = accepted($c, 'EVAL_RO', reply($c));
      ref $lines && @$lines == @$chunk && $lines->[0] ne 'later' or refuse("$c->{title} does not run scripts like a Redis server.");
      @lines{@$chunk} = @$lines;
      push @keys, grep { $lines{$_} eq 'later' } @$chunk;
    }
  }
  s/^(\S+ \S+) .*/$1/s for values %lines;
  \%lines;
}

sub mode_sift {
  my ($from, $to) = (dial(one('upstream')), dial(one('downstream')));
  $_->{patience} = 60 for $from, $to;
  my ($database, $cursor, $count) = one('database');
  my ($unsure) = one('unsure');
  demand($_, 'SELECT', $database) for $database ? ($from, $to) : ();
  my ($began, $rows, @suspects) = (time, 0);
  do {
    my $found = demand($from, 'SCAN', $cursor, 'COUNT', $count);
    ($cursor, my $keys) = ref $found ? @$found : ();
    $cursor =~ /^\d{1,20}\z/ && ref $keys eq 'ARRAY' or refuse("$from->{title} does not answer SCAN like a Redis server.");
    my $own = all('only-absent') ? undef : evaluate($from, @$keys);
    my $other = evaluate($to, @$keys);
    push @suspects, grep { $own ? $own->{$_} ne $other->{$_} || $own->{$_} =~ / (?:$unsure)\z/ : $other->{$_} eq 'none' } @$keys;
    $rows += @$keys;
  } until $cursor eq '0' || @suspects >= $count || time != $began;
  print json([$cursor, $rows, [map { unpack 'H*', $_ } @suspects]]);
}
