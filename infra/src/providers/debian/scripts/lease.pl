#!/usr/bin/perl
# Leases: one machine grants one node at a time the right to be primary. When the lease expires, that node's kernel drops its server's
# responses, so an unreachable primary is known to have stopped serving after a fixed time. test/model/leases.pml checks the rules.
#
# The lease server, `grantor`, handles requests. The grantee is saved to disk before `grant` and `end` return. A lock prevents
# a grant from being sent after `end` has read the time of the last one. A lease is granted only to a node that receives the replies:
# in a one-way partition its requests may still arrive.
#
# On the primary's machine, `holder` requests leases. The gate is an nftables table with two slots: one is renewed while the other is valid.
# A slot's timer starts *before* the request is sent and expires in the kernel, so a paused or killed program cannot extend a lease. The gate is
# loaded, closed, before any server starts (a drop-in for all units): no lease survives a restart. If all tables are flushed, as when Debian's
# nftables.service restarts, `holder` exits at its next request, is restarted, and reloads the gate.
#
# A primary may have two grantors. It asks both at once, and the first yes renews the lease.
#
# Packets are signed with a secret that only SSH carries. KEY names the grant, and is public.
#   request  renew|try KEY NONCE CHALLENGE SIGNATURE   CHALLENGE is from the last answer that was heard. It is good for one lease, and briefly.
#   answer   yes|no|again NONCE CHALLENGE SIGNATURE    NONCE is that of the request. `again` asks for a request with this CHALLENGE.
# Earlier versions send `lease KEY NONCE HEARD` and `yes|no|again NONCE`, unsigned. No packet chooses between the two forms: a holder signs if it
# has the secret of the key, and a grantor accepts unsigned requests for a key until its first `renew`.
# A watcher sends `look NAME NONCE SIGNATURE`, with a secret of its own, and gets `MILLISECONDS NONCE SIGNATURE`. Any other look is answered unsigned.
#
# A machine can run both: `holder` is the unit holdfast-lease, and `grantor` is holdfast-grantor.
#
# Written in Perl, like runner.pl. Uses the time since boot, which cannot be set.
#
# As root. perl lease.pl serve ADDRESS… | grant NODE ADDRESS… | asked | end MILLISECONDS | grantor ADDRESS…  on a machine that may grant
#          perl lease.pl prepare | retire | watch ADDRESS                                                  there too, for its secrets
#          perl lease.pl install | require TOKEN ADDRESS PORT,… [ADDRESS] | waive TOKEN | gate | holder     on a node's; the keys are on standard input
use strict;
use warnings;
# DROP_IN lets a server start only while the gate is loaded. It holds for all units of Holdfast on the machine.
use constant { FOLDER => '/var/lib/holdfast/lease', RUN => '/run/holdfast-lease', DROP_IN => '/etc/systemd/system/holdfast-.service.d/lease.conf' };
use constant { HOLDER => 'holdfast-lease', GRANTOR => 'holdfast-grantor', IP_FREEBIND => 15, START_SECONDS => 5 };
# debian-leases.ts has the port, the exit codes and the first three times too, with the rule for those.
use constant { PORT => 4747, NOT_GRANTED => 48, IS_HELD => 49 };
use constant { ASK_SECONDS => 0.5, LEASE_SECONDS => 2, WAIT_SECONDS => 2.6, FIRST_SECONDS => 10, HEARD_SECONDS => 0.8 };
use constant { PACKET_BYTES_MAX => 200, SECRETS_MAX => 16 };
require './daemons.pl';
require './hmac.pl';

sub random_hex { open(my $file, '<', '/dev/urandom') or die "$!\n"; sysread($file, my $bytes, $_[0]); return unpack('H*', $bytes) }

# A worker of an earlier version writes its own program into a daemon's unit. That one could not sign, and the primary would be shut out.
# This drop-in overrides it.
sub pin_daemon {
  my ($name, $words) = @_;
  my ($path, $text) = (UNITS . "/$name.service.d/program.conf", "[Service]\nExecStart=\nExecStart=/usr/bin/perl $0 $words\n");
  return if text_of($path) eq $text;
  note("stale-$name", '');
  write_for_systemd($path, $text);
  to_disk(UNITS);
}

# RUN/stale-NAME asks for a restart, also after a call that was killed. True if the daemon was restarted.
sub start_daemon {
  my ($name, $has_changed) = @_;
  $has_changed ||= -e RUN . "/stale-$name";
  reload_units();
  systemctl($has_changed ? 'restart' : 'start', $name);
  unlink(RUN . "/stale-$name") if $has_changed;
  return $has_changed;
}

require './lease-filter.pl';
require './lease-grantor.pl';

