# Keeps a flood of the lease server's port from crowding out renewals and watchers: the kernel passes every packet that names the present grant or the
# watchers' key, and only a few others. Names are random, and unlike source addresses cannot be guessed, nor be wrong behind NAT or on a second interface.
# The table is loaded at the first flood. Others are limited and not dropped, so a table that is out of date stops no writes while nobody floods.
use constant { WINDOW_SECONDS => 0.25, FLOOD_PACKETS => 100, OTHERS_PER_SECOND => 200, RETRY_SECONDS => 5 };

# Accepts packets that begin with VERB and the first 16 characters of NAME. The payload follows the 8 bytes of the UDP header.
sub rule_for {
  my ($verb, $name) = @_;
  return $name =~ /^(\w{16})/ ? sprintf('@th,%d,128 0x%s accept', 8 * (9 + length($verb)), unpack('H*', $1)) : ();
}

sub filter_text {
  my ($grant, $watch) = map { (words_of($_))[0] } 'grants', 'watch';
  my @rules = ('iif lo accept', (map { rule_for($_, $grant) } 'renew', 'lease', 'try'), rule_for('look', $watch),
    'limit rate ' . OTHERS_PER_SECOND . '/second burst 20 packets accept', 'drop');
  my $table = 'inet holdfast_grantor';
  return join('; ', "add table $table", "delete table $table", "add table $table", "add chain $table askers", (map { "add rule $table askers $_" } @rules),
    "add chain $table input { type filter hook input priority -5; policy accept; }", "add rule $table input udp dport " . PORT . ' goto askers');
}

# Call it for each packet. nft runs in a child, since renewals cannot wait for it. RUN/filter has what was loaded last.
my ($window_at, $packets, $tried, $tried_at);
sub count_packet {
  my $now = uptime();
  ($window_at, $packets) = ($now, 0) if !defined $window_at || $now - $window_at > WINDOW_SECONDS;
  return unless ++$packets == FLOOD_PACKETS || ($packets == 1 && -e RUN . '/filter');
  my $text = filter_text();
  return if ($packets == 1 && $text eq text_of(RUN . '/filter')) || (($tried // '') eq $text && $now - $tried_at < RETRY_SECONDS);
  ($tried, $tried_at) = ($text, $now);
  $SIG{CHLD} = 'IGNORE';
  return if fork() // 1;
  $SIG{CHLD} = 'DEFAULT';
  nft($text) or die 'UDP port ' . PORT . " is flooded, and cannot be filtered. Install nftables.\n";
  note('filter', $text);
  exit;
}
