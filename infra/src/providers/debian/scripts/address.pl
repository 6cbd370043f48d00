#!/usr/bin/perl
# An IPv4 address that moves between the machines of a layer-2 network. See infra/src/endpoints/README.md.
#
# The claim, ADDRESS RANK, is a file among the wanted services, so it ends when they do. Of two claims the one with the higher rank is newer.
# The daemon, `keeper`, sends the rank every second behind an ARP probe (RFC 5227), which changes no neighbour's cache. It gives the claim up
# for good when it hears a higher rank, and announces the address again when it hears a lower one. While the address is missing, after a boot or
# because a network manager dropped it, the keeper adds it as soon as nobody answers its probes.
#
# The address is added as a /32, so that it is the source of no route.
#
# As root. perl address.pl check ADDRESS | install | hold ADDRESS RANK | release | keeper
use strict;
use warnings;
use IO::Select ();
use Socket qw(AF_INET SOCK_DGRAM inet_aton pack_sockaddr_in unpack_sockaddr_in);
use constant { CLAIM => '/var/lib/holdfast/wanted/address', RUN => '/run/holdfast-address', KEEPER => 'holdfast-address' };
use constant { OUTSIDE => 50, IN_USE => 51, WITHOUT_ARP => 52 };
use constant { TICK_SECONDS => 0.2, PROBE_SECONDS => 1, QUIET_SECONDS => 1.5, ANNOUNCE_SECONDS => 30, BURST_SECONDS => [0, 0.2, 0.6, 1.4, 3, 6] };
require './daemons.pl';

sub output_of { open(my $pipe, '-|', @_) or die "$_[0]: $!\n"; my @lines = <$pipe>; close($pipe) or die "@_ failed\n"; return @lines }
sub number_of { return unpack('N', inet_aton($_[0])) }

# ---- Interfaces. RUN/added has ADDRESS/32 dev INTERFACE, from before the address is added until it is removed.
sub added { return line_of(RUN . '/added') }

