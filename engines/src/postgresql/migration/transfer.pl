#!/usr/bin/perl
# perl transfer.pl STREAMS_AT_ONCE SNAPSHOT EXIT_CODE_IF_BLOCKING, with the environment of transfer-step.sh.
# Runs the commands of one database's copy on the node. Each line of its input is a kind and a command.
# The kinds run in this order: `before`, `stream` (in parallel), and then `after` and `optional`, whose errors may be ignored.
#
# It holds a session on each side:
# - The source's keeps the snapshot, under the name in $SNAPSHOT. It ends the copy if a client waits for one of its locks, because all other clients
#   would queue behind that one.
# - The target's flushes the log at the end. The commands commit asynchronously, and a crash that loses their commits also ends this session.
#
# It prints a line with a letter for each stream: waiting, running or done. The first one means that it has the snapshot.
# On standard error, a form feed ends the messages of each command that has succeeded.
use strict;
use IPC::Open2;
$| = 1;
my ($at_once, $snapshot, $exit_blocking) = @ARGV;
my $answer_seconds = 120;
my (@commands, $source, $watched_at, %waiting);
while (<STDIN>) { chomp; my ($kind, @argv) = map { pack 'H*', $_ } split / /, $_, -1; push @commands, { kind => $kind, argv => \@argv, state => 'w' } }
sub of_kind { my $kinds = shift; grep { $_->{kind} =~ $kinds } @commands }
sub show { print map({ $_->{state} } of_kind(qr/stream/)), "\n" }
sub fail { print STDERR $_[0]; exit($_[1] // 1) }

sub session {
  my %session = (side => shift);
  open2($session{from}, $session{to}, "$ENV{BIN}/psql", qw(-XqAtw -v ON_ERROR_STOP=1 -d), $ENV{uc $session{side}});
  ask(\%session, "$ENV{NO_TIMEOUT}; select 1");
  \%session;
}

sub ask {
  my ($session, $sql) = @_;
  local $SIG{PIPE} = 'IGNORE';
  local $SIG{ALRM} = sub { fail("The $session->{side} did not respond within $answer_seconds s.") };
  alarm $answer_seconds;
  print { $session->{to} } "$sql;\n";
  my $answer = readline($session->{from}) // fail("There is no connection to the $session->{side}.");
  alarm 0;
  $answer =~ s/\n//r;
}

sub watch {
  return if !$source || time == $watched_at;
  $watched_at = time;
  my @now = ask($source, "do 'begin perform pg_stat_clear_snapshot(); end'; select array(
    select pid from pg_stat_activity where wait_event_type = 'Lock' and backend_type = 'client backend' and application_name <> current_setting('application_name')
      and pg_blocking_pids(pid) && array(select pid from pg_stat_activity where application_name = current_setting('application_name')) limit 10)") =~ /\d+/g;
  my @blocked = grep { $waiting{$_} } @now;
  fail(join(', ', @blocked), $exit_blocking) if @blocked;
  %waiting = map { $_ => 1 } @now;
}

sub start {
  my $command = shift;
  pipe($command->{errors}, my $errors) or fail("Cannot create a pipe: $!.");
  $command->{pid} = fork // fail("Cannot start a process: $!.");
  return $command->{state} = 'r' if $command->{pid};
  open(STDOUT, '>', '/dev/null') && open(STDERR, '>&', $errors) && exec @{$command->{argv}};
  fail("Cannot start $command->{argv}[0]: $!.");
}

# Keeps the beginning and the end of the command's messages. When there are no more, the command has ended.
sub read_errors {
  my $command = shift;
  if (sysread $command->{errors}, my $piece, 4096) {
    $command->{head} = substr $command->{head} . $piece =~ tr/\f/ /r, 0, 8000;
    $command->{tail} = substr $command->{tail} . $piece, -4096 - 100;
    $command->{is_cut_off} ||= $command->{tail} =~ /connection to server|no connection/;
    return;
  }
  close delete $command->{errors};
  waitpid $command->{pid}, 0;
  my $is_tolerated = $command->{kind} eq 'optional' && $command->{tail} =~ /errors ignored on restore/ && !$command->{is_cut_off};
  fail($command->{head} || "a program ended with the status $?.") if $? && !$is_tolerated;
  print STDERR "$command->{head}\f" if length $command->{head};
  $command->{state} = 'd';
  show();
}

sub run {
  my ($most, @queue) = @_;
  my @running;
  while (@queue || @running) {
    while (@queue && @running < $most) { push @running, shift @queue; start($running[-1]); show() }
    my $ready = '';
    vec($ready, fileno $_->{errors}, 1) = 1 for @running;
    if (select($ready, undef, undef, 0.5) > 0) { read_errors($_) for grep { vec $ready, fileno $_->{errors}, 1 } @running }
    @running = grep { $_->{state} eq 'r' } @running;
    watch();
  }
}

$source = session('source');
$ENV{SNAPSHOT} = ask($source, "begin isolation level repeatable read; set transaction snapshot '$snapshot'; select pg_export_snapshot()");
$ENV{SNAPSHOT} =~ /^[0-9A-F-]{1,40}\z/ or fail('The source sent an unexpected response.');
show();
my $target = session('target');
run(1, of_kind(qr/before/));
run($at_once, of_kind(qr/stream/));
undef $source;
run(1, of_kind(qr/after|optional/));
ask($target, "set synchronous_commit = local; begin; do 'begin perform pg_logical_emit_message(true, ''holdfast'', ''''); end'; commit; select 1");