# ---- The primary's machine. FOLDER/holds has KEY ADDRESS PORT,PORT: what to ask with, whom, and where the server listens.
# KEY ADDRESS of a second grantor come last, where the holder and the gate of an earlier version ignore them.
# FOLDER/secrets has KEY SECRET for each of the latest keys: a worker of an earlier version may require one again, and knows no secret.
sub nft { return run('nft', @_) == 0 }
sub is_loaded { return system("nft list $_[0] > /dev/null 2>&1") == 0 }
# A gate of an earlier version has no chain of this name, and is replaced.
sub is_gated { return is_loaded('chain inet holdfast_lease without_lease') }

# Renewals use netlink directly: on a busy machine, starting nft can take up much of a lease (docs/explanation/failover.md).
# The numbers are those of linux/netlink.h, linux/netfilter/nfnetlink.h and nf_tables.h.
use constant { AF_NETLINK => 16, SOCK_RAW => 3, NETLINK_NETFILTER => 12, REQUEST => 1, ACK => 4, CREATE => 0x400, NESTED => 0x8000, INET => 1, TCP => 6 };
use constant { NFTABLES => 10, BATCH_BEGIN => 16, BATCH_END => 17, NEWSETELEM => 0xa0c, DELSETELEM => 0xa0e };
use constant { LIST_TABLE => 1, LIST_SET => 2, LIST_ELEMENTS => 3, LIST_ELEM => 1, ELEM_KEY => 1, ELEM_TIMEOUT => 4, DATA_VALUE => 1 };
sub attribute { my ($type, $value) = @_; return pack('S S a* x!4', 4 + length($value), $type, $value) }
sub message { my ($type, $flags, $body) = @_; return pack('L S S x8 C x n a*', 20 + length($body), $type, REQUEST | $flags, INET, NFTABLES, $body) }
sub set_named { return attribute(LIST_TABLE, "holdfast_lease\0") . attribute(LIST_SET, "$_[0]\0") }
sub flush_set { return message(DELSETELEM, ACK, set_named($_[0])) }
sub fill_set {
  my ($set, $seconds) = @_;
  my $element = attribute(NESTED | ELEM_KEY, attribute(DATA_VALUE, chr(TCP)));
  $element .= attribute(ELEM_TIMEOUT, pack('x4 N', 1000 * $seconds)) if defined $seconds;
  return message(NEWSETELEM, ACK | CREATE, set_named($set) . attribute(NESTED | LIST_ELEMENTS, attribute(NESTED | LIST_ELEM, $element)));
}

# Applies all of the messages or none; dies if the kernel refuses one.
sub transact {
  my ($kernel, @messages) = @_;
  send($kernel, join('', message(BATCH_BEGIN, 0, ''), @messages, message(BATCH_END, 0, '')), 0) or die "the packet filter cannot be set: $!\n";
  for (@messages) {
    sysread($kernel, my $answer, 4096) or die "the packet filter does not answer: $!\n";
    my $error = -unpack('x16 l', $answer) or next;
    $! = $error;
    die "the packet filter cannot be set: $!\n";
  }
}

# The one element of a set, tcp, stands for all ports. @extra: commands of the same transaction.
sub load_gate {
  my ($ports, @extra) = @_;
  nft(join('; ', 'add table inet holdfast_lease', 'delete table inet holdfast_lease', 'add table inet holdfast_lease',
    (map { ("add set inet holdfast_lease timer_$_ { type inet_proto; flags timeout; }", "add set inet holdfast_lease yes_$_ { type inet_proto; }") } 'a', 'b'),
    'add chain inet holdfast_lease answers { type filter hook output priority 0; policy accept; }',
    'add chain inet holdfast_lease without_lease',
    "add rule inet holdfast_lease answers oifname != lo tcp sport { $ports } goto without_lease",
    # Of programs on the machine itself the questions are dropped: whose an answer is cannot be told. Repairs work as root or as the server's account.
    "add rule inet holdfast_lease answers oifname lo tcp dport { $ports } meta skuid != { 0, holdfast } goto without_lease",
    (map { "add rule inet holdfast_lease without_lease meta l4proto \@timer_$_ meta l4proto \@yes_$_ accept" } 'a', 'b'),
    'add rule inet holdfast_lease without_lease drop', @extra)) or die "the packet filter cannot be set\n";
}