# Returns the interface in whose network the address is, or else undef, an exit code and the reason.
sub interface_for {
  my ($address) = @_;
  my ($best, @networks);
  for (output_of(qw(ip -o -4 address show up scope global))) {
    my ($name, $own, $bits) = m{^\d+: (\S+)\s+inet ([\d.]+)(?: peer [\d.]+)?/(\d+)} or next;
    next if added() eq "$own/$bits dev $name";
    return (undef, IN_USE, "it is the machine's own address on $name") if $own eq $address;
    push(@networks, "$own/$bits");
    my $hosts = 2**(32 - $bits) - 1;
    next if (number_of($own) | $hosts) != (number_of($address) | $hosts) || ($best && $best->{hosts} <= $hosts);
    $best = { name => $name, hosts => $hosts, network => "$own/$bits" };
  }
  return (undef, OUTSIDE, 'it is in none of its networks (' . join(', ', @networks) . ')') unless $best;
  my $host = number_of($address) & $best->{hosts};
  return (undef, OUTSIDE, "it is the network or broadcast address of $best->{network}") if $host == 0 || $host == $best->{hosts};
  my ($index, $flags, $mac) = join('', output_of(qw(ip -o link show dev), $best->{name})) =~ m{^(\d+): \S+ <(\S*)>.* link/ether (\S+)}s;
  return (undef, WITHOUT_ARP, "the interface $best->{name} does not use ARP") if !defined $mac || $flags =~ /NOARP/;
  return open_link($address, $best->{name}, $index, pack('H*', $mac =~ tr/://dr));
}

sub require_interface {
  my ($link, $code, $reason) = interface_for(@_);
  return $link if $link;
  print STDERR "$reason\n";
  exit $code;
}

# Only to an address of its own does a machine connect from that address. No packet is sent.
sub is_here {
  socket(my $socket, AF_INET, SOCK_DGRAM, 0) or die "$!\n";
  return connect($socket, pack_sockaddr_in(9, inet_aton($_[0]))) && (unpack_sockaddr_in(getsockname($socket)))[1] eq inet_aton($_[0]);
}

sub add {
  my ($link) = @_;
  my @words = ("$link->{address}/32", 'dev', $link->{name});
  remove() if added() ne "@words";
  note('added', "@words\n");
  run(qw(ip address replace), @words) == 0 or die "$link->{address} cannot be added to $link->{name}\n";
}

# Clients get a reset only while the address is there. On a kernel without CONFIG_INET_DIAG_DESTROY, connections end by their keepalives.
sub remove {
  my ($address) = added() =~ m{^([\d.]+)/} or return;
  my $end_connections = "ss -K -Htn src $address > /dev/null 2>&1";
  system($end_connections);
  system('ip address del ' . added() . ' 2> /dev/null') == 0 || !is_here($address) or die "$address cannot be removed\n";
  system($end_connections);
  unlink(RUN . '/added');
}

# ---- ARP (RFC 826), over a packet socket: packet(7).
use constant { AF_PACKET => 17, ARP => 0x0806, HEADER => pack('n n C C', 1, 0x0800, 6, 4), REQUEST => 1, MARK => 'holdfast' };

sub open_link {
  my ($address, $name, $index, $mac) = @_;
  my $everybody = pack('S n i S C C a8', AF_PACKET, ARP, $index, 0, 0, 6, "\xff" x 6);
  socket(my $socket, AF_PACKET, SOCK_DGRAM, 0) or die "no packet socket: $!\n";
  bind($socket, $everybody) or die "no packet socket on $name: $!\n";
  $socket->blocking(0);
  return { address => $address, ip => inet_aton($address), name => $name, mac => $mac, socket => $socket, everybody => $everybody };
}

sub broadcast {
  my ($link, $sender, $rank) = @_;
  my $packet = HEADER . pack('n a6 a4 x6 a4', REQUEST, $link->{mac}, $sender, $link->{ip}) . (defined $rank ? MARK . $rank : '');
  return send($link->{socket}, $packet, 0, $link->{everybody});
}
sub probe { return broadcast($_[0], "\0" x 4, $_[1]) }
sub announce { return broadcast($_[0], $_[0]{ip}, $_[1]) }

# Listens for so many seconds. Returns the hardware address of another machine that uses the address, and the highest rank that was heard.
sub listen_for {
  my ($link, $seconds) = @_;
  my ($deadline, $user, $highest) = (uptime() + $seconds);
  while ((my $left = $deadline - uptime()) > 0) {
    IO::Select->new($link->{socket})->can_read($left) or next;
    defined recv($link->{socket}, my $packet, 128, 0) or next;
    next if length($packet) < 28;
    my ($header, $mac, $sender, $target, $rest) = unpack('a6 x2 a6 a4 x6 a4 a*', $packet);
    next if $header ne HEADER || $mac eq $link->{mac};
    $user = join(':', unpack('(H2)*', $mac)) if $sender eq $link->{ip};
    my ($mark, $rank) = $rest =~ /^([a-z]+)(\d{32})/ or next;
    $highest = $rank if $mark eq MARK && $target eq $link->{ip} && $rank gt ($highest // '');
  }
  return ($user, $highest);
}

# ---- Verbs
sub check {
  my $link = require_interface(@_);
  for (1 .. 4) {
    probe($link) or die "no ARP request can be sent on $link->{name}: $!\n";
    my ($user) = listen_for($link, TICK_SECONDS);
    next unless defined $user;
    print STDERR "the machine with the hardware address $user answers for it\n";
    exit IN_USE;
  }
}

sub install {
  my $has_changed = write_daemon(KEEPER, 'The moving address of Holdfast', 'keeper', CLAIM);
  reload_units();
  systemctl('try-restart', KEEPER) if $has_changed;
}

sub hold {
  my ($address, $rank) = @_;
  my $lock = locked();
  my $link = require_interface($address);
  add($link);
  announce($link, $rank) or die "$address cannot be announced on $link->{name}: $!\n";
  keep(CLAIM, "$address $rank\n");
  close($lock);
  install();
  systemctl('start', KEEPER);
}

# The keeper ends by itself.
sub give_up {
  if (unlink(CLAIM)) { to_disk(folder_of(CLAIM)) } elsif (!$!{ENOENT}) { die CLAIM . ": $!\n" }
  remove();
}
sub release { my $lock = locked(); give_up() }

# Returns when the claim changes or the interface fails.
sub keep_claim {
  my ($claim, $link) = @_;
  my ($address, $rank) = split / /, $claim;
  my ($was_here, $probed, $used, $warned, @due) = (is_here($address), 0, uptime(), 0);
  my $burst = sub { my $now = uptime(); @due = map { $now + $_ } @{ +BURST_SECONDS } };
  $burst->();
  while (1) {
    my ($user, $heard) = listen_for($link, TICK_SECONDS);
    my ($lock, $now) = (locked(), uptime());
    if (line_of(CLAIM) ne $claim) { probe($link, $rank); return }
    if (($heard // '') gt $rank) {
      warn "A newer holder has $address: this machine gives it up.\n";
      give_up();
      # Makes the newer holder announce it, for the neighbours that knew only this one.
      probe($link, $rank);
      return;
    }
    if (defined $user && !defined $heard && $now > $warned) { warn "$user also answers for $address.\n"; $warned = $now + 60 }
    # A bond or a bridge may get another hardware address. The socket's name has the present one.
    return if substr(getsockname($link->{socket}), 12, 6) ne $link->{mac};
    my $is_here = is_here($address);
    return if $was_here && !$is_here;
    $used = $now if defined $user;
    if (!$is_here && $now - $used > QUIET_SECONDS) { add($link); warn "Nobody answers for $address: this machine takes it.\n"; return }
    if (!$is_here || $now - $probed >= PROBE_SECONDS) { probe($link, $rank) or return; $probed = $now }
    next unless $is_here;
    $burst->() if defined $heard;
    # A machine that tells no rank may be a newer holder whose keeper is about to.
    unshift(@due, $now + 3 * TICK_SECONDS) if defined $user && $due[0] > $now + 3 * TICK_SECONDS;
    next if $due[0] > uptime();
    announce($link, $rank) or return;
    shift(@due);
    @due = ($now + ANNOUNCE_SECONDS) unless @due;
  }
}

sub keeper {
  # A stalled journal must not hold the lock.
  STDERR->blocking(0);
  while ((my $claim = line_of(CLAIM)) ne '') {
    my ($link) = interface_for((split / /, $claim)[0]);
    $link ? keep_claim($claim, $link) : pause(PROBE_SECONDS);
  }
  my $lock = locked();
  remove() unless -e CLAIM;
}

umask 077;
my ($verb, @arguments) = @ARGV;
mkdir(RUN) unless $verb eq 'check';
my %verbs = (check => \&check, install => \&install, hold => \&hold, release => \&release, keeper => \&keeper);
$verbs{$verb}->(@arguments);
