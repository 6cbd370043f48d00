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
# A machine can run both: `holder` is the unit holdfast-lease, and `grantor` is holdfast-grantor.
#
# Written in Perl, like runner.pl. Uses the time since boot, which cannot be set.
#
# As root. perl lease.pl serve ADDRESS… | grant NODE ADDRESS… | asked | end MILLISECONDS | grantor ADDRESS…  on a machine that may grant
#          perl lease.pl install | require TOKEN ADDRESS PORT,… [ADDRESS] | waive TOKEN | gate | holder     on a node's; the keys are on standard input
use strict;
use warnings;
# DROP_IN lets a server start only while the gate is loaded. It holds for all units of Holdfast on the machine.
use constant { FOLDER => '/var/lib/holdfast/lease', RUN => '/run/holdfast-lease', DROP_IN => '/etc/systemd/system/holdfast-.service.d/lease.conf' };
use constant { HOLDER => 'holdfast-lease', GRANTOR => 'holdfast-grantor', IP_FREEBIND => 15, START_SECONDS => 5 };
# debian-leases.ts has the port, the exit codes and the first three times too, with the rule for those.
use constant { PORT => 4747, NOT_GRANTED => 48, IS_HELD => 49 };
use constant { ASK_SECONDS => 0.5, LEASE_SECONDS => 2, WAIT_SECONDS => 2.6, FIRST_SECONDS => 10, HEARD_SECONDS => 0.8 };
require './daemons.pl';

sub random_hex { open(my $file, '<', '/dev/urandom') or die "$!\n"; sysread($file, my $bytes, $_[0]); return unpack('H*', $bytes) }

# ---- The lease server. FOLDER/grants has KEY NODE ADDRESS yes|no: whom it answers yes, or would. Without the file it grants nothing.
sub is_serving {
  my $socket = IO::Socket::IP->new(PeerHost => $_[0], PeerPort => PORT, Proto => 'udp') or return 0;
  return $socket->send('look x self') && IO::Select->new($socket)->can_read(0.1) && defined $socket->recv(my $answer, 100);
}

# Earlier versions ran it under the holder's name. Its successor already waits for the port, so no renewal is missed.
sub retire_shared_unit {
  my $path = UNITS . '/' . HOLDER . '.service';
  return unless text_of($path) =~ /^ExecStart=.* grantor$/m;
  systemctl('disable', '--now', HOLDER);
  note('reload', '');
  unlink($path);
  reload_units();
}

# True once it answers.
sub start_grantor {
  my $has_changed = write_daemon(GRANTOR, 'Leases of Holdfast: grantor', "grantor @_");
  reload_units();
  systemctl($has_changed ? 'restart' : 'start', GRANTOR);
  retire_shared_unit();
  my $deadline = uptime() + START_SECONDS;
  until (is_serving($_[0])) { return 0 if uptime() > $deadline; pause(0.02) }
  return 1;
}

sub serve { start_grantor(@_) or die "The lease server does not answer at $_[0], UDP port " . PORT . ". See: journalctl -u holdfast-grantor\n" }

sub grant {
  my ($node, $address, @others) = @_;
  my $lock = locked();
  my ($key, $known) = split / /, line_of(FOLDER . '/grants');
  $key = random_hex(16) if !defined $known || $known ne $node;
  my $line = "$key $node $address yes";
  keep(FOLDER . '/grants', "$line\n") if line_of(FOLDER . '/grants') ne $line;
  close($lock);
  # A server that does not answer is found by `require`, and the cluster then works without leases.
  start_grantor($address, @others);
  print "$key\n";
}

# Milliseconds since the last lease was granted. What was before the machine started is not known: it may have been then.
sub granted_ago {
  my $at = line_of(RUN . '/granted');
  note('granted', $at = uptime()) if $at eq '';
  return int(1000 * (uptime() - $at));
}
sub asked { my $lock = locked(); print granted_ago(), "\n" }