# Asks each [KEY, ADDRESS, SECRET], and calls $on_yes at the first yes. Returns the count of those once all have answered, or after ASK_SECONDS.
# Each question names the last answer that was heard from its grantor: whoever hears nothing gets no leases, although its questions arrive.
my %heard;
sub ask {
  my ($verb, $on_yes, @grantors) = @_;
  my ($waiting, $deadline, $yeses) = (IO::Select->new(), uptime() + ASK_SECONDS, 0);
  my $send = sub {
    my ($socket, $key, $address, $secret) = @_;
    my $nonce = random_hex(8);
    my $words = "$key $nonce " . ($heard{$address} // 'nothing');
    $waiting->add([$socket, $key, $address, $secret, $nonce]) if $socket->send(defined $secret ? signed($secret, "$verb $words") : "lease $words");
  };
  for my $grantor (@grantors) {
    my $socket = IO::Socket::IP->new(PeerHost => $grantor->[1], PeerPort => PORT, Proto => 'udp') or next;
    $socket->blocking(0);
    $send->($socket, @$grantor);
  }
  while ($waiting->count() && (my $left = $deadline - uptime()) > 0) {
    for my $question ($waiting->can_read($left)) {
      my ($socket, $key, $address, $secret, $nonce) = @$question;
      my $answer;
      unless (defined $socket->recv($answer, PACKET_BYTES_MAX)) { $waiting->remove($question); next }
      my ($word, $to_name) = read_answer($answer, $nonce, $secret) or next;
      $heard{$address} = $to_name;
      $waiting->remove($question);
      $send->($socket, $key, $address, $secret) if $word eq 'again';
      $on_yes->() if $word eq 'yes' && !$yeses++;
    }
  }
  return $yeses;
}

# Returns its word and what the next question names. Returns nothing unless it is the grantor's answer to this question.
sub read_answer {
  my ($answer, $nonce, $secret) = @_;
  return $answer =~ /^(yes|no|again) ($nonce)$/ unless defined $secret;
  my @words = $answer =~ /^(yes|no|again) $nonce (\w{16}) \w{32}\z/;
  return @words && is_signed($secret, $answer) ? @words : ();
}

# From the text of FOLDER/secrets and the words of FOLDER/holds.
sub grantors_in {
  my ($secrets, @words) = @_;
  my %secret_of = split ' ', $secrets;
  return map { [@$_, $secret_of{ $_->[0] }] } grep { defined $_->[1] } [@words[0, 1]], [@words[3, 4]];
}

# The text of FOLDER/secrets with each KEY_SECRET added. It stays the same if it has them all.
sub secrets_with {
  my @lines = split /^/, text_of(FOLDER . '/secrets');
  for my $grant (@_) {
    my ($key, $secret) = $grant =~ /^([^_]+)_(\w+)$/ or next;
    @lines = ("$key $secret\n", grep { !/^$key / } @lines) unless grep { $_ eq "$key $secret\n" } @lines;
  }
  my %is_given = map { (s/_.*//r => 1) } @_;
  return join('', @lines[grep { $_ < SECRETS_MAX || $is_given{ $lines[$_] =~ s/ .*//sr } } 0 .. $#lines]);
}

# RUN/ages has lines of MILLISECONDS COUNT: how old leases were when the next one took effect, to two significant digits.
my %ages;
sub count_age {
  my $age = 0 + sprintf('%.2g', 1000 * $_[0]);
  $ages{$age}++;
  note('ages.new', join('', map { "$_ $ages{$_}\n" } keys %ages));
  rename(RUN . '/ages.new', RUN . '/ages');
  warn "The lease had expired: it was renewed after $age ms.\n" if $_[0] > LEASE_SECONDS;
}

sub holder {
  my @words = gate() or return;
  my @grantors = grantors_in(text_of(FOLDER . '/secrets'), @words);
  my ($slot, $next, $count, $held_since) = ('b', 'a', 0);
  # A stalled journal must not hold up renewals.
  STDERR->blocking(0);
  socket(my $kernel, AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER) or die "netlink: $!\n";
  while (1) {
    my $begun = uptime();
    transact($kernel, flush_set("yes_$slot"), flush_set("timer_$slot"), fill_set("timer_$slot", LEASE_SECONDS));
    # The slot that holds is left alone until the other one does.
    my $renew = sub {
      transact($kernel, fill_set("yes_$slot"));
      ($slot, $next) = ($next, $slot);
      note('held', ++$count . " $begun");
      eval { count_age(uptime() - $held_since); 1 } or warn $@ if defined $held_since;
      $held_since = $begun;
    };
    next if ask('renew', $renew, @grantors) && $count < 2;
    my $rest = $begun + ASK_SECONDS - uptime();
    select(undef, undef, undef, $rest) if $rest > 0;
  }
}

# The second lease since the program began has replaced the first time that nobody granted.
sub is_held { my ($count, $at) = split / /, line_of(RUN . '/held'); return defined $at && $count >= 2 && uptime() - $at < LEASE_SECONDS }

# Both do nothing without FOLDER/holds. True if the holder's unit has changed.
sub write_units {
  my $holds = FOLDER . '/holds';
  write_for_systemd(DROP_IN, "[Service]\nExecStartPre=+/bin/sh -c '[ ! -e $holds ] || exec /usr/bin/perl $0 gate'\n");
  return write_daemon(HOLDER, 'Leases of Holdfast: holder', 'holder', $holds);
}

sub install { write_units(); reload_units() }

# The attempts of a step share their token, and an earlier one may arrive late. So a requirement that was confirmed stands until a higher token.
# FOLDER/settled has its token. TOKEN is - for a caller without one.
sub refuse_if_settled {
  die "A lease is already required under this fencing token, and only a later step can change that.\n" if line_of(FOLDER . '/settled') eq $_[0];
}

# RUN/changing exists until the gate and the holder follow FOLDER/holds: a call that is killed may leave the holder with the former grantor.
sub require_lease {
  my ($token, $address, $ports, $second_address) = @_;
  my @grants = split ' ', <STDIN> // '';
  my ($key, $second_key) = map { s/_.*//r } @grants;
  my @words = ($key, $address, $ports, defined $second_address ? ($second_key, $second_address) : ());
  my $alone = locked('change-lock');
  refuse_if_settled($token) if line_of(FOLDER . '/holds') ne "@words";
  my $is_new = line_of(FOLDER . '/holds') ne "@words" || -e RUN . '/changing' || !is_gated();
  my $secrets = secrets_with(@grants);
  my $has_new_secrets = $secrets ne text_of(FOLDER . '/secrets');
  for (my $tries = 1; ($is_new || $has_new_secrets) && !ask('try', sub { }, grantors_in($secrets, @words)); $tries++) { exit NOT_GRANTED if $tries == 3 }
  my $has_changed = write_units();
  # First the program and then the secrets: once a holder has signed, none may start that cannot.
  pin_daemon(HOLDER, 'holder');
  if ($has_new_secrets) { note('stale-' . HOLDER, ''); keep(FOLDER . '/secrets', $secrets) }
  if ($is_new) {
    my $lock = locked('gate-lock');
    note('changing', '');
    keep(FOLDER . '/holds', "@words\n");
    # A former holder would empty the slot that is filled next. It fails if none runs.
    system('systemctl kill --signal=KILL ' . HOLDER . ' 2> /dev/null');
    # `add element` would first read every set of the machine, and a list of who may connect may be long; `add set` reads none.
    load_gate($ports, 'add set inet holdfast_lease timer_a { type inet_proto; flags timeout; elements = { tcp timeout ' . FIRST_SECONDS . 's }; }',
      'add set inet holdfast_lease yes_a { type inet_proto; elements = { tcp }; }');
  }
  unlink(RUN . '/held', RUN . '/changing') if start_daemon(HOLDER, $is_new || $has_changed);
  my $deadline = uptime() + FIRST_SECONDS / 2;
  until (is_held()) { exit NOT_GRANTED if uptime() > $deadline; pause(0.02) }
  keep(FOLDER . '/settled', "$token\n") if $token ne '-';
}

sub unload_gate { nft('add table inet holdfast_lease; delete table inet holdfast_lease') or die "the packet filter cannot be set\n" }

# Clients wait for the gate, so it goes first. The lock keeps a holder that starts from loading it again.
sub waive {
  my $alone = locked('change-lock');
  refuse_if_settled(@_);
  return unless -e FOLDER . '/holds' || -e RUN . '/changing' || is_loaded('table inet holdfast_lease');
  my $lock = locked('gate-lock');
  note('changing', '');
  unlink(FOLDER . '/holds');
  unload_gate();
  to_disk(FOLDER);
  close($lock);
  # The holder of an earlier version takes no lock, and its unit would start it at every boot.
  install();
  systemctl('stop', HOLDER);
  unload_gate();
  unlink(RUN . '/changing');
}

# Before each start of a server, and of the holder. Returns the words of FOLDER/holds.
sub gate {
  my $lock = locked('gate-lock');
  my @words = split / /, line_of(FOLDER . '/holds');
  load_gate($words[2]) if @words && !is_gated();
  return @words;
}

umask 077;
mkdir($_) for FOLDER, RUN;
my ($verb, @arguments) = @ARGV;
my %verbs = (serve => \&serve, grant => \&grant, asked => \&asked, end => \&end_grants, grantor => \&grantor,
  prepare => \&prepare_secret, retire => \&retire_secret, watch => \&watch_key,
  install => \&install, require => \&require_lease, waive => \&waive, gate => \&gate, holder => \&holder);
# Clients wait for these three, and loading the modules takes longer than their work.
if ($verb !~ /^(asked|end|waive)$/) { require IO::Select; require IO::Socket::IP }
$verbs{$verb}->(@arguments);