# Answers in how many milliseconds the last lease is over. Changes nothing where one was granted within the last MILLISECONDS.
sub end_grants {
  my ($quiet) = @_;
  my $lock = locked();
  my ($key, $node, $address, $is_on) = split / /, line_of(FOLDER . '/grants');
  exit IS_HELD if ($is_on // 'no') eq 'yes' && granted_ago() < $quiet;
  keep(FOLDER . '/grants', "$key $node $address no\n") if defined $address;
  my $left = int(1000 * WAIT_SECONDS) - granted_ago();
  print $left > 0 ? $left : 0, "\n";
}

# Read again once the file has been replaced: whoever does not know the key costs neither a lock nor a read. A file that is open keeps its number.
my ($grants, $current_key);
sub knows_key {
  if (!defined $grants || (stat($grants))[1] != ((stat(FOLDER . '/grants'))[1] // 0)) {
    open(my $file, '<', FOLDER . '/grants') or return $!{ENOENT} ? 0 : die "$!\n";
    $grants = $file;
    $current_key = (split / /, <$grants> // '')[0];
  }
  return $_[0] eq $current_key;
}

# A socket for each address, so that an answer comes from the address that was asked. The address need not be there yet.
sub listen_at {
  my %options = (LocalHost => $_[0], LocalPort => PORT, Proto => 'udp', Sockopts => [[0, IP_FREEBIND]], GetAddrInfoFlags => 0);
  for (1 .. 100) {
    my $socket = IO::Socket::IP->new(%options);
    if ($socket) { $socket->blocking(0); return $socket }
    pause(0.02);
  }
  die "$_[0]: $@\n";
}

sub grantor {
  my $sockets = IO::Select->new(map { listen_at($_) } @_);
  { my $lock = locked(); granted_ago() }
  my (%told, @ready);
  while (1) {
    @ready = $sockets->can_read() unless @ready;
    my $socket = shift(@ready) // next;
    my $from = $socket->recv(my $question, 100) // next;
    my ($verb, $asked, $nonce, $heard) = $question =~ /^(lease|look) (\w+) (\w+)(?: (\w+))?$/ or next;
    if ($verb eq 'look' || !knows_key($asked)) {
      $socket->send(($verb eq 'look' ? granted_ago() : 'no') . " $nonce", 0, $from);
      next;
    }
    my $lock = locked();
    my ($key, undef, undef, $is_on) = split / /, line_of(FOLDER . '/grants');
    my $answer = $asked eq $key && $is_on eq 'yes' ? 'yes' : 'no';
    if ($answer eq 'yes') {
      delete @told{grep { uptime() - $told{$_} > HEARD_SECONDS } keys %told};
      $answer = 'again' unless defined $heard && exists $told{$heard};
      $told{$nonce} = uptime();
    }
    note('granted', uptime()) if $answer eq 'yes';
    $socket->send("$answer $nonce", 0, $from);
  }
}

# ---- The primary's machine. FOLDER/holds has KEY ADDRESS PORT,PORT: what to ask with, whom, and where the server listens.
# KEY ADDRESS of a second grantor come last, where the holder and the gate of an earlier version ignore them.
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

# Asks each [KEY, ADDRESS], and calls $on_yes at the first yes. Returns the count of those once all have answered, or after ASK_SECONDS.
# Each question names the last answer that was heard from its grantor: whoever hears nothing gets no leases, although its questions arrive.
my %heard;
sub ask {
  my ($on_yes, @grantors) = @_;
  my ($waiting, $deadline, $yeses) = (IO::Select->new(), uptime() + ASK_SECONDS, 0);
  my $send = sub {
    my ($socket, $key, $address) = @_;
    my $nonce = random_hex(8);
    $waiting->add([$socket, $key, $address, $nonce]) if $socket->send("lease $key $nonce " . ($heard{$address} // 'nothing'));
  };
  for my $grantor (@grantors) {
    my $socket = IO::Socket::IP->new(PeerHost => $grantor->[1], PeerPort => PORT, Proto => 'udp') or next;
    $socket->blocking(0);
    $send->($socket, @$grantor);
  }
  while ($waiting->count() && (my $left = $deadline - uptime()) > 0) {
    for my $question ($waiting->can_read($left)) {
      my ($socket, $key, $address, $nonce) = @$question;
      my $answer;
      unless (defined $socket->recv($answer, 100)) { $waiting->remove($question); next }
      my ($word) = $answer =~ /^(yes|no|again) $nonce$/ or next;
      $heard{$address} = $nonce;
      $waiting->remove($question);
      $send->($socket, $key, $address) if $word eq 'again';
      $on_yes->() if $word eq 'yes' && !$yeses++;
    }
  }
  return $yeses;
}

# From the words of FOLDER/holds.
sub grantors_in { return grep { defined $_->[1] } [@_[0, 1]], [@_[3, 4]] }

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
  my @grantors = grantors_in(gate()) or return;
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
    next if ask($renew, @grantors) && $count < 2;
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
  my ($key, $second_key) = split ' ', <STDIN> // '';
  my @words = ($key, $address, $ports, defined $second_address ? ($second_key, $second_address) : ());
  my $alone = locked('change-lock');
  refuse_if_settled($token) if line_of(FOLDER . '/holds') ne "@words";
  my $is_new = line_of(FOLDER . '/holds') ne "@words" || -e RUN . '/changing' || !is_gated();
  for (my $tries = 1; $is_new && !ask(sub { }, grantors_in(@words)); $tries++) { exit NOT_GRANTED if $tries == 3 }
  my $has_changed = write_units();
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
  reload_units();
  systemctl($is_new || $has_changed ? 'restart' : 'start', HOLDER);
  unlink(RUN . '/held', RUN . '/changing') if $is_new || $has_changed;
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
  install => \&install, require => \&require_lease, waive => \&waive, gate => \&gate, holder => \&holder);
# Clients wait for these three, and loading the modules takes longer than their work.
if ($verb !~ /^(asked|end|waive)$/) { require IO::Select; require IO::Socket::IP }
$verbs{$verb}->(@arguments);
